"""An example store with revisions, which stands in for your system."""

import socketserver
import sqlite3

STATEMENTS = {
    "get": "SELECT value FROM log WHERE key = ? ORDER BY revision DESC",
    "put": "INSERT INTO log (key, value) VALUES (?, ?) RETURNING revision",
    "compact": "DELETE FROM log WHERE revision < ?"
    " AND revision NOT IN (SELECT max(revision) FROM log GROUP BY key)",
}


class Handler(socketserver.StreamRequestHandler):
    timeout = 1

    def handle(self) -> None:
        line = self.rfile.readline().decode()
        if line.endswith("\n") and line.strip():
            name, *args = line.split()
            rows = database.execute(STATEMENTS[name], args).fetchall()
            self.wfile.write(b"%d\n" % rows[0][0] if rows else b"null\n")


database = sqlite3.connect("store.db", isolation_level=None)
database.executescript("""
    PRAGMA journal_mode = WAL;
    PRAGMA synchronous = FULL;
    CREATE TABLE IF NOT EXISTS log (revision INTEGER PRIMARY KEY, key TEXT, value INTEGER);
""")
socketserver.TCPServer.allow_reuse_address = True
socketserver.TCPServer.request_queue_size = 128
socketserver.TCPServer(("", 7000), Handler).serve_forever()
