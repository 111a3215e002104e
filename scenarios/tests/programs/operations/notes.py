"""Books of notes behind a login. The variable BUG plants a bug or a quirk."""

import json
import os
import re
import time
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any

BUG = os.environ.get("BUG", "")
FILE = Path("rows.json")
HAS_RESTARTED = FILE.exists()
# Rows by "USER/PATH". Sessions are in memory, so clients must log in again after a crash.
rows: dict[str, Any] = json.loads(FILE.read_text()) if HAS_RESTARTED else {}
sessions: dict[str, str] = {}


def save() -> None:
    kept = {key: row for key, row in rows.items() if BUG != "forgets" or "/notes/" not in key}
    text = json.dumps(kept)
    Path("new").write_text(text.replace('"title"', '"name"') if BUG == "renames" else text)
    os.rename("new", FILE)


class Handler(BaseHTTPRequestHandler):
    def reply(self, status: int, body: object = "", **headers: str) -> None:
        if self.command != "GET":
            save()
        self.send_response_only(status)
        for name, value in headers.items():
            self.send_header(name.replace("_", "-"), value)
        self.end_headers()
        self.wfile.write((body if isinstance(body, str) else json.dumps(body)).encode())

    def serve(self) -> None:
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"] or 0)) or "{}")
        cookie, token = self.headers["Cookie"], os.urandom(4).hex()
        if self.path == "/openapi":
            self.reply(200, Path("notes.yaml").read_text())
        elif self.path == "/form":
            self.reply(200, '<input value="csrf7">')
        elif self.path == "/signup":
            rows[body["user"]] = {}
            self.reply(201)
        elif self.path == "/login" and body["user"] in rows and body["csrf"] == "csrf7":
            sessions[f"id={token}"] = body["user"]
            self.reply(302, Set_Cookie=f"id={token}; HttpOnly", Token=token, Location="/")
        elif not self.path.startswith("/v1/"):
            self.reply(404)
        elif cookie not in sessions or f"id={self.headers['Authorization']}" != cookie:
            self.reply(401)
        elif self.path == "/v1/logout":
            self.reply(200, sessions.pop(cookie))
        elif self.path == "/v1/coupons":
            self.reply(200 if body["code"] == "FREE" else 422, "coupons are FREE")
        elif self.path == "/v1/report" and BUG == "conflicts":
            is_early = len(rows) < int(os.environ["LEAST"])
            self.reply(409 if HAS_RESTARTED or is_early else 200)
        elif self.path == "/v1/report" and BUG == "bans":
            self.reply(200, rows.pop(sessions[cookie], ""))
        elif self.path == "/v1/report" and BUG == "exits":
            os._exit(3)
        else:
            self.serve_row(sessions[cookie] + self.path.removeprefix("/v1"), body, token)

    def serve_row(self, key: str, body: dict[str, Any], new_id: str) -> None:
        parent = re.fullmatch("(.*)/(books|notes)", key)
        age = time.time() - rows.get(key, {}).get("created", time.time())
        if (parent[1] if parent else key) not in rows or (BUG == "expires" and age > 2):
            self.reply(404)
        elif self.command == "DELETE":
            for other in [other for other in rows if other.startswith(key)]:
                del rows[other]
            self.reply(204)
        elif parent and self.command == "POST":
            rows[f"{key}/{new_id}"] = body | {"created": time.time(), "padding": "x" * 200}
            result = {"book": {"id": new_id}} if parent[2] == "books" else ""
            self.reply(202 if BUG == "accepts" else 201, result, Location=f"/{new_id}")
        elif parent:
            self.reply(200, [])
        else:
            rows[key] |= body
            is_printed = age > 3 and not (BUG == "stalls" and HAS_RESTARTED)
            self.reply(200, rows[key] | {"state": "printed" if is_printed else "new"})

    do_GET = do_POST = do_PATCH = do_DELETE = serve


HTTPServer(("", 8080), Handler).serve_forever()
