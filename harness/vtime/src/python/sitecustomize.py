"""Reports the places at which Python can switch threads, so that a search can stall one there.

A report is a write to a descriptor that only the simulation knows. The write releases the GIL,
and its result says whether to report that place again.
"""

from __future__ import annotations

import os
import sys
from types import (
    BuiltinMethodType,
    CodeType,
    FunctionType,
    MethodDescriptorType,
    MethodType,
)

DESCRIPTOR = 0x7FFFA11E
# Generators and coroutines do not begin to run when they are called.
SUSPENDED = 0x2A0
# The interpreter inlines these, without looking for other threads.
INLINED = ("len", "isinstance", "type", "append")
STANDARD = os.path.dirname(os.__file__)
BUILTINS = (BuiltinMethodType, MethodDescriptorType)

# The simulation sets this byte when chaos begins.
is_on = bytearray(1)
forgotten: set[tuple[CodeType, int]] = set()


def author(code: CodeType) -> str | None:
    path = code.co_filename
    if "-packages/" in path:
        return "library"
    return None if path.startswith((STANDARD, "<frozen")) else "own"


def report(word: str, code: CodeType, offset: int) -> object:
    module = os.path.splitext(code.co_filename)[0].removesuffix("/__init__")
    name = code.co_qualname.replace(".<locals>", "")
    line = next(it for start, end, it in code.co_lines() if start <= offset < end)
    function = f"{os.path.basename(module)}.{name}"
    fields = (word, function, author(code), offset, f"{code.co_filename}:{line}")
    text = "\t".join(map(str, fields)).encode(errors="replace")
    return None if os.write(DESCRIPTOR, text) else sys.monitoring.DISABLE


def is_switching_builtin(callee: object) -> bool:
    # `isinstance` would ask a proxy object for its class, which can run its code.
    return type(callee) in BUILTINS and getattr(callee, "__name__", "") not in INLINED


def on_call(code: CodeType, offset: int, callee: object, _: object) -> object:
    if author(code) is None:
        return sys.monitoring.DISABLE
    if not is_on[0]:
        return None
    if is_switching_builtin(callee):
        # The switch comes after the call.
        return sys.monitoring.DISABLE if (code, offset) in forgotten else None
    function = callee.__func__ if type(callee) is MethodType else callee
    if type(function) is not FunctionType or function.__code__.co_flags & SUSPENDED:
        return sys.monitoring.DISABLE
    return report("call", code, offset)


def on_return(code: CodeType, offset: int, callee: object, _: object) -> None:
    is_point = is_on[0] and is_switching_builtin(callee)
    # Only the event before the call can turn this one off.
    if is_point and author(code) and report("call", code, offset):
        forgotten.add((code, offset))


def on_jump(code: CodeType, offset: int, target: int) -> object:
    if target > offset or author(code) is None:
        return sys.monitoring.DISABLE
    return report("loop", code, offset) if is_on[0] else None


def watch() -> None:
    # The other numbers are those of debuggers, coverage tools, profilers and optimizers.
    tool, events = 4, sys.monitoring.events
    sys.monitoring.use_tool_id(tool, "anatomy")
    sys.monitoring.register_callback(tool, events.CALL, on_call)
    sys.monitoring.register_callback(tool, events.C_RETURN, on_return)
    sys.monitoring.register_callback(tool, events.JUMP, on_jump)
    os.write(DESCRIPTOR, is_on)
    sys.monitoring.set_events(tool, events.CALL | events.JUMP)


def run_hidden_module() -> None:
    """Imports the `sitecustomize` that this one hides."""
    folder = os.path.dirname(__file__)
    sys.path[:] = [path for path in sys.path if path != folder]
    own = sys.modules.pop(__name__)
    try:
        __import__(__name__)
    except ModuleNotFoundError as error:
        if error.name != __name__:
            raise
    finally:
        sys.modules.setdefault(__name__, own)


run_hidden_module()
if hasattr(sys, "monitoring"):
    watch()
