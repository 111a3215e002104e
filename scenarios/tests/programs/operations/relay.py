"""Orders that a worker completes through a broker, and a cluster that copies notes to its peers.

The first argument is the role. The variable BUG plants a bug.
"""

import json
import os
import socket
import sys
import time
from _thread import allocate_lock, start_new_thread
from collections.abc import Callable
from contextlib import suppress

BUG = os.environ.get("BUG", "")
PEERS = sys.argv[2:]
START = time.monotonic()
LEADER_BUGS = ("one-leader", "no-successor")
Response = tuple[int, object]
orders: dict[str, str] = {}
subscribers: list[socket.socket] = []
pool: list[socket.socket] = []
addresses: dict[str, str] = {}
failed_at: list[float] = []
claiming = allocate_lock()


def connect(host: str) -> socket.socket:
    return socket.create_connection((addresses.get(host, host), 80), timeout=1)


def call(connection: socket.socket, line: str) -> bytes:
    connection.sendall(f"{line} HTTP/1.1\r\n\r\n".encode())
    response = connection.recv(1 << 16)
    if not response.startswith(b"HTTP/1.1 2"):
        raise ConnectionResetError
    return response.partition(b"\r\n\r\n")[2]


def call_once(host: str, line: str) -> bytes:
    with connect(host) as connection:
        return call(connection, line)


def publish(order: str) -> None:
    if BUG == "backs-off":
        if failed_at and time.monotonic() < failed_at[0] + 360:
            raise ConnectionRefusedError
        try:
            call_once("broker", f"POST /jobs/{order}")
        except OSError:
            failed_at[:] = [time.monotonic()]
            raise
        return
    if BUG != "pool":
        call_once("broker", f"POST /jobs/{order}")
        return
    connection = pool.pop() if pool else connect("broker")
    try:
        call(connection, f"POST /jobs/{order}")
    finally:
        pool.append(connection)


def api(method: str, order: str, _: socket.socket) -> Response:
    if method == "GET":
        return (200, {"status": orders[order]}) if order in orders else (404, {})
    if method == "PUT":
        orders[order] = "done"
        return 200, {}
    if BUG == "closes" and time.monotonic() > START + 200:
        return 503, {}
    order = f"0{os.urandom(4).hex()}"
    orders[order] = "pending"
    publish(order)
    return 201, {"id": order, "status": "pending"}


def broker(method: str, order: str, connection: socket.socket) -> Response:
    if method == "GET":
        if order != "jobs":
            return 404, {}
        subscribers[:] = [connection]
        return 200, {}
    if method == "PUT":
        os.makedirs("topic", exist_ok=True)
    elif BUG == "set-up-once" and not os.path.exists("topic"):
        return 404, {}
    for subscriber in subscribers:
        with suppress(OSError):
            subscriber.sendall(f"{order}\n".encode())
    return 200, {}


def work() -> None:
    failures = 0
    while True:
        with suppress(OSError), connect("broker") as connection:
            if BUG != "deaf" or failures <= 5:
                call(connection, "GET /jobs")
            failures = 0
            connection.settimeout(None)
            print("ready", flush=True)
            for order in connection.makefile():
                with suppress(OSError):
                    call_once("api", f"PUT /orders/{order.strip()}")
        failures += 1
        if BUG == "exits" and failures > 5:
            sys.exit("the broker is gone")
        time.sleep(400 if BUG == "slow" and failures > 5 else 1)


def store(note: str) -> None:
    os.makedirs(f"notes/{note}", exist_ok=True)


def spread(note: str, peer: str) -> None:
    with suppress(OSError):
        call_once(peer, f"PUT /notes/{note}")


def claim(note: str) -> Response:
    """Excludes a second claim only if that goes to the same member."""
    with claiming:
        if os.path.exists(f"notes/{note}-claimed"):
            return 409, {}
        call_once(PEERS[0], f"PUT /notes/{note}-claimed")
        store(f"{note}-claimed")
    return 200, {}


def choose_leader(is_restart: bool) -> None:
    """The first member leads. A member that restarts hands over to its peer, if that is up."""
    with suppress(FileNotFoundError):
        os.rmdir("leader")
    if is_restart:
        with suppress(OSError):
            if BUG != "no-successor":
                call_once(PEERS[0], "LEAD /")
            return
    if is_restart or PEERS == ["other"]:
        os.mkdir("leader")


def member(method: str, note: str, _: socket.socket) -> Response:
    notes = os.listdir("notes")
    if method == "PATCH":
        return claim(note)
    if method == "LEAD":
        os.makedirs("leader", exist_ok=True)
        return 200, {}
    if method == "POST" and BUG in LEADER_BUGS and not os.path.exists("leader"):
        return 503, {}
    if method == "OPTIONS":
        return 200, notes
    if method == "GET" and note == "items":
        return 200, sorted(notes)
    if method == "GET":
        fields = {"id": note, "member": socket.gethostname(), "claimed": f"{note}-claimed" in notes}
        return (200, fields) if note in notes else (404, {})
    if method == "POST":
        note = f"0{os.urandom(4).hex()}" if note == "items" else note
        for peer in PEERS:
            start_new_thread(spread, (note, peer))
    store(note)
    return 200, {"id": note, "member": socket.gethostname()}


def repair() -> None:
    while BUG != "no-repair":
        time.sleep(20)
        for peer in PEERS:
            with suppress(OSError, ValueError):
                for note in set(json.loads(call_once(peer, "OPTIONS /notes"))) - set(
                    os.listdir("notes")
                ):
                    store(note)


def serve_other_protocol(connection: socket.socket) -> None:
    with suppress(OSError), connection:
        while connection.recv(4096):
            connection.sendall(b"-ERR unknown command\r\n")


def serve(connection: socket.socket, handle: Callable[[str, str, socket.socket], Response]) -> None:
    with suppress(OSError), connection:
        while request := connection.recv(4096).decode():
            method, path = request.split()[:2]
            try:
                status, value = handle(method, path.rpartition("/")[2], connection)
            except OSError:
                status, value = 503, {}
            body = json.dumps(value)
            connection.sendall(
                f"HTTP/1.1 {status} -\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode()
            )


if sys.argv[1] == "worker":
    work()
if sys.argv[1] == "api" and BUG == "set-up-once":
    addresses["broker"] = socket.gethostbyname("broker")
    call_once("broker", "PUT /topic")
if sys.argv[1] == "member":
    choose_leader(is_restart=os.path.exists("notes"))
    if BUG == "volatile" and os.path.exists("notes"):
        os.rename("notes", os.urandom(4).hex())
    os.makedirs("notes", exist_ok=True)
    start_new_thread(repair, ())
listener = socket.create_server(("", 80))
while sys.argv[1] == "cache":
    start_new_thread(serve_other_protocol, (listener.accept()[0],))
while True:
    start_new_thread(serve, (listener.accept()[0], globals()[sys.argv[1]]))
