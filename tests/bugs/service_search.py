"""Runs `squall test` on an installed case, and times its findings from the files that it writes."""

import contextlib
import json
import os
import platform
import re
import shutil
import signal
import subprocess
import sys
import time
from pathlib import Path

from campaign import INTERRUPTED, Record
from catalogue import HERE
from service_cases import PUBLIC_SECONDS, Case
from service_catalogue import FAILURE, WARNING, Finding
from service_results import Key, Result

sys.path.append(str(HERE.parent / "programs/long"))
from benchmark import open_task_clock

POLL_SECONDS = 0.25
# A test gets SIGINT after this multiple of `--for`, and SIGKILL if it then outlasts the grace period.
OVERRUN_LIMIT = 1.25
GRACE_SECONDS = 60
# These notices say how much was tested, and nothing about the system.
COVERAGE_CODES = {None, "remaining-experiments", "failing-writes", "nothing-read-back"}


def read_json(path: Path) -> Record:
    """Returns an empty record for a missing file. squall replaces its files atomically."""
    try:
        return dict(json.loads(path.read_text()))
    except FileNotFoundError:
        return {}


def read_processor() -> str:
    model = re.search(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text())
    return model[1] if model else platform.machine()


def identify(experiment: Record) -> str:
    return json.dumps([experiment.get("requests"), experiment.get("schedule")], sort_keys=True)


class OutputWatcher:
    """Records the CPU time at which each finding first appears in an output directory."""

    def __init__(self, out: Path) -> None:
        self.out = out
        self.findings: list[Finding] = []
        self.seen_repros: set[Path] = set()
        self.experiment_times: dict[str, float] = {}

    def add(self, finding: Finding) -> None:
        if finding not in self.findings:
            self.findings.append(finding)

    def poll(self, cpu_seconds: float) -> None:
        # A warning gets its repro only when the test ends, but tried.json has its experiment sooner.
        for tried in read_json(self.out / "tried.json").get("scenarios", {}).values():
            for experiment in tried["experiments"]["findings"].values():
                self.experiment_times.setdefault(identify(experiment), cpu_seconds)
        for level, pattern in ((FAILURE, "failures/*-*.json"), (WARNING, "warnings/*.json")):
            for path in sorted(set(self.out.glob(pattern)) - self.seen_repros):
                self.seen_repros.add(path)
                if repro := read_json(path):
                    self.add_repro(level, repro, cpu_seconds)

    def add_repro(self, level: str, repro: Record, cpu_seconds: float) -> None:
        experiment = repro["plan"]["config"].get("experiment") or {}
        names = [request["operation"] for request in experiment.get("requests", [])]
        operations = "+".join(sorted(names))
        head = (repro.get("cause") or "").partition(", also in ")[0]
        field = head.removesuffix(f", after {operations}")
        if level == WARNING:
            field = experiment.get("failure", {}).get("field", field)
            cpu_seconds = self.experiment_times.get(identify(experiment), cpu_seconds)
        self.add(Finding(level, repro["signature"], operations, field, cpu_seconds))

    def add_summary(self, result: Result) -> None:
        test = read_json(self.out / "summary.json").get("test")
        if test is None:
            return
        for notice in test["notices"]:
            if notice["code"] not in COVERAGE_CODES:
                self.add(Finding(WARNING, notice["code"], "", "", result.cpu_seconds))
        operations = test["coverage"]["operations"]
        result.headline = test["headline"]
        result.described_operations = len(operations)
        result.working_operations = [name for name in operations if operations[name]["works"]]
        result.experiments = test["coverage"]["experiments"]
        result.seeds = test["seeds"]
        result.first_pass = test["coverage"].get("first_pass", {})


def start_test(
    squall: Path, case: Case, seconds: int, directory: Path, out: Path
) -> subprocess.Popen[bytes]:
    """Starts the README's command, with one job and an empty output directory."""
    shutil.rmtree(out, ignore_errors=True)
    out.mkdir(parents=True)
    command = [str(squall), "test", *case.arguments, "--jobs", "1", "--out", str(out)]
    if seconds != PUBLIC_SECONDS:
        command += ["--for", f"{seconds}s"]
    environment = os.environ | {"BUG": case.name if case.planted_bug else ""}
    with (out / "output.txt").open("w") as output:
        return subprocess.Popen(
            command, cwd=directory, env=environment, stdout=output, stderr=output, process_group=0
        )


def has_failed_as_expected(case: Case, findings: list[Finding]) -> bool:
    bug = case.planted_bug
    failures = [finding for finding in findings if finding.level == FAILURE]
    return bug is not None and any(map(bug.explains, failures))


def run_test(squall: Path, case: Case, key: Key, directory: Path, out: Path) -> Result:
    watcher = OutputWatcher(out)
    clock = open_task_clock()
    started = time.monotonic()
    process = start_test(squall, case, key.for_seconds, directory, out)
    stopped_for = None
    stopped_at = 0.0
    try:
        while True:
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(POLL_SECONDS)
            cpu = round(int.from_bytes(os.read(clock, 8), sys.byteorder) / 1e9, 1)
            wall = round(time.monotonic() - started, 1)
            watcher.poll(cpu)
            if process.returncode is not None or INTERRUPTED.is_set():
                break
            if stopped_for is not None:
                if wall >= stopped_at + GRACE_SECONDS:
                    break
                continue
            if has_failed_as_expected(case, watcher.findings):
                stopped_for = "finding"
            elif wall >= OVERRUN_LIMIT * key.for_seconds:
                stopped_for = "overrun"
            if stopped_for is not None:
                stopped_at = wall
                process.send_signal(signal.SIGINT)
    finally:
        if process.poll() is None:
            os.killpg(process.pid, signal.SIGKILL)
        os.close(clock)
    result = Result(key, read_processor(), cpu, wall, process.wait(), stopped_for, watcher.findings)
    watcher.add_summary(result)
    return result
