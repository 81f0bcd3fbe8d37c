"""Login by form, with signed tokens. Its HTTP/1.0 replies have no Content-Length."""

import hmac
import os
from hashlib import pbkdf2_hmac
from urllib.parse import parse_qsl, urlencode

from common import BUG, Database, Reply, Request, call, expect, main, random_name

store = Database(
    "users (name primary key, hash)",
    "secrets (name primary key, value)",
    "revoked (token primary key)",
)
NEW_KEY = os.urandom(32)


def sign(claim: str) -> str:
    key = NEW_KEY  # The bug: each process signs with a key of its own.
    if not BUG:
        with store.transaction() as db:
            db.execute("insert or ignore into secrets values ('key', ?)", [key])
            [key] = db.execute("select value from secrets").fetchone()
    return f"{claim}.{hmac.digest(key, claim.encode(), 'sha256').hex()}"


def credentials(request: Request) -> tuple[str, bytes]:
    form = dict(parse_qsl(request.body.decode()))
    name, password = form["name"], form["password"]
    return name, pbkdf2_hmac("sha256", password.encode(), name.encode(), 100)


def app(request: Request) -> Reply | None:
    token = request.headers.get("Authorization", "").removeprefix("Bearer ")
    find_user = "select name from users where name = ? and hash = ?"
    match request.route:
        case ["POST", "users"]:
            user = credentials(request)
            with store.transaction() as db:
                db.execute("insert or ignore into users values (?, ?)", user)
                is_own = db.execute(find_user, user).fetchone()
            return Reply(201, b"welcome") if is_own else Reply(409, b"taken")
        case ["POST", "session"]:
            row = store.row(find_user, *credentials(request))
            if not row:
                return Reply(401, b"wrong name or password")
            return Reply(200, sign(f"{row[0].encode().hex()}.{random_name()}").encode())
        case ["GET", "session"]:
            is_signed = hmac.compare_digest(token, sign(token.rpartition(".")[0]))
            if not is_signed or store.row(
                "select 1 from revoked where token = ?", token
            ):
                return Reply(401, b"not logged in")
            return Reply(200, bytes.fromhex(token.partition(".")[0]))
        case ["DELETE", "session"]:
            with store.transaction() as db:
                db.execute("insert or ignore into revoked values (?)", [token])
            return Reply(200, b"goodbye")
    return None


def submit(path: str, status: int, **form: str) -> str:
    headers = {"Content-Type": "application/x-www-form-urlencoded"}
    return call("POST", path, urlencode(form).encode(), headers, status).body.decode()


def test() -> None:
    name, password = random_name(), random_name()
    submit("/users", 201, name=name, password=password)
    submit("/session", 401, name=name, password="wrong")
    token = submit("/session", 200, name=name, password=password)
    headers = {"Authorization": f"Bearer {token}"}
    expect("the user", call("GET", "/session", headers=headers).body.decode(), name)
    call("DELETE", "/session", headers=headers)
    call("GET", "/session", headers=headers, status=401)


main(app, test, protocol="HTTP/1.0")
