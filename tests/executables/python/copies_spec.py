"""Copies the Farm's spec to the ConfigMap that its argument names. It never removes an entry."""

import json
import sys
import time

from api import FARM, MAPS, call

while True:
    if farm := call("GET", FARM):
        data = {name: json.dumps(it) for name, it in farm.get("spec", {}).items()}
        child = {"metadata": {"name": sys.argv[1]}, "data": data}
        if not call("PATCH", f"{MAPS}/{sys.argv[1]}", child):
            call("POST", MAPS, child)
    time.sleep(20)
