"""Programs for the tests. The argument is the name of a function."""

import asyncio
import ctypes
import multiprocessing
import os
import queue
import random
import select
import signal
import socket
import struct
import subprocess
import sys
import threading
import time
from collections.abc import Callable


def waits() -> None:
    """Waits for 100 s in each way."""
    idle, _writer = os.pipe()
    lock = threading.Lock()
    lock.acquire()
    poll, epoll = select.poll(), select.epoll()
    poll.register(idle, select.POLLIN)
    epoll.register(idle, select.EPOLLIN)
    thread = threading.Thread(target=time.sleep, args=[100])
    semaphore = multiprocessing.Semaphore(0)

    def join() -> None:
        thread.start()
        thread.join()

    def release_in_another_process() -> None:
        if os.fork() == 0:
            time.sleep(100)
            semaphore.release()
            os._exit(0)
        assert semaphore.acquire(timeout=500)

    ways: dict[str, Callable[[], object]] = {
        "sleep": lambda: time.sleep(100),
        "lock": lambda: lock.acquire(timeout=100),
        "select": lambda: select.select([idle], [], [], 100)[0],
        "poll": lambda: poll.poll(100_000),
        "epoll": lambda: epoll.poll(100),
        "asyncio": lambda: asyncio.run(asyncio.sleep(100)),
        "join": join,
        "subprocess": lambda: subprocess.check_output(["sleep", "100"]),
        "semaphore": release_in_another_process,
    }
    for name, wait in ways.items():
        assert not wait()
        print(name)


def ready() -> None:
    """Waits in each way for a pipe to which another thread writes after 10 s."""
    reader, writer = os.pipe()
    poll, epoll = select.poll(), select.epoll()
    poll.register(reader, select.POLLIN)
    epoll.register(reader, select.EPOLLIN)
    ways: dict[str, Callable[[], int]] = {
        "select": lambda: len(select.select([reader], [], [], 100)[0]),
        "poll": lambda: len(poll.poll(100_000)),
        "epoll": lambda: len(epoll.poll(100)),
    }
    for name, wait in ways.items():
        threading.Timer(10, os.write, [writer, b"x"]).start()
        print(name, wait())
        os.read(reader, 1)


def yields() -> None:
    end = time.monotonic() + 2
    while time.monotonic() < end:
        os.sched_yield()
    print("done")


def race() -> None:
    def work(name: int) -> None:
        for _ in range(5):
            time.sleep(random.randrange(2))
            print(name, os.urandom(4).hex(), hash("text"))

    for name in range(8):
        threading.Thread(target=work, args=[name]).start()


def graceful() -> None:
    def stop(*_: object) -> None:
        time.sleep(5)
        print("stopped")
        sys.exit(3)

    signal.signal(signal.SIGTERM, stop)
    time.sleep(1000)


def client() -> None:
    connection = socket.create_connection(("127.0.0.1", int(os.environ["PORT"])), 60)
    for _ in range(30):
        connection.sendall(b"head")
        connection.sendall(b"body")
        connection.recv(1)
    print(len(connection.makefile("rb").read()))


def server() -> None:
    listener = socket.create_server(("", 8080))
    while True:
        with listener.accept()[0] as connection:
            connection.sendall(socket.gethostname().encode())


def outside() -> None:
    try:
        socket.create_connection(("127.0.0.1", int(os.environ["PORT"])))
    except ConnectionRefusedError:
        print("refused")


def spin() -> None:
    end = time.time() + 1
    while time.time() < end:
        pass
    print("done")


def real_time() -> None:
    limit = struct.pack("qq", 1, 0)
    calls = {
        "semtimedop": (220, -1, None, 1, limit),
        "recvmmsg": (299, -1, None, 1, 0, limit),
        "clock_nanosleep": (230, time.CLOCK_PROCESS_CPUTIME_ID, 0, limit, None),
    }
    ctypes.CDLL(None).syscall(*calls[os.environ["CALL"]])


def until_a_date() -> None:
    """Sleeps for 100 s, and in another thread until the wall clock shows 1000 s more."""
    until = struct.pack("qq", int(time.time()) + 1000, 0)

    def sleep() -> None:
        # A `threading.Timer` waits for a date too, in a Python that was built without `sem_clockwait`.
        time.sleep(100)
        print("duration")

    threading.Thread(target=sleep).start()
    ctypes.CDLL(None).clock_nanosleep(time.CLOCK_REALTIME, 1, until, None)
    print(time.strftime("%F %T", time.gmtime()))


def children() -> None:
    """Wakes a thread while each of its children ends. Python's handlers lack SA_RESTART."""
    signal.signal(signal.SIGCHLD, lambda *_: None)
    lines: queue.Queue[bytes | None] = queue.Queue()
    threading.Thread(target=lambda: list(iter(lines.get, None)), daemon=True).start()
    for _ in range(20):
        command = ["sh", "-c", "sleep 0.01; echo a"]
        with subprocess.Popen(command, stdout=subprocess.PIPE) as child:
            lines.put(child.stdout.readline() if child.stdout else None)
    print("done")


if __name__ == "__main__":
    globals()[sys.argv[1]]()
