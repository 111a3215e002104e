"""A client of ZooKeeper (kazoo) for squall's operations `read` and `write`.

    client.py SERVER

SYNC  `on` to call `sync` before each read, or `off`
"""

import json
import os
import sys
from typing import Any

from kazoo.client import KazooClient
from kazoo.exceptions import KazooException, NodeExistsError, NoNodeError
from kazoo.handlers.threading import KazooTimeoutError

SWITCH = {"on": True, "off": False}
# In seconds.
TIMEOUT = 1.0


def read(client: Any, path: str, syncs: bool) -> int | None:
    if syncs:
        client.sync_async(path).get(timeout=TIMEOUT)
    try:
        data, _ = client.get_async(path).get(timeout=TIMEOUT)
    except NoNodeError:
        return None
    return int(data)


def write(client: Any, path: str, data: bytes) -> None:
    """Sends a further request only if the server has rejected the previous one."""
    try:
        client.set_async(path, data).get(timeout=TIMEOUT)
    except NoNodeError:
        try:
            client.create_async(path, data).get(timeout=TIMEOUT)
        except NodeExistsError:
            client.set_async(path, data).get(timeout=TIMEOUT)


def execute(client: Any, request: dict[str, Any], syncs: bool) -> dict[str, object]:
    operation = request["op"]
    if operation not in ("read", "write"):
        raise ValueError(f"unsupported operation: {request}")
    # kazoo would queue the request until it has reconnected.
    if not client.connected:
        return {"fail": "not connected"}
    path = "/" + request["key"]
    try:
        if operation == "read":
            return {"ok": read(client, path, syncs)}
        write(client, path, b"%d" % request["value"])
    except (KazooException, KazooTimeoutError) as error:
        return {"fail" if operation == "read" else "unknown": repr(error)}
    return {"ok": None}


def main() -> None:
    syncs = SWITCH[os.environ["SYNC"]]
    client = KazooClient(sys.argv[1], connection_retry={"max_tries": -1, "max_delay": 0.5})
    client.start(timeout=30)
    print("connected", flush=True)
    for line in sys.stdin:
        request = json.loads(line)
        print(json.dumps({"id": request["id"]} | execute(client, request, syncs)), flush=True)


if __name__ == "__main__":
    main()
