"""Sets a phase twice. With --faulty, a timer writes the second one, which a slow apiserver makes the first."""

import sys
import threading
import time

from api import FARM, MAPS, call


def report(phase: str) -> None:
    while not call("PATCH", FARM, {"status": {"phase": phase}}):
        time.sleep(1)


while not call("GET", FARM):
    time.sleep(5)
if "--faulty" in sys.argv:
    threading.Timer(0.1, report, ["Running"]).start()
while not call("GET", MAPS):
    time.sleep(1)
report("Pending")
if "--faulty" not in sys.argv:
    report("Running")
time.sleep(1e6)
