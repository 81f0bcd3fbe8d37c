"""Native AIO for the disk tests, one request at a time."""

import ctypes
import struct

PWRITE, FSYNC = 1, 2
syscall = ctypes.CDLL(None).syscall
context, one = ctypes.c_ulong(), ctypes.c_long(1)
assert syscall(206, 8, ctypes.byref(context)) == 0


def submit(
    opcode: int, fd: int, data: bytes = b"", offset: int = 0, flags: int = 0
) -> None:
    buffer = ctypes.create_string_buffer(data)
    address = ctypes.addressof(buffer) if data else 0
    iocb = struct.pack("12xIHxxIQQQ16x", flags, opcode, fd, address, len(data), offset)
    assert syscall(209, context, one, ctypes.byref(ctypes.c_char_p(iocb))) == 1


def result() -> int:
    event = (ctypes.c_long * 4)()
    assert syscall(208, context, one, one, event, None) == 1
    return int(event[2])
