"""Boards behind a GraphQL-like API with gzip. Deleting a card only marks it."""

import gzip
import json
import time
from contextlib import suppress
from pathlib import Path
from typing import Any

from common import (
    BUG,
    DATA,
    Reply,
    Request,
    call,
    expect,
    lock,
    main,
    random_name,
    read_file,
    replace_file,
)

unsaved: dict[Path, bytes] = {}


def flush() -> None:
    while True:
        time.sleep(1)
        with lock, suppress(OSError):
            for path in list(unsaved):
                replace_file(path, unsaved[path])
                del unsaved[path]


def resolve(field: str, variables: dict[str, Any]) -> Any:
    path = DATA / f"{bytes.fromhex(variables['board']).hex()}.json"
    cards = json.loads(unsaved.get(path) or read_file(path) or "{}")
    match field:
        case "cards" | "deletedCards":
            wanted = field == "deletedCards"
            return [title for title, deleted in cards.items() if deleted == wanted]
        case "addCard":
            cards.setdefault(variables["title"], False)
        case "deleteCard" if variables["title"] in cards:
            cards[variables["title"]] = True
        case _:
            raise LookupError(f"cannot resolve {field}")
    if BUG:  # The bug: the change is acknowledged now, and written within a second.
        unsaved[path] = json.dumps(cards).encode()
    else:
        replace_file(path, json.dumps(cards).encode())
    return True


def app(request: Request) -> Reply | None:
    if request.route != ["POST", "graphql"]:
        return None
    body = json.loads(request.body)
    field = str(body["query"]).partition("{")[2].partition("(")[0].strip()
    try:
        with lock:
            result = {"data": {field: resolve(field, body["variables"])}}
    except (OSError, LookupError) as error:
        result = {"data": None, "errors": [{"message": str(error)}]}
    if "gzip" not in request.headers.get("Accept-Encoding", ""):
        return Reply(200, result)
    headers = {"Content-Type": "application/json", "Content-Encoding": "gzip"}
    return Reply(200, gzip.compress(json.dumps(result).encode(), mtime=0), headers)


def ask(kind: str, field: str, **variables: str) -> Any:
    arguments = ", ".join(f"{name}: ${name}" for name in variables)
    body = {"query": f"{kind} {{ {field}({arguments}) }}", "variables": variables}
    result = call("POST", "/graphql", body, {"Accept-Encoding": "gzip"}).body
    expect(f"the list of errors of {field}", result.get("errors", []), [])
    return result["data"][field]


def test() -> None:
    board = random_name()
    ask("mutation", "addCard", board=board, title="plan")
    ask("mutation", "addCard", board=board, title="ship")
    expect("the board", ask("query", "cards", board=board), ["plan", "ship"])
    ask("mutation", "deleteCard", board=board, title="plan")
    expect("the rest of the board", ask("query", "cards", board=board), ["ship"])
    expect("the trash", ask("query", "deletedCards", board=board), ["plan"])


main(app, test, worker=flush if BUG else None)
