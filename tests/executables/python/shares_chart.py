"""An operator that creates two ConfigMaps and fills in one of its chart."""

from api import MAPS, call
from farm import farms

MARKED = {
    "name": "marked",
    "labels": {"app.kubernetes.io/managed-by": "Helm"},
    "annotations": {
        "meta.helm.sh/release-name": "chart",
        "meta.helm.sh/release-namespace": "default",
    },
}

for _ in farms(10):
    for metadata in [{"name": "foreign"}, MARKED]:
        call("POST", MAPS, {"metadata": metadata})
    call("PATCH", f"{MAPS}/bundle", {"data": {"ca": "issued"}})
