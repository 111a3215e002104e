"""A Redis Cluster client for squall's line protocol: reads and writes of registers.

Usage: client.py SERVER...

KEY_PREFIX is put before every key; a hash tag in it puts all keys into one slot. TIMEOUT is the
socket timeout in seconds.

redis-py's RedisCluster resends a command after a timeout, which can apply a write twice. This
client therefore routes commands itself, and sends each of them once.
"""

import itertools
import json
import os
import sys
from typing import Any

import redis
from redis.crc import key_slot

PORT = 6379
KEY_PREFIX = os.environ.get("KEY_PREFIX", "")
TIMEOUT = float(os.environ.get("TIMEOUT", "0.3"))


class NotSent(Exception):
    """The command did not reach any server."""


class Cluster:
    """The connections to the servers, and the master of each range of slots."""

    def __init__(self, servers: list[str]) -> None:
        self.servers = itertools.cycle(servers)
        self.connections: dict[str, Any] = {}
        self.masters: list[tuple[range, str]] = []
        self.is_stale = True

    def send(self, host: str, *command: str | int) -> Any:
        if host not in self.connections:
            self.connections[host] = redis.Connection(host, PORT, socket_timeout=TIMEOUT)
        connection = self.connections[host]
        try:
            connection.connect()
        except redis.RedisError as error:
            raise NotSent(error) from error
        connection.send_command(*command)
        return connection.read_response()

    def refresh_slots(self) -> None:
        """Asks the next server for the masters. Keeps the known ones if it does not respond."""
        try:
            slots = self.send(next(self.servers), "CLUSTER", "SLOTS")
        except (NotSent, redis.RedisError):
            return
        self.masters = [(range(it[0], it[1] + 1), it[2][0].decode()) for it in slots]
        self.is_stale = False

    def execute(self, name: str, key: str, *arguments: int) -> Any:
        if self.is_stale:
            self.refresh_slots()
        slot = key_slot(key.encode())
        for slots, master in self.masters:
            if slot in slots:
                return self.send(master, name, key, *arguments)
        raise NotSent(f"no master is known for slot {slot}")


def perform(cluster: Cluster, request: dict[str, Any]) -> dict[str, Any]:
    key = KEY_PREFIX + request["key"]
    try:
        if request["op"] == "read":
            value = cluster.execute("GET", key)
            return {"ok": None if value is None else int(value)}
        if request["op"] == "write":
            cluster.execute("SET", key, request["value"])
            return {"ok": None}
    except (NotSent, redis.ResponseError, redis.BusyLoadingError) as error:
        # A server that responds with an error, such as MOVED or CLUSTERDOWN, has changed nothing.
        cluster.is_stale = True
        return {"fail": str(error)}
    except redis.RedisError as error:
        cluster.is_stale = True
        return {"unknown": str(error)}
    raise ValueError(f"unsupported operation: {request['op']}")


def main() -> None:
    cluster = Cluster(sys.argv[1:])
    print("client started", flush=True)
    for line in sys.stdin:
        request = json.loads(line)
        print(json.dumps({"id": request["id"], **perform(cluster, request)}), flush=True)


if __name__ == "__main__":
    main()
