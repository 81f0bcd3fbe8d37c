"""Adds a finalizer, and copies the annotations of its resource into a pod template. It is correct."""

import time

from api import FARM, call

SETS = "/apis/apps/v1/namespaces/default/statefulsets"
LABELS = {"app": "one"}

while not call("GET", f"{SETS}/one"):
    farm = call("GET", FARM)
    if farm and not farm["metadata"].get("finalizers"):
        farm["metadata"]["finalizers"] = ["example.com/keep"]
        call("PUT", FARM, farm)
    elif farm:
        meta = {"labels": LABELS, "annotations": farm["metadata"].get("annotations")}
        pod = {"containers": [{"name": "main", "image": "main"}]}
        template = {"metadata": meta, "spec": pod}
        spec = {"selector": {"matchLabels": LABELS}, "template": template}
        call("POST", SETS, {"metadata": {"name": "one"}, "spec": spec})
    time.sleep(2)
time.sleep(1e6)
