"""A metered API: three calls an hour for each key, then 429."""

import time

from common import (
    BUG,
    STORE_ERRORS,
    Database,
    Reply,
    Request,
    call,
    expect,
    main,
    random_name,
)

LIMIT, WINDOW = 3, 3600
PROCESS = random_name()
store = Database("calls (key, id, process, at, primary key (key, id))")


def admit(key: str, request_id: str) -> bool:
    """Counts a call, unless it is over the limit. A repeated one counts once."""
    with store.transaction() as db:
        # The wall clock can jump, and the monotonic one starts anew after a reboot.
        # So the hour of an earlier process's calls begins again.
        now = time.monotonic()
        adopt = "update calls set process = ?, at = ? where process != ?"
        db.execute(adopt, (PROCESS, now, PROCESS))
        db.execute("delete from calls where at < ?", [now - WINDOW])
        used = [
            row[0] for row in db.execute("select id from calls where key = ?", [key])
        ]
        if request_id in used:
            return True
        if len(used) >= LIMIT:
            return False
        db.execute(
            "insert into calls values (?, ?, ?, ?)", (key, request_id, PROCESS, now)
        )
        return True


def app(request: Request) -> Reply | None:
    match request.route:
        case ["GET", "squares", number]:
            key, square = request.headers["X-Api-Key"], int(number) ** 2
            if not key:
                return Reply(401)
            try:
                is_admitted = admit(
                    key, request.headers["X-Request-Id"] or random_name()
                )
            except STORE_ERRORS:
                if not BUG:
                    raise
                is_admitted = True  # The bug: a call that cannot be counted is free.
            if not is_admitted:
                return Reply(429, {"error": "over quota"}, {"Retry-After": str(WINDOW)})
            return Reply(200, {"square": square})
    return None


def square(key: str, number: int, status: int = 200) -> int | None:
    headers = {"X-Api-Key": key, "X-Request-Id": random_name()}
    return call("GET", f"/squares/{number}", b"", headers, status).body.get("square")


def test() -> None:
    key = random_name()
    for number in range(1, LIMIT + 1):
        expect(f"the square of {number}", square(key, number), number**2)
    square(key, 4, status=429)
    expect("the answer for another key", square(random_name(), 5), 25)


main(app, test)
