"""Orders in a file, with an optional login. The variable BUG plants a bug or a quirk."""

import json
import os
import signal
import time
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import quote, unquote

BUGS = os.environ.get("NEW_BUGS", os.environ.get("BUG", "")).split(",")
FILE = Path("orders.json")
orders: dict[str, Any] = json.loads(FILE.read_text()) if FILE.exists() else {}
tokens: set[str] = set()
request_times: list[float] = []

for stored in orders.values():
    # A list need not keep its order.
    stored["lines"] = stored["lines"][: 1 if "loses-line" in BUGS else None][::-1]
    if "swaps-people" in BUGS:
        stored["buyer"], stored["seller"] = stored["seller"], stored["buyer"]
    if "swaps-addresses" in BUGS:
        stored["from"], stored["to"] = stored["to"], stored["from"]


class Handler(BaseHTTPRequestHandler):
    def reply(self, status: int, body: object = None, **headers: str) -> None:
        self.send_response_only(status)
        for name, value in headers.items():
            self.send_header(name.replace("_", "-"), value)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())

    def serve(self) -> None:
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"] or 0)) or "{}")
        path, _, token = self.path.partition("?token=")
        request_times[:] = [at for at in request_times if at > time.time() - 60]
        if "limited" in BUGS and len(request_times) == 12:
            self.reply(429, Retry_After=str(int(request_times[0] + 61 - time.time())))
            return
        request_times.append(time.time())
        if "flaky" in BUGS and os.urandom(1)[0] < 8:
            self.reply(500)
        elif path == "/login":
            tokens.add(token := "secret" + os.urandom(64).hex())
            print("issued", token, flush=True)
            self.reply(200, {"token": token})
        elif token and token not in tokens:
            self.reply(401, f"{token} has expired")
        elif path == "/count":
            self.reply(404 if "no-count" in BUGS else 500 if "fails" in BUGS else 200, len(orders))
        elif path == "/orders":
            self.create(body)
        else:
            self.serve_order(orders.get(unquote(path.removeprefix("/orders/"))), body)

    def create(self, order: dict[str, Any]) -> None:
        if order["buyer"] == order["seller"]:
            self.reply(422)
            return
        key = os.urandom(4).hex() + "@shop"
        orders[key] = order | {"created": time.time(), "padding": "x" * 200}
        if "forgets" not in BUGS:
            Path("new").write_text(json.dumps(orders))
            os.rename("new", FILE)
        self.reply(202 if "accepts" in BUGS else 201, {}, Location=f"/orders/{quote(key)}")

    def serve_order(self, order: dict[str, Any] | None, changes: dict[str, Any]) -> None:
        age = time.time() - order["created"] if order else 0
        if order is None or ("lags" in BUGS and age < 2):
            self.reply(404)
        else:
            hidden = {"buyer": "", "seller": ""} if "hides" in BUGS else {}
            self.reply(200, order | changes | hidden)

    do_GET = do_POST = do_PATCH = serve


signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
HTTPServer(("", 8080), Handler).serve_forever()
