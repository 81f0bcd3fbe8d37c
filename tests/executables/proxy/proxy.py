"""A reverse proxy. Each line of its settings has a host with a path, and a backend.

Like nginx, it resolves the name of a backend only once.
"""

import functools
import http.client
import http.server
import pathlib
import socket

SETTINGS = pathlib.Path("/etc/proxy/routes")
resolve = functools.cache(socket.gethostbyname)


class Proxy(http.server.BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        routes = dict(line.split() for line in SETTINGS.read_text().splitlines())
        backend = routes.get(self.headers["Host"] + self.path)
        status, text = self.forward(backend, body) if backend else (404, b"no route")
        self.send_response(status)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    def do_GET(self) -> None:
        self.do_POST()

    def forward(self, backend: str, body: bytes) -> tuple[int, bytes]:
        name, port = backend.split(":")
        try:
            connection = http.client.HTTPConnection(resolve(name), int(port), timeout=1)
            connection.request(self.command, self.path, body)
            answer = connection.getresponse()
            return answer.status, answer.read()
        except TimeoutError:
            return 504, b""
        except OSError:
            return 502, b"no backend"


http.server.ThreadingHTTPServer(("", 8081), Proxy).serve_forever()
