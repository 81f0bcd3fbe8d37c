"""Gives each Service an address. With --faulty, it forgets them at a restart and assigns them anew."""

import sys
import time

from api import call

SERVICES = "/api/v1/namespaces/default/services"

given: dict[str, str] = {}
while True:
    items = (call("GET", SERVICES) or {"items": []})["items"]
    has = {
        it["metadata"]["name"]: it["status"]["loadBalancer"]
        .get("ingress", [{}])[0]
        .get("ip")
        for it in items
        if it["spec"]["type"] == "LoadBalancer"
    }
    if "--faulty" not in sys.argv:
        given |= {name: address for name, address in has.items() if address}
    for name in sorted(has):
        free = (f"192.0.2.{n}" for n in range(1, 99))
        address = given.setdefault(
            name, next(it for it in free if it not in given.values())
        )
        if has[name] != address:
            status = {"loadBalancer": {"ingress": [{"ip": address}]}}
            call("PATCH", f"{SERVICES}/{name}/status", {"status": status})
    time.sleep(5)
