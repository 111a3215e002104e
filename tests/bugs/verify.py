#!/usr/bin/env python3
"""Tests `squall verify` on known bugs, after edits that fix nothing and after the real fix.

Each bug gives two failures from different seeds, of which one is shrunk. Each step is appended to
the results, so the same command continues an interrupted test.
"""

import argparse
import hashlib
import json
import os
import shutil
import signal
import sys
import tomllib
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from build import build, run
from campaign import (
    BUGS,
    INTERRUPTED,
    Record,
    Target,
    classify,
    read_lines,
    wait_within,
)
from catalogue import HERE, Bug

sys.path.append(str(HERE.parent / "programs/long"))
from benchmark import open_task_clock

# diskqueue-28 is cheaper than raft-695, but its fixed version has other bugs with the same symptom.
DEFAULT_BUGS = ["http-36026", "wal-21", "goredis-2339", "goredis-3295", "raft-695"]
CPU_SECONDS_MAX = 300
# Each edit is inserted after ANCHOR, which runs once for each request.
ANCHOR = "var request Request\n"
EDITS = {
    "log": 'os.Stderr.WriteString("got a request\\n")',
    "map": 'unused = map[string]string{"a": "b"}',
    "goroutine": "go func() {}()",
}
REPROS = ["plain", "shrunk"]


@dataclass(frozen=True)
class Trial:
    """The steps for one bug. All builds are installed at the same path, as in a checkout."""

    target: Target
    cache: Path

    def step(self, name: str, action: Callable[[], Record]) -> Record:
        results = self.target.directory / "results.jsonl"
        record = next((it for it in read_lines(results) if it["step"] == name), None)
        if record is None:
            record = {"step": name, **action()}
            if INTERRUPTED.is_set():
                sys.exit(130)
            with results.open("a") as file:
                print(json.dumps(record), file=file)
        print(self.target.bug.name, json.dumps(record), flush=True)
        return record

    def squall(self, *arguments: str) -> Record:
        """Returns the last JSON object of a command, with its exit code and its CPU seconds."""
        output, clock = self.target.directory / "output.jsonl", open_task_clock()
        process = self.target.start(list(arguments), output)
        cpu = wait_within(process, clock, CPU_SECONDS_MAX)
        os.close(clock)
        if INTERRUPTED.is_set():
            sys.exit(130)
        if process.returncode not in (0, 1, 4, 130):
            sys.exit(output.with_suffix(".stderr").read_text())
        return read_lines(output)[-1] | {"exit": process.returncode, "cpu": round(cpu, 2)}

    def install(self, version: str, edit: str | None = None) -> None:
        system, directory = self.target.bug.system, self.target.directory
        built, program = build(system, version, self.cache), directory / "bin/workload"
        if edit is None:
            shutil.copy(built / "bin/workload", program)
            return
        source, edited = HERE / "harness/lines.go", directory / "lines.go"
        before, after = source.read_text().split(ANCHOR)
        edited.write_text(f"{before}{ANCHOR}{EDITS[edit]}\n{after}var unused map[string]string\n")
        overlay = directory / "overlay.json"
        overlay.write_text(json.dumps({"Replace": {str(source): str(edited)}}))
        flags = ["-trimpath", "-buildvcs=false", f"-modfile={built}/workload.mod"]
        run(HERE, "go", "build", *flags, f"-overlay={overlay}", "-o", program, f"./{system.name}")

    def identify(self, repro: str) -> str:
        """Returns the name of the bug that a repro shows."""
        path = self.target.directory / repro
        stored = json.loads(path.read_text())
        return classify(self.target, f"{stored['signature']}: {stored.get('cause', '')}", path)

    def find(self, first_seed: int, repro: str) -> Record:
        """Runs plain seeds until one shows the bug, and saves it."""
        cpu, seed = 0.0, first_seed
        while cpu < CPU_SECONDS_MAX:
            result = self.squall(
                "run", self.target.scenario, f"--seed={seed}", "--once", f"--pin={repro}"
            )
            cpu, seed = cpu + result["cpu"], seed + 1
            if result["violation"] and self.identify(repro) == self.target.bug.name:
                return {"runs": seed - first_seed, "cpu": round(cpu, 2)}
        sys.exit(f"plain seeds do not find {self.target.bug.name}")

    def shrink(self) -> Record:
        result = self.squall("shrink", "second.json", "--out=shrunk.json", "--jobs=1")
        rate = json.loads((self.target.directory / "shrunk.json").read_text()).get("variants")
        return {"runs": result["runs"], "cpu": result["cpu"], "rate": rate}

    def measure(self, repro: str) -> Record:
        result = self.squall("verify", "--measure", repro, "--for=1h")
        return {key: result[key] for key in ("rate", "cpu")}

    def verify(self, repro: str) -> Record:
        result = self.squall("verify", repro, "--jobs=1", "--for=1h")
        record = {key: result[key] for key in ("verdict", "exit", "runs", "cpu", "sentence")}
        return record | {"bug": result["file"] and self.identify(result["file"])}

    def with_settings(self, repro: str, settings: list[str]) -> str:
        """Writes a copy of a repro for a bug whose fix is a setting."""
        stored = json.loads((self.target.directory / repro).read_text())
        plan = stored["plan"]
        stored["origin"].setdefault("sets", []).extend(settings)
        for setting in settings:
            key, text = setting.split("=", 1)
            value = str(tomllib.loads(f"value = {text}")["value"])
            plan["varied"] = [pair for pair in plan["varied"] if pair[0] != key]
            match key.split("."):
                case ["config", "programs", kind, "environment", name]:
                    plan["config"]["programs"][kind]["environment"][name] = value
                case ["chaos", kind, name]:
                    for fault in (fault for fault in plan["faults"] if kind in fault):
                        fault[kind][name] = value
                case _:
                    sys.exit(f"cannot apply {setting} to a repro")
        (self.target.directory / f"fixed-{repro}").write_text(json.dumps(stored))
        return f"fixed-{repro}"


