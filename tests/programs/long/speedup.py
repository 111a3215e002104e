#!/usr/bin/env python3
"""Prints the speed of builds of squall relative to an earlier release, from interleaved rounds.

Usage: speedup.py RELEASE BUILD... The builds must have the same digests, and as many events as the
release, within 1%.
"""

import json
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

from benchmark import cpu_seconds

ROOT = Path(__file__).resolve().parents[3]
ROUNDS = 5
SEEDS = {
    "scenarios/programs/etcd.toml": 1,
    "tests/go/counter/counter.toml": 6,
    "scenarios/programs/redis.toml": 1,
    "scenarios/raft/everything.toml": 40,
}
Runs = dict[Path, list[dict[str, Any]]]


def measure_seeds(scenario: str, scratch: str, runs: Runs, squall: Path) -> float:
    """Returns seeds per CPU minute, and stores their results in `runs`."""
    command = [str(squall), "run", str(ROOT / scenario), f"--seeds={SEEDS[scenario]}"]

    def work() -> None:
        result = subprocess.run(
            [*command, "--jobs=1", "--json"], cwd=scratch, capture_output=True, check=False
        )
        if result.returncode not in (0, 1):
            sys.exit(result.stderr.decode())
        runs[squall] = [it for it in map(json.loads, result.stdout.splitlines()) if "digest" in it]

    return 60 * SEEDS[scenario] / cpu_seconds(work)


def measure_kernel(workload: str, squall: Path) -> float:
    command = [str(squall), "bench", "kernel", workload, "--json", "--turns=3"]
    return float(json.loads(subprocess.check_output(command))["deliveries_per_second"])


def report(name: str, measure: Callable[[Path], float], binaries: list[Path]) -> None:
    before, *builds = zip(*([*map(measure, binaries)] for _ in range(ROUNDS)), strict=True)
    cells = [name, f"{statistics.median(before):,.1f}"]
    for rates in builds:
        ratios = [new / old for old, new in zip(before, rates, strict=True)]
        cells.append(f"{statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})")
    print(" | ".join(cells), flush=True)


def main(binaries: list[Path], scratch: str) -> None:
    command = ["go", "build", "-o", f"{scratch}/bin/counter", "./counter"]
    subprocess.run(command, cwd=ROOT / "tests/go", check=True)
    for scenario in SEEDS:
        runs: Runs = {}
        report(scenario, partial(measure_seeds, scenario, scratch, runs), binaries)
        events = [sum(run["events"] for run in runs[squall]) for squall in binaries]
        digests = {tuple(run["digest"] for run in runs[squall]) for squall in binaries[1:]}
        if max(events) > 1.01 * min(events) or len(digests) > 1:
            sys.exit(f"the runs of {scenario} differ: events {events}, digests {digests}")
    for workload in ("pingpong", "flood-5"):
        report(f"bench kernel {workload}", partial(measure_kernel, workload), binaries)


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    paths = [Path(argument).resolve() for argument in sys.argv[1:]]
    # Nodes would get their own copies of programs below /tmp.
    with tempfile.TemporaryDirectory(dir=paths[-1].parent) as directory:
        main(paths, directory)
