"""Accounts and orders. An order needs a token and a product, and calls the product's webhooks."""

import json
import os
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.request import urlopen

hooks: dict[str, list[str]] = {}
seats = {7}


class Market(BaseHTTPRequestHandler):
    def route(self, body: dict[str, Any]) -> tuple[int, dict[str, str]]:
        if self.path == "/login" and body.get("password") == "open-sesame":
            return 200, {"token": f"signed-{os.urandom(8).hex()}"}
        if self.path == "/broken":
            return 502, {}
        if not self.headers.get("Authorization", "").startswith("Bearer signed-"):
            return 401, {}
        new = os.urandom(8).hex()
        match self.path.split("/")[1:]:
            case ["products"]:
                hooks[new] = []
                if "NOTIFIES" in os.environ:
                    with suppress(OSError):
                        urlopen("http://accounts:8080/broken", b"")
            case ["products", product, "hooks"] if product in hooks:
                hooks[product].append(body["url"])
            case ["products", product, "orders"] if product in hooks:
                for url in hooks[product]:
                    json.load(urlopen(url, b"x" * 300_000))
            case ["seat"]:
                seats.remove(7)
            case ["payments"]:
                urlopen("http://bank.test/")
            case _:
                return 404, {}
        return 201, {"id": new}

    def do_POST(self) -> None:
        sent = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        try:
            status, result = self.route(json.loads(sent or "{}"))
        except (OSError, KeyError, ValueError):
            status, result = 502, {}
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(result).encode())


ThreadingHTTPServer(("", 8080), Market).serve_forever()
