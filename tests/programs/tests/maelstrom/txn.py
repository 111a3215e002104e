#!/usr/bin/env python3
"""Both workloads with transactions: the first node does all of them; the bug: each node does its
own, and tells the others what it wrote."""

from node import WRONG, Node

node, state = Node(), {}


def apply(steps):
    done = []
    for what, key, value in steps:
        if what == "r":
            held = state.get(key)
            value = list(held) if isinstance(held, list) else held
        elif what == "append":
            state.setdefault(key, []).append(value)
        else:
            state[key] = value
        done.append([what, key, value])
    return done


def txn(message):
    steps = message["body"]["txn"]
    if node.name == node.nodes[0] or WRONG:
        node.reply(message, {"type": "txn_ok", "txn": apply(steps)})
        if WRONG:
            for other in node.others():
                node.send(other, {"type": "written", "txn": steps})
        return
    node.ask(node.nodes[0], {"type": "txn", "txn": steps}, lambda told: node.reply(
        message, {"type": "txn_ok", "txn": told["txn"]}))


def written(message):
    apply([step for step in message["body"]["txn"] if step[0] != "r"])


node.run({"txn": txn, "written": written})
