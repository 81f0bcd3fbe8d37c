"""Creates four children, and does not retry a failed request. That is one bug."""

import time

from api import MAPS, call
from farm import child, farms

farm = next(farms())
for name in "abcd":
    call("POST", MAPS, child(farm, f"copy-{name}"))
time.sleep(1e6)
