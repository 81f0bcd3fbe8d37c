"""Runs a command under a seccomp filter with the restrictions of Docker's default profile that affect anatomy.

Usage: docker_profile.py [--deny CALL]... COMMAND...

The filter matches `--cap-add SYS_PTRACE`. Deny `pidfd_getfd` to match a container without that capability.
"""

import ctypes
import errno
import os
import struct
import sys

# x86-64 system call numbers.
CLONE, CLONE3, PERSONALITY = 56, 435, 135
ADMIN_ONLY = {
    "mount": 165,
    "umount2": 166,
    "sethostname": 170,
    "unshare": 272,
    "setns": 308,
    "mount_setattr": 442,
}
OPTIONAL = {"close_range": 436, "pidfd_getfd": 438}
NAMESPACE_FLAGS, ADDR_NO_RANDOMIZE = 0x7E020000, 0x40000

LOAD, IF_EQUAL, IF_ANY_BIT, RETURN = 0x20, 0x15, 0x45, 0x06
NUMBER, FIRST_ARGUMENT = 0, 16
FAIL, ALLOW = 0x50000, 0x7FFF0000
PR_SET_SECCOMP, PR_SET_NO_NEW_PRIVS, SECCOMP_MODE_FILTER = 22, 38, 2


def instruction(code: int, value: int, else_skip: int = 0) -> bytes:
    return struct.pack("HBBI", code, 0, else_skip, value)


def deny(call: int, error: int = errno.EPERM, flags: int = 0) -> list[bytes]:
    body = (
        [instruction(LOAD, FIRST_ARGUMENT), instruction(IF_ANY_BIT, flags, 1)]
        if flags
        else []
    )
    body.append(instruction(RETURN, FAIL | error))
    return [instruction(LOAD, NUMBER), instruction(IF_EQUAL, call, len(body)), *body]


def main(command: list[str]) -> None:
    rules = (
        deny(CLONE3, errno.ENOSYS)
        + deny(CLONE, flags=NAMESPACE_FLAGS)
        + deny(PERSONALITY, flags=ADDR_NO_RANDOMIZE)
    )
    for call in ADMIN_ONLY.values():
        rules += deny(call)
    while command[0] == "--deny":
        rules += deny(OPTIONAL[command[1]])
        command = command[2:]
    rules.append(instruction(RETURN, ALLOW))
    code, libc = ctypes.create_string_buffer(b"".join(rules)), ctypes.CDLL(None)
    program = struct.pack("HP", len(rules), ctypes.addressof(code))
    if libc.prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) or libc.prctl(
        PR_SET_SECCOMP, SECCOMP_MODE_FILTER, program
    ):
        sys.exit("cannot install the seccomp filter")
    os.execvp(command[0], command)


main(sys.argv[1:])
