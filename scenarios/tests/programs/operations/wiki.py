"""A server-rendered wiki with a login, CSRF tokens and one-time messages.

Two concurrent requests can create the same title, unless FIXED is set. The log has passwords.
"""

import contextlib
import html
import os
import secrets
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl

PASSWORD = os.environ.get("PASSWORD", "open-sesame")
LOCK = threading.Lock() if os.environ.get("FIXED") else contextlib.nullcontext()
sessions: set[str] = set()
tokens: set[str] = set()


def read_titles() -> dict[int, str]:
    """Replays the log, in which a line is a new title, or `-` and the id of a deleted page."""
    titles: dict[int, str] = {}
    with open("titles", "a+") as log:
        log.seek(0)
        for number, line in enumerate(log.read().splitlines(), 1):
            if line.startswith("-"):
                titles.pop(int(line[1:]), None)
            else:
                titles[number] = line
    return titles


def append(line: str) -> None:
    with open("titles", "a") as log:
        log.write(line + "\n")


def form(action: str, fields: str = "") -> str:
    token = secrets.token_hex(12)
    tokens.add(token)
    hidden = f'<input type="hidden" name="csrf" value="{token}">'
    return f'<form method="post" action="{action}">{hidden}{fields}<button>Send</button></form>'


class Handler(BaseHTTPRequestHandler):
    def cookie(self, name: str) -> str:
        return dict(parse_qsl(self.headers.get("Cookie", "").replace("; ", "&"))).get(name, "")

    def respond(self, status: int, body: str, headers: dict[str, str]) -> None:
        self.send_response(status)
        for name, value in {"Content-Type": "text/html", **headers}.items():
            self.send_header(name, value)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body.encode())

    def show(self, content: str) -> None:
        note = self.cookie("note")
        message = f'<p class="note">{html.escape(note)}</p>' if note else ""
        self.respond(200, f"<main>{message}{content}</main>", {"Set-Cookie": "note=; Path=/"})

    def redirect(self, target: str, cookie: str = "note=") -> None:
        self.respond(302, "", {"Location": target, "Set-Cookie": f"{cookie}; Path=/"})

    def show_pages(self, error: str = "") -> None:
        rows = [
            f"<tr><td>{html.escape(title)}<td>{form(f'/pages/{number}/delete')}"
            for number, title in sorted(read_titles().items(), key=lambda page: page[1])
        ]
        new = form("/pages", '<input name="title">')
        self.show(f'<p class="error">{error}</p>{new}<table>{"".join(rows)}</table>')

    def do_GET(self) -> None:
        if self.path == "/login":
            self.show(form("/login", '<input name="user"><input type="password" name="password">'))
        elif self.path != "/pages":
            self.respond(404, "", {})
        elif self.cookie("session") in sessions:
            self.show_pages()
        else:
            self.redirect("/login")

    def do_POST(self) -> None:
        fields = dict(parse_qsl(self.rfile.read(int(self.headers["Content-Length"])).decode()))
        if self.path != "/login" and self.cookie("session") not in sessions:
            self.redirect("/login")
        elif fields.get("csrf") not in tokens:
            self.respond(403, "", {})
        elif self.path == "/login":
            self.log_in(fields.get("password", ""))
        else:
            with LOCK:
                self.write(fields.get("title", ""))

    def log_in(self, password: str) -> None:
        print(f"login with {password}", flush=True)
        if password != PASSWORD:
            return self.redirect("/login")
        session = secrets.token_hex(12)
        sessions.add(session)
        self.redirect("/pages", f"session={session}")

    def write(self, title: str) -> None:
        titles = read_titles()
        if self.path == "/pages":
            if not title or title in titles.values():
                return self.show_pages("The title must be new.")
            append(title)
        elif (number := int(self.path.split("/")[2])) in titles:
            append(f"-{number}")
        else:
            return self.respond(404, "", {})
        self.redirect("/pages", f"note={self.cookie('note')}Saved.")

    def log_message(self, format: str, *args: object) -> None:
        pass


ThreadingHTTPServer((os.environ.get("HOST", ""), 8080), Handler).serve_forever()
