"""A slow Helm hook that sends the request in its arguments, and fails if that does.

With ABSENT for the method, it fails if the object exists.
"""

import sys
import time

from api import call

time.sleep(10)
if sys.argv[1] == "ABSENT":
    sys.exit(1 if call("GET", sys.argv[2]) else 0)
sys.exit(0 if call(sys.argv[1], sys.argv[2]) else 1)
