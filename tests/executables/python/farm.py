"""Helpers for the operators that manage the children of a Farm."""

import time
from collections.abc import Iterator
from typing import Any

from api import FARM, call

SERVICES = "/api/v1/namespaces/default/services"
SETS = "/apis/apps/v1/namespaces/default/statefulsets"


def farms(period: int = 5) -> Iterator[Any]:
    """Polls the Farm."""
    while True:
        if farm := call("GET", FARM):
            yield farm
        time.sleep(period)


def by_name(path: str) -> dict[str, Any]:
    while not (listed := call("GET", path)):
        time.sleep(1)
    return {it["metadata"]["name"]: it for it in listed["items"]}


def child(farm: Any, name: str, **fields: object) -> object:
    owner = {
        "apiVersion": "example.com/v1",
        "kind": "Farm",
        "name": "one",
        "uid": farm["metadata"]["uid"],
        "controller": True,
    }
    return {"metadata": {"name": name, "ownerReferences": [owner]}, **fields}


def stateful_set(farm: Any, name: str, replicas: int = 1) -> object:
    """Its pods need 10 s to become ready."""
    probe = {"tcpSocket": {"port": 1}, "initialDelaySeconds": 10}
    pod = {"containers": [{"name": "db", "image": "db:1", "readinessProbe": probe}]}
    labels = {"app": name}
    spec = {
        "replicas": replicas,
        "selector": {"matchLabels": labels},
        "template": {"metadata": {"labels": labels}, "spec": pod},
    }
    return child(farm, name, spec=spec)
