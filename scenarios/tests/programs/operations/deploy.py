"""A proxy, a web server, a store and a migration. The variable BUG plants a bug."""

import os
import signal
import socket
import sys
import time

ROLE, BUG, IS_NEW = sys.argv[1], os.environ.get("BUG"), os.environ.get("VERSION") == "2"
WARM_AT = time.time() + 1
row = {"price": "5"}


def get(host: str, path: str) -> tuple[int, str]:
    """Tries each address until one accepts the connection."""
    try:
        with socket.create_connection((host, 8080)) as peer:
            peer.sendall(f"GET /{path} HTTP/1.0\r\n\r\n".encode())
            text = peer.makefile().read()
        return int(text[9:12]), text.split("\n\n")[1]
    except (ConnectionResetError, BrokenPipeError):
        # The listener was closed before it had accepted this connection.
        return get(host, path)
    except (OSError, ValueError):
        return 502, ""


def answer(path: str) -> tuple[int, str]:
    if ROLE == "proxy":
        return get("web", path)
    if ROLE == "store":
        column, is_write, value = path.partition("=")
        row.update({column: value} if is_write else {})
        return 200, row.get(column, "")
    if time.time() < WARM_AT:
        return 503, "warming up"
    time.sleep(0.2)
    if IS_NEW:
        return get("store", "price=5EUR" if BUG == "format" else "price=5")
    return (200 if get("store", "price")[1].isdigit() else 500), ""


def serve() -> None:
    if ROLE == "web" and BUG != "early":
        time.sleep(1)
    listener = socket.create_server(("", 8080))
    signal.signal(signal.SIGTERM, lambda *_: sys.exit() if BUG == "abrupt" else listener.close())
    while True:
        try:
            peer = listener.accept()[0]
        except OSError:
            return
        with peer:
            if request := peer.recv(4096).decode(errors="replace"):
                status, body = answer(request.split()[1][1:])
                head = f"HTTP/1.0 {status} Status\r\nContent-Length: {len(body)}\r\n\r\n"
                peer.sendall((head + body).encode())


if ROLE != "migrate":
    serve()
elif IS_NEW:
    get("store", "price=" if BUG == "drop" else "currency=EUR")
