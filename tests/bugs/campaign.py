#!/usr/bin/env python3
"""Searches real systems for their known bugs, and prints the effort to the first find.

A campaign is one system, version and strategy, and the bugs of that version share it. It runs
sweeps until a failure has the requested bug's cause or the CPU time is used up. Each sweep is
appended to the results, so the same command continues an interrupted campaign, and a higher cap
extends a finished one.
"""

import argparse
import contextlib
import hashlib
import json
import os
import signal
import subprocess
import sys
import tempfile
import threading
from collections import Counter
from collections.abc import Callable
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

from build import build
from catalogue import HERE, Bug, Variant, load_bugs

sys.path.append(str(HERE.parent / "programs/long"))
from benchmark import open_task_clock

Record = dict[str, Any]
BUGS = load_bugs()
# Host load must not turn a slow run into a failure.
HANDLER_TIMEOUT = ["--handler-timeout", "10m"]
UNKNOWN = "unknown cause"
# Set by SIGINT or SIGTERM. The current sweep is still classified and recorded.
INTERRUPTED = threading.Event()


@dataclass(frozen=True)
class Campaign:
    system: str
    variant: str
    strategy: str
    label: str
    first_seed: int

    def bugs(self) -> list[Bug]:
        """Returns the bugs that this variant has or is the control of, or else the system's."""
        bugs = [bug for bug in BUGS.values() if bug.system.name == self.system]
        own = [bug for bug in bugs if self.variant in map(str, (bug.affected, bug.control))]
        return own or [bug for bug in bugs if self.variant.endswith(bug.name)] or bugs


@dataclass(frozen=True)
class Target:
    """A built variant of a bug's system, and the squall that runs it."""

    squall: Path
    bug: Bug
    variant: Variant
    directory: Path

    @property
    def scenario(self) -> str:
        return str(self.bug.system.scenario_path)

    def start(self, arguments: list[str], output: Path) -> subprocess.Popen[bytes]:
        environment = os.environ | {"SQUALL_NEEDS_JARS": str(self.directory / "jars")}
        if package := self.bug.system.conda:
            environment[f"SQUALL_NEEDS_{package.upper()}"] = str(self.directory / "conda/bin")
        with output.open("w") as stdout, output.with_suffix(".stderr").open("w") as stderr:
            return subprocess.Popen(
                [str(self.squall), *arguments, "--json", *HANDLER_TIMEOUT],
                cwd=self.directory,
                env=environment,
                stdout=stdout,
                stderr=stderr,
                process_group=0,
            )