def test_bug(trial: Trial, bug: Bug) -> tuple[list[Record], list[Record]]:
    """Returns the results after the edits, and those after the fix."""
    assert bug.control is not None, f"{bug.name} has no fix"
    trial.install(bug.affected.version)
    first = trial.step("seeds", partial(trial.find, 0, "plain.json"))
    trial.step("more seeds", partial(trial.find, first["runs"], "second.json"))
    trial.step("measure plain", partial(trial.measure, "plain.json"))
    if trial.step("shrink", trial.shrink)["rate"] is None:
        trial.step("measure shrunk", partial(trial.measure, "shrunk.json"))
    edited, fixed = [], []
    for edit in EDITS:
        trial.install(bug.affected.version, edit)
        for name in REPROS:
            edited.append(trial.step(f"{edit} {name}", partial(trial.verify, f"{name}.json")))
    trial.install(bug.control.version)
    for name in REPROS:
        repro = trial.with_settings(f"{name}.json", bug.control.set)
        fixed.append(trial.step(f"fix {name}", partial(trial.verify, repro)))
    return edited, fixed


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("bugs", nargs="*", metavar="BUG", default=DEFAULT_BUGS, help="names in bugs.toml")
    add("--squall", type=Path, required=True, help="the squall binary")
    add("--cache", type=Path, required=True, help="where builds and results are kept")
    add("--label", help="the name of this squall in the cache; by default a hash of it")
    arguments = parser.parse_args()
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: INTERRUPTED.set())
    cache, squall = arguments.cache.resolve(), arguments.squall.resolve()
    label = arguments.label or hashlib.sha256(squall.read_bytes()).hexdigest()[:8]
    cases = found = passed = alarms = 0
    for bug in (BUGS[name] for name in arguments.bugs):
        directory = cache / f"verify-{label}" / bug.name
        (directory / "bin").mkdir(parents=True, exist_ok=True)
        edited, fixed = test_bug(Trial(Target(squall, bug, bug.affected, directory), cache), bug)
        cases += len(edited)
        found += sum(it["verdict"] == "still_fails" and it["bug"] == bug.name for it in edited)
        passed += sum(it["exit"] == 0 for it in edited)
        alarms += sum(it["verdict"] == "still_fails" for it in fixed)
    print(f"after an edit: {found} of {cases} found again, {passed} reported as fixed")
    print(f"after the fix: {alarms} reported as still failing")
    return 0 if 10 * found >= 9 * cases and 30 * passed <= cases and alarms == 0 else 1


if __name__ == "__main__":
    sys.exit(main())
