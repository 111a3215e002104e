"""An HTTP service with a write-ahead log. The variable BUG plants one bug."""

import itertools
import json
import os
import socket
import threading
import time
from typing import Any

BUG = os.environ.get("BUG")
lock = threading.Lock()
requests = itertools.count(1)
state: dict[str, Any] = {"total": 0, "likes": 0}


def commit(changes: dict[str, Any]) -> None:
    os.write(log, f"\n{json.dumps(changes)}".encode())
    if BUG != "no-sync":
        os.fsync(log)
    state.update(changes)


def handle(method: str, path: str, key: str, body: Any) -> tuple[int, object]:
    orders = [value for name, value in state.items() if name.startswith("/orders/")]
    is_repeated = key in state and BUG != "ignores-key"
    match method, path:
        case "POST", "/charges" if not is_repeated:
            total = state["total"] + body["amount"]
            if BUG == "key-after-charge":
                commit({"total": total})
            commit({"total": total, key: True})
        case "POST", "/likes":
            likes = state["likes"]
            if BUG == "lost-update":
                lock.release()
                time.sleep(0.005)
                lock.acquire()
            commit({"likes": likes + 1})
        case "POST", "/orders":
            if not is_repeated:
                order = os.urandom(6).hex()
                commit({f"/orders/{order}": body, key: order})
            return 201, {"id": state[key]}
        case "POST", "/compact" if BUG == "compact" and len(body["note"]) >= 100:
            commit({name: None for name in state if name.startswith("/items/")})
        case "POST", "/forbidden":
            return 403, {}
        case "PUT" | "DELETE", _:
            commit({path: body})
        case "GET", "/total":
            return 200, {"total": state["total"], "likes": state["likes"]}
        case "GET", "/orders":
            return 200, {"orders": orders}
        case "GET", _:
            return 200 if state.get(path) else 404, state.get(path)
    return 200, {}


def serve(connection: socket.socket) -> None:
    try:
        while request := connection.recv(65536).decode().strip("\n"):
            head, _, body = request.partition("\r\n\r")
            method, path, _ = head.split(" ", 2)
            headers = dict(line.split(": ") for line in head.splitlines()[1:])
            with lock:
                key = headers.get("Idempotency-Key", "")
                status, result = handle(method, path, key, json.loads(body or "null"))
            text = json.dumps(result)
            # These responses leave the outcome unclear, although the request has taken effect.
            match next(requests) % 20 if BUG is None else None:
                case 5:
                    status = 503
                case 10:
                    text = "<html>"
                case 15:
                    break
            response = f"HTTP/1.1 {status} X\r\nContent-Length: {len(text)}\r\n\r\n{text}"
            connection.sendall(response.encode())
    except OSError:
        pass
    connection.close()


log = os.open("log", os.O_RDWR | os.O_CREAT | os.O_APPEND)
os.fsync(log)
for record in os.read(log, 1 << 24).split(b"\n"):
    try:
        state.update(json.loads(record.partition(b"\0")[0]))
    except ValueError:
        pass
listener = socket.create_server(("", 8080))
while True:
    threading.Thread(target=serve, args=(listener.accept()[0],)).start()
