#!/usr/bin/env python3
"""broadcast to neighbours, who pass it on; the bug: nobody says it again when it is not heard."""

import threading
import time

from node import WRONG, Node

node, neighbours, known, open_ = Node(), [], set(), {}
lock = threading.Lock()


def learn(message, sender=None):
    if message not in known:
        known.add(message)
        for to in neighbours:
            if to != sender:
                open_.setdefault(to, set()).add(message)
                node.send(to, {"type": "spread", "message": message})


def topology(message):
    neighbours.extend(message["body"]["topology"][node.name])
    node.reply(message, {"type": "topology_ok"})


def broadcast(message):
    learn(message["body"]["message"])
    node.reply(message, {"type": "broadcast_ok"})


def read(message):
    node.reply(message, {"type": "read_ok", "messages": sorted(known)})


def spread(message):
    said = message["body"]["message"]
    learn(said, message["src"])
    node.send(message["src"], {"type": "heard", "message": said})


def heard(message):
    open_.get(message["src"], set()).discard(message["body"]["message"])


def remind():
    while True:
        time.sleep(1)
        with lock:
            for to, messages in open_.items():
                for message in messages:
                    node.send(to, {"type": "spread", "message": message})


def locked(handler):
    def handle(message):
        with lock:
            handler(message)

    return handle


if not WRONG:
    threading.Thread(target=remind, daemon=True).start()
handlers = [topology, broadcast, read, spread, heard]
node.run({handler.__name__: locked(handler) for handler in handlers})
