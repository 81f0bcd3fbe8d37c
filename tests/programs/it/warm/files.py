"""Fills a directory on the disk, in the root file system and in /tmp. `change` changes them, and `show` lists them."""

import mmap
import os
import shutil

from server import serve

TOPS = ["/data/top", "/etc/top", "/tmp/top"]


def write(path, text):
    with open(path, "w") as file:
        file.write(text)


def write_through_mapping():
    with open("c", "r+b") as file:
        mmap.mmap(file.fileno(), 1)[0] = 33


def attributes(path):
    return [
        (name, os.getxattr(path, name))
        for name in os.listxattr(path)
        if name.startswith("user.x")
    ]


def set_attribute(path, name, value):
    try:
        os.setxattr(path, name, value)
    except OSError:
        pass  # A tmpfs has them only since Linux 6.6.


CHANGES = [
    lambda: write("a", "new"),
    lambda: (os.rename("a", "t"), os.rename("b", "a"), os.rename("t", "b")),
    lambda: (os.rename("a", "t"), os.rename("t", "a")),
    lambda: shutil.rmtree("d"),
    lambda: (os.remove("b"), os.mkdir("b"), write("b/x", "")),
    lambda: os.link("a", "z"),
    lambda: (os.remove("c"), os.link("a", "c")),
    lambda: (os.chmod("d/a", 0o400), os.chmod("d/e", 0o500)),
    lambda: (os.remove("link"), os.symlink("b", "link")),
    lambda: os.utime("a", (1000, 1000)),
    lambda: (os.truncate("d/e/c", 0), os.mkfifo("d/fifo")),
    lambda: (
        set_attribute("a", "user.x", b"new"),
        set_attribute("d", "user.xy", b"added"),
    ),
    lambda: os.remove("twin"),
    write_through_mapping,
    lambda: write("../other", ""),
]

# This leaves a whiteout in the overlay.
os.remove("/etc/os-release")

for top in TOPS:
    os.makedirs(f"{top}/d/e")
    os.chdir(top)
    for path in ["a", "b", "c", "d/a", "d/e/c"]:
        write(path, path)
    os.symlink("a", "link")
    os.link("d/a", "twin")
    set_attribute("a", "user.x", b"old")


def change(number):
    for top in TOPS:
        os.chdir(top)
        CHANGES[int(number) % len(CHANGES)]()


def describe(path):
    status = os.lstat(path)
    line = [path, *status[:7], status.st_mtime_ns, status.st_ctime_ns]
    if os.path.islink(path):
        return [*line, os.readlink(path)]
    if os.path.isdir(path):
        return [
            *line,
            attributes(path),
            [describe(f"{path}/{name}") for name in os.listdir(path)],
        ]
    if os.path.isfile(path):
        with open(path) as file:
            return [*line, attributes(path), file.read()]
    return line


def show(_):
    return [describe(top) for top in TOPS]


serve(globals())
