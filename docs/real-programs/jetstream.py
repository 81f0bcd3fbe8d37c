"""Publishes numbers to a stream of NATS JetStream, and reads them all when it is told to stop."""

import base64
import itertools
import json
import random
import signal
import socket
import time
from typing import Any

STREAM = '{"name": "s", "subjects": ["numbers"], "num_replicas": 3}'
NO_MESSAGE, NO_STREAM = 10037, 10059


def ask(subject: str, bodies: list[str]) -> list[dict[str, Any]]:
    """Sends requests to any server, and returns the answers in any order."""
    inbox = f"inbox.{time.time_ns()}"
    with socket.create_connection(
        (f"nats-{random.randint(1, 3)}", 4222), 0.5
    ) as server:
        requests = "".join(
            f"PUB {subject} {inbox} {len(it)}\r\n{it}\r\n" for it in bodies
        )
        server.sendall(
            f'CONNECT {{"verbose": false}}\r\nSUB {inbox} 1\r\n{requests}'.encode()
        )
        lines, answers = server.makefile("rb"), []
        while len(answers) < len(bodies):
            line = lines.readline()
            if not line:
                raise ConnectionResetError
            if line.startswith(b"MSG"):
                answers.append(json.loads(lines.readline()))
        return answers


def succeeds(subject: str, body: str) -> bool:
    try:
        return "error" not in ask(subject, [body])[0]
    except (OSError, ValueError):
        return False


def read() -> list[int]:
    """Returns all numbers. Raises KeyError after an error that does not say that they are gone."""
    [info] = ask("$JS.API.STREAM.INFO.s", [""])
    if info.get("error", {}).get("err_code") == NO_STREAM:
        print("the stream does not exist")
        return []
    if not info["cluster"]["leader"]:
        raise KeyError("leader")
    places = [f'{{"seq": {n + 1}}}' for n in range(info["state"]["last_seq"])]
    answers = ask("$JS.API.STREAM.MSG.GET.s", places)
    found = [it for it in answers if it.get("error", {}).get("err_code") != NO_MESSAGE]
    return [int(base64.b64decode(it["message"]["data"])) for it in found]


def say(kind: str, f: str, value: object = None) -> None:
    print(json.dumps({"type": kind, "f": f, "value": value}))


signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
while not succeeds("$JS.API.STREAM.CREATE.s", STREAM):
    time.sleep(0.5)
for number in itertools.count(1):
    say("invoke", "add", number)
    say("ok" if succeeds("numbers", str(number)) else "info", "add", number)
    if signal.sigtimedwait([signal.SIGTERM], 0.25):
        break
while True:
    say("invoke", "read")
    try:
        say("ok", "read", read())
        break
    except (OSError, ValueError, KeyError):
        say("fail", "read")
        time.sleep(0.1)
