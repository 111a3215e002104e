"""A service instance and a consumer that use Eureka's REST API.

    eureka.py instance NAME REGISTRY...    registers, renews its lease and accepts calls
    eureka.py consumer COUNT REGISTRY...   compares each registry's list with who accepts calls
    eureka.py reader NAME REGISTRY...      answers each `read` of a `set` with the listed instances

The environment can set RENEWAL_INTERVAL, LEASE_DURATION and TIMEOUT, in seconds.
"""

import http.client
import json
import os
import socket
import string
import sys
import threading
import time
from typing import Any

APPLICATION = "/eureka/apps/SHOP"
REGISTRY_PORT = 8761
SERVICE_PORT = 8080
# The defaults are those of Eureka's Java client.
RENEWAL_INTERVAL = int(os.environ.get("RENEWAL_INTERVAL", "30"))
LEASE_DURATION = int(os.environ.get("LEASE_DURATION", "90"))
TIMEOUT = float(os.environ.get("TIMEOUT", "8"))
ATTEMPTS = 3
# Eureka keeps a renewed lease for twice its duration. The rest covers the eviction timer.
EVICTION_LIMIT = 2 * LEASE_DURATION + 5

Response = tuple[int, bytes]


def request(host: str, method: str, path: str, body: Any = None) -> Response | None:
    """Returns the status and body, or None if the registry could not handle the request."""
    connection = http.client.HTTPConnection(host, REGISTRY_PORT, timeout=TIMEOUT)
    headers = {"Accept": "application/json", "Content-Type": "application/json"}
    try:
        connection.request(method, path, body and json.dumps(body), headers)
        response = connection.getresponse()
        if response.status < 300 or response.status == 404:
            return response.status, response.read()
        print(f"{method} at {host} failed: status {response.status}", flush=True)
    except (OSError, http.client.HTTPException) as error:
        print(f"{method} at {host} failed: {error!r}", flush=True)
    finally:
        connection.close()
    return None


def number_of(node: str) -> int:
    return int(node.lstrip(string.ascii_letters))


class Cluster:
    """Uses one registry until it fails, then the next one. All requests are idempotent."""

    def __init__(self, registries: list[str], first: int) -> None:
        self.registries = registries
        self.current = first % len(registries)

    def request(self, method: str, path: str, body: Any = None) -> Response | None:
        for _ in range(min(ATTEMPTS, len(self.registries))):
            if response := request(self.registries[self.current], method, path, body):
                return response
            self.current = (self.current + 1) % len(self.registries)
        return None


def accept_calls(server: socket.socket) -> None:
    while True:
        server.accept()[0].close()


def run_instance(name: str, registries: list[str]) -> None:
    server = socket.create_server(("", SERVICE_PORT))
    threading.Thread(target=accept_calls, args=(server,), daemon=True).start()
    cluster = Cluster(registries, number_of(name) - 1)
    version = int(time.time() * 1000)
    instance = {
        "instanceId": name,
        "hostName": name,
        "app": "SHOP",
        "ipAddr": socket.gethostbyname(name),
        "status": "UP",
        "port": {"$": SERVICE_PORT, "@enabled": "true"},
        "dataCenterInfo": {
            "@class": "com.netflix.appinfo.InstanceInfo$DefaultDataCenterInfo",
            "name": "MyOwn",
        },
        "leaseInfo": {"renewalIntervalInSecs": RENEWAL_INTERVAL, "durationInSecs": LEASE_DURATION},
        "lastDirtyTimestamp": version,
    }
    renewal = f"{APPLICATION}/{instance['instanceId']}?status=UP&lastDirtyTimestamp={version}"
    while True:
        response = cluster.request("PUT", renewal)
        if response and response[0] == 404:
            response = cluster.request("POST", APPLICATION, {"instance": instance})
            if response and response[0] == 204:
                print("registered", flush=True)
        time.sleep(RENEWAL_INTERVAL)


def listed_instances(response: Response) -> set[str]:
    status, body = response
    if status == 404:
        return set()
    return {instance["instanceId"] for instance in json.loads(body)["application"]["instance"]}


def report(kind: str, name: str, condition: bool, **details: Any) -> None:
    """Records an assertion for squall."""
    record = {
        "id": name,
        "assert_type": kind,
        "hit": True,
        "must_hit": True,
        "condition": condition,
        "details": details,
    }
    with open(os.environ["ANTITHESIS_OUTPUT_DIR"] + "/sdk.jsonl", "a") as file:
        file.write(json.dumps({"antithesis_assert": record}) + "\n")


def accepts_calls(instance: str) -> bool:
    try:
        socket.create_connection((instance, SERVICE_PORT), timeout=1).close()
    except OSError:
        return False
    return True


def run_consumer(count: int, registries: list[str]) -> None:
    instances = {f"instance{number}" for number in range(1, count + 1)}
    dead_since: dict[str, float] = {}
    # The registries that have listed all instances at some time.
    complete: set[str] = set()
    while True:
        for name in sorted(instances):
            if accepts_calls(name):
                dead_since.pop(name, None)
            else:
                dead_since.setdefault(name, time.monotonic())
        live = instances - dead_since.keys()
        exact = 0
        for registry in registries:
            now = time.monotonic()
            response = request(registry, "GET", APPLICATION)
            if response is None:
                continue
            listed = listed_instances(response)
            if listed == instances:
                complete.add(registry)
            if registry not in complete:
                continue
            exact += listed == live
            dead_for = {name: round(now - dead_since[name]) for name in sorted(listed - live)}
            in_time = all(seconds <= EVICTION_LIMIT for seconds in dead_for.values())
            report("always", "dead instances are evicted", in_time, at=registry, seconds=dead_for)
            missing = sorted(live - listed)
            report("always", "live instances stay listed", not missing, at=registry, lost=missing)
        report("sometimes", "every registry listed all instances", complete == set(registries))
        evicted = bool(dead_since) and exact == len(registries)
        report("sometimes", "every registry evicted the dead instances", evicted)
        time.sleep(RENEWAL_INTERVAL)


def run_reader(name: str, registries: list[str]) -> None:
    cluster = Cluster(registries, number_of(name) - 1)
    for line in sys.stdin:
        operation = json.loads(line)
        result: dict[str, Any] = {"id": operation["id"]}
        if operation["op"] != "read":
            sys.exit(f"unsupported operation: {line}")
        if response := cluster.request("GET", APPLICATION):
            result["ok"] = sorted(map(number_of, listed_instances(response)))
        else:
            result["fail"] = "no registry served the list"
        print(json.dumps(result), flush=True)


if __name__ == "__main__":
    if sys.argv[1] == "instance":
        run_instance(sys.argv[2], sys.argv[3:])
    elif sys.argv[1] == "reader":
        run_reader(sys.argv[2], sys.argv[3:])
    else:
        run_consumer(int(sys.argv[2]), sys.argv[3:])
