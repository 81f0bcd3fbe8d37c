# The pool looks for a free connection, validates it, and only then marks it as busy.
# Two requests can pick the same one, and their transactions mix.
import os
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext
from dataclasses import dataclass, field


@dataclass
class Connection:
    opened: float = field(default_factory=time.monotonic)
    busy: bool = False
    transaction: str | None = None

    def is_fresh(self) -> bool:
        return time.monotonic() - self.opened < 3600


class Pool:
    def __init__(self, size: int) -> None:
        self.connections = [Connection() for _ in range(size)]
        self.slots = threading.Semaphore(size)
        self.lock = threading.Lock() if "FIXED" in os.environ else nullcontext()

    def acquire(self) -> Connection:
        self.slots.acquire()
        with self.lock:
            connection = next(c for c in self.connections if not c.busy)
            if not connection.is_fresh():
                connection.opened = time.monotonic()
            connection.busy = True
            return connection

    def release(self, connection: Connection) -> None:
        with self.lock:
            connection.busy = False
        self.slots.release()


def serve(pool: Pool, client: int) -> list[str]:
    problems: list[str] = []
    for request in range(8):
        time.sleep(0.019 + 0.007 * client)
        name = f"request {client}.{request}"
        connection = pool.acquire()
        connection.transaction = name
        time.sleep(0.005)  # The query.
        if connection.transaction != name:
            problems.append(f"{name} has shared its connection")
        connection.transaction = None
        pool.release(connection)
    return problems


def main() -> None:
    pool = Pool(2)
    with ThreadPoolExecutor(3) as executor:
        results = list(executor.map(serve, [pool] * 3, range(3)))
    if problems := [problem for result in results for problem in result]:
        print(f"violation: {problems[0]}")
        sys.exit(1)


if __name__ == "__main__":
    main()
