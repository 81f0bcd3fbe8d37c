"""Lists the paths of the Rust items that have become visible.

Usage: new_items.py OLD NEW

Each folder has the rustdoc JSON of some crates. An item is visible if another crate
can name it and `cargo doc` shows it. The members of an item that a crate exports
from another one are listed only under that other crate.
"""

import json
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

Item = dict[str, Any]


def is_hidden(item: Item) -> bool:
    return "#[doc(hidden)]" in json.dumps(item["attrs"])


class Crate:
    def __init__(self, file: Path) -> None:
        description = json.loads(file.read_text())
        self.index: dict[str, Item] = description["index"]
        self.root = self.index[str(description["root"])]

    def shown(self, ids: list[int | None], need_pub: bool = True) -> list[Item]:
        items = (self.index.get(str(it)) for it in ids)
        return [
            it
            for it in items
            if it
            and not is_hidden(it)
            and (it["visibility"] == "public" or not need_pub)
        ]

    def members(self, item: Item) -> list[Item]:
        """Returns what a path can name after the item."""
        [(kind, inner)] = item["inner"].items()
        if kind in ("module", "trait"):
            return self.shown(inner["items"], need_pub=kind == "module")
        if kind not in ("struct", "enum", "variant"):
            return []
        members = self.shown(inner.get("variants", []), need_pub=False)
        if isinstance(inner.get("kind"), dict):
            [fields] = inner["kind"].values()
            ids = fields["fields"] if isinstance(fields, dict) else fields
            members += self.shown(ids, need_pub=kind == "struct")
        for block in self.shown(inner.get("impls", []), need_pub=False):
            if block["inner"]["impl"]["trait"] is None:
                members += self.shown(block["inner"]["impl"]["items"])
        return members

    def paths(self, item: Item, path: str, around: frozenset[int]) -> Iterator[str]:
        """Yields the paths below an item. `around` has the items that contain it."""
        if item["id"] in around:
            return
        around |= {item["id"]}
        for member in self.members(item):
            use = member["inner"].get("use")
            target = self.index.get(str(use["id"])) if use else member
            if use and use["is_glob"]:
                if target:
                    yield from self.paths(target, path, around)
                else:
                    yield f"{path}::{{{use['source']}::*}}"
            elif not (target and is_hidden(target)):
                inner = f"{path}::{(use or member)['name']}"
                yield inner
                if target:
                    yield from self.paths(target, inner, around)


def visible(folder: Path) -> set[str]:
    crates = [Crate(file) for file in folder.glob("*.json")]
    return {
        path
        for it in crates
        for path in it.paths(it.root, it.root["name"], frozenset())
    }


if __name__ == "__main__":
    old, new = (visible(Path(folder)) for folder in sys.argv[1:])
    for path in sorted(new - old):
        print(path)