def short_hash(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()[:8]


def read_lines(path: Path) -> list[Record]:
    return [json.loads(line) for line in path.read_text().splitlines()] if path.exists() else []


def wait_within(process: subprocess.Popen[bytes], clock: int, limit: float) -> float:
    """Stops a sweep at `limit` CPU seconds or at an interruption, and returns the seconds used."""

    def used() -> float:
        return int.from_bytes(os.read(clock, 8), sys.byteorder) / 1e9

    while process.poll() is None and used() < limit and not INTERRUPTED.is_set():
        with contextlib.suppress(subprocess.TimeoutExpired):
            process.wait(timeout=1)
    process.send_signal(signal.SIGINT)
    process.wait()
    return used()


def measure(start: Callable[[], subprocess.Popen[bytes]], limit: float) -> tuple[int, float]:
    """Runs a sweep for up to `limit` CPU seconds, and returns its exit code and CPU seconds."""
    clock = open_task_clock()
    process = start()
    cpu = wait_within(process, clock, limit)
    os.close(clock)
    return process.returncode, cpu


def format_transcript(records: list[Record]) -> str:
    """Returns the events, logs and result of a run, as the patterns of a bug expect them."""
    lines = []
    for record in records:
        if record["kind"] == "event":
            lines.append(f"{record['at_ns'] / 1e9:.3f} {record['place']} {record['text']}")
            lines += [f"  {log['node']}: {log['message']}" for log in record.get("logs", [])]
        elif record["kind"] == "run":
            lines += [f"{key} {json.dumps(record[key])}" for key in ("varied", "violation")]
    return "\n".join(lines) + "\n"


def classify(target: Target, symptom: str, repro: Path) -> str:
    """Repeats a failure, stores its transcript beside the repro, and returns the bug it shows."""
    output = repro.with_suffix(".events")
    target.start(["run", str(repro), "--events", "--logs"], output).wait()
    transcript = format_transcript(read_lines(output))
    output.unlink()
    repro.with_suffix(".txt").write_text(transcript)
    candidates = [target.bug, *(bug for bug in BUGS.values() if bug.system == target.bug.system)]
    return next((bug.name for bug in candidates if bug.explains(symptom, transcript)), UNKNOWN)


def sweep(target: Target, campaign: Campaign, earlier: list[Record], cap: float) -> Record:
    """Continues a campaign until a failure needs to be classified, or the cap is reached."""
    sweeps = target.directory / "sweeps"
    sweeps.mkdir(exist_ok=True)
    out = Path(tempfile.mkdtemp(prefix=f"{campaign.strategy}-", dir=sweeps))
    # Failures that cannot be an unfound bug stop a campaign only once, because a new sweep forgets
    # what its strategy has learned.
    unfound = [bug for bug in (target.bug, *campaign.bugs()) if not has_found(bug.name, earlier)]
    known = {
        failure["symptom"]: failure
        for record in earlier
        for failure in record["failures"]
        if not any(bug.has_symptom(failure["symptom"]) for bug in unfound)
    }
    groups = [{"scenario": target.scenario, **failure["group"]} for failure in known.values()]
    baseline = {"version": 1, "kind": "baseline", "known": groups}
    (out / "baseline.json").write_text(json.dumps(baseline))
    first = campaign.first_seed + sum(record["runs"] for record in earlier)
    arguments = ["sweep", target.scenario, "--strategy", campaign.strategy, "--jobs", "1"]
    arguments += ["--seeds", f"{first}..{first + 1_000_000}", "--no-shrink", "--stop-after", "1"]
    arguments += ["--baseline", str(out / "baseline.json"), "--out", str(out)]
    arguments += [f"--set={setting}" for setting in target.bug.system.set + target.variant.set]

    limit = cap - cpu_seconds(earlier)
    code, cpu = measure(lambda: target.start(arguments, out / "sweep.jsonl"), limit)
    if code not in (0, 1, 4, 130):
        sys.exit(f"squall exited with {code}:\n{(out / 'sweep.stderr').read_text()}")

    summary = json.loads((out / "summary.json").read_text())
    failures = []
    for group in summary["groups"]:
        symptom = f"{group['signature']}: {group.get('cause') or ''}"
        repro = out / f"{group['stem']}.json"
        failure = {"symptom": symptom, "runs": group["runs"], "seed": group["seed"]}
        failure["group"] = {key: group[key] for key in ("signature", "cause") if key in group}
        failure["bug"] = classify(target, symptom, repro)
        print(f"  {failure['bug']}: {symptom} ({repro})", flush=True)
        failures.append(failure)
    return {
        "campaign": asdict(campaign),
        "runs": summary["runs"],
        "cpu_seconds": round(cpu, 1),
        "failures": failures,
    }


def cpu_seconds(records: list[Record]) -> float:
    return float(sum(record["cpu_seconds"] for record in records))


def has_found(bug: str, records: list[Record]) -> bool:
    return any(failure["bug"] == bug for record in records for failure in record["failures"])


def load_campaigns(results: Path) -> dict[Campaign, list[Record]]:
    campaigns: dict[Campaign, list[Record]] = {}
    for record in read_lines(results):
        campaigns.setdefault(Campaign(**record["campaign"]), []).append(record)
    return campaigns


def search(target: Target, campaign: Campaign, cap: float, results: Path) -> bool:
    """Returns whether the campaign finds the target's bug within `cap` CPU seconds."""
    records = load_campaigns(results).get(campaign, [])
    while not has_found(target.bug.name, records) and cpu_seconds(records) < cap:
        records.append(sweep(target, campaign, records, cap))
        with results.open("a") as file:
            print(json.dumps(records[-1]), file=file)
        if INTERRUPTED.is_set():
            sys.exit(130)
    return has_found(target.bug.name, records)


def table_row(bug: str, campaign: Campaign, records: list[Record]) -> str:
    """Describes the part of a campaign up to its first find of a bug."""
    ends = (index + 1 for index, record in enumerate(records) if has_found(bug, [record]))
    records = records[: next(ends, None)]
    others: Counter[str] = Counter()
    for failure in (failure for record in records for failure in record["failures"]):
        if failure["bug"] != bug:
            other = BUGS.get(failure["bug"])
            name = other.name if other and not other.ambiguous else failure["symptom"]
            others[name] += failure["runs"]
    cells = [bug, campaign.variant, campaign.strategy, campaign.label]
    found = "symptom only" if BUGS[bug].ambiguous else "yes"
    cells.append(found if has_found(bug, records) else "no")
    cells.append(f"{cpu_seconds(records) / 60:.2f}")
    cells.append(str(sum(record["runs"] for record in records)))
    cells.append("; ".join(f"{runs} × {name}" for name, runs in others.most_common()))
    return f"| {' | '.join(cells)} |"


def print_table(results: Path, names: list[str], only: list[Campaign] | None = None) -> None:
    campaigns = load_campaigns(results)
    print("| bug | version | strategy | squall | found | CPU min | runs | other failures |")
    print("|---|---|---|---|---|---|---|---|")
    for name in names:
        for campaign, records in campaigns.items():
            is_relevant = BUGS[name] in campaign.bugs() or has_found(name, records)
            if is_relevant and (only is None or campaign in only):
                print(table_row(name, campaign, records))


def parse_arguments() -> argparse.Namespace:
    target = Path(os.environ.get("CARGO_TARGET_DIR", HERE.parents[1] / "target"))
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("action", choices=["build", "run", "table"])
    add("bugs", nargs="*", metavar="BUG", help="names in bugs.toml; by default all")
    add("--squall", type=Path, default=target / "release/squall", help="the squall binary")
    add("--cache", type=Path, default=target / "bugs", help="where builds and results are kept")
    add("--results", type=Path, help="the file of results; by default in the cache")
    add("--strategy", default="portfolio", help="a strategy of `squall sweep`")
    add("--cap", type=float, default=20, help="CPU minutes for each campaign")
    add("--first-seed", type=int, default=0, help="another value starts an independent campaign")
    add("--label", help="the name of this squall in the results; by default a hash of it")
    add("--set", action="append", default=[], metavar="KEY=VALUE", help="fixes a scenario key")
    add("--targeted", action="store_true", help="add the faults and settings chosen for the bug")
    add("--expect", choices=["found", "absent"], help="exit with 1 unless each campaign ends so")
    version = parser.add_mutually_exclusive_group()
    version.add_argument("--control", action="store_true", help="use the fixed version or setting")
    version.add_argument("--version", help="use this version instead of the affected one")
    arguments = parser.parse_intermixed_args()
    for name in arguments.bugs:
        if name not in BUGS:
            parser.error(f"no bug named {name}; expected one of: {' '.join(BUGS)}")
    return arguments


def choose_variant(bug: Bug, arguments: argparse.Namespace) -> Variant | None:
    variant = bug.control if arguments.control else bug.affected
    if variant is None or (arguments.targeted and not bug.targeted):
        return None
    version, settings = arguments.version or variant.version, variant.set + arguments.set
    if arguments.targeted:
        name = f"{Variant(version, settings)} targeted at {bug.name}"
        return Variant(version, bug.targeted + settings, name)
    return Variant(version, settings)


def main() -> int:
    arguments = parse_arguments()
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: INTERRUPTED.set())
    cache, squall = arguments.cache.resolve(), arguments.squall.resolve()
    results = arguments.results or cache / "results.jsonl"
    names = arguments.bugs or list(BUGS)
    if arguments.action == "table":
        print_table(results, names)
        return 0
    campaigns, unexpected = [], []
    for bug in (BUGS[name] for name in names):
        variant = choose_variant(bug, arguments)
        if variant is None:
            print(f"{bug.name} has no such variant", flush=True)
            continue
        print(f"{bug.name}: {bug.system.name} {variant}", flush=True)
        target = Target(squall, bug, variant, build(bug.system, variant.version, cache))
        if INTERRUPTED.is_set():
            return 130
        if arguments.action == "run":
            label = arguments.label or short_hash(squall.read_bytes())
            campaign = Campaign(
                bug.system.name, str(variant), arguments.strategy, label, arguments.first_seed
            )
            campaigns.append(campaign)
            outcome = "found" if search(target, campaign, 60 * arguments.cap, results) else "absent"
            if arguments.expect not in (None, outcome) and not bug.ambiguous:
                unexpected.append(bug.name)
    if campaigns:
        print_table(results, names, campaigns)
    if unexpected:
        print(f"not {arguments.expect}: {' '.join(unexpected)}", file=sys.stderr)
    return 1 if unexpected else 0


if __name__ == "__main__":
    sys.exit(main())
