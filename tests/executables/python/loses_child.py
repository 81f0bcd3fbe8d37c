"""Creates two children unless the first one exists, and then runs the program that it is given."""

import runpy
import sys

from api import MAPS, call

if not call("GET", f"{MAPS}/first"):
    for name in ("first", "second"):
        call("POST", MAPS, {"metadata": {"name": name}})
runpy.run_path(sys.argv[1])
