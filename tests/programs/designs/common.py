"""What the designs share: a server, two kinds of durable storage, and a client."""

import json
import os
import sqlite3
import sys
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from http.client import HTTPConnection, HTTPException, HTTPMessage
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from socketserver import ThreadingTCPServer
from threading import RLock, Thread
from typing import Any, NamedTuple

BUG = os.environ.get("BUG") == "1"
DATA = Path(os.environ.get("DATA") or "/data")
PORT = int(os.environ.get("PORT") or 8080)
STORE_ERRORS = (OSError, sqlite3.Error)
INPUT_ERRORS = (ValueError, LookupError, TypeError, OverflowError)
lock = RLock()


class Request(NamedTuple):
    route: list[str]  # The method, then the segments of the path.
    headers: HTTPMessage
    body: bytes


class Reply(NamedTuple):
    status: int
    body: Any = b""  # Anything but bytes travels as JSON.
    headers: dict[str, str] | None = None


def sync_directory(path: Path = DATA) -> None:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def read_file(path: Path) -> bytes | None:
    try:
        return path.read_bytes()
    except FileNotFoundError:
        return None


def write_file(path: Path, content: bytes, sync: bool = True) -> None:
    with path.open("wb") as file:
        file.write(content)
        file.flush()
        if sync:
            os.fsync(file.fileno())


def replace_file(path: Path, content: bytes, sync: bool = True) -> None:
    with lock:
        write_file(DATA / "draft", content, sync)
        (DATA / "draft").replace(path)
        sync_directory()


class Database:
    def __init__(self, *tables: str) -> None:
        self.schema = "".join(f"create table if not exists {t};" for t in tables)

    @contextmanager
    def connect(self) -> Iterator[sqlite3.Connection]:
        with lock, closing(sqlite3.connect(DATA / "db", isolation_level=None)) as db:
            db.executescript(f"pragma synchronous = full; begin; {self.schema}")
            yield db
            db.execute("commit")

    @contextmanager
    def transaction(self) -> Iterator[sqlite3.Connection]:
        with lock:
            with self.connect() as db:
                yield db
            # SQLite commits by deleting its journal. Sync that even if nothing has
            # changed: the first attempt at a repeated request may have ended here.
            sync_directory()

    def row(self, query: str, *values: object) -> Any:
        with self.connect() as db:
            return db.execute(query, values).fetchone()


def encode(body: Any, headers: dict[str, str] | None) -> tuple[bytes, dict[str, str]]:
    if isinstance(body, bytes):
        return body, {**(headers or {})}
    typed = {"Content-Type": "application/json", **(headers or {})}
    return json.dumps(body).encode(), typed


def serve(app: Callable[[Request], Reply | None], protocol: str) -> None:
    class Handler(BaseHTTPRequestHandler):
        protocol_version = protocol
        wbufsize = -1  # A small reply leaves in one piece.

        def answer(self) -> None:
            try:
                reply = self.dispatch()
            except INPUT_ERRORS as error:
                reply = Reply(400, {"error": repr(error)}, {"Connection": "close"})
            body, headers = encode(reply.body, reply.headers)
            if protocol != "HTTP/1.0" and reply.status not in (204, 304):
                headers["Content-Length"] = str(len(body))
            self.send_response(reply.status)
            for name, value in headers.items():
                self.send_header(name, value)
            self.end_headers()
            self.wfile.write(body)

        def dispatch(self) -> Reply:
            length = int(self.headers.get("Content-Length", 0))
            body = self.rfile.read(length)
            if len(body) < length:
                raise ConnectionAbortedError
            route = [self.command, *self.path.split("/")[1:]]
            try:
                return app(Request(route, self.headers, body)) or Reply(404)
            except STORE_ERRORS as error:
                return Reply(503, {"error": str(error)})

        def log_message(self, format: str, *args: object) -> None:
            pass

        do_GET = do_PUT = do_POST = do_DELETE = answer

    class Server(ThreadingTCPServer):
        allow_reuse_address = daemon_threads = True

        def finish_request(self, request: Any, client_address: Any) -> None:
            with suppress(OSError):  # The client has gone.
                super().finish_request(request, client_address)

    if not DATA.is_dir():
        DATA.mkdir()
        sync_directory(DATA.parent)
    address = (os.environ.get("BIND") or "0.0.0.0", PORT)
    Server(address, Handler).serve_forever(poll_interval=60)


def call(
    method: str,
    path: str,
    body: Any = b"",
    headers: dict[str, str] | None = None,
    status: int = 200,
) -> Reply:
    """Sends one request on a new connection, and expects the status."""
    with closing(HTTPConnection("localhost", PORT, timeout=10)) as connection:
        content, headers = encode(body, headers)
        connection.request(method, path, content or None, headers)
        response = connection.getresponse()
        content, headers = response.read(), dict(response.headers)
    expect(f"the status of {method} {path}", response.status, status)
    if headers.get("Content-Encoding") == "gzip":
        import gzip

        content = gzip.decompress(content)
    is_json = headers.get("Content-Type") == "application/json"
    return Reply(status, json.loads(content) if is_json else content, headers)


def expect(what: str, actual: object, expected: object) -> None:
    if actual != expected:
        sys.exit(f"FAIL: {what} is {actual!r}, not {expected!r}")


def random_name() -> str:
    return os.urandom(16).hex()


def main(
    app: Callable[[Request], Reply | None],
    test: Callable[[], None],
    worker: Callable[[], None] | None = None,
    protocol: str = "HTTP/1.1",
) -> None:
    match sys.argv[1:]:
        case ["serve"]:
            if worker:
                Thread(target=worker, daemon=True).start()
            try:
                serve(app, protocol)
            except OSError as error:
                sys.exit(f"cannot serve: {error}")
        case ["test"]:
            try:
                test()
            except (OSError, HTTPException, *INPUT_ERRORS) as error:
                sys.exit(f"FAIL: {error!r}")
        case _:
            sys.exit(f"usage: {sys.argv[0]} serve|test")
