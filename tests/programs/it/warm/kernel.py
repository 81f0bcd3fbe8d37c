"""Has one of each kind of kernel state that a snapshot copies. `use` reports all of it, and changes it."""

import ctypes
import fcntl
import mmap
import os
import queue
import resource
import select
import signal
import socket
import threading
import time

from server import serve

libc = ctypes.CDLL(None)
libc.shmat.restype = ctypes.c_void_p
segment = (ctypes.c_char * 4).from_address(
    libc.shmat(libc.shmget(7, 4096, 0o1600), None, 0)
)
segment.value = b"a"
shared = mmap.mmap(-1, 8192)
shared[0] = 1
wiped = mmap.mmap(-1, 4096, flags=mmap.MAP_PRIVATE)
wiped.madvise(mmap.MADV_DONTFORK)
wiped[0] = 2

file = os.open("file", os.O_RDWR | os.O_CREAT)
os.write(file, b"0123456789")
os.lseek(file, 3, os.SEEK_SET)
twin = os.dup(file)
fcntl.flock(file, fcntl.LOCK_EX)
mapped = mmap.mmap(file, 10)
removed = os.open("/tmp/removed", os.O_RDWR | os.O_CREAT)
os.write(removed, b"abc")
os.unlink("/tmp/removed")

to_child, from_child = os.pipe(), os.pipe()
child = os.fork()
while child == 0:
    os.read(to_child[0], 1)
    shared[4096] += 1
    os.write(from_child[1], f"{os.getpid()} {os.getppid()} {os.getpgrp()}".encode())

pipe = os.pipe()
os.write(pipe[1], b"unread bytes")
pair = socket.socketpair()
pair[0].send(b"in flight")
counters = [os.eventfd(count) for count in [0, 0, 5]]
events = select.epoll()
for counter in counters:
    events.register(counter, select.EPOLLIN | select.EPOLLET)
events.poll(0)
os.eventfd_write(counters[1], 1)
os.eventfd_write(counters[0], 1)

jobs, results, alarms = queue.Queue(), queue.Queue(), []


def work():
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGALRM])
    while jobs.get():
        results.put(
            (threading.get_native_id(), signal.pthread_sigmask(signal.SIG_BLOCK, []))
        )


threading.Thread(target=work).start()
signal.signal(signal.SIGALRM, lambda *_: alarms.append(time.time()))
signal.setitimer(signal.ITIMER_REAL, 0.3, 7)
resource.setrlimit(resource.RLIMIT_NOFILE, (200, 300))
os.umask(0o027)
os.makedirs("directory", exist_ok=True)
os.chdir("directory")


def is_locked():
    with open("../file") as other:
        try:
            fcntl.flock(other, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
    return False


def use(_):
    time.sleep(0.5)
    jobs.put(True)
    os.write(to_child[1], b"x")
    new = os.fork() or os._exit(3)
    state = [
        (
            os.getpid(),
            os.getuid(),
            os.getcwd(),
            os.umask(0o077),
            resource.getrlimit(resource.RLIMIT_NOFILE),
        ),
        (results.get(), os.read(from_child[0], 99), os.waitpid(new, 0), alarms),
        sorted(name for name in os.listdir("/proc") if name.isdigit()),
        (segment.value, shared[0], shared[4096], wiped[0], mapped[:]),
        (
            os.read(file, 1),
            os.read(twin, 1),
            os.pread(removed, 9, 0),
            is_locked(),
            os.dup(0),
        ),
        (
            os.read(pipe[0], 2),
            pair[1].recv(2),
            [counters.index(fd) for fd, _ in events.poll(0)],
        ),
        (os.urandom(4), time.monotonic()),
    ]
    segment.value = b"b"
    shared[0] += 1
    wiped[0] += 1
    mapped[0] += 1
    os.write(removed, b"d")
    os.write(pipe[1], b"..")
    pair[0].send(b"..")
    return state


serve(globals())
