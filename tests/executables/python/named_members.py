"""Fails over between two members that are named after regions. With --faulty, the first is always labelled primary."""

import sys

from api import FARM, PODS, call
from farm import SETS, by_name, farms, stateful_set

MEMBERS = ["db-east", "db-west"]

for farm in farms():
    sets = by_name(SETS)
    for name in sorted(set(MEMBERS) - set(sets)):
        call("POST", SETS, stateful_set(farm, name))
    ready = [it for it in sets if sets[it].get("status", {}).get("readyReplicas")]
    primary = farm.get("status", {}).get("primary")
    if primary not in ready and len(ready) >= (1 if primary else 2):
        reason = "Promoted" if primary else "Created"
        conditions = [{"type": "Ready", "status": "True", "reason": reason}]
        status = {"primary": min(ready), "conditions": conditions}
        call("PATCH", FARM, {"status": status})
    elif primary:
        primaries = [primary, MEMBERS[0]] if "--faulty" in sys.argv else [primary]
        for name, pod in by_name(PODS).items():
            labels = pod["metadata"]["labels"]
            role = "primary" if labels["app"] in primaries else "replica"
            if labels.get("role") != role:
                patch = {"metadata": {"labels": {"role": role}}}
                call("PATCH", f"{PODS}/{name}", patch)
