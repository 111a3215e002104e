#!/usr/bin/env python3
"""Checks that shrinking real programs needs few runs and leaves few operations."""

import argparse
import json
import subprocess
import sys
import tempfile

# The scenario, and the limits on its runs and on the operations that remain, with final reads.
CASES = [("programs/redis-fsync-everysec", 60, 4), ("programs/etcd-lock", 100, 6)]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("squall", help="the path of the squall binary")
    squall = parser.parse_args().squall
    status = 0
    with tempfile.TemporaryDirectory() as directory:
        for name, runs_max, operations_max in CASES:
            command = [squall, "shrink", name, "--seed", "7", "--json"]
            command += ["--out", f"{directory}/repro.json"]
            shrunk = json.loads(subprocess.check_output(command))
            runs, operations = shrunk["runs"], shrunk["after"]["operations"]
            print(f"{name}: {runs} runs, {operations} operations")
            if runs > runs_max or operations > operations_max or not shrunk["complete"]:
                want = f"at most {runs_max} runs and {operations_max} operations"
                print(f"{name}: expected shrinking to complete with {want}", file=sys.stderr)
                status = 1
    return status


if __name__ == "__main__":
    sys.exit(main())
