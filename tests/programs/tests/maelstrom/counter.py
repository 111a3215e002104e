#!/usr/bin/env python3
"""g-counter and pn-counter: each node counts by itself, and tells the others its sum; the bug: it
counts in one place of `seq-kv` and does not look whether somebody else did."""

import threading
import time

from node import WRONG, Node

node, sums = Node(), {}


def add(message):
    delta = message["body"]["delta"]

    def write(body):
        value = body.get("value", 0) + delta
        node.ask("seq-kv", {"type": "write", "key": "sum", "value": value},
                 lambda _: node.reply(message, {"type": "add_ok"}))

    if WRONG:
        return node.ask("seq-kv", {"type": "read", "key": "sum"}, write)
    sums[node.name] = sums.get(node.name, 0) + delta
    node.reply(message, {"type": "add_ok"})


def read(message):
    if WRONG:
        return node.ask("seq-kv", {"type": "read", "key": "sum"}, lambda body: node.reply(
            message, {"type": "read_ok", "value": body.get("value", 0)}))
    node.reply(message, {"type": "read_ok", "value": sum(sums.values())})


def merge(message):
    sums[message["src"]] = message["body"]["sum"]


def gossip():
    while True:
        time.sleep(1)
        for other in node.others():
            node.send(other, {"type": "merge", "sum": sums.get(node.name, 0)})


if not WRONG:
    threading.Thread(target=gossip, daemon=True).start()
node.run({"add": add, "read": read, "merge": merge})
