"""A shop with one article, whose stock is in a store. FIXED and BUG change its behaviour."""

import json
import os
import socket
import sys
import threading
from pathlib import Path

IS_FIXED, BUG = "FIXED" in os.environ, os.environ.get("BUG")
FILE, LOCK = Path("stock"), threading.Lock()
own_orders = 0
start_status = 201


def call(request: str) -> int:
    with socket.create_connection(("store", 8080)) as peer:
        peer.sendall(f"{request} HTTP/1.0\r\n\r\n".encode())
        return int(peer.recv(4096).split()[-1])


def store(method: str, path: str) -> object:
    with LOCK:
        stock = int(FILE.read_text()) if FILE.exists() else 10
        if method != "GET":
            Path("new").write_text(path.split("=")[1] if method == "PUT" else str(stock - 1))
            os.rename("new", FILE)
    return stock


def shop(method: str, _path: str) -> object:
    global own_orders
    if method == "GET":
        stock = 10 - own_orders if BUG == "local" else call("GET /stock")
        return {"stock": stock, "trace": os.urandom(4).hex()}
    own_orders += 1
    return call("POST /decrement" if IS_FIXED else f"PUT /stock?n={call('GET /stock') - 1}")


def start() -> int:
    global start_status
    status = start_status
    if status == 201:
        start_status = 202
        call("POST /decrement")
        start_status = 409
    return status


def handle(peer: socket.socket) -> None:
    with peer:
        try:
            method, path = peer.recv(4096).decode().split()[:2]
            if path == "/start":
                peer.sendall(f"HTTP/1.0 {start()} X\r\nContent-Length: 0\r\n\r\n".encode())
                return
            body = json.dumps((store if sys.argv[1] == "store" else shop)(method, path))
            peer.sendall(f"HTTP/1.0 200 OK\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
            if sys.argv[1] == "store":
                # The ACK of this late close travels with the shop's next call.
                peer.recv(1)
        except (OSError, ValueError, IndexError):
            return


listener = socket.create_server(("", 8080))
while True:
    threading.Thread(target=handle, args=listener.accept()[:1]).start()
