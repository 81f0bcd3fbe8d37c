"""Keeps a ConfigMap with the color of each Widget, as long as nothing goes wrong."""

from typing import Any

import kopf
import pykube

api = pykube.HTTPClient(pykube.KubeConfig.from_env())


@kopf.on.create("widgets")
def create(spec: kopf.Spec, name: str | None, **_: Any) -> None:
    body = {"metadata": {"name": name}, "data": {"color": spec["color"]}}
    kopf.adopt(body)
    pykube.ConfigMap(api, body).create()


@kopf.on.update("widgets")
def update(spec: kopf.Spec, name: str | None, namespace: str | None, **_: Any) -> None:
    found = pykube.ConfigMap.objects(api, namespace).get_by_name(name)
    found.patch({"data": {"color": spec["color"]}})
