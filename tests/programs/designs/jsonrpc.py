"""Settings behind JSON-RPC 2.0. Each call of a batch has its own result or error."""

import json
import sys
from typing import Any

from common import (
    BUG,
    STORE_ERRORS,
    Database,
    Reply,
    Request,
    call,
    expect,
    main,
    random_name,
)

store = Database("settings (name primary key, value)")


def save(name: str, value: object) -> None:
    try:
        with store.transaction() as db:
            db.execute("replace into settings values (?, ?)", (name, json.dumps(value)))
    except STORE_ERRORS as error:
        print(f"cannot save {name}: {error}", file=sys.stderr)
        if not BUG:  # The bug: the error is only logged.
            raise


def execute(message: dict[str, Any]) -> dict[str, Any]:
    try:
        match message:
            case {"method": "set", "params": [str(name), value]}:
                save(name, value)
                return {"result": True}
            case {"method": "get", "params": [str(name)]}:
                row = store.row("select value from settings where name = ?", name)
                return {"result": row and json.loads(row[0])}
            case {"method": "set" | "get"}:
                return {"error": {"code": -32602, "message": "Invalid params"}}
        return {"error": {"code": -32601, "message": "Method not found"}}
    except STORE_ERRORS as error:
        return {"error": {"code": -32603, "message": str(error)}}


def respond(message: dict[str, Any]) -> dict[str, Any]:
    return {"jsonrpc": "2.0", "id": message["id"], **execute(message)}


def app(request: Request) -> Reply | None:
    if request.route != ["POST", "rpc"]:
        return None
    body = json.loads(request.body)
    is_batch = isinstance(body, list)
    return Reply(200, [respond(m) for m in body] if is_batch else respond(body))


def batch(*calls: tuple[Any, ...]) -> list[Any]:
    messages = [
        {"jsonrpc": "2.0", "id": number, "method": method, "params": params}
        for number, (method, *params) in enumerate(calls)
    ]
    replies = call("POST", "/rpc", messages).body
    expect("the list of errors", [r["error"] for r in replies if "error" in r], [])
    return [reply["result"] for reply in replies]


def test() -> None:
    theme, size = random_name(), random_name()
    saved = batch(("set", theme, "dark"), ("set", size, 12))
    expect("the result of saving", saved, [True, True])
    expect("the first reading", batch(("get", theme), ("get", size)), ["dark", 12])
    batch(("set", size, 14))
    settings = batch(("get", theme), ("get", size), ("get", random_name()))
    expect("the second reading", settings, ["dark", 14, None])


main(app, test)
