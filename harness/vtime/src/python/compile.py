"""Prints the bytecode file of a module. The arguments are its source, cache tag and optimization level."""

import marshal
import sys

# `importlib.util` has the same constant, but importing it takes longer than the start.
from _frozen_importlib_external import MAGIC_NUMBER

# These flags of PEP 552 make Python ignore the hash that follows them.
UNCHECKED = (1).to_bytes(4, "little") + bytes(8)

path, tag, level = sys.argv[1:]
assert tag == sys.implementation.cache_tag
with open(path, "rb") as source:
    code = compile(source.read(), path, "exec", dont_inherit=True, optimize=int(level))
sys.stdout.buffer.write(MAGIC_NUMBER + UNCHECKED + marshal.dumps(code))
