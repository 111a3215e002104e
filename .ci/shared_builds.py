#!/usr/bin/env python3
"""Checks that Cargo commands that are used together compile no library twice. Compiles nothing.

Cargo resolves features for the packages that a command selects. If two commands give a dependency
different features, each compiles its own copy of that dependency and of every crate above it.
"""

import functools
import json
import os
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
CORE_CRATES = ("checkers", "check", "engine", "explore", "tracer")
GATE_TESTS = "test --workspace" + "".join(f" --exclude=squall-{name}" for name in CORE_CRATES)

# The first command of each build, and the commands that must reuse its libraries.
BUILDS = {
    # Stands for the README's `cargo run`, which fails when it prints its graph.
    "build --profile quick": ["core-tests"],
    "build --release": ["fast-build"],
    "build": ["test -p squall-protocols"],
    "test --workspace": [
        "debug-build",
        "test --workspace --test programs",
        "test --workspace --lib",
        "test --workspace --doc",
        "build --workspace --example conformance",
        "build --workspace --example browser",
        GATE_TESTS,
    ],
}
# The libraries that a command compiles with other settings on purpose, and their dependents.
EXEMPT_LIBRARIES = {
    "fast-build": {
        f"squall_{name}" for name in ("config", "experiments", "programs", "cli", "scenarios")
    },
}


@dataclass(frozen=True)
class Library:
    """Two commands share a library if they agree on all of these fields."""

    name: str
    package_id: str
    features: frozenset[str]
    profile: str
    dependencies_hash: int


def list_libraries(command: str) -> set[Library]:
    arguments = ["cargo", *command.split(), "--locked", "-Zunstable-options", "--unit-graph"]
    # A stable Cargo prints the graph only with this variable.
    environment = {**os.environ, "RUSTC_BOOTSTRAP": "1"}
    units = json.loads(subprocess.check_output(arguments, cwd=ROOT, env=environment))["units"]

    @functools.cache
    def describe(index: int) -> Library:
        unit = units[index]
        dependencies = frozenset(describe(edge["index"]) for edge in unit["dependencies"])
        return Library(
            name=unit["target"]["name"],
            package_id=unit["pkg_id"],
            features=frozenset(unit["features"]),
            # The profiles `dev` and `test` differ only in their names.
            profile=json.dumps({**unit["profile"], "name": None}),
            dependencies_hash=hash(dependencies),
        )

    return {
        describe(index)
        for index, unit in enumerate(units)
        if unit["mode"] == "build" and {"lib", "rlib", "proc-macro"} & set(unit["target"]["kind"])
    }


def describe_repeats(built: set[Library], needed: set[Library]) -> list[str]:
    """Returns a line for each needed library that has been built with other settings."""
    earlier = {library.package_id: library for library in built}
    lines = []
    for library in needed - built:
        if library.package_id not in earlier:
            continue
        features = sorted(library.features ^ earlier[library.package_id].features)
        reason = f": the features {', '.join(features)} differ" if features else ""
        lines.append(f"  {library.name}{reason}")
    return sorted(lines)


def main() -> int:
    status = 0
    for first, others in BUILDS.items():
        built = list_libraries(first)
        for command in others:
            exempt = EXEMPT_LIBRARIES.get(command, set())
            needed = {library for library in list_libraries(command) if library.name not in exempt}
            repeats = describe_repeats(built, needed)
            summary = f"`cargo {command}` after `cargo {first}`: {len(repeats)} compiled again"
            print(summary, *repeats, sep="\n")
            if repeats:
                status = 1
    return status


if __name__ == "__main__":
    sys.exit(main())
