"""Programs with their own addresses. The argument is the name of a function."""

import errno
import os
import select
import socket
import sys
import threading
import time
from collections.abc import Callable

SERVER = ("10.2.0.1", 8080)


def attempt(action: Callable[[], object]) -> None:
    try:
        print(action())
    except OSError as error:
        print(errno.errorcode[error.errno] if error.errno else error)


def greeting(connection: socket.socket) -> str:
    return connection.recv(100).decode().strip()


def echo() -> None:
    """Sends each client its address in a line, and then its own bytes."""

    def serve(connection: socket.socket, peer: str) -> None:
        with connection:
            try:
                connection.sendall(f"{peer}\n".encode())
                while data := connection.recv(65536):
                    connection.sendall(data)
            except ConnectionError:
                pass

    listener = socket.create_server(
        ("::", 8080), family=socket.AF_INET6, dualstack_ipv6=True
    )
    while True:
        connection, peer = listener.accept()
        threading.Thread(target=serve, args=[connection, peer[0]]).start()


def visit() -> None:
    time.sleep(1)
    for address in [SERVER, ("10.96.0.80", 80)]:
        it = socket.create_connection(address, 60)
        own, peer = it.getsockname()[0], it.getpeername()[0]
        print(own, "reaches", peer, "and is seen as", greeting(it))
    attempt(lambda: socket.create_connection(("10.2.0.1", 8081)))
    attempt(lambda: socket.create_connection(("10.2.0.1", 8081), 60))
    attempt(lambda: socket.create_connection(("10.96.0.80", 81)))
    attempt(lambda: socket.create_connection(("fd00::1", 80)))
    attempt(lambda: socket.socket().bind(SERVER))


def flood() -> None:
    time.sleep(1)
    connection = socket.create_connection(SERVER)
    greeting(connection)
    data = os.urandom(1_000_000) * 2
    time.sleep(9)

    def write() -> None:
        connection.sendall(data)
        connection.shutdown(socket.SHUT_WR)

    writer = threading.Thread(target=write)
    writer.start()
    writer.join(10)
    print("blocked" if writer.is_alive() else "not blocked")
    print("equal:", connection.makefile("rb").read() == data)


def cut_off() -> None:
    time.sleep(1)
    connection = socket.create_connection(SERVER)
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for option in [socket.TCP_KEEPIDLE, socket.TCP_KEEPINTVL]:
        connection.setsockopt(socket.IPPROTO_TCP, option, 10)
    greeting(connection)
    time.sleep(9)
    attempt(lambda: socket.create_connection(SERVER, 3))
    select.select([connection], [], [])
    print(errno.errorcode[connection.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)])
    attempt(lambda: socket.create_connection(SERVER))


def impatient() -> None:
    time.sleep(1)
    connection = socket.create_connection(SERVER)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, 5000)
    greeting(connection)
    time.sleep(9)
    connection.sendall(b"lost")
    select.select([connection], [], [])
    print(errno.errorcode[connection.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)])


def deaf() -> None:
    listener = socket.create_server(("", 8080))
    with listener.accept()[0]:
        time.sleep(1000)


def unheard() -> None:
    time.sleep(1)
    connection = socket.create_connection(SERVER)
    connection.sendall(b"unread")
    attempt(lambda: connection.recv(1))
    attempt(lambda: socket.create_connection(SERVER))
    time.sleep(10)
    print(greeting(socket.create_connection(SERVER)))


def sidecar() -> None:
    unix = socket.socket(socket.AF_UNIX)
    unix.bind("socket")
    unix.listen()
    tcp = socket.create_server(("127.0.0.1", 80))
    for listener, answer in [(tcp, b"by TCP"), (unix, b"by a Unix socket")]:
        connection = listener.accept()[0]
        connection.recv(1)
        time.sleep(0.1)
        connection.sendall(answer)


def main() -> None:
    time.sleep(1)
    attempt(lambda: socket.create_server(("", 80)))
    unix = socket.socket(socket.AF_UNIX)
    unix.connect("socket")
    for connection in [socket.create_connection(("127.0.0.1", 80)), unix]:
        connection.settimeout(60)
        connection.sendall(b"?")
        print(greeting(connection))


def call_and_echo() -> None:
    connection = socket.create_connection((os.environ["SERVER"], 80))
    threading.Timer(3, connection.sendall, [b"!"]).start()
    echo()


def names() -> None:
    for name in ["many", "alias.other", "late"]:
        try:
            print(len(socket.getaddrinfo(name, 80, type=socket.SOCK_STREAM)))
        except socket.gaierror as error:
            print("unknown" if error.errno == socket.EAI_NONAME else error)
    time.sleep(60)
    print(greeting(socket.create_connection(("late", 8080))))
    print(socket.gethostbyaddr(SERVER[0])[0])


def echo_datagrams() -> None:
    """Answers each datagram to the ports 8080 and 53 with its bytes and its sender."""
    servers = [socket.socket(type=socket.SOCK_DGRAM) for _ in range(2)]
    for server, port in zip(servers, [8080, 53]):
        server.bind(("", port))
    while True:
        for server in select.select(servers, [], [])[0]:
            data, peer = server.recvfrom(65536)
            server.sendto(data + f" of {peer[0]}".encode(), peer)


def send_datagrams() -> None:
    def ask(host: str, port: int, data: bytes = b"ping") -> str:
        with socket.socket(type=socket.SOCK_DGRAM) as client:
            client.settimeout(2)
            client.connect((host, port))
            client.send(data)
            answer, peer = client.recvfrom(65536)
            return f"{len(answer)} {answer[-16:].decode()} from {peer[0]}"

    time.sleep(1)
    attempt(lambda: ask(*SERVER))
    attempt(lambda: ask(*SERVER, b"ping" * 15000))
    attempt(lambda: ask("10.96.0.80", 80))
    attempt(lambda: ask(SERVER[0], 53))
    attempt(lambda: ask(SERVER[0], 9))
    attempt(lambda: ask("10.96.0.80", 9))
    for _ in range(2):
        time.sleep(5)
        attempt(lambda: ask(*SERVER))


if __name__ == "__main__":
    globals()[sys.argv[1]]()
