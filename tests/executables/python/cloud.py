"""Stands in for a cloud with buckets. `GET /buckets` returns its state."""

import json
import os
from http.server import BaseHTTPRequestHandler, HTTPServer

buckets: list[str] = []


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.answer()

    def do_POST(self) -> None:
        buckets.append(self.path.removeprefix("/buckets/"))
        self.answer()

    def answer(self) -> None:
        body = json.dumps({"buckets": buckets}).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


HTTPServer(("127.0.0.1", int(os.environ["PORT"])), Handler).serve_forever()
