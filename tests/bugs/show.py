#!/usr/bin/env python3
"""Reproduces bugs that squall has found, with the faults and the load that each one needs.

It exits with 1 unless each bug occurs, or with --control, unless each run passes.
"""

import argparse
import os
import re
import shutil
import signal
import sys
import tempfile
import textwrap
from pathlib import Path

from build import build
from campaign import Record, Target, format_transcript, read_lines
from catalogue import HERE, Bug, load_bugs

FINDS = load_bugs("finds.toml")


def run_seed(target: Target, seed: int, repro: Path) -> list[Record]:
    """Saves a run as `repro`, and returns its events and its result."""
    settings = target.bug.system.set + target.bug.targeted + target.variant.set
    arguments = ["run", target.scenario, f"--seed={seed}", "--events", "--logs", f"--pin={repro}"]
    arguments += [f"--set={setting}" for setting in settings]
    output = repro.with_suffix(".events")
    with target.start(arguments, output) as process:
        try:
            code = process.wait()
        except KeyboardInterrupt:
            # squall has its own process group, which Ctrl-C does not reach.
            process.send_signal(signal.SIGINT)
            sys.exit(130)
    if code not in (0, 1):
        sys.exit(f"squall exited with {code}:\n{output.with_suffix('.stderr').read_text()}")
    records = read_lines(output)
    output.unlink()
    return records


def print_evidence(bug: Bug, transcript: str) -> None:
    for pattern in bug.evidence:
        line = next(line for line in transcript.splitlines() if re.search(pattern, line))
        print(f"    {textwrap.shorten(line, 240)}")
    print(f"  cause: {bug.cause}")


def show(target: Target, seeds: int, is_control: bool) -> bool:
    """Returns whether a seed shows the bug, or for a control, whether all seeds pass."""
    out = Path(tempfile.mkdtemp(prefix=f"{target.bug.name}-", dir=target.directory))
    for seed in range(seeds):
        repro = out / f"{seed}.json"
        records = run_seed(target, seed, repro)
        transcript = format_transcript(records)
        repro.with_suffix(".txt").write_text(transcript)
        violation = next(record["violation"] for record in records if record["kind"] == "run")
        if violation is None:
            print(f"  seed {seed} passes", flush=True)
            continue
        symptom = f"{violation['signature']}: {violation['cause'] or ''}"
        print(f"  seed {seed} violates {symptom}\n  repro: {repro}", flush=True)
        if is_control:
            return False
        if target.bug.explains(symptom, transcript):
            print_evidence(target.bug, transcript)
            return True
    return is_control


def parse_arguments() -> argparse.Namespace:
    target = Path(os.environ.get("CARGO_TARGET_DIR", HERE.parents[1] / "target"))
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("bugs", nargs="+", metavar="BUG", choices=FINDS, help="one of: %(choices)s")
    squall = Path(shutil.which("squall") or target / "release/squall")
    add("--squall", type=Path, default=squall, help="the squall binary")
    add("--cache", type=Path, default=target / "bugs", help="where builds and repros are kept")
    add("--seeds", type=int, default=10, help="the most runs for each bug")
    add("--control", action="store_true", help="use a fixed version, or leave out a needed step")
    arguments = parser.parse_args()
    if not arguments.squall.is_file():
        parser.error(f"{arguments.squall} does not exist; name the binary with --squall")
    if arguments.seeds < 1:
        parser.error("--seeds must be at least 1")
    return arguments


def main() -> int:
    arguments = parse_arguments()
    unexpected = []
    for bug in (FINDS[name] for name in arguments.bugs):
        variant = bug.control if arguments.control else bug.affected
        if variant is None:
            sys.exit(f"{bug.name} has no control")
        print(f"{bug.name}: version {variant}", flush=True)
        directory = build(bug.system, variant.version, arguments.cache.resolve())
        target = Target(arguments.squall.resolve(), bug, variant, directory)
        if not show(target, arguments.seeds, arguments.control):
            unexpected.append(bug.name)
    if unexpected:
        problem = "the control fails" if arguments.control else "not reproduced"
        print(f"{problem}: {' '.join(unexpected)}", file=sys.stderr)
    return 1 if unexpected else 0


if __name__ == "__main__":
    sys.exit(main())
