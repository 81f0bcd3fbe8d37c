"""Contacts with timestamps and an index by email. PUT answers 201 or 200."""

import json
import time
from sqlite3 import Connection

from common import BUG, Database, Reply, Request, call, expect, main, random_name

store = Database(
    "contacts (name primary key, email, created_at, updated_at)",
    "emails (name primary key, email)",
)
FIELDS = ("name", "email", "created_at", "updated_at")
SELECT = "select * from contacts where name = ?"
UPSERT = """insert into contacts values (:name, :email, :now, :now) on conflict do
    update set email = :email, updated_at = max(:now, updated_at + 0.001)"""


def index(db: Connection, name: str, email: str) -> None:
    db.execute("replace into emails values (?, ?)", (name, email))


def app(request: Request) -> Reply | None:
    match request.route:
        case ["PUT", "contacts", name]:
            email = str(json.loads(request.body)["email"])
            with store.transaction() as db:
                old = db.execute(SELECT, [name]).fetchone()
                has_changed = not old or old[1] != email
                if has_changed:
                    db.execute(
                        UPSERT, {"name": name, "email": email, "now": time.time()}
                    )
                    if not BUG:
                        index(db, name, email)
                new = db.execute(SELECT, [name]).fetchone()
            if BUG and has_changed:  # The bug: a second transaction.
                with store.transaction() as db:
                    index(db, name, email)
            return Reply(200 if old else 201, dict(zip(FIELDS, new)))
        case ["GET", "emails", email]:
            query = "select c.* from emails e join contacts c using (name) where e.email = ?"
            row = store.row(query, email)
            return Reply(200, dict(zip(FIELDS, row))) if row else Reply(404)
    return None


def test() -> None:
    path = f"/contacts/{random_name()}"
    home, work = f"{random_name()}@example.com", f"{random_name()}@example.com"
    before = time.time()
    created = call("PUT", path, {"email": home}, status=201).body
    is_recent = before - 2 <= created["created_at"] <= time.time() + 2
    expect("whether created_at is the time of the request", is_recent, True)
    expect("the new contact", call("GET", f"/emails/{home}").body, created)
    updated = call("PUT", path, {"email": work}).body
    expect("created_at", updated["created_at"], created["created_at"])
    is_later = updated["updated_at"] > created["updated_at"]
    expect("whether updated_at has advanced", is_later, True)
    expect("the updated contact", call("GET", f"/emails/{work}").body, updated)
    call("GET", f"/emails/{home}", status=404)


main(app, test)
