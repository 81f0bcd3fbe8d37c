"""Plays unusual HTTP exchanges, as their server with `serve` and otherwise as their client.

Each side checks every byte. The server closes the connection at the first wrong one.
"""

import socket
import sys
import time

END = b""
OK = b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok"
GET = b"GET / HTTP/1.1\r\n\r\n"
CHUNKED = b"tRansfer-encoding:  chunked\r\n\r\n"
LAST_CHUNK = b"1;a=b\r\nx\r\n0\r\nChecksum: 1\r\n\r\n"
FIELDS = b"".join(b"X-%d: %d\r\n" % (n, n) for n in range(150))
UPLOAD = b"PUT / HTTP/1.1\r\ncontent-length: 4\r\n"
WAITING = UPLOAD + b"expect: 100-continue\r\n\r\n"

# The client and the server take turns. END closes the sender's direction, and None passes.
EXCHANGES: dict[str, list[bytes | None]] = {
    "raw query": [b'GET /?a={"b":1}&c=<5|\xc3\xa9 HTTP/1.1\r\n\r\n', OK],
    "malformed": [b"GET /a b HTTP/1.1\r\n\r\n", b"no", None, END],
    "long target": [b"GET /" + b"a" * 70_000 + b" HTTP/1.1\r\n\r\n", OK],
    "many fields": [GET[:-2] + FIELDS + b"\r\n", OK[:17] + FIELDS + OK[17:]],
    "trailers": [GET[:-2] + CHUNKED + LAST_CHUNK, OK[:17] + CHUNKED + LAST_CHUNK],
    "half close": [b"GET / HTTP/1.0\r\n\r\n", None, END, OK, None, END],
    "late half close": [GET, b"HTTP/1.1 103 Hints\r\n\r\n", END, OK],
    "continue": [WAITING, b"HTTP/1.1 100 Continue\r\n\r\n", b"body", OK, GET, OK],
    "no continue": [WAITING, OK.replace(b"200", b"401"), END, END],
    "early response": [
        UPLOAD + b"\r\nbo",
        OK.replace(b"200", b"413"),
        b"dy",
        None,
        GET,
        OK,
    ],
    "duplex": [UPLOAD + b"\r\nbo", OK[:-1], b"dy", b"k"],
    "idle close": [GET, OK, None, END],
    "cut response": [GET, OK[:-1], None, END],
    "upgrade": [GET, b"HTTP/1.1 101 Go\r\n\r\nhi", b"\0\1", b"\2"],
}


def play(connection: socket.socket, name: str, side: int) -> None:
    reader = connection.makefile("rb")
    for turn, message in enumerate(EXCHANGES[name]):
        if message is None:
            continue
        if turn % 2 != side:
            got = reader.read(len(message) or 1)
            assert got == message, f"FAIL: {name}, turn {turn}: {got[:80]!r}"
        elif message == END:
            time.sleep(1 if name.startswith("late") else 0)
            connection.shutdown(socket.SHUT_WR)
        else:
            connection.sendall(message)


if sys.argv[1:] == ["serve"]:
    listener = socket.create_server(("0.0.0.0", 8000))
    while True:
        for name in EXCHANGES:
            with listener.accept()[0] as connection:
                play(connection, name, 1)
else:
    for name in EXCHANGES:
        with socket.create_connection(("localhost", 8000), 5) as connection:
            play(connection, name, 0)
