"""Creates the pod `db`, and never looks at it again."""

import time

from api import PODS, call

POD = {
    "metadata": {"name": "db"},
    "spec": {"containers": [{"name": "db", "image": "db"}]},
}

while not (call("GET", f"{PODS}/db") or call("POST", PODS, POD)):
    time.sleep(1)
time.sleep(1e6)
