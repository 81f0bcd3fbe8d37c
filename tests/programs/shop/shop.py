"""A shop with one planted bug, which $BUG selects. Without it, the service is correct."""

import json
import os
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import psycopg2

BUG = os.environ.get("BUG")
connect = lambda: psycopg2.connect(os.environ["DATABASE_URL"], connect_timeout=5)
shared = connect() if BUG == "no-reconnect" else None


def execute(*statements):
    """Runs the statements in one transaction, and returns the rows of the last."""
    db = shared or connect()
    try:
        with db, db.cursor() as cursor:
            for statement in statements:
                cursor.execute(*statement)
            return cursor.fetchall() if cursor.description else cursor.rowcount
    finally:
        shared or db.close()


def order(name, item):
    insert = "insert into orders values (%s) on conflict do nothing"
    reserve = "update stock set count = count - 1 where item = %s"
    if BUG == "two-transactions":
        execute((insert, [name])) and execute((reserve, [item]))
    else:
        execute(
            (
                f"with new as ({insert} returning 1) {reserve} and exists (select from new)",
                [name, item],
            )
        )


class Shop(BaseHTTPRequestHandler):
    def do_PUT(self):
        match self.path.split("/")[1:]:
            case ["items", item]:
                self.answer(
                    lambda: execute(
                        (
                            "insert into stock values (%s, 10) on conflict do nothing",
                            [item],
                        )
                    )
                )
            case ["items", item, "orders", name]:
                self.answer(
                    lambda: order(name, item), hides_errors=BUG == "swallowed-error"
                )

    def do_POST(self):
        item = self.path.split("/")[2]
        self.answer(
            lambda: execute(
                ("update stock set count = count + 5 where item = %s", [item])
            )
        )

    def do_GET(self):
        self.answer(
            lambda: execute(
                ("select count from stock where item = %s", [self.path.split("/")[2]])
            )
        )

    def answer(self, work, hides_errors=False):
        try:
            status, body = 200, json.dumps(work())
        except psycopg2.Error as error:
            status, body = 200 if hides_errors else 503, json.dumps(str(error))
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body.encode())


ThreadingHTTPServer(("0.0.0.0", 80), Shop).serve_forever()
