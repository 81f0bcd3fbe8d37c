"""Keeps a ConfigMap with the color of each Widget. Its handler can run twice."""

from typing import Any

import kopf
import pykube

api = pykube.HTTPClient(pykube.KubeConfig.from_env())


@kopf.on.create("widgets")
@kopf.on.update("widgets")
def reconcile(spec: kopf.Spec, name: str | None, **_: Any) -> None:
    body = {"metadata": {"name": name}, "data": {"color": spec["color"]}}
    kopf.adopt(body)
    wanted = pykube.ConfigMap(api, body)
    if wanted.exists():
        wanted.patch(body)
    else:
        wanted.create()
