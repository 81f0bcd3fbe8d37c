"""Reports which of three members leads. The election depends on the start time. It is correct."""

import time

from api import FARM, MAPS, call
from farm import farms

leader = int(time.time()) % 3
next(farms())
call("POST", MAPS, {"metadata": {"name": "members"}})
members: list[dict[str, object]] = [{"name": f"one-{n}"} for n in range(3)]
members[leader]["isLeader"] = True
call("PATCH", FARM, {"status": {"members": members}})
time.sleep(1e6)
