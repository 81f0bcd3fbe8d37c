"""Uploads under the hash of their content, stored once, with a size limit."""

import os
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
    read_file,
    replace_file,
    sync_directory,
    write_file,
)

LIMIT = 64 * 1024


def address(content: bytes) -> str:
    return sha256(content).hexdigest()


def app(request: Request) -> Reply | None:
    match request.route:
        case ["PUT", "blobs", name]:
            if len(request.body) > LIMIT:
                return Reply(413, {"error": f"the limit is {LIMIT} bytes"})
            if name != address(request.body):
                return Reply(422, {"error": "the hash does not match"})
            with lock:
                if f"{name}.blob" in os.listdir(DATA):
                    sync_directory()  # The first attempt may have ended before this.
                elif BUG:  # The bug: a partial file has the name of a complete one.
                    write_file(DATA / f"{name}.blob", request.body)
                    sync_directory()
                else:
                    replace_file(DATA / f"{name}.blob", request.body)
            return Reply(204)
        case ["GET", "blobs", name]:
            with lock:
                content = read_file(DATA / f"{name}.blob")
            return Reply(404) if content is None else Reply(200, content)
    return None


def test() -> None:
    photo, video = os.urandom(40_000), os.urandom(LIMIT + 1)
    call("PUT", f"/blobs/{address(photo)}", photo, status=204)
    download = call("GET", f"/blobs/{address(photo)}").body
    expect("the size of the download", len(download), len(photo))
    expect("the hash of the download", address(download), address(photo))
    call("PUT", f"/blobs/{address(video)}", video, status=413)
    call("GET", f"/blobs/{address(video)}", status=404)


main(app, test)
