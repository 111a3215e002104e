"""Runs squall's register operations on Cassandra, through the Python driver.

Usage: client.py serve|create-schema HOST...

The variable LEVEL is the consistency level of reads and writes: ONE, QUORUM, ALL, or SERIAL for
lightweight transactions.
"""

import json
import os
import sys
import threading
import time
from typing import Any

# mypy mistakes this file for the driver's package, which has the same name.
from cassandra import (  # type: ignore[attr-defined]
    ConsistencyLevel,
    DriverException,
    Unavailable,
)
from cassandra.cluster import (
    EXEC_PROFILE_DEFAULT,
    Cluster,
    ExecutionProfile,
    NoHostAvailable,
)
from cassandra.policies import (
    ConstantReconnectionPolicy,
    FallthroughRetryPolicy,
    RoundRobinPolicy,
)
from cassandra.protocol import ErrorMessage
from cassandra.query import SimpleStatement, tuple_factory

LEVEL = ConsistencyLevel.name_to_value[os.environ["LEVEL"]]
SERIAL = LEVEL == ConsistencyLevel.SERIAL
SCHEMA = [
    (
        "CREATE KEYSPACE IF NOT EXISTS test"
        " WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 3}"
    ),
    "CREATE TABLE IF NOT EXISTS test.registers (key text PRIMARY KEY, value bigint)",
]
SCHEMA_RETRIES = 10
SELECT = "SELECT value FROM test.registers WHERE key = %s"
UPDATE = "UPDATE test.registers SET value = %s WHERE key = %s"
OUTPUT = threading.Lock()


def connect(hosts: list[str]) -> Any:
    """Opens a session that uses all live nodes in turn, and never retries a request."""
    profile = ExecutionProfile(
        load_balancing_policy=RoundRobinPolicy(),
        retry_policy=FallthroughRetryPolicy(),
        # squall times operations out. After a timeout of its own, driver 3.25 reuses the request's
        # stream id, and can take a late response for that of another request.
        request_timeout=None,
        row_factory=tuple_factory,
    )
    cluster = Cluster(
        hosts,
        protocol_version=4,
        execution_profiles={EXEC_PROFILE_DEFAULT: profile},
        reconnection_policy=ConstantReconnectionPolicy(1.0, max_attempts=None),
        schema_metadata_enabled=False,
        token_metadata_enabled=False,
    )
    return cluster.connect(wait_for_all_pools=True)


def wait_for_ring(hosts: list[str]) -> Any:
    """Returns a session with every host. A node accepts clients before it knows its peers."""
    while True:
        session = connect(hosts)
        if len(session.get_pool_state()) == len(hosts):
            return session
        session.cluster.shutdown()
        time.sleep(1)


def change_schema(session: Any, statement: str) -> None:
    """Repeats an idempotent statement while the new cluster rejects it."""
    for _ in range(SCHEMA_RETRIES):
        try:
            session.execute(statement, timeout=20)
            return
        except (DriverException, ErrorMessage, NoHostAvailable) as error:
            print(f"retrying after {error!r}", file=sys.stderr, flush=True)
            time.sleep(1)
    session.execute(statement, timeout=20)


def create_schema(session: Any) -> None:
    for statement in SCHEMA:
        change_schema(session, statement)
        if not session.cluster.control_connection.wait_for_schema_agreement():
            sys.exit("the nodes did not agree on the schema")


def to_query(request: dict[str, Any]) -> tuple[Any, list[Any]]:
    """Returns the statement for a request, and its parameters."""
    key = request["key"]
    if request["op"] == "read":
        return SimpleStatement(SELECT, consistency_level=LEVEL), [key]
    # For a lightweight transaction, this is the level of the commit that follows Paxos.
    level = ConsistencyLevel.QUORUM if SERIAL else LEVEL
    if request["op"] == "cas":
        statement = SimpleStatement(UPDATE + " IF value = %s", consistency_level=level)
        return statement, [request["value"], key, request["expected"]]
    # No value is negative, so the condition always holds. It makes the write use Paxos.
    condition = " IF value != -1" if SERIAL else ""
    return SimpleStatement(UPDATE + condition, consistency_level=level), [request["value"], key]


def respond(request: dict[str, Any], outcome: str, result: Any) -> None:
    with OUTPUT:
        print(json.dumps({"id": request["id"], outcome: result}), flush=True)


def on_rows(rows: Any, request: dict[str, Any]) -> None:
    if request["op"] == "read":
        respond(request, "ok", rows[0][0] if rows else None)
    elif request["op"] == "cas":
        respond(request, "ok", rows[0][0])
    else:
        respond(request, "ok", None)


def on_error(error: Exception, request: dict[str, Any]) -> None:
    # Without retries, NoHostAvailable means that nothing was sent. Unavailable precedes a plain
    # write, but a lightweight transaction can get it after replicas have accepted its proposal.
    plain_write = request["op"] == "write" and not SERIAL
    failed = (
        request["op"] == "read"
        or isinstance(error, NoHostAvailable)
        or (isinstance(error, Unavailable) and plain_write)
    )
    respond(request, "fail" if failed else "unknown", f"{type(error).__name__}: {error}")


def serve(session: Any) -> None:
    print("connected to all nodes", flush=True)
    for line in sys.stdin:
        request = json.loads(line)
        future = session.execute_async(*to_query(request))
        future.add_callbacks(on_rows, on_error, callback_args=[request], errback_args=[request])


if __name__ == "__main__":
    {"serve": serve, "create-schema": create_schema}[sys.argv[1]](wait_for_ring(sys.argv[2:]))
