"""Two threads add to one balance. Without FIXED, they take no lock."""

import contextlib
import os
import sys
import threading
import time

lock = threading.Lock() if "FIXED" in os.environ else contextlib.nullcontext()
balances = {"a": 0}


def with_bonus(amount: int) -> int:
    return amount + 1


def deposit() -> None:
    for _ in range(10):
        time.sleep(0.001)
        with lock:
            balance = balances["a"]
            balances["a"] = with_bonus(balance)


threads = [threading.Thread(target=deposit) for _ in range(2)]
for thread in threads:
    thread.start()
for thread in threads:
    thread.join()
if balances["a"] != 20:
    sys.exit(f"violation: 20 deposits left a balance of {balances['a']}")
