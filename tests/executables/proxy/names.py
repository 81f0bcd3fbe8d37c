"""A forwarding name server that denies the names in its arguments.

It asks a second address in the simulated cluster, where the simulator answers. With `--node` it asks its node's resolver.
"""

import pathlib
import socket
import sys

words = pathlib.Path("/etc/resolv.conf").read_text().split()
node = words[words.index("nameserver") + 1]
upstream = socket.socket(type=socket.SOCK_DGRAM)
upstream.connect((node if "--node" in sys.argv else "10.96.0.11", 53))
server = socket.socket(type=socket.SOCK_DGRAM)
server.bind(("", 1053))
while True:
    query, client = server.recvfrom(512)
    if any(name.encode() in query for name in sys.argv[1:]):
        server.sendto(query[:2] + b"\x81\x83" + query[4:], client)
    else:
        upstream.send(query)
        server.sendto(upstream.recv(512), client)
