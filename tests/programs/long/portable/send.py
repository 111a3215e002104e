"""The Python program of it.toml."""

import os
import random
import socket
import sys
import threading
import time


def send_all() -> None:
    peer = socket.socket(type=socket.SOCK_DGRAM)
    for size in range(20):
        time.sleep(random.uniform(0, 0.05))
        peer.sendto(bytes(size), (sys.argv[1], 9))
    os._exit(3)


for _ in range(3):
    threading.Thread(target=send_all).start()
