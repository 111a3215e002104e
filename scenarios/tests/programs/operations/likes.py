"""A counter in memory that loses updates. The file `edits` beside it changes its behaviour."""

import gzip
import socket
import threading
import time
from pathlib import Path

EDITS = Path(__file__).with_name("edits").read_text().split()
LOCK = threading.Lock()
likes = arrivals = 0


def like() -> None:
    global likes, arrivals
    arrivals += 1
    if "staggered" in EDITS:
        time.sleep(arrivals / 10)
    with LOCK if "locked" in EDITS else threading.Lock():
        old = 0 if "constant" in EDITS else likes
        time.sleep(0.005)
        likes = old + 1
    if "unlogged" not in EDITS:
        Path("log").write_text("liked")


def handle(peer: socket.socket) -> None:
    with peer:
        if peer.recv(4096).startswith(b"POST"):
            like()
        body = gzip.compress(b'{"likes": %d}' % likes, mtime=0)
        peer.sendall(b"HTTP/1.0 200 OK\r\nContent-Encoding: gzip\r\n\r\n" + body)


listener = socket.create_server(("", 8080))
while True:
    threading.Thread(target=handle, args=listener.accept()[:1]).start()
