#!/usr/bin/env python3
"""g-set: nodes tell each other all they know, each second; the bug: only when something is new."""

import threading
import time

from node import WRONG, Node

node, elements, told = Node(), set(), set()


def add(message):
    elements.add(message["body"]["element"])
    node.reply(message, {"type": "add_ok"})


def read(message):
    node.reply(message, {"type": "read_ok", "value": sorted(elements)})


def merge(message):
    elements.update(message["body"]["elements"])


def gossip():
    while True:
        time.sleep(1)
        new = sorted(elements - told) if WRONG else sorted(elements)
        told.update(new)
        if new:
            for other in node.others():
                node.send(other, {"type": "merge", "elements": new})


threading.Thread(target=gossip, daemon=True).start()
node.run({"add": add, "read": read, "merge": merge})
