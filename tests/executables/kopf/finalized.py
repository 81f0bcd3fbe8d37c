"""Adds a handler for deletions to fixed.py, so that kopf writes a finalizer."""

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


@kopf.on.delete("widgets")
def forget(name: str | None, logger: kopf.Logger, **_: Any) -> None:
    logger.info("%s is gone", name)
