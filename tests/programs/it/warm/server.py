"""Serves the functions of a script: `GET /NAME/ARGUMENT` returns what `NAME(ARGUMENT)` returns."""

import socket


def serve(functions):
    listener = socket.create_server(("0.0.0.0", 80))
    while True:
        connection, _ = listener.accept()
        with connection:
            try:
                words = connection.recv(4096).decode().split(" ")
                if len(words) > 1:
                    _, name, argument = words[1].split("/")
                    body = repr(functions[name](argument))
                    connection.sendall(f"HTTP/1.0 200 OK\r\n\r\n{body}".encode())
            except ConnectionError:
                pass
