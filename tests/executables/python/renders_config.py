"""Renders a configuration file. With --faulty, it never updates it."""

import sys

from api import FARM, MAPS, call
from farm import by_name, child, farms

for farm in farms():
    size, old = farm["spec"]["size"], by_name(MAPS).get("db")
    data = {"db.conf": f"workers = {size}"}
    if not old:
        call("POST", MAPS, child(farm, "db", data=data))
    elif old["data"] != data and "--faulty" not in sys.argv:
        call("PATCH", f"{MAPS}/db", {"data": data})
    elif farm.get("status") != {"size": size}:
        call("PATCH", FARM, {"status": {"size": size}})
