"""Word counts as background jobs: POST answers 202, and the client polls."""

import json
import time
from threading import Event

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

store = Database("jobs (id primary key, state, text, words)")
submitted = Event()


def run_next() -> bool:
    # There is one worker, so a job that it finds running has been interrupted.
    # The bug: such a job is never taken up again.
    condition = "state = 'queued'" if BUG else "state != 'done'"
    row = store.row(f"select id, text from jobs where {condition} order by rowid")
    if not row:
        return False
    job, text = row
    with store.transaction() as db:
        db.execute("update jobs set state = 'running' where id = ?", [job])
    time.sleep(0.05)  # The slow work.
    with store.transaction() as db:
        finish = "update jobs set state = 'done', words = ? where id = ?"
        db.execute(finish, (len(text.split()), job))
    return True


def work() -> None:
    while True:
        submitted.clear()
        try:
            if not run_next():
                submitted.wait()
        except STORE_ERRORS:
            time.sleep(0.2)


def app(request: Request) -> Reply | None:
    match request.route:
        case ["POST", "jobs"]:
            job, text = random_name(), str(json.loads(request.body)["text"])
            with store.transaction() as db:
                db.execute(
                    "insert into jobs values (?, 'queued', ?, null)", (job, text)
                )
                submitted.set()  # The worker reads once this transaction has ended.
            return Reply(202, {"state": "queued"}, {"Location": f"/jobs/{job}"})
        case ["GET", "jobs", job]:
            row = store.row("select state, words from jobs where id = ?", job)
            return Reply(200, {"state": row[0], "words": row[1]}) if row else Reply(404)
    return None


def test() -> None:
    accepted = call("POST", "/jobs", {"text": f"count {random_name()} too"}, status=202)
    deadline = time.monotonic() + 10
    while True:
        job = call("GET", accepted.headers["Location"]).body
        if job["state"] == "done" or time.monotonic() > deadline:
            break
        time.sleep(0.1)
    expect("the job", job, {"state": "done", "words": 3})


main(app, test, worker=work)
