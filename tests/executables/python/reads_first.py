"""Reads six resources, and then creates a child. With --faulty, it gives up if that fails."""

import sys
import time

from api import MAPS, call

for resource in ["pods", "services", "secrets", "endpoints", "limitranges", "events"]:
    while not call("GET", MAPS.replace("configmaps", resource)):
        time.sleep(1)
while not call("GET", f"{MAPS}/child"):
    call("POST", MAPS, {"metadata": {"name": "child"}})
    time.sleep(1e6 if "--faulty" in sys.argv else 1)
time.sleep(1e6)
