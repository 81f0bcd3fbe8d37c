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
        elif missing := sorted({"db-0", "db-1"} - set(roles)):
            is_first = missing[0] == "db-0" if "--faulty" in sys.argv else not roles
            labels = {"role": "leader" if is_first else "follower"}
            call(
                "POST",
                PODS,
                {"metadata": {"name": missing[0], "labels": labels}, "spec": SPEC},
            )
    time.sleep(5)
