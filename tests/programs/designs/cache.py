"""Prices in SQLite, with their rendered labels cached in Redis at $REDIS_URL."""

import json
import os
import socket
from contextlib import suppress
from urllib.parse import urlsplit

from common import BUG, Database, Reply, Request, call, expect, lock, main, random_name

store = Database("products (name primary key, cents, version)")
UPSERT = """insert into products values (:name, :cents, 1) on conflict do
    update set cents = :cents, version = version + 1 where cents != :cents"""


def redis(*words: bytes) -> bytes | None:
    """Returns a command's bulk reply. The cache is optional, so a failure is a miss."""
    url = urlsplit(os.environ["REDIS_URL"])
    command = b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)
    address = (url.hostname, url.port or 6379)
    with suppress(OSError), socket.create_connection(address, 0.5) as connection:
        connection.sendall(b"*%d\r\n%s" % (len(words), command))
        with connection.makefile("rb") as reply:
            line = reply.readline()
            if line.startswith(b"$") and line[1:-2].isdigit():
                value = reply.read(int(line[1:]))
                return value if len(value) == int(line[1:]) else None
    return None


def label(name: str) -> Reply:
    row = store.row("select cents, version from products where name = ?", name)
    if not row:
        return Reply(404)
    cents, version = row
    # The bug: the key has no version, so it relies on a DEL after the commit.
    key = (f"label:{name}" if BUG else f"label:{name}:{version}").encode()
    if cached := redis(b"GET", key):
        return Reply(200, cached)
    text = b"$%d.%02d" % divmod(cents, 100)
    redis(b"SET", key, text, b"EX", b"3600")
    return Reply(200, text)


def app(request: Request) -> Reply | None:
    match request.route:
        case ["PUT", "products", name]:
            product = {"name": name, "cents": int(json.loads(request.body)["cents"])}
            with lock:
                with store.transaction() as db:
                    has_changed = db.execute(UPSERT, product).rowcount
                if BUG and has_changed:
                    redis(b"DEL", f"label:{name}".encode())
            return Reply(204)
        case ["GET", "products", name, "label"]:
            with lock:
                return label(name)
    return None


def test() -> None:
    product = f"/products/{random_name()}"
    for cents, text in (1999, b"$19.99"), (1500, b"$15.00"):
        call("PUT", product, {"cents": cents}, status=204)
        expect("the label", call("GET", f"{product}/label").body, text)
        expect("the cached label", call("GET", f"{product}/label").body, text)


main(app, test)
