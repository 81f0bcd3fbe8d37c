"""Writes files outside of the disk at its first start. `show` lists their times."""

import os

from server import serve

FILES = ["/etc/stamp", "/var/tmp/stamp", "/tmp/stamp"]

if not os.path.exists(FILES[0]):
    for path in FILES:
        with open(path, "a") as file:
            file.write("#")


def show(_):
    files = map(os.stat, [*FILES, "/etc", "/var/tmp"])
    return [(file.st_mtime_ns, file.st_ctime_ns) for file in files]


serve(globals())
