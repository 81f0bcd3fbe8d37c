"""Gives a failed member a successor with the next number. With --faulty, the old one stays."""

import sys

from api import FARM, call
from farm import SETS, by_name, farms, stateful_set

for farm in farms(2):
    status = farm.get("status", {"members": [1, 2], "formed": False})
    members, sets = status["members"], by_name(SETS)
    ready = [
        it
        for it in members
        if sets.get(f"db-{it}", {}).get("status", {}).get("readyReplicas")
    ]
    if status["formed"] and len(ready) == 1:
        members = [*ready, max(members) + 1]
    status = {"members": members, "formed": len(ready) == 2}
    if status != farm.get("status") and not call("PATCH", FARM, {"status": status}):
        continue
    wanted = {f"db-{it}" for it in members}
    for name in sorted(wanted - set(sets)):
        call("POST", SETS, stateful_set(farm, name))
    if "--faulty" not in sys.argv:
        for name in sorted(set(sets) - wanted):
            call("DELETE", f"{SETS}/{name}")
