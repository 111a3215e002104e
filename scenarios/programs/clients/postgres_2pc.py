"""A two-phase commit coordinator over PostgreSQL servers, for squall's workload `bank`.

Account n is on server n modulo the number of servers. The coordinator runs one operation at a
time, and resolves all prepared transactions after a start or an error. It presumes that a
transaction was aborted unless its log says otherwise.

    client.py SERVER...

DECISION_LOG  `on` if a decision to commit is synced to disk before it is sent, or `off`
"""

import json
import os
import sys
import uuid
from typing import Any

import psycopg2

SWITCH = {"on": True, "off": False}
UPDATE = "update accounts set balance = balance + %s where id = %s returning balance"


def reach(milestone: str) -> None:
    """Reports a milestone for `checks.sometimes`."""
    record = {"id": milestone, "assert_type": "reachability"}
    flags = {"hit": True, "must_hit": True, "condition": True}
    with open(os.environ["ANTITHESIS_OUTPUT_DIR"] + "/sdk.jsonl", "a") as file:
        print(json.dumps({"antithesis_assert": record | flags}), file=file)


class Decisions:
    """The transactions that the coordinator has decided to commit."""

    def __init__(self, is_logged: bool) -> None:
        self.committed: set[str] = set()
        self.log: int | None = None
        if not is_logged:
            return
        self.log = os.open("decisions", os.O_WRONLY | os.O_APPEND | os.O_CREAT)
        # The last process may have been killed before its sync.
        os.fsync(self.log)
        directory = os.open(".", os.O_RDONLY)
        os.fsync(directory)
        os.close(directory)
        with open("decisions") as file:
            self.committed.update(file.read().split())

    def commit(self, gid: str) -> None:
        if self.log is not None:
            # The leading newline ends a record that a power loss has torn.
            os.write(self.log, f"\n{gid}\n".encode())
            os.fsync(self.log)
        self.committed.add(gid)


class Participant:
    def __init__(self, server: str) -> None:
        # Without keepalives, a query would wait forever for a server that lost power.
        self.connection = psycopg2.connect(
            host=server,
            user="postgres",
            sslmode="disable",
            gssencmode="disable",
            connect_timeout=2,
            keepalives_idle=1,
            keepalives_interval=1,
        )
        self.connection.autocommit = True

    def query(self, statement: str, *parameters: object) -> list[Any]:
        with self.connection.cursor() as cursor:
            cursor.execute(statement, parameters)
            return list(cursor) if cursor.description else []


class Coordinator:
    def __init__(self, servers: list[str], decisions: Decisions) -> None:
        self.servers = servers
        self.decisions = decisions
        self.participants: list[Participant] = []

    def recover(self) -> None:
        for server in self.servers:
            participant = Participant(server)
            self.participants.append(participant)
            for (gid,) in participant.query("select gid from pg_prepared_xacts"):
                if gid in self.decisions.committed:
                    participant.query("commit prepared %s", gid)
                    print(f"recovery committed {gid} on {server}", flush=True)
                    reach("recovery-committed")
                else:
                    participant.query("rollback prepared %s", gid)
                    print(f"recovery rolled back {gid} on {server}", flush=True)
                    reach("recovery-rolled-back")

    def balances(self) -> list[int]:
        select = "select id, balance from accounts"
        rows = [row for participant in self.participants for row in participant.query(select)]
        return [balance for _, balance in sorted(rows)]

    def transfer(self, gid: str, source: int, target: int, amount: int) -> bool:
        debtor = self.participants[source % len(self.servers)]
        creditor = self.participants[target % len(self.servers)]
        involved = [debtor] if debtor is creditor else [debtor, creditor]
        debtor.query("begin")
        [(balance,)] = debtor.query(UPDATE, -amount, source)
        if balance < 0:
            debtor.query("rollback")
            return False
        if creditor is not debtor:
            creditor.query("begin")
        creditor.query(UPDATE, amount, target)
        for count, participant in enumerate(involved, 1):
            participant.query("prepare transaction %s", gid)
            print(f"prepared on {count} of {len(involved)} servers: {gid}", flush=True)
        self.decisions.commit(gid)
        for count, participant in enumerate(involved, 1):
            participant.query("commit prepared %s", gid)
            print(f"committed on {count} of {len(involved)} servers: {gid}", flush=True)
        return True

    def execute(self, request: dict[str, Any]) -> dict[str, object]:
        gid = uuid.uuid4().hex
        try:
            if not self.participants:
                self.recover()
            if request["op"] == "read":
                return {"ok": self.balances()}
            return {"ok": self.transfer(gid, request["from"], request["to"], request["amount"])}
        except psycopg2.Error as error:
            while self.participants:
                self.participants.pop().connection.close()
            return {"unknown" if gid in self.decisions.committed else "fail": str(error)}


def main() -> None:
    coordinator = Coordinator(sys.argv[1:], Decisions(SWITCH[os.environ["DECISION_LOG"]]))
    for line in sys.stdin:
        request = json.loads(line)
        print(json.dumps({"id": request["id"]} | coordinator.execute(request)), flush=True)


if __name__ == "__main__":
    main()
