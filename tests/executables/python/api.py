"""A client of the cluster for the small programs of this folder, as a command or in a pod."""

import json
import os
import ssl
from pathlib import Path
from typing import Any
from urllib.request import Request, urlopen

MAPS = "/api/v1/namespaces/default/configmaps"
FARM = "/apis/example.com/v1/namespaces/default/farms/one"
PODS = "/api/v1/namespaces/default/pods"
ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")

if "KUBERNETES_SERVICE_HOST" in os.environ:
    SERVER = "https://kubernetes.default"
    TOKEN = (ACCOUNT / "token").read_text()
    CONTEXT: ssl.SSLContext | None = ssl.create_default_context(
        cafile=ACCOUNT / "ca.crt"
    )
else:
    CONFIG = json.loads(Path(os.environ["KUBECONFIG"]).read_text())
    SERVER, TOKEN, CONTEXT = CONFIG["clusters"][0]["cluster"]["server"], "any", None


def call(method: str, path: str, body: object = None) -> Any:
    """Returns the answer, or None after any error."""
    data = None if body is None else json.dumps(body).encode()
    content = "merge-patch+json" if method == "PATCH" else "json"
    headers = {
        "Content-Type": f"application/{content}",
        "Authorization": f"Bearer {TOKEN}",
    }
    request = Request(SERVER + path, data, headers, method=method)
    try:
        with urlopen(request, timeout=20, context=CONTEXT) as response:
            return json.load(response)
    except OSError:
        return None
