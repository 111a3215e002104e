"""A shop that keeps its numbers in a store. Each of its writes mishandles one kind of fault."""

import contextlib
import json
import socket
import sqlite3
import sys
import threading
import time


def call(request: str, timeout: float | None = None) -> tuple[int, dict[str, int]]:
    with socket.create_connection(("store", 8080), timeout) as peer:
        peer.sendall(f"{request} HTTP/1.0\r\n\r\n".encode())
        head, _, body = peer.makefile().read().partition("\n\n")
    return int(head.split()[1]), json.loads(body or "{}")


def store(method: str, path: str) -> object:
    with contextlib.closing(sqlite3.connect("store.db", isolation_level=None)) as db:
        db.execute("create table if not exists numbers (name text primary key, value integer)")
        if method != "GET":
            _, name, value = path.split("/")
            update = "value + 1" if method == "POST" else value
            db.execute(
                f"insert into numbers values (?, ?) on conflict do update set value = {update}",
                (name, value),
            )
        return dict(db.execute("select * from numbers"))


def export() -> None:
    time.sleep(1)
    for request in ("PUT /export/2", "PUT /export/3"):
        with contextlib.suppress(OSError, IndexError):
            call(request)


def has_hung_up(peer: socket.socket) -> bool:
    try:
        return not peer.recv(1, socket.MSG_DONTWAIT)
    except OSError as error:
        return not isinstance(error, BlockingIOError)


is_locked = False


def shop(peer: socket.socket, method: str, path: str) -> tuple[int, object]:
    global is_locked
    status = 200
    if method == "GET":
        return status, {"export": 0, "paid": 0, "mail": 0, "seats": 0} | call("GET /")[1]
    if path == "/numbers":
        status, _ = call("PUT /export/1")
        threading.Thread(target=export).start()
    elif path == "/pay":
        try:
            status, _ = call("POST /paid/1", timeout=1)
        except TimeoutError:
            status, _ = call("POST /paid/1")
    elif path == "/mail":
        call("POST /mail/1")
    elif is_locked:
        status = 409
    else:
        try:
            is_locked = True
            status, _ = call("POST /seats/1")
        finally:
            is_locked = has_hung_up(peer)
    return status, {}


def handle(peer: socket.socket) -> None:
    with peer, contextlib.suppress(OSError, ValueError, IndexError):
        method, path = peer.recv(4096).decode().split()[:2]
        is_store = sys.argv[1] == "store"
        status, value = (200, store(method, path)) if is_store else shop(peer, method, path)
        body = json.dumps(value)
        peer.sendall(f"HTTP/1.0 {status} X\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())


listener = socket.create_server(("", 8080), backlog=64)
while True:
    threading.Thread(target=handle, args=listener.accept()[:1]).start()
