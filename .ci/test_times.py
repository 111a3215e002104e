#!/usr/bin/env python3
"""Prints the CPU seconds of each test: .ci/test_times.py [ARGUMENTS OF CARGO TEST] | sort -rn

Each test runs in a process of its own. The time includes the children that it waits for, but not
the programs that a tracer kills, so the elapsed seconds follow in the second column.
"""

import json
import os
import subprocess
import sys
import time
import tomllib
from pathlib import Path
from typing import NamedTuple


class Test(NamedTuple):
    executable: str
    package: Path
    name: str


def list_tests(arguments: list[str]) -> list[Test]:
    command = ["cargo", "test", "--no-run", "--message-format=json", *arguments]
    tests = []
    for message in map(json.loads, subprocess.check_output(command).splitlines()):
        if message.get("executable") and message["profile"]["test"]:
            executable, package = message["executable"], Path(message["manifest_path"]).parent
            listing = subprocess.check_output([executable, "--list"], cwd=package, text=True)
            for line in listing.splitlines():
                if line.endswith(": test"):
                    tests.append(Test(executable, package, line.removesuffix(": test")))
    return tests


def measure(test: Test) -> bool:
    """Prints the times of a test, and returns whether it passed."""
    crate = tomllib.loads((test.package / "Cargo.toml").read_text())["package"]["name"]
    start = time.monotonic()
    with subprocess.Popen(
        [test.executable, "--exact", test.name],
        cwd=test.package,
        env={**os.environ, "CARGO_MANIFEST_DIR": str(test.package), "CARGO_PKG_NAME": crate},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
    ) as process:
        output = process.stdout.read() if process.stdout else b""
        _, status, usage = os.wait4(process.pid, 0)
    cpu, elapsed = usage.ru_utime + usage.ru_stime, time.monotonic() - start
    result = "FAILED" if status else "ok"
    print(f"{cpu:.2f}\t{elapsed:.2f}\t{result}\t{test.package.name}\t{test.name}", flush=True)
    if status:
        print(output.decode(errors="replace"), file=sys.stderr, flush=True)
    return status == 0


if __name__ == "__main__":
    results = [measure(test) for test in list_tests(sys.argv[1:] or ["--workspace"])]
    sys.exit(0 if all(results) else 1)
