"""A client of etcd's JSON gateway that requests serializable reads, for squall's line protocol.

    client.py SERVER...

The client moves to the next server after an error.
"""

import contextlib
import http.client
import json
import sys
from base64 import b64decode, b64encode
from typing import Any

# In seconds, and below the `timeout` of system.json.
TIMEOUT = 0.45


def encode(value: object) -> str:
    return b64encode(str(value).encode()).decode()


def post(host: str, path: str, body: dict[str, object]) -> Any:
    with contextlib.closing(http.client.HTTPConnection(host, 2379, timeout=TIMEOUT)) as server:
        server.request("POST", "/v3/kv/" + path, json.dumps(body))
        response = server.getresponse()
        if response.status != 200:
            raise http.client.HTTPException(response.read().decode())
        return json.load(response)


def execute(host: str, request: dict[str, Any]) -> int | None:
    key = encode(request["key"])
    match request["op"]:
        case "read":
            entries = post(host, "range", {"key": key, "serializable": True}).get("kvs")
            return int(b64decode(entries[0]["value"])) if entries else None
        case "write":
            post(host, "put", {"key": key, "value": encode(request["value"])})
            return None
    raise ValueError(f"unsupported operation: {request}")


def main() -> None:
    servers = sys.argv[1:]
    for line in sys.stdin:
        request = json.loads(line)
        result: dict[str, object]
        try:
            result = {"ok": execute(servers[0], request)}
        except (OSError, http.client.HTTPException) as error:
            result = {"unknown": repr(error)}
            servers.append(servers.pop(0))
        print(json.dumps({"id": request["id"]} | result), flush=True)


if __name__ == "__main__":
    main()
