"""Sets up a MongoDB replica set, writes to it, and checks what it has kept after a failover.

    replica_set.py initiate|write|check
"""

import sys
import time
from pathlib import Path
from typing import Any

from pymongo import MongoClient  # type: ignore[import-not-found]
from pymongo.errors import PyMongoError  # type: ignore[import-not-found]

MEMBERS = ["mongo1", "mongo2", "mongo3"]
# Each line has the number of an acknowledged write, and the primary's name.
ACKNOWLEDGED = Path("acknowledged")
WRITES = 40


def connect() -> Any:
    return MongoClient(MEMBERS, replicaSet="rs", w="majority", timeoutMS=10_000)


def initiate() -> None:
    members = [{"_id": index, "host": name} for index, name in enumerate(MEMBERS)]
    settings = {"electionTimeoutMillis": 2000, "heartbeatIntervalMillis": 500}
    first: Any = MongoClient(MEMBERS[0], directConnection=True)
    first.admin.command("replSetInitiate", {"_id": "rs", "members": members, "settings": settings})
    while True:
        status = first.admin.command("replSetGetStatus")
        states = sorted(member["stateStr"] for member in status["members"])
        if states == ["PRIMARY", "SECONDARY", "SECONDARY"]:
            return
        time.sleep(0.5)


def write() -> None:
    client = connect()
    with ACKNOWLEDGED.open("w") as log:
        for number in range(WRITES):
            try:
                client.test.numbers.insert_one({"_id": number})
                print(number, client.primary[0], file=log)
            except PyMongoError as error:
                print(f"write {number} failed: {error!r}")
            time.sleep(0.2)


def check() -> None:
    rows = [line.split() for line in ACKNOWLEDGED.read_text().splitlines()]
    stored = {document["_id"] for document in connect().test.numbers.find()}
    lost = [number for number, _ in rows if int(number) not in stored]
    primaries = sorted({primary for _, primary in rows})
    print(f"{len(rows)} writes acknowledged by {primaries}; lost: {lost}")
    if lost or len(primaries) < 2:
        sys.exit(1)


if __name__ == "__main__":
    {"initiate": initiate, "write": write, "check": check}[sys.argv[1]]()
