"""An ordinary end-to-end test. It knows nothing of faults, and retries nothing."""

import json
import os
import unittest
import uuid
from urllib.request import Request, urlopen


def call(method, path):
    return json.load(
        urlopen(
            Request(f"http://localhost:8080{path}", method=method),
            timeout=int(os.environ.get("TIMEOUT") or 10),
        )
    )


class Shop(unittest.TestCase):
    def test_order_and_delivery_change_the_stock(self):
        item = f"/items/{uuid.uuid4().hex}"
        call("PUT", item)
        call("PUT", f"{item}/orders/{uuid.uuid4().hex}")
        self.assertEqual(call("GET", item), [[9]])
        call("POST", f"{item}/deliveries")
        self.assertEqual(call("GET", item), [[14]])
