"""Payments from prepaid accounts. An Idempotency-Key makes each happen once."""

import json
from sqlite3 import Connection

from common import BUG, Database, Reply, Request, call, expect, lock, main, random_name

store = Database(
    "accounts (name primary key, balance)", "keys (key primary key, payment)"
)
seen: dict[str, str] = {}


def recall(db: Connection, key: str) -> str | None:
    if BUG:  # The bug: the keys are only in memory.
        return seen.get(key)
    row = db.execute("select payment from keys where key = ?", [key]).fetchone()
    return row and row[0]


def pay(key: str, account: str, amount: int) -> Reply:
    with lock:
        with store.transaction() as db:
            if known := recall(db, key):
                payment = json.loads(known)
                is_same = (payment["account"], payment["amount"]) == (account, amount)
                return Reply(201, payment) if is_same else Reply(422)
            debit = "update accounts set balance = balance - :amount where name = :account and balance >= :amount"
            payment = {"id": random_name(), "account": account, "amount": amount}
            if not db.execute(debit, payment).rowcount:
                return Reply(402)
            if not BUG:
                db.execute("insert into keys values (?, ?)", (key, json.dumps(payment)))
        if BUG:
            seen[key] = json.dumps(payment)
    return Reply(201, payment)


def app(request: Request) -> Reply | None:
    match request.route:
        case ["PUT", "accounts", name]:
            with store.transaction() as db:
                db.execute("insert or ignore into accounts values (?, 100)", [name])
            return Reply(204)
        case ["GET", "accounts", name]:
            row = store.row("select balance from accounts where name = ?", name)
            return Reply(200, {"balance": row[0]}) if row else Reply(404)
        case ["POST", "accounts", name, "payments"]:
            key = request.headers["Idempotency-Key"]
            amount = int(json.loads(request.body)["amount"])
            return pay(key, name, amount) if key and amount > 0 else Reply(400)
    return None


def test() -> None:
    account = f"/accounts/{random_name()}"
    payments, key = f"{account}/payments", {"Idempotency-Key": random_name()}
    call("PUT", account, status=204)
    first = call("POST", payments, {"amount": 30}, key, 201).body
    again = call("POST", payments, {"amount": 30}, key, 201).body
    expect("the repeated payment", again, first)
    call("POST", payments, {"amount": 31}, key, 422)
    call("POST", payments, {"amount": 500}, {"Idempotency-Key": random_name()}, 402)
    expect("the account", call("GET", account).body, {"balance": 70})


main(app, test)
