"""Restarts its pod for each new size. With --faulty, it keeps the last size only in memory."""

import sys
import time

from api import FARM, PODS, call

POD = {
    "metadata": {"name": "db"},
    "spec": {"containers": [{"name": "db", "image": "db"}]},
}

seen = None
while True:
    if farm := call("GET", FARM):
        size = farm["spec"]["size"]
        if "--faulty" not in sys.argv:
            seen = farm.get("status", {}).get("size")
        if seen not in (None, size):
            call("DELETE", f"{PODS}/db?gracePeriodSeconds=0")
        if farm.get("status", {}).get("size") != size:
            call("PATCH", FARM, {"status": {"size": size}})
        seen = size
        if not call("GET", f"{PODS}/db"):
            call("POST", PODS, POD)
    time.sleep(5)
