#!/usr/bin/env python3
"""Measures hits per CPU hour of `portfolio`, of plain seeds, and without each search feature.

Each target and arm gets one sweep of equal CPU time in each seed range. Finished sweeps are
appended to the results, so the same command continues an interrupted measurement.
"""

import argparse
import hashlib
import itertools
import json
import math
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

from build import build
from campaign import BUGS, HANDLER_TIMEOUT, Record, cpu_seconds, measure, read_lines
from catalogue import HERE

FEATURES = ["open-settings", "sites", "series"]
ARMS = ["portfolio", "uniform", *FEATURES]
# The protocol, its `config.bug`, and the property that this violates.
PLANTED = {
    "stale-set": ("cache", "sets_without_lease", "cache-agrees"),
    "decision-not-logged": ("two-phase-commit", "decision_not_logged", "atomicity"),
}
# A sweep counts all bugs of its version. It sees only symptoms, so these have symptoms of their own.
REAL = {
    "goredis": ["goredis-3295", "goredis-2339"],
    "diskqueue": ["diskqueue-28"],
    "http": ["http-36026"],
    "raft": ["raft-695", "raft-696", "raft-697"],
    "etcd": ["etcd-15271"],
    "nats": ["nats-7564"],
}
# The 97.5% quantiles of Student's t, from one degree of freedom.
T_QUANTILES = [12.71, 4.30, 3.18, 2.78, 2.57, 2.45, 2.36, 2.31, 2.26]


def has_effect(target: str, arm: str) -> bool:
    return target in REAL or arm not in ("sites", "series")


def sweep(target: str, arm: str, seed_range: int, options: argparse.Namespace) -> Record:
    if target in PLANTED:
        protocol, name, symptom = PLANTED[target]
        scenario = [f"{protocol}/everything", f"--set=config.bug={name}"]
        directory, symptoms = options.cache, {target: f"^{symptom}"}
    else:
        bug = BUGS[REAL[target][0]]
        scenario = [str(bug.system.scenario_path)]
        directory = build(bug.system, bug.affected.version, options.cache)
        symptoms = {name: BUGS[name].symptom for name in REAL[target]}
    first = (seed_range + 1) * 10_000_000
    command = [str(options.squall), "sweep", *scenario, "--jobs=1", "--no-shrink", *HANDLER_TIMEOUT]
    command += [f"--seeds={first}..{first + 10_000_000}"]
    command += ["--strategy", "uniform" if arm == "uniform" else "portfolio"]
    environment = os.environ | {"SQUALL_TEST_SEARCH_WITHOUT": arm if arm in FEATURES else ""}
    with tempfile.TemporaryDirectory() as out:
        code, cpu = measure(
            lambda: subprocess.Popen(
                [*command, "--out", out], cwd=directory, env=environment, stdout=subprocess.DEVNULL
            ),
            options.seconds,
        )
        if code not in (0, 1, 4, 130):
            sys.exit(f"{' '.join(command)} exited with {code}")
        groups = json.loads((Path(out) / "summary.json").read_text())["groups"]
    # A run can be in several groups of one bug, so only the largest counts.
    found = {f"{group['signature']}: {group.get('cause') or ''}": group["runs"] for group in groups}
    hits = {
        name: max((runs for text, runs in found.items() if re.search(pattern, text)), default=0)
        for name, pattern in symptoms.items()
    }
    return {"cpu_seconds": cpu, "hits": hits}


def estimate(bug: str, *arms: list[Record]) -> tuple[float, float]:
    """Returns the hits per CPU hour of one arm, or the ratio of two arms' rates, and the half-width
    of the 95% interval of its logarithm.

    The interval is that of Poisson counts or that of the spread between seed ranges, whichever is
    wider. Two arms are compared range by range, because they share their seeds. Half a hit is
    added to each arm, to keep the interval finite.
    """
    ranges = min(map(len, arms))
    rates, poisson_variance, residuals = [], 0.0, [0.0] * ranges
    for sign, arm in zip((1, -1), arms, strict=False):
        hits = sum(record["hits"][bug] for record in arm[:ranges]) + 0.5
        rates.append(hits / cpu_seconds(arm[:ranges]))
        poisson_variance += 1 / hits
        for index, record in enumerate(arm[:ranges]):
            excess = record["hits"][bug] - rates[-1] * record["cpu_seconds"]
            residuals[index] += sign * excess / hits
    value = rates[0] / rates[1] if len(arms) == 2 else 3600 * rates[0]
    if ranges == 1:
        return value, math.inf
    variance = sum(residual**2 for residual in residuals) * ranges / (ranges - 1)
    spread = T_QUANTILES[: ranges - 1][-1] * math.sqrt(variance)
    return value, max(spread, 1.96 * math.sqrt(poisson_variance))


def format_interval(value: float, width: float) -> str:
    return f"{value:.2f} ({value / math.exp(width):.2f} to {value * math.exp(width):.2f})"


def print_table(records: list[Record]) -> None:
    cells: dict[tuple[str, str], list[Record]] = {}
    for record in records:
        for bug in record["hits"]:
            cells.setdefault((bug, record["arm"]), []).append(record)
    print("| bug | arm | hits by range | hits per CPU hour | gain of portfolio |")
    print("|---|---|---|---|---|")
    for (bug, arm), own in sorted(cells.items()):
        (rate, width), gain = estimate(bug, own), ""
        if arm != "portfolio":
            gain = format_interval(*estimate(bug, cells[bug, "portfolio"], own))
        name = f"without {arm}" if arm in FEATURES else arm
        hits = [record["hits"][bug] for record in own]
        print(f"| {bug} | {name} | {hits} | {format_interval(rate, width)} | {gain} |")


def main() -> None:
    built = Path(os.environ.get("CARGO_TARGET_DIR", HERE.parents[1] / "target"))
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("--target", action="append", choices=[*PLANTED, *REAL], help="by default all")
    add("--squall", type=Path, default=built / "release/squall", help="the squall binary")
    add("--cache", type=Path, default=built / "bugs", help="where builds and results are kept")
    add("--ranges", type=int, default=3, help="the number of seed ranges; 0 only prints the table")
    add("--seconds", type=float, default=120.0, help="CPU seconds for each sweep")
    options = parser.parse_args()
    options.squall, options.cache = options.squall.resolve(), options.cache.resolve()
    options.cache.mkdir(parents=True, exist_ok=True)
    label = hashlib.sha256(options.squall.read_bytes()).hexdigest()[:8]
    results = options.cache / f"ablation-{label}-{options.seconds:g}s.jsonl"
    targets = options.target or [*PLANTED, *REAL]
    for seed_range, target, arm in itertools.product(range(options.ranges), targets, ARMS):
        key = {"target": target, "arm": arm, "range": seed_range}
        is_done = any(key.items() <= record.items() for record in read_lines(results))
        if has_effect(target, arm) and not is_done:
            record = key | sweep(target, arm, seed_range, options)
            with results.open("a") as file:
                print(json.dumps(record), file=file)
    print_table(read_lines(results))


if __name__ == "__main__":
    main()
