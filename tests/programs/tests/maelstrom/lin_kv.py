#!/usr/bin/env python3
"""lin-kv on the service of that name; the bug: it remembers what it read."""

from node import WRONG, Node

node, cache = Node(), {}


def pass_on(message):
    body = {key: value for key, value in message["body"].items() if key != "msg_id"}
    key = body["key"]
    if WRONG and body["type"] == "read" and key in cache:
        return node.reply(message, {"type": "read_ok", "value": cache[key]})

    def answer(told):
        if told["type"] == "read_ok":
            cache[key] = told["value"]
        node.reply(message, {name: value for name, value in told.items() if name != "in_reply_to"})

    node.ask("lin-kv", body, answer)


node.run({"read": pass_on, "write": pass_on, "cas": pass_on})
