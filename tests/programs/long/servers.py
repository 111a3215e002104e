#!/usr/bin/env python3
"""Checks shipped scenarios of real servers on many seeds, and prints their CPU time per run.

A scenario that expects a violation must show it in at least half of the seeds, and show no other.
Without its faults, it must pass.
Any other must hold in every seed, without a warning. The first seeds must repeat exactly.
"""

import argparse
import json
import subprocess
import sys
from typing import Any

from benchmark import cpu_seconds

Record = dict[str, Any]

# The anomalies that are not said to need a fault, and must still show without one.
NEEDS_NO_FAULT = {"programs/consul-stale-reads", "programs/postgres-write-skew"}
SEEDS_WITHOUT_FAULTS = 5


def json_lines(command: list[str]) -> list[Record]:
    result = subprocess.run([*command, "--json"], capture_output=True, text=True, check=False)
    if not result.stdout:
        sys.exit(f"{' '.join(command)} exited with {result.returncode}:\n{result.stderr}")
    return [json.loads(line) for line in result.stdout.splitlines()]


def run_seeds(squall: str, name: str, count: int, *settings: str) -> tuple[list[Record], Record]:
    """Returns the runs and their summary."""
    options = ["--seeds", f"0..{count}", "--handler-timeout", "10m"]
    options += [f"--set={setting}" for setting in settings]
    records = json_lines([squall, "run", name, *options])
    return [record for record in records if record["kind"] == "run"], records[-1]


def check_without_faults(squall: str, name: str, seeds: int) -> list[str]:
    """Returns the problems of an anomaly's runs without its faults."""
    runs, summary = run_seeds(squall, name, seeds, "faults=[]", "chaos={}")
    if len(runs) != seeds:
        return [f"without faults, {len(runs)} runs ended with {summary}"]
    if name in NEEDS_NO_FAULT:
        shows = any((run["violation"] or {}).get("property") == run["expected"] for run in runs)
        return [] if shows else ["the anomaly does not show without faults"]
    return [
        f"seed {run['seed']} without faults: {run['violation'] or run['reason']}"
        for run in runs
        if run["outcome"] != "passed"
    ]


def check(squall: str, name: str, seeds: int, repeats: int) -> bool:
    results: list[tuple[list[Record], Record]] = []
    cost = cpu_seconds(lambda: results.append(run_seeds(squall, name, seeds))) / seeds
    runs, summary = results[0]
    violated = sum(run["outcome"] == "violated" for run in runs)
    problems = [
        f"seed {run['seed']}: {run['violation'] or run['reason']}"
        for run in runs
        if run["outcome"] != "passed"
        and (run["violation"] is None or run["violation"]["property"] != run["expected"])
    ]
    if len(runs) != seeds or summary["kind"] != "summary" or summary["exit"] != 0:
        problems.append(f"{len(runs)} runs ended with {summary}")
    elif runs[0]["expected"] is not None and 2 * violated < seeds:
        problems.append("the anomaly shows in fewer than half of the seeds")
    elif runs[0]["expected"] is None:
        problems.extend(f"warning: {gap['problem']}" for gap in summary["gaps"])
    else:
        problems += check_without_faults(squall, name, min(seeds, SEEDS_WITHOUT_FAULTS))
    if repeats > 0:
        again, _ = run_seeds(squall, name, repeats)
        if [run["digest"] for run in again] != [run["digest"] for run in runs[:repeats]]:
            problems.append("a seed did not repeat")
    print(f"{name}: violated in {violated} of {seeds}, {cost:.1f} CPU s per run", flush=True)
    for problem in problems:
        print(f"{name}: {problem}", file=sys.stderr)
    return not problems


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("squall", help="the path of the squall binary")
    parser.add_argument("pattern", help="the scenarios, as for `squall list`")
    parser.add_argument("--seeds", type=int, default=20)
    parser.add_argument("--repeats", type=int, default=3, help="how many seeds run twice")
    arguments = parser.parse_args()
    listed = json_lines([arguments.squall, "list", arguments.pattern])
    results = [
        check(arguments.squall, scenario["name"], arguments.seeds, arguments.repeats)
        for scenario in listed
    ]
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
