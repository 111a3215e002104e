"""A depot with a race, a fragile job and a non-atomic write, and its store: depot.py depot|store."""

import contextlib
import json
import os
import socket
import sys
import threading
import time

Response = tuple[int, object]
FIELDS = ("stage", "parcels", "paid", "invoiced")


def call_store(request: str) -> dict[str, int]:
    with socket.create_connection(("store", 8080)) as peer:
        peer.sendall(f"{request} HTTP/1.0\r\n\r\n".encode())
        head, _, body = peer.makefile().read().partition("\n\n")
    if head.split()[1] != "200":
        raise OSError(head)
    return dict(json.loads(body))


def serve_store(path: list[str]) -> Response:
    order, *change = path
    with open(f"order-{order}", "a+") as journal:
        if change:
            print(*change, file=journal, flush=True)
        journal.seek(0)
        stored = {field: int(value) for field, value in map(str.split, journal)}
    return 200, dict.fromkeys(FIELDS, 0) | stored


def ship(order: str) -> None:
    time.sleep(1)
    with contextlib.suppress(OSError, IndexError):
        call_store(f"PUT /{order}/stage/2")
        call_store(f"PUT /{order}/stage/3")


def serve_depot(method: str, path: list[str]) -> Response:
    match method, path:
        case "POST", ["orders"]:
            order = os.urandom(4).hex()
            call_store(f"PUT /{order}/stage/1")
            threading.Thread(target=ship, args=[order]).start()
            return 201, {"id": order}
        case "GET", ["orders", order]:
            return 200, call_store(f"GET /{order}")
        case "POST", ["orders", order, "parcels"]:
            parcels = call_store(f"GET /{order}")["parcels"]
            call_store(f"PUT /{order}/parcels/{parcels + 1}")
            return 200, {}
        case "POST", ["orders", order, "payment"]:
            call_store(f"PUT /{order}/paid/1")
            call_store(f"PUT /{order}/invoiced/1")
            return 200, {}
    return 404, {}


def handle(peer: socket.socket) -> None:
    with peer, contextlib.suppress(OSError, ValueError, IndexError):
        method, target = peer.recv(4096).decode().split()[:2]
        path = target.split("/")[1:]
        status, result = serve_store(path) if sys.argv[1] == "store" else serve_depot(method, path)
        body = json.dumps(result)
        peer.sendall(f"HTTP/1.0 {status} X\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())


listener = socket.create_server(("", 8080), backlog=64)
while True:
    threading.Thread(target=handle, args=listener.accept()[:1]).start()
