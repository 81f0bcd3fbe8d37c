"""A gRPC store of keys and its suite, without protobuf.

`serve` syncs each key to a file, and `serve forgets` keeps it only in memory. `test` runs the suite.
"""

import os
import sys
import time
import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import grpc

# It needs several windows of flow control.
LARGE = b"x" * 3_000_000
memory: set[bytes] = set()


def put(key: bytes, _: grpc.ServicerContext) -> bytes:
    memory.add(key)
    if "forgets" not in sys.argv:
        os.close(os.open(b"/data/" + key, os.O_CREAT | os.O_WRONLY))
        os.sync()
    return b"stored"


def get(key: bytes, context: grpc.ServicerContext) -> bytes:
    if key not in memory and not os.path.exists(b"/data/" + key):
        context.abort(grpc.StatusCode.NOT_FOUND, "no such key")
    return b"yes"


def closed(_: bytes, context: grpc.ServicerContext) -> None:
    context.set_trailing_metadata([("opens", "never")])
    context.abort(grpc.StatusCode.UNAVAILABLE, "closed")


def echo(messages: Iterator[bytes], _: grpc.ServicerContext) -> Iterator[bytes]:
    yield from messages


def serve() -> None:
    unary = grpc.unary_unary_rpc_method_handler
    methods = {"Put": unary(put), "Get": unary(get), "Closed": unary(closed)}
    methods["Echo"] = grpc.stream_stream_rpc_method_handler(echo)
    limit = ("grpc.max_concurrent_streams", 2)
    server = grpc.server(ThreadPoolExecutor(2), options=[limit])
    server.add_generic_rpc_handlers(
        [grpc.method_handlers_generic_handler("Store", methods)]
    )
    server.add_insecure_port("0.0.0.0:9090")
    server.start()
    server.wait_for_termination()


def slowly(messages: list[bytes]) -> Iterator[bytes]:
    for message in messages:
        yield message
        time.sleep(0.05)


def test() -> None:
    channel = grpc.insecure_channel("127.0.0.1:9090")
    grpc.channel_ready_future(channel).result()
    burst = [channel.unary_unary("/Store/Find").future(b"") for _ in range(4)]
    assert {call.exception().code() for call in burst} == {
        grpc.StatusCode.UNIMPLEMENTED
    }
    messages = [b"first", LARGE, b"last"]
    assert list(channel.stream_stream("/Store/Echo")(slowly(messages))) == messages
    key = uuid.uuid4().hex.encode()
    assert channel.unary_unary("/Store/Put")(key) == b"stored"
    time.sleep(1)
    refusal = channel.unary_unary("/Store/Closed").future(b"").exception()
    assert refusal.code() == grpc.StatusCode.UNAVAILABLE
    assert ("opens", "never") in refusal.trailing_metadata()
    assert channel.unary_unary("/Store/Get")(key) == b"yes"


if __name__ == "__main__":
    {"serve": serve, "test": test}[sys.argv[1]]()
