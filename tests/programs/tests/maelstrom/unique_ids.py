#!/usr/bin/env python3
"""unique-ids; the bug: ids do not say which node made them."""

from node import WRONG, Node

node, count = Node(), 0


def generate(message):
    global count
    count += 1
    node.reply(message, {"type": "generate_ok", "id": count if WRONG else f"{node.name}-{count}"})


node.run({"generate": generate})
