"""A client of PostgreSQL (psycopg2) for squall's workload `list-append`.

    client.py SERVER

ISOLATION  the isolation level, such as `repeatable read` or `serializable`
"""

import json
import os
import sys
from typing import Any

import psycopg2
from psycopg2.extensions import TransactionRollbackError

READ = "select items from lists where key = %s"
APPEND = """insert into lists values (%s, %s)
            on conflict (key) do update set items = lists.items || excluded.items"""


class Client:
    def __init__(self, server: str, isolation: str) -> None:
        self.server = server
        self.isolation = isolation
        self.connection: Any = None

    def connect(self) -> None:
        # Without keepalives, a query would wait forever for a server that lost power.
        self.connection = psycopg2.connect(
            host=self.server,
            user="postgres",
            sslmode="disable",
            gssencmode="disable",
            connect_timeout=2,
            keepalives_idle=1,
            keepalives_interval=1,
        )
        self.connection.set_session(isolation_level=self.isolation)

    def transact(self, steps: list[list[Any]]) -> dict[str, object]:
        is_committing = False
        try:
            if self.connection is None or self.connection.closed:
                self.connect()
            with self.connection, self.connection.cursor() as cursor:
                results = [execute(cursor, *step) for step in steps]
                is_committing = True
        except TransactionRollbackError as error:
            return {"fail": str(error)}
        except psycopg2.Error as error:
            return {"unknown" if is_committing else "fail": str(error)}
        return {"ok": results}


def execute(cursor: Any, function: str, key: str, value: int | None) -> list[object]:
    if function == "append":
        cursor.execute(APPEND, [key, [value]])
        return [function, key, value]
    cursor.execute(READ, [key])
    row = cursor.fetchone()
    return [function, key, row[0] if row else []]


def main() -> None:
    client = Client(sys.argv[1], os.environ["ISOLATION"])
    for line in sys.stdin:
        request = json.loads(line)
        print(json.dumps({"id": request["id"]} | client.transact(request["txn"])), flush=True)


if __name__ == "__main__":
    main()
