"""A service for gift cards on SQLite. Unless FIXED is set, two payments can use the same money."""

import json
import os
import sqlite3
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

PRICE = 30


def handle(database: sqlite3.Connection, method: str, path: list[str]) -> tuple[int, object]:
    if (method, path) == ("POST", ["cards"]):
        return 201, {"id": database.execute("INSERT INTO cards VALUES (NULL, 100)").lastrowid}
    if method == "POST" and "FIXED" in os.environ:
        database.execute("BEGIN IMMEDIATE")
    card = path[1] if len(path) > 1 else None
    row = database.execute("SELECT balance FROM cards WHERE id = ?", [card]).fetchone()
    if row is None:
        return 404, {}
    if method == "GET":
        return 200, {"balance": row[0]}
    if row[0] < PRICE:
        return 402, {}
    time.sleep(0.005)  # This stands for a call to a payment provider.
    database.execute("UPDATE cards SET balance = ? WHERE id = ?", [row[0] - PRICE, card])
    return 200, {}


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        database = sqlite3.connect("cards.db")
        with database:
            status, value = handle(database, self.command, self.path.split("/")[1:])
        database.close()
        body = json.dumps(value).encode()
        self.send_response_only(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_POST = do_GET


sqlite3.connect("cards.db").execute("CREATE TABLE IF NOT EXISTS cards (id INTEGER PRIMARY KEY, balance)")
ThreadingHTTPServer((os.environ.get("HOST", "127.0.0.1"), 8080), Handler).serve_forever()
