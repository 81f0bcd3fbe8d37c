"""Has what servers have: a Unix listener, a file watcher, `O_ASYNC`, a temporary file, and grandchildren."""

import ctypes
import fcntl
import glob
import mmap
import os
import queue
import signal
import socket
import subprocess
import tempfile
import threading

from server import serve

libc = ctypes.CDLL(None)
PRCTL, IOPRIO_SET, IOPRIO_GET, SET_SLACK, GET_SLACK = 157, 251, 252, 29, 30
MAP_DROPPABLE, IN_CREATE = 8, 0x100

for stale in glob.glob("socket"):
    os.unlink(stale)
listener = socket.socket(socket.AF_UNIX)
listener.bind("socket")
listener.listen()
client = socket.socket(socket.AF_UNIX)
client.connect("socket")
accepted, _ = listener.accept()
client.send(b"old")
client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVLOWAT, 2)

os.makedirs("watched/inner", exist_ok=True)
watcher = libc.inotify_init()
libc.inotify_rm_watch(watcher, libc.inotify_add_watch(watcher, b"watched", IN_CREATE))
os.read(watcher, 99)
libc.inotify_add_watch(watcher, b"watched/inner", IN_CREATE)

signals = []
for number in signal.SIGUSR1, signal.SIGCHLD:
    signal.signal(number, lambda number, _: signals.append(number))
reader, writer = os.pipe()
fcntl.fcntl(reader, fcntl.F_SETOWN, os.getpid())
fcntl.fcntl(reader, fcntl.F_SETSIG, signal.SIGUSR1)
fcntl.fcntl(reader, fcntl.F_SETFL, os.O_ASYNC)

unnamed = tempfile.TemporaryFile(buffering=0)  # noqa: SIM115
unnamed.write(b"a")
try:
    droppable = mmap.mmap(-1, 4096, MAP_DROPPABLE)
except OSError:
    droppable = mmap.mmap(-1, 4096)
droppable[0] = 7

# A thread starts the children. The second has a child of its own, which the first process adopts.
questions, answers, children = queue.Queue(), queue.Queue(), []


def work():
    libc.syscall(PRCTL, SET_SLACK, 12345)
    libc.syscall(IOPRIO_SET, 1, 0, 2 << 13 | 7)
    os.sched_setscheduler(0, os.SCHED_BATCH, os.sched_param(0))
    for script in "read line; exit 3", "sleep 9999; true", "sleep 9999":
        children.append(subprocess.Popen(["sh", "-c", script], stdin=subprocess.PIPE))
    while questions.get():
        own = libc.syscall(PRCTL, GET_SLACK), libc.syscall(IOPRIO_GET, 1, 0)
        answers.put((own, os.sched_getscheduler(0)))


threading.Thread(target=work, daemon=True).start()


def use(name):
    with socket.socket(socket.AF_UNIX) as new:
        new.connect("socket")
        listener.accept()[0].close()
    client.send(b"new")
    os.mkdir(f"watched/inner/{name}{len(os.listdir('watched/inner'))}")
    os.write(writer, b"a")
    unnamed.write(b"b")
    questions.put(True)
    found = [accepted.recv(9), os.read(watcher, 99), answers.get(), droppable[0]]
    found += [client.getsockopt(socket.SOL_SOCKET, socket.SO_RCVLOWAT), os.getppid()]
    found += [
        os.pread(unnamed.fileno(), 9, 0),
        libc.inotify_add_watch(watcher, b"/", 1),
    ]
    libc.inotify_rm_watch(watcher, found[-1])
    os.read(watcher, 99)
    if children:
        first, second, third = children
        first.stdin.close()
        found.append(os.waitpid(first.pid, 0))
        second.terminate()
        found.append(tuple(os.waitid(os.P_PID, second.pid, os.WEXITED)))
        third.kill()
        found.append(os.wait())
        children.clear()
    return found, signals


serve(globals())
