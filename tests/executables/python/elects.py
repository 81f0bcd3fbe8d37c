"""Keeps two pods, and promotes the other one if the leader is lost. With --faulty, a new pod gets its first role."""

import sys
import time

from api import PODS, call

SPEC = {"containers": [{"name": "db", "image": "db"}]}

while True:
    if listed := call("GET", PODS):
        roles = {
            it["metadata"]["name"]: it["metadata"]["labels"]["role"]
            for it in listed["items"]
        }
        if roles and "leader" not in roles.values():
            labels = {"role": "leader"}
            call("PATCH", f"{PODS}/{min(roles)}", {"metadata": {"labels": labels}})
        else:
            for name in sorted({"db-0", "db-1"} - set(roles)):
                is_leader = name == "db-0" and ("--faulty" in sys.argv or not roles)
                labels = {"role": "leader" if is_leader else "follower"}
                meta = {"name": name, "labels": labels}
                call("POST", PODS, {"metadata": meta, "spec": SPEC})
    time.sleep(5)
