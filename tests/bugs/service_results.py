"""The result of a benchmark case, and the file that keeps the latest result of each case."""

import fcntl
import json
import os
from dataclasses import asdict, dataclass, field
from pathlib import Path

from campaign import read_lines
from service_catalogue import Finding


@dataclass(frozen=True)
class Key:
    """Identifies a test, so that it is not repeated."""

    case: str
    inputs_hash: str
    squall_hash: str
    for_seconds: int


@dataclass
class Result:
    key: Key
    processor: str
    cpu_seconds: float
    wall_seconds: float
    exit_code: int
    # Why the benchmark stopped the test: "finding" or "overrun".
    stopped_for: str | None
    findings: list[Finding]
    # The remaining fields keep their defaults if the test ended without a summary.
    headline: str | None = None
    described_operations: int = 0
    working_operations: list[str] = field(default_factory=list)
    # The numbers `done` and `planned`, by kind.
    experiments: dict[str, dict[str, int]] = field(default_factory=dict)
    seeds: int = 0
    # The same numbers for the pairs, places and runs of the first pass.
    first_pass: dict[str, dict[str, int]] = field(default_factory=dict)


Results = dict[str, Result]


def load_results(path: Path) -> Results:
    results = {}
    for record in read_lines(path):
        record["key"] = Key(**record["key"])
        record["findings"] = [Finding(**finding) for finding in record["findings"]]
        results[record["key"].case] = Result(**record)
    return results


def store_result(path: Path, result: Result) -> None:
    """Replaces the stored result of the same case. Concurrent calls lose no result."""
    path.parent.mkdir(parents=True, exist_ok=True)
    directory = os.open(path.parent, os.O_RDONLY)
    try:
        fcntl.flock(directory, fcntl.LOCK_EX)
        results = load_results(path) | {result.key.case: result}
        lines = [json.dumps(asdict(results[case])) + "\n" for case in sorted(results)]
        incomplete = path.with_suffix(".incomplete")
        incomplete.write_text("".join(lines))
        incomplete.replace(path)
    finally:
        os.close(directory)
