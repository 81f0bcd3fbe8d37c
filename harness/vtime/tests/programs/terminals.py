"""Uses pseudoterminals. Each case repeats an exchange and prints its distinct results."""

import errno
import os
import pty
import select
import signal
import sys
import threading
import time
import tty
from collections.abc import Callable

ROUNDS = 60
PAUSE = 0.02


def wake(wait: Callable[[], object], act: Callable[[], object]) -> object:
    """Return what a waiting thread has received shortly after the action."""
    results: list[object] = []

    def record() -> None:
        try:
            results.append(wait())
        except OSError as error:
            results.append(errno.errorcode[error.errno or 0])

    threading.Thread(target=record, daemon=True).start()
    time.sleep(PAUSE)
    act()
    time.sleep(PAUSE)
    return results[0] if results else "late"


def line(master: int, slave: int) -> object:
    return wake(lambda: os.read(slave, 99), lambda: os.write(master, b"a\nb\n"))


def raw(master: int, slave: int) -> object:
    tty.setraw(slave)
    return wake(
        lambda: len(os.read(slave, 4000)), lambda: os.write(master, b"a" * 3000)
    )


def output(master: int, slave: int) -> object:
    return wake(
        lambda: len(os.read(master, 999)), lambda: os.write(slave, b"a\n" * 100)
    )


def backlog(master: int, slave: int) -> object:
    for _ in range(5):
        os.write(slave, b"ab")
    time.sleep(PAUSE)
    first, second = bytearray(3), bytearray(99)
    return os.readv(master, [first, second]), bytes(first), bytes(second[:7])


def echo(master: int, _slave: int) -> object:
    with select.epoll() as epoll:
        epoll.register(master, select.EPOLLIN)
        return wake(
            lambda: epoll.poll() and os.read(master, 99),
            lambda: os.write(master, b"a\n"),
        )


def closed(master: int, slave: int) -> object:
    tty.setraw(slave)
    return wake(lambda: os.read(slave, 99), lambda: os.dup2(0, master))


def ending(slave: int, master: int, act: Callable[[], object]) -> object:
    """Return the signal with which the action ends a sleeping session leader."""
    child = os.fork()
    if not child:
        os.close(master)
        os.login_tty(slave)
        for number in (signal.SIGINT, signal.SIGHUP):
            signal.signal(number, lambda number, _: os._exit(number))
        time.sleep(100)
        os._exit(0)
    return wake(lambda: os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]), act)


def interrupt(master: int, slave: int) -> object:
    return ending(slave, master, lambda: os.write(master, b"\x03"))


def hangup(master: int, slave: int) -> object:
    return ending(slave, master, lambda: os.dup2(0, master))


def main() -> None:
    results = set()
    for _ in range(ROUNDS):
        master, slave = pty.openpty()
        results.add(str(globals()[sys.argv[1]](master, slave)))
        os.close(master)
        os.close(slave)
    print(*sorted(results), sep=" or ")


main()
