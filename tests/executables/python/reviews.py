"""A webhook that lists the existing objects, and denies a request if it cannot. It is correct."""

import json
import os
import ssl
from http.server import BaseHTTPRequestHandler, HTTPServer

from api import call


class Hook(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        review["response"] = {
            "uid": review.pop("request")["uid"],
            "allowed": bool(call("GET", "/apis/example.com/v1/farms")),
            "status": {"code": 403, "message": "cannot list farms"},
        }
        body = json.dumps(review).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


server = HTTPServer(("127.0.0.1", 9443), Hook)
tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.load_cert_chain(os.environ["ANATOMY_TLS_CERT"], os.environ["ANATOMY_TLS_KEY"])
server.socket = tls.wrap_socket(server.socket, server_side=True)
server.serve_forever(3600)
