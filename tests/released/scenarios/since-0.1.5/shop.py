"""A shop with lost updates, and the store that keeps its items in memory: shop.py shop|store."""

import json
import os
import socket
import sys
import threading
import time

Response = tuple[int, object]
stocks: dict[str, int] = {}


def call_store(path: str) -> int:
    with socket.create_connection(("store", 8080)) as peer:
        peer.sendall(f"GET /{path} HTTP/1.0\r\n\r\n".encode())
        return int(peer.recv(4096).split()[-1])


def serve_store(path: list[str]) -> Response:
    if len(path) == 2:
        stocks[path[0]] = int(path[1])
    return 200, stocks.get(path[0], 0)


def serve_shop(method: str, path: list[str]) -> Response:
    match method, path:
        case "POST", ["items"]:
            item = os.urandom(4).hex()
            call_store(f"{item}/10")
            return 201, {"id": item}
        case "GET", ["items", item]:
            return 200, {"stock": call_store(item)}
        case "POST", ["items", item, "sell"]:
            call_store(f"{item}/{call_store(item) - 1}")
            return 200, {}
        case "POST", ["items", item, "restock"]:
            # After this delay, a sale that was sent at the same time has ended, unless it is held.
            time.sleep(0.1)
            call_store(f"{item}/{call_store(item) + 5}")
            return 200, {}
    return 404, {}


def handle(peer: socket.socket) -> None:
    with peer:
        try:
            method, target = peer.recv(4096).decode().split()[:2]
            path = target.split("/")[1:]
            is_store = sys.argv[1] == "store"
            status, result = serve_store(path) if is_store else serve_shop(method, path)
            body = json.dumps(result)
            head = f"HTTP/1.0 {status} Status\r\nContent-Length: {len(body)}\r\n\r\n"
            peer.sendall((head + body).encode())
        except (OSError, ValueError, IndexError):
            return


listener = socket.create_server(("", 8080))
while True:
    threading.Thread(target=handle, args=listener.accept()[:1]).start()
