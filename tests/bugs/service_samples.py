"""Checks that two binaries derive the same operations, and agree on a sample of experiments."""

import json
import subprocess
import sys
import tempfile
import tomllib
from pathlib import Path

from campaign import HANDLER_TIMEOUT, Record
from service_cases import SCENARIO
from service_catalogue import Service

# The fingerprints of failures include the scenario's path, so it is the same in every run.
DERIVED_SCENARIO = "derived.toml"
# Passed, violated and undecided.
EXITS_OF_A_SEARCH = (0, 1, 4)


def run_squall(squall: Path, directory: Path, arguments: list[str]) -> str:
    result = subprocess.run(
        [squall, *arguments], cwd=directory, capture_output=True, text=True, check=False
    )
    if result.returncode not in EXITS_OF_A_SEARCH:
        sys.exit(f"{squall} exited with {result.returncode} in {directory}:\n{result.stderr}")
    return result.stdout


def search_sample(squall: Path, service: Service, directory: Path) -> Record:
    """Runs all experiments of the service's sample, and returns what is deterministic of them."""
    scenario = run_squall(squall, directory, ["describe", SCENARIO, "--toml"])
    (directory / DERIVED_SCENARIO).write_text(scenario)
    operations: dict[str, Record] = tomllib.loads(scenario)["config"]["operations"]
    ignored = [
        name
        for name, operation in operations.items()
        if operation.get("derived") and not operation.get("skip") and name not in service.sample
    ]
    with tempfile.TemporaryDirectory() as out:
        arguments = ["sweep", DERIVED_SCENARIO, "--strategy=pairs", "--jobs=1", "--json"]
        arguments += [f"--out={out}", *HANDLER_TIMEOUT, "--set=checks.deny=['rows-differ']"]
        arguments.append(f"--set=config.compare.ignore={json.dumps(ignored)}")
        output = run_squall(squall, directory, arguments)
        fingerprints = sorted(path.stem for path in Path(out).glob("failures/*-*.json"))
    lines = {line["kind"]: line for line in map(json.loads, output.splitlines())}
    return {
        **lines["experiments"],
        "operations": operations,
        "events": lines["sweep"]["events"],
        "simulated_ns": lines["sweep"]["simulated_ns"],
        "failures": fingerprints,
    }


def compare_binaries(service: Service, directory: Path, old: Path, new: Path) -> bool:
    """Prints the differences, and returns true if there are none."""
    before = search_sample(old, service, directory)
    after = search_sample(new, service, directory)
    differences = [name for name in before if before[name] != after.get(name)]
    for name in differences:
        print(f"{service.name}: `{name}` differs")
        print(f"  {old}: {json.dumps(before[name])}")
        print(f"  {new}: {json.dumps(after.get(name))}")
    if not differences:
        print(f"{service.name}: equal; {after['events']} events, {len(after['failures'])} failures")
    return not differences
