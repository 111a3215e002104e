#!/usr/bin/env python3
"""Checks that shipped scenarios keep their digests if nodes are replaced by copies at random."""

import argparse
import fnmatch
import os
import sys
import tempfile
from collections import Counter
from pathlib import Path

from servers import json_lines, run_seeds

VARIABLE = "SQUALL_TEST_SNAPSHOTS"
ATTEMPTS = 40


def check(squall: str, name: str, log: Path) -> tuple[bool, int]:
    """Returns whether the digests are equal, and the number of copies."""
    os.environ.pop(VARIABLE, None)
    (plain,), _ = run_seeds(squall, name, 1)
    log.write_text("")
    os.environ[VARIABLE] = f"{max(plain['events'] // ATTEMPTS, 1)}:{log}"
    (copied,), _ = run_seeds(squall, name, 1)
    is_equal = plain["digest"] == copied["digest"]
    results = Counter(log.read_text().splitlines())
    counts = "; ".join(f"{count} × {result}" for result, count in results.most_common())
    print(f"{name}: {'the same digest' if is_equal else 'ANOTHER DIGEST'}; {counts}", flush=True)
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
        names = fnmatch.filter(listed, arguments.pattern)
        results = [check(arguments.squall, name, log) for name in names]
    if not any(copies for _, copies in results):
        sys.exit("no node was copied")
    return 0 if all(is_equal for is_equal, _ in results) else 1


if __name__ == "__main__":
    sys.exit(main())
