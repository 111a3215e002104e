"""Runs squall on an installed web service. Only this module knows squall's commands and files."""

import json
import shutil
import subprocess
import sys
import tomllib
from dataclasses import dataclass, field
from pathlib import Path

from campaign import (
    HANDLER_TIMEOUT,
    INTERRUPTED,
    Observer,
    Record,
    measure,
    read_lines,
    short_hash,
)
from service_catalogue import Service

# The fingerprints of failures include the scenario's path, so it is the same in every run.
SCENARIO = "scenario.toml"
DERIVED_SCENARIO = "derived.toml"
ROWS_DIFFER = "rows-differ"
EXIT_INTERRUPTED = 130
# Passed, violated and undecided.
EXITS_OF_A_SEARCH = (0, 1, 4)


def trial_arguments() -> list[str]:
    return ["describe", SCENARIO, "--toml"]


def search_arguments(out: Path) -> list[str]:
    """Returns the command that is measured. SIGINT stops it at the CPU limit."""
    command = ["sweep", DERIVED_SCENARIO, "--strategy", "pairs"]
    return [*command, "--jobs", "1", "--out", str(out), "--json", *HANDLER_TIMEOUT]


@dataclass(frozen=True)
class Failure:
    """An experiment that failed."""

    signature: str
    operations: str
    field: str
    # squall's hash of the run's digest, message and group.
    fingerprint: str
    cpu_seconds: float


@dataclass
class Measurement:
    trial_cpu_seconds: float
    # Includes the trial, as do the times of failures.
    cpu_seconds: float
    described_operations: int = 0
    working_operations: int = 0
    operations_hash: str = ""
    is_complete: bool = False
    # The numbers `done` and `planned`, by kind.
    experiments: dict[str, dict[str, int]] = field(default_factory=dict)
    events: int = 0
    simulated_ns: int = 0
    failures: list[Failure] = field(default_factory=list)
    # The operations of the experiments with each remark, by field or reason.
    warned: dict[str, list[str]] = field(default_factory=dict)
    excused: dict[str, list[str]] = field(default_factory=dict)
    vacuous: dict[str, list[str]] = field(default_factory=dict)


def read_failure(path: Path, cpu_seconds: float) -> Failure:
    repro = json.loads(path.read_text())
    requests = repro["plan"]["config"]["experiment"]["requests"]
    operations = "+".join(sorted(request["operation"] for request in requests))
    return Failure(
        signature=repro["signature"],
        operations=operations,
        field=(repro.get("cause") or "").removesuffix(f", after {operations}"),
        fingerprint=path.stem,
        cpu_seconds=round(cpu_seconds, 1),
    )


@dataclass(frozen=True)
class Search:
    squall: Path
    service: Service
    # Where the service is installed.
    directory: Path
    out: Path

    def run_squall(
        self, name: str, arguments: list[str], limit: float, observe: Observer | None = None
    ) -> tuple[int, float]:
        """Returns the exit code and CPU seconds. The output goes to NAME.stdout and NAME.stderr."""
        errors = self.out / f"{name}.stderr"
        with (self.out / f"{name}.stdout").open("w") as stdout, errors.open("w") as stderr:

            def start() -> subprocess.Popen[bytes]:
                command = [str(self.squall), *arguments]
                return subprocess.Popen(
                    command, cwd=self.directory, stdout=stdout, stderr=stderr, process_group=0
                )

            code, cpu = measure(start, limit, observe)
        if INTERRUPTED.is_set():
            sys.exit(EXIT_INTERRUPTED)
        if code not in EXITS_OF_A_SEARCH and cpu < limit:
            sys.exit(f"{self.service.name}: squall exited with {code}:\n{errors.read_text()}")
        return code, cpu

    def run(self, limit: float, only: list[str] | None = None) -> Measurement:
        """Derives the operations, and searches all of them or `only` some, within a CPU limit."""
        shutil.rmtree(self.out, ignore_errors=True)
        self.out.mkdir(parents=True)
        (self.directory / SCENARIO).write_text(self.service.read_scenario())
        _, cpu = self.run_squall("trial", trial_arguments(), limit)
        trial_cpu = round(min(cpu, limit), 1)
        measurement = Measurement(trial_cpu_seconds=trial_cpu, cpu_seconds=trial_cpu)
        if cpu >= limit:
            return measurement

        scenario = (self.out / "trial.stdout").read_text()
        (self.directory / DERIVED_SCENARIO).write_text(scenario)
        operations: dict[str, Record] = tomllib.loads(scenario)["config"]["operations"]
        skipped = [name for name in operations if operations[name].get("skip")]
        derived = [name for name in operations if operations[name].get("derived")]
        measurement.described_operations = len({*derived, *skipped})
        measurement.working_operations = measurement.described_operations - len(skipped)
        measurement.operations_hash = short_hash(json.dumps(operations, sort_keys=True).encode())

        arguments = search_arguments(self.out)
        warnings = subprocess.check_output([self.squall, "describe", "warnings"], text=True)
        if ROWS_DIFFER in warnings:
            # Only a violation has a repro, whose file shows when it was found.
            arguments.append(f"--set=checks.deny={json.dumps([ROWS_DIFFER])}")
        if only is not None:
            ignored = [name for name in derived if name not in only and name not in skipped]
            arguments.append(f"--set=config.compare.ignore={json.dumps(ignored)}")
        self.run_experiments(arguments, limit, measurement)
        return measurement

    def run_experiments(self, arguments: list[str], limit: float, measurement: Measurement) -> None:
        trial_cpu = measurement.trial_cpu_seconds
        seen: set[Path] = set()

        def collect_failures(cpu: float) -> None:
            # squall stores a repro of each failing run as soon as that has ended.
            for path in sorted(set(self.out.glob("failures/*-*.json")) - seen):
                seen.add(path)
                if trial_cpu + cpu <= limit:
                    measurement.failures.append(read_failure(path, trial_cpu + cpu))

        code, cpu = self.run_squall("search", arguments, limit - trial_cpu, collect_failures)
        measurement.cpu_seconds = round(min(trial_cpu + cpu, limit), 1)
        measurement.is_complete = code in EXITS_OF_A_SEARCH and trial_cpu + cpu < limit
        lines = {line["kind"]: line for line in read_lines(self.out / "search.stdout")}
        if "experiments" not in lines:
            errors = (self.out / "search.stderr").read_text()
            sys.exit(f"{self.service.name}: squall reported no experiments:\n{errors}")
        experiments = lines["experiments"]
        measurement.experiments = {
            kind: count
            for kind, count in experiments.items()
            if isinstance(count, dict) and count.keys() == {"done", "planned"}
        }
        measurement.warned = experiments["warned"]
        measurement.excused = experiments["excused"]
        measurement.vacuous = experiments["vacuous"]
        measurement.events = lines["sweep"]["events"]
        measurement.simulated_ns = lines["sweep"]["simulated_ns"]
