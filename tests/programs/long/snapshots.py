#!/usr/bin/env python3
"""Checks that shipped scenarios keep their digests if nodes are replaced by copies at random."""

import argparse
import fnmatch
import os
import sys
import tempfile
from collections import Counter
from pathlib import Path

from servers import json_lines

VARIABLE = "SQUALL_TEST_SNAPSHOTS"
ATTEMPTS = 40
# The digest does not cover what programs print.
OPTIONS = ["--seed", "0", "--once", "--events", "--logs", "--handler-timeout", "10m"]


def check(squall: str, name: str, log: Path) -> tuple[bool, int]:
    """Returns whether the runs are equal, and the number of copies."""
    os.environ.pop(VARIABLE, None)
    *plain_events, plain = json_lines([squall, "run", name, *OPTIONS])
    log.write_text("")
    os.environ[VARIABLE] = str(max(plain["events"] // ATTEMPTS, 1))
    *copied_events, copied = json_lines([squall, "run", name, *OPTIONS])
    is_equal = plain["digest"] == copied["digest"] and plain_events == copied_events
    results = Counter(line.split(": ", 1)[1] for line in log.read_text().splitlines())
    counts = "; ".join(f"{count} × {result}" for result, count in results.most_common())
    print(f"{name}: {'the same run' if is_equal else 'ANOTHER RUN'}; {counts}", flush=True)
    return is_equal, results["copied"]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("squall", help="the path of the squall binary")
    parser.add_argument("pattern", help="selects scenarios, as in 'programs/kafka-*'")
    arguments = parser.parse_args()
    # Only the test copies nodes.
    os.environ["SQUALL_SNAPSHOT_MEMORY"] = "0"
    listed = [record.get("name", "") for record in json_lines([arguments.squall, "list"])]
    with tempfile.TemporaryDirectory() as directory:
        log = Path(directory) / "copies"
        os.environ["SQUALL_SNAPSHOT_LOG"] = str(log)
        names = fnmatch.filter(listed, arguments.pattern)
        results = [check(arguments.squall, name, log) for name in names]
    if not any(copies for _, copies in results):
        sys.exit("no node was copied")
    return 0 if all(is_equal for is_equal, _ in results) else 1


if __name__ == "__main__":
    sys.exit(main())
