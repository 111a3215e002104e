"""What the small programs in this folder share: a node that speaks Maelstrom's protocol."""

import json
import sys

WRONG = "wrong" in sys.argv  # each program has a bug that it shows on request


class Node:
    """Answers requests with functions by type; calls back whoever it asked."""

    def __init__(self):
        self.name, self.nodes = None, []
        self.last, self.waiting = 0, {}

    def send(self, to, body):
        print(json.dumps({"src": self.name, "dest": to, "body": body}), flush=True)

    def reply(self, request, body):
        body["in_reply_to"] = request["body"]["msg_id"]
        self.send(request["src"], body)

    def ask(self, to, body, then):
        """Sends a request, and calls `then` with the body of the answer."""
        self.last += 1
        self.waiting[self.last] = then
        self.send(to, {**body, "msg_id": self.last})

    def run(self, handlers):
        for line in sys.stdin:
            message = json.loads(line)
            body = message["body"]
            if body["type"] == "init":
                self.name, self.nodes = body["node_id"], body["node_ids"]
                self.reply(message, {"type": "init_ok"})
            elif "in_reply_to" in body:
                then = self.waiting.pop(body["in_reply_to"], None)
                if then:
                    then(body)
            else:
                handlers[body["type"]](message)

    def others(self):
        return [name for name in self.nodes if name != self.name]
