"""Compares two results of `anatomy test --show-state --json`: kubernetes_states.py OURS REAL.

Prints each field of the workload that differs, without what differs between any two runs: generated names, uids, versions,
times, addresses and the node of a pod. It also leaves out the hashes of templates, which change with each release.
"""

import json
import re
import sys
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path

VARYING = {"resourceVersion", "generation", "observedGeneration", "managedFields"}
RANDOM = re.compile(
    r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}"
    r"|\d{4}-\d\d-\d\dT[\d:.]+Z"
    r"|\d+\.\d+\.\d+\.\d+"
    r"|(?<=node-)\d+"
    r"|(?<=://)[0-9a-f]+"
    r"|(?<=-)[bcdfghjklmnpqrstvwxz2456789]{5}\b"
    r"|\b[bcdf456789]{8,10}\b"
)


def fields(value: object, place: str) -> Iterator[tuple[str, str]]:
    if isinstance(value, dict) and value:
        for name, part in value.items():
            if name not in VARYING:
                yield from fields(part, f"{place}.{name}")
    elif isinstance(value, list) and value:
        for part in value:
            kind = part.get("type") if isinstance(part, dict) else None
            yield from fields(part, f"{place}[{kind or ''}]")
    else:
        yield place, RANDOM.sub("*", json.dumps(value))


def read(path: str) -> dict[str, list[str]]:
    places: dict[str, list[str]] = defaultdict(list)
    for key, manifest in json.loads(Path(path).read_text())["state"].items():
        if "/default/" in key or key.startswith("persistentvolumes/"):
            for place, value in fields(manifest, RANDOM.sub("*", key) + ": "):
                places[place].append(value)
    return {place: sorted(values) for place, values in places.items()}


def main() -> None:
    ours, real = (read(path) for path in sys.argv[1:])
    if not ours or not real:
        sys.exit("a run has written no object")
    for place in sorted(ours.keys() | real.keys()):
        if ours.get(place) != real.get(place):
            own, theirs = (
                ", ".join(side.get(place, ["nothing"])) for side in (ours, real)
            )
            print(f"{place}: ours {own}, real {theirs}")


main()
