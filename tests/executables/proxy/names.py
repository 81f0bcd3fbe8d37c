"""A name server that forwards each query to that of its node, and denies the names in its arguments."""

import pathlib
import socket
import sys

words = pathlib.Path("/etc/resolv.conf").read_text().split()
upstream = socket.socket(type=socket.SOCK_DGRAM)
upstream.connect((words[words.index("nameserver") + 1], 53))
server = socket.socket(type=socket.SOCK_DGRAM)
server.bind(("", 1053))
while True:
    query, client = server.recvfrom(512)
    if any(name.encode() in query for name in sys.argv[1:]):
        server.sendto(query[:2] + b"\x81\x83" + query[4:], client)
    else:
        upstream.send(query)
        server.sendto(upstream.recv(512), client)
