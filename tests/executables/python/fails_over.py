"""Labels one ready pod as the primary. With --faulty, it replaces the primary only when its pod is gone."""

import sys
from typing import Any

from api import FARM, PODS, call
from farm import SERVICES, SETS, by_name, child, farms, stateful_set


def is_ready(pod: Any) -> bool:
    conditions = {
        it["type"]: it["status"] for it in pod["status"].get("conditions", [])
    }
    return (
        "deletionTimestamp" not in pod["metadata"] and conditions.get("Ready") == "True"
    )


def label(name: str, role: str | None) -> None:
    call("PATCH", f"{PODS}/{name}", {"metadata": {"labels": {"role": role}}})


for farm in farms():
    if "db" not in by_name(SETS):
        call("POST", SETS, stateful_set(farm, "db", 3))
    if "db" not in by_name(SERVICES):
        spec = {"selector": {"role": "primary"}, "ports": [{"port": 1}]}
        call("POST", SERVICES, child(farm, "db", spec=spec))
    pods = by_name(PODS)
    ready = [name for name in sorted(pods) if is_ready(pods[name])]
    primary = [name for name in pods if "role" in pods[name]["metadata"]["labels"]]
    if ready and not primary:
        label(ready[0], "primary")
    elif ready and primary[0] not in ready and "--faulty" not in sys.argv:
        label(primary[0], None)
    elif len(ready) == 3 and "status" not in farm:
        call("PATCH", FARM, {"status": {"phase": "Ready"}})
