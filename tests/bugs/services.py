#!/usr/bin/env python3
"""Measures what squall finds in public web services within a given CPU time.

`run` appends the result of each service to a file, and skips the services that this file already
has for the same squall, settings and time. `compare` runs a few experiments with two binaries, and
exits with 1 if their operations or results differ.
"""

import argparse
import fcntl
import json
import os
import signal
import sys
import tomllib
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import asdict, dataclass
from pathlib import Path

from campaign import INTERRUPTED, Record, read_lines, short_hash
from catalogue import HERE
from service_catalogue import Service, load_service_bugs, load_services
from service_install import install
from service_search import Failure, Measurement, Search

SERVICES = load_services()
BUGS = load_service_bugs()
# A sample takes far less, even with a debug build.
SAMPLE_LIMIT_SECONDS = 1800.0


@dataclass(frozen=True)
class Key:
    """Identifies a search, so that it is not repeated."""

    service: str
    version: str
    settings_hash: str
    label: str
    limit_seconds: float


Results = dict[Key, Measurement]


def load_results(path: Path) -> Results:
    results = {}
    for record in read_lines(path):
        fields = record["measurement"]
        fields["failures"] = [Failure(**failure) for failure in fields["failures"]]
        results[Key(**record["key"])] = Measurement(**fields)
    return results


@contextmanager
def lock_service(service: Service, cache: Path) -> Iterator[None]:
    """Keeps other calls of this script out of the service's directory."""
    cache.mkdir(parents=True, exist_ok=True)
    with (cache / f"{service.name}.lock").open("w") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield


@dataclass(frozen=True)
class Benchmark:
    squall: Path
    label: str
    cache: Path
    results: Path

    def measure(
        self, service: Service, limit: float, only: list[str] | None = None
    ) -> tuple[Key, Measurement]:
        """Returns the stored result of a search, which first runs if there is none."""
        settings = [tomllib.loads(service.read_scenario()), only]
        settings_hash = short_hash(json.dumps(settings, sort_keys=True).encode())
        key = Key(service.name, service.version, settings_hash, self.label, limit)
        with lock_service(service, self.cache):
            measurement = load_results(self.results).get(key)
            if measurement is None:
                name = f"{service.name}-{self.label}-{limit:g}s-{settings_hash}"
                out = self.cache / "runs" / name
                print(f"{service.name} {service.version}: {out}", file=sys.stderr, flush=True)
                search = Search(self.squall, service, install(service, self.cache), out)
                measurement = search.run(limit, only)
                record = {"key": asdict(key), "measurement": asdict(measurement)}
                with self.results.open("a") as file:
                    print(json.dumps(record), file=file)
        return key, measurement


def print_table(headings: list[str], rows: list[list[str]]) -> None:
    print(f"| {' | '.join(headings)} |")
    print("|---" * len(headings) + "|")
    for row in rows:
        print(f"| {' | '.join(row)} |")
    print()


def print_searches(results: Results) -> None:
    kinds = sorted({kind for measurement in results.values() for kind in measurement.experiments})
    rows = []
    for key, measurement in results.items():
        row = [f"{key.service} {key.version}", key.label]
        row.append(f"{measurement.working_operations} of {measurement.described_operations}")
        row += [f"{measurement.trial_cpu_seconds:.0f}", f"{measurement.cpu_seconds:.0f}"]
        for kind in kinds:
            count = measurement.experiments.get(kind, {"done": 0, "planned": 0})
            row.append(f"{count['done']} of {count['planned']}")
        rows.append(row)
    print_table(["service", "squall", "operations", "trial CPU s", "CPU s", *kinds], rows)


def list_bugs(service: str, failure: Failure) -> list[str]:
    return [
        bug.name
        for bug in BUGS
        if bug.service == service
        and bug.explains(failure.signature, failure.operations, failure.field)
    ]


def print_known_bugs(results: Results) -> None:
    rows = []
    for bug in BUGS:
        for key, measurement in results.items():
            if key.service != bug.service:
                continue
            times = [
                failure.cpu_seconds
                for failure in measurement.failures
                if bug.name in list_bugs(key.service, failure)
            ]
            seconds = min(times, default=key.limit_seconds)
            rows.append([bug.name, key.label, "yes" if times else "no", f"{seconds:.0f}"])
    print_table(["known bug", "squall", "found", "CPU s"], rows)


