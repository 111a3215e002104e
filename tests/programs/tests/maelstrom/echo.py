#!/usr/bin/env python3
"""echo; the bug: it shortens what it is told."""

from node import WRONG, Node

node = Node()


def echo(message):
    said = message["body"]["echo"]
    node.reply(message, {"type": "echo_ok", "echo": said[:14] if WRONG else said})


node.run({"echo": echo})
