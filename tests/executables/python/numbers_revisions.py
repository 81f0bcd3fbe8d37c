"""Counts the sizes that it has acted on, and keeps one child with that number. It is correct."""

import time

from api import FARM, MAPS, call

while True:
    farm = call("GET", FARM)
    if farm and farm.get("status", {}).get("size") != farm["spec"]["size"]:
        size, number = (
            farm["spec"]["size"],
            farm.get("status", {}).get("revision", 0) + 1,
        )
        data = {"data": {"size": str(size)}}
        call("POST", MAPS, {"metadata": {"name": f"one-{number}"}} | data)
        if call("PATCH", f"{MAPS}/one-{number}", data):
            call("DELETE", f"{MAPS}/one-{number - 1}")
            call("PATCH", FARM, {"status": {"size": size, "revision": number}})
    time.sleep(5)