def print_other_groups(results: Results) -> None:
    rows = []
    for key, measurement in results.items():
        groups: dict[tuple[str, str], list[Failure]] = {}
        for failure in measurement.failures:
            if not list_bugs(key.service, failure):
                groups.setdefault((failure.signature, failure.field), []).append(failure)
        for (signature, field), failures in groups.items():
            operations = ", ".join(sorted({failure.operations for failure in failures}))
            first = f"{failures[0].cpu_seconds:.0f}"
            rows.append([key.service, key.label, signature, f"`{field}`", operations, first])
        for field, names in measurement.warned.items():
            rows.append([key.service, key.label, "warning", f"`{field}`", ", ".join(names), ""])
    print_table(["service", "squall", "other group", "field", "operations", "CPU s"], rows)


def print_report(results: Results) -> None:
    print_searches(results)
    print_known_bugs(results)
    print_other_groups(results)


def without_times(measurement: Measurement) -> Record:
    """Returns the part of a complete search that is deterministic."""
    record = asdict(measurement)
    del record["trial_cpu_seconds"], record["cpu_seconds"]
    for failure in record["failures"]:
        del failure["cpu_seconds"]
    record["failures"].sort(key=lambda failure: failure["fingerprint"])
    return record


def compare(service: Service, binaries: list[Path], cache: Path) -> bool:
    """Returns whether two binaries have the same results on the service's sample."""
    records = []
    for squall in binaries:
        label = short_hash(squall.read_bytes())
        benchmark = Benchmark(squall, label, cache, cache / "samples.jsonl")
        _, measurement = benchmark.measure(service, SAMPLE_LIMIT_SECONDS, service.sample)
        if not measurement.is_complete:
            sys.exit(f"{service.name}: {squall} did not complete the sample")
        records.append(without_times(measurement))
    first, second = records
    differences = [name for name in first if first[name] != second[name]]
    for name in differences:
        print(f"{service.name}: `{name}` differs")
        for squall, record in zip(binaries, records, strict=True):
            print(f"  {squall}: {json.dumps(record[name])}")
    if not differences:
        experiments = sum(count["done"] for count in first["experiments"].values())
        print(
            f"{service.name}: equal; operations {first['operations_hash']},"
            f" {experiments} experiments, {first['events']} events,"
            f" {len(first['failures'])} failures"
        )
    return not differences


def parse_arguments() -> argparse.Namespace:
    target = Path(os.environ.get("CARGO_TARGET_DIR", HERE.parents[1] / "target"))
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("action", choices=["install", "run", "table", "compare"])
    add("services", nargs="*", metavar="SERVICE", help="names in services.toml; by default all")
    add("--squall", type=Path, default=target / "release/squall", help="the squall binary")
    add("--against", type=Path, help="with `compare`: the other binary")
    add("--cache", type=Path, default=target / "services", help="where packages and runs are kept")
    add("--results", type=Path, help="the file of results; by default in the cache")
    add("--cap", type=float, default=5, help="CPU minutes for each service")
    add("--label", help="the name of this squall in the results; by default a hash of it")
    arguments = parser.parse_intermixed_args()
    for name in arguments.services:
        if name not in SERVICES:
            parser.error(f"no service named {name}; expected one of: {' '.join(SERVICES)}")
    if (arguments.action == "compare") != (arguments.against is not None):
        parser.error("`compare` and --against need each other")
    if arguments.cap <= 0:
        parser.error("--cap must be positive")
    if arguments.action in ("run", "compare"):
        for binary in filter(None, [arguments.squall, arguments.against]):
            if not binary.is_file():
                parser.error(f"there is no binary {binary}")
    return arguments


def main() -> int:
    arguments = parse_arguments()
    cache, squall = arguments.cache.resolve(), arguments.squall.resolve()
    results = arguments.results or cache / "results.jsonl"
    names = arguments.services or list(SERVICES)
    services = [SERVICES[name] for name in names]
    if arguments.action == "install":
        for service in services:
            with lock_service(service, cache):
                print(install(service, cache))
        return 0
    if arguments.action == "table":
        stored = load_results(results)
        print_report({key: stored[key] for key in stored if key.service in names})
        return 0
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: INTERRUPTED.set())
    if arguments.action == "compare":
        binaries = [arguments.against.resolve(), squall]
        are_equal = [compare(service, binaries, cache) for service in services]
        return 0 if all(are_equal) else 1
    label = arguments.label or short_hash(squall.read_bytes())
    benchmark = Benchmark(squall, label, cache, results)
    print_report(dict(benchmark.measure(service, 60.0 * arguments.cap) for service in services))
    return 0


if __name__ == "__main__":
    sys.exit(main())
