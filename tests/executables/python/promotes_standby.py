"""Moves a Service to the standby when the active workload fails. With --faulty, it moves it to an unrelated workload."""

import sys
from typing import Any

from api import FARM, call
from farm import SERVICES, by_name, child, farms, stateful_set

DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"
IMAGES = {"east": "db:1", "west": "web:1" if "--faulty" in sys.argv else "db:1"}

for farm in farms(2):
    existing = by_name(DEPLOYMENTS)
    for name in sorted(set(IMAGES) - set(existing)):
        deployment: Any = stateful_set(farm, name)
        deployment["spec"]["template"]["spec"]["containers"][0]["image"] = IMAGES[name]
        call("POST", DEPLOYMENTS, deployment)
    ready = sorted(it for it in existing if existing[it]["status"].get("readyReplicas"))
    service = by_name(SERVICES).get("db")
    if not service:
        if len(ready) == 2:
            spec = {"selector": {"app": "east"}, "ports": [{"port": 1}]}
            call("POST", SERVICES, child(farm, "db", spec=spec))
    elif (active := service["spec"]["selector"]["app"]) not in ready:
        if ready:
            call("PATCH", f"{SERVICES}/db", {"spec": {"selector": {"app": ready[0]}}})
    elif farm.get("status") != {"active": active}:
        call("PATCH", FARM, {"status": {"active": active}})
