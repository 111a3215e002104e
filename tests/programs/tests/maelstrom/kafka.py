#!/usr/bin/env python3
"""kafka: the first node keeps all logs; the bug: every node gives offsets by itself."""

from node import WRONG, Node

node, logs, commits = Node(), {}, {}


def here(handler):
    """Lets the first node answer, whoever was asked."""

    def handle(message):
        first = node.nodes[0]
        if node.name == first or WRONG:
            return node.reply(message, handler(message["body"]))
        body = {key: value for key, value in message["body"].items() if key != "msg_id"}
        node.ask(first, body, lambda told: node.reply(
            message, {key: value for key, value in told.items() if key != "in_reply_to"}))

    return handle


def send(body):
    log = logs.setdefault(body["key"], [])
    log.append(body["msg"])
    return {"type": "send_ok", "offset": len(log) - 1}


def poll(body):
    def entries(key, start):
        return [[start + place, message] for place, message in enumerate(logs.get(key, [])[start:])]

    return {"type": "poll_ok", "msgs": {key: entries(key, at) for key, at in body["offsets"].items()}}


def commit_offsets(body):
    for key, offset in body["offsets"].items():
        commits[key] = max(offset, commits.get(key, 0))
    return {"type": "commit_offsets_ok"}


def list_committed_offsets(body):
    known = {key: commits[key] for key in body["keys"] if key in commits}
    return {"type": "list_committed_offsets_ok", "offsets": known}


handlers = [send, poll, commit_offsets, list_committed_offsets]
node.run({handler.__name__: here(handler) for handler in handlers})
