"""Creates a ConfigMap for each Widget's color, and never deletes one."""

import json
import os
import time
from urllib.request import Request, urlopen

with open(os.environ["KUBECONFIG"]) as file:
    SERVER = json.load(file)["clusters"][0]["cluster"]["server"]
WIDGETS = f"{SERVER}/apis/example.com/v1/namespaces/default/widgets"
MAPS = f"{SERVER}/api/v1/namespaces/default/configmaps"

while True:
    time.sleep(20)
    names = [it["metadata"]["name"] for it in json.load(urlopen(MAPS))["items"]]
    for widget in json.load(urlopen(WIDGETS))["items"]:
        color = widget["spec"].get("color", "none")
        if color not in names:
            body = json.dumps({"metadata": {"name": color}}).encode()
            urlopen(Request(MAPS, body, {"Content-Type": "application/json"}))
