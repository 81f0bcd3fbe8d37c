"""Creates a bucket in the cloud for each Widget, with the standard library alone.

With `--faulty`, it trusts its own status instead of asking the cloud.
"""

import json
import os
import sys
import time
from typing import Any
from urllib.request import Request, urlopen

with open(os.environ["KUBECONFIG"]) as file:
    SERVER = json.load(file)["clusters"][0]["cluster"]["server"]
WIDGETS = f"{SERVER}/apis/example.com/v1/namespaces/default/widgets"
BUCKETS = os.environ["ANATOMY_OUTSIDE_CLOUD"] + "/buckets"


def call(method: str, url: str, body: object = None) -> Any:
    data = None if body is None else json.dumps(body).encode()
    headers = {"Content-Type": "application/merge-patch+json"}
    with urlopen(Request(url, data, headers, method=method), timeout=10) as response:
        return json.load(response)


def reconcile(name: str) -> None:
    if "--faulty" in sys.argv or name not in call("GET", BUCKETS)["buckets"]:
        print(f"creating the bucket <{name}>")
        call("POST", f"{BUCKETS}/{name}")
    call("PATCH", f"{WIDGETS}/{name}/status", {"status": {"bucket": name}})


while True:
    time.sleep(20)
    try:
        for widget in call("GET", WIDGETS)["items"]:
            if "status" not in widget:
                reconcile(widget["metadata"]["name"])
    except OSError as error:
        print(error)
