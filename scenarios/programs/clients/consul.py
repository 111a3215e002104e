"""A client of Consul's HTTP API, for squall's line protocol.

`read` and `write` use the key-value store. `generate` increments a counter under a lock.

    client.py SERVER...

The client moves to the next server after an error.

TIMEOUT  how long to wait for a response, in seconds
READS    the consistency mode of `read`: `stale`, `default` or `consistent`
FENCING  `on` if the counter is written only while the writer's session holds the lock, or `off`
"""

import contextlib
import http.client
import json
import os
import sys
import threading
import time
from base64 import b64encode
from typing import Any

READ_MODES = {"stale": "&stale", "default": "", "consistent": "&consistent"}
SWITCH = {"on": True, "off": False}
# In seconds.
LOCK_TIMEOUT = 2.0
LOCK_RETRY = 0.15
WORK = 0.05

output = threading.Lock()
servers = sys.argv[1:]


class Failed(Exception):
    """The request did not take effect, and never will."""


class Unknown(Exception):
    """The request may have taken effect."""


def emit(line: str) -> None:
    with output:
        print(line, flush=True)


def reach(milestone: str) -> None:
    """Reports a milestone for `checks.sometimes`."""
    record = {"id": milestone, "assert_type": "reachability"}
    flags = {"hit": True, "must_hit": True, "condition": True}
    with open(os.environ["ANTITHESIS_OUTPUT_DIR"] + "/sdk.jsonl", "a") as file:
        print(json.dumps({"antithesis_assert": record | flags}), file=file)


def call(method: str, path: str, body: str | None = None) -> str | None:
    """Returns the body of the response, or None for a key that does not exist."""
    host = servers[0]
    try:
        return call_server(host, method, path, body)
    except (Failed, Unknown):
        # The sort is stable, so this only moves `host` to the end.
        servers[:] = sorted(servers, key=lambda other: other == host)
        raise


def call_server(host: str, method: str, path: str, body: str | None) -> str | None:
    server = http.client.HTTPConnection(host, 8500, timeout=float(os.environ["TIMEOUT"]))
    with contextlib.closing(server):
        try:
            server.connect()
        except OSError as error:
            raise Failed(repr(error)) from error
        try:
            server.request(method, "/v1/" + path, body)
            response = server.getresponse()
            text = response.read().decode()
        except (OSError, http.client.HTTPException) as error:
            raise (Failed if method == "GET" else Unknown)(repr(error)) from error
    if response.status == 200:
        return text
    if response.status == 404 and method == "GET":
        return None
    # 409 is a transaction that was rolled back.
    if response.status == 409 or method == "GET":
        raise Failed(text)
    raise Unknown(text)


def put(path: str, body: str = "") -> Any:
    return json.loads(call("PUT", path, body) or "null")


def read(key: str, mode: str) -> int | None:
    text = call("GET", f"kv/{key}?raw{READ_MODES[mode]}")
    return None if text is None else int(text)


def write(key: str, value: int) -> None:
    if put("kv/" + key, str(value)) is not True:
        raise Failed("the write was refused")


def write_fenced(key: str, value: int, session: str) -> None:
    """A session acquires the lock only once, so it also identifies the acquisition."""
    check = {"Verb": "check-session", "Key": "lock", "Session": session}
    update = {"Verb": "set", "Key": key, "Value": b64encode(b"%d" % value).decode()}
    try:
        put("txn", json.dumps([{"KV": check}, {"KV": update}]))
    except Failed as error:
        if "failed session check" in str(error):
            reach("write-fenced")
        raise


def acquire(session: str) -> None:
    deadline = time.monotonic() + LOCK_TIMEOUT
    while not put("kv/lock?acquire=" + session):
        if time.monotonic() >= deadline:
            raise Failed("the lock is taken")
        time.sleep(LOCK_RETRY)


def generate() -> int:
    is_fenced = SWITCH[os.environ["FENCING"]]
    # The session outlives LOCK_TIMEOUT and WORK, so it needs no renewal.
    session = put("session/create", json.dumps({"TTL": "3s", "LockDelay": "1s"}))["ID"]
    try:
        acquire(session)
        value = (read("counter", "consistent") or 0) + 1
        emit(f"holds the lock, and will write {value}")
        time.sleep(WORK)
        if is_fenced:
            write_fenced("counter", value, session)
        else:
            write("counter", value)
        return value
    finally:
        # If this fails, the session expires.
        with contextlib.suppress(Failed, Unknown):
            put("kv/lock?release=" + session)
            put("session/destroy/" + session)


def execute(request: dict[str, Any]) -> int | None:
    match request["op"]:
        case "read":
            return read(request["key"], os.environ["READS"])
        case "write":
            write(request["key"], request["value"])
            return None
        case "generate":
            return generate()
    raise ValueError(f"unsupported operation: {request}")


def respond(request: dict[str, Any]) -> None:
    result: dict[str, object]
    try:
        result = {"ok": execute(request)}
    except Failed as error:
        result = {"fail": str(error)}
    except Unknown as error:
        result = {"unknown": str(error)}
    emit(json.dumps({"id": request["id"]} | result))


def exit_on_error(failure: threading.ExceptHookArgs) -> None:
    """An unexpected exception in a thread would otherwise look like a timeout."""
    threading.__excepthook__(failure)
    os._exit(1)


def main() -> None:
    threading.excepthook = exit_on_error
    for line in sys.stdin:
        threading.Thread(target=respond, args=[json.loads(line)]).start()


if __name__ == "__main__":
    main()
