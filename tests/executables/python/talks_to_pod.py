"""Creates the pod `db`, and the ConfigMap `joined` when that pod answers."""

import time
from urllib.request import urlopen

from api import MAPS, PODS, call

POD = {
    "metadata": {"name": "db"},
    "spec": {"containers": [{"name": "db", "image": "db"}]},
}

while not call("GET", f"{MAPS}/joined"):
    pod = call("GET", f"{PODS}/db") or call("POST", PODS, POD)
    address = pod and pod["status"].get("podIP")
    try:
        if address and urlopen(f"http://{address}:8000/", timeout=5):
            call("POST", MAPS, {"metadata": {"name": "joined"}})
    except OSError as error:
        print("no answer:", error, flush=True)
    time.sleep(10)
time.sleep(1e6)
