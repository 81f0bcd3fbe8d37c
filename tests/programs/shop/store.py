"""A store of texts on port 8000, for the tests of `anatomy search`. Its arguments select its traits."""

import gzip
import os
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

TRAITS = sys.argv[1:]
DATA = Path("/data")
memory: dict[str, bytes] = {}
began = time.monotonic()
is_restart = (DATA / "started").exists()


def read(key: str) -> bytes | None:
    path = DATA / key
    if "forgets" in TRAITS:
        return memory.get(key)
    if not path.exists():
        return None
    has_expired = "expires" in TRAITS and time.time() - path.stat().st_mtime > 10
    return None if has_expired else path.read_bytes()


def write(key: str, value: bytes) -> None:
    memory[key] = value
    draft = DATA / f"{key}.new"
    draft.write_bytes(value)
    draft.rename(DATA / key)
    os.sync()


class Store(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self) -> None:
        if self.path[1:].isdigit() and len(self.path) == 4:
            return self.answer(int(self.path[1:]), b"as asked")
        value = read(self.path[1:])
        self.answer(404 if value is None else 200, value or b"")

    def do_PUT(self) -> None:
        key, value = self.path[1:], self.rfile.read(int(self.headers["Content-Length"]))
        old, reply = read(key), b""
        if "counts" in TRAITS:
            value = reply = b"%d" % (int(old or 0) + 1)
        if "stamps" in TRAITS:
            reply = b"%d " % time.time()
        write(key, value)
        if "splits" in TRAITS and old is None:
            write(f"{key}-copy", value)
        self.answer(201 if old is None else 200, reply)

    def do_POST(self) -> None:
        """Takes the name in the path, unless it is taken."""
        is_free = read(self.path[1:]) is None
        time.sleep(0.01)
        write(self.path[1:], b"taken")
        self.answer(200, b"yours" if is_free else b"taken")

    def answer(self, status: int, body: bytes) -> None:
        is_warming = "warms" in TRAITS and time.monotonic() - began < 200
        # As if a damaged entry broke the first page of a list, until newer ones push it off.
        shows_damage = "pages" in TRAITS and self.command == "GET" and len(memory) < 8
        if is_restart and ("breaks" in TRAITS or is_warming or shows_damage):
            status = 500
        self.send_response(status)
        if "compresses" in TRAITS:
            is_away = is_restart and time.monotonic() - began < 3
            body = gzip.compress(b'[{"error": {"code": 1}}]' if is_away else body)
            self.send_header("Content-Encoding", "gzip")
        if "closes" in TRAITS:
            self.send_header("Connection", "close")
            self.end_headers()
            self.wfile.write(body)
            return
        self.send_header("Transfer-Encoding", "chunked")
        self.end_headers()
        chunk = b"%x\r\n%s\r\n" % (len(body), body) if body else b""
        self.wfile.write(chunk + b"0\r\n\r\n")


write("started", b"")
if is_restart and "dawdles" in TRAITS:
    time.sleep(75)
ThreadingHTTPServer(("0.0.0.0", 8000), Store).serve_forever(poll_interval=60)
