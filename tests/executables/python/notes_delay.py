"""Notes how long its first write took. With --faulty, it notes a lower level if that was long."""

import sys
import time

from api import MAPS, call

start = time.monotonic()
while not (call("POST", MAPS, {"metadata": {"name": "a"}}) or call("GET", f"{MAPS}/a")):
    time.sleep(3)
took = int(time.monotonic() - start)
data = {"seconds": str(took)}
if "--faulty" in sys.argv:
    data = {"level": "low" if took > 20 else "high"}
while not call("PATCH", f"{MAPS}/a", {"data": data}):
    time.sleep(3)
time.sleep(1e6)
