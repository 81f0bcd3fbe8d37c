"""Documents in files, with ETags and conditional requests."""

from hashlib import sha256

from common import (
    BUG,
    DATA,
    Reply,
    Request,
    call,
    expect,
    lock,
    main,
    random_name,
    read_file,
    replace_file,
)


def etag(content: bytes) -> str:
    return f'"{sha256(content).hexdigest()[:16]}"'


def app(request: Request) -> Reply | None:
    match request.route:
        case ["GET", "documents", name]:
            content = read_file(DATA / f"{name}.txt")
            if content is None:
                return Reply(404)
            if request.headers["If-None-Match"] == etag(content):
                return Reply(304, headers={"ETag": etag(content)})
            return Reply(200, content, {"ETag": etag(content)})
        case ["PUT", "documents", name]:
            with lock:
                old = read_file(DATA / f"{name}.txt")
                if old is None:
                    is_current = request.headers["If-None-Match"] == "*"
                else:
                    is_current = request.headers["If-Match"] == etag(old)
                # A change that has already been made succeeds again.
                if not is_current and old != request.body:
                    return Reply(412)
                # The bug: the rename is synced, but the content is not.
                replace_file(DATA / f"{name}.txt", request.body, sync=not BUG)
            return Reply(204, headers={"ETag": etag(request.body)})
    return None


def test() -> None:
    path = f"/documents/{random_name()}"
    first = call("PUT", path, b"draft", {"If-None-Match": "*"}, 204).headers["ETag"]
    expect("the new document", call("GET", path).body, b"draft")
    call("GET", path, headers={"If-None-Match": first}, status=304)
    second = call("PUT", path, b"final", {"If-Match": first}, 204).headers["ETag"]
    call("PUT", path, b"stale", {"If-Match": first}, 412)
    reply = call("GET", path, headers={"If-None-Match": first})
    expect("the edited document", reply.body, b"final")
    expect("its ETag", reply.headers["ETag"], second)


main(app, test)
