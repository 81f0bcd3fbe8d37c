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
    farm, pods = call("GET", FARM), call("GET", PODS)
    if farm and pods:
        size, noted = farm["spec"]["size"], farm.get("status", {}).get("size")
        if "--faulty" not in sys.argv:
            seen = noted
        # Each write waits until the one before it has taken effect.
        if pods["items"] and seen not in (None, size):
            call("DELETE", f"{PODS}/db?gracePeriodSeconds=0")
        elif noted != size:
            call("PATCH", FARM, {"status": {"size": size}})
        elif not pods["items"]:
            call("POST", PODS, POD)
        seen = size
    time.sleep(5)
