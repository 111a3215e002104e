"""Rents out lockers, and reports each error inside a 200. The variable BUG plants a bug."""

import json
import os
import socketserver
import threading
import time
from typing import Any

BUG = os.environ.get("BUG")
rented: dict[str, bool] = {}
lock = threading.Lock()
leaked: list[bytes] = []


def rent(locker: str) -> int:
    if rented[locker]:
        return 2
    time.sleep(0.01)
    with lock:
        if rented[locker] and BUG != "rents-twice":
            assert BUG != "raises", "the locker is taken"
            return 3
        rented[locker] = True
    return 0


def service() -> int:
    if BUG == "leaks":
        leaked.append(b"x" * 80_000_000)
        time.sleep(2)
    elif BUG == "aborts":
        os.abort()
    elif BUG == "stops":
        os._exit(0)
    return 4


def route(method: str, path: list[str]) -> tuple[int, Any]:
    if path == ["service"]:
        return service(), None
    if path == ["lockers"] and method == "POST":
        with lock:
            path.append(str(len(rented) + 10))
            rented[path[1]] = False
    if len(path) < 2 or path[1] not in rented:
        return 1, None
    if path[2:] == ["rent"]:
        return rent(path[1]), None
    return 0, {"id": path[1], "rented": rented[path[1]]}


class Handler(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        while words := self.rfile.readline().decode().split():
            while self.rfile.readline().strip():
                pass
            code, data = route(words[0], words[1].split("/")[1:])
            body = json.dumps({"code": code, "data": data})
            head = f"HTTP/1.1 200 OK\r\nContent-Length: {len(body)}\r\n\r\n"
            self.wfile.write((head + body).encode())


socketserver.ThreadingTCPServer.allow_reuse_address = True
socketserver.ThreadingTCPServer.request_queue_size = 64
socketserver.ThreadingTCPServer(("", 8080), Handler).serve_forever()
