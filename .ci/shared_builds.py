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
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parent.parent
CORE_CRATES = ("checkers", "check", "engine", "explore", "tracer")
TEST_BINARIES = ("all", "engine", "models", "processes", "programs", "suite", "traced", "uses")
GATE_TESTS = "test --workspace" + "".join(f" --exclude=squall-{name}" for name in CORE_CRATES)

# The first command of each build, and the commands that must reuse its libraries.
BUILDS = {
    # Stands for the README's `cargo run`, which fails when it prints its graph.
    "build --profile quick": ["core-tests"],
    "build --release": ["fast-build"],
    "build": ["test -p squall-protocols"],
    "test --workspace": [
        "debug-build",
        *(f"test --workspace --test {name}" for name in TEST_BINARIES),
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
    # With `lto = "off"`, a library that only macros and build scripts use gets other flags.
    is_linked: bool
    dependencies_hash: int


def find_linked_units(graph: dict[str, Any]) -> set[int]:
    """Returns the indices of the units that become part of the selected targets."""
    linked = set()
    pending = list(graph["roots"])
    while pending:
        index = pending.pop()
        unit = graph["units"][index]
        if index not in linked and unit["target"]["kind"][0] not in ("proc-macro", "custom-build"):
            linked.add(index)
            pending += [edge["index"] for edge in unit["dependencies"]]
    return linked


def list_libraries(command: str) -> set[Library]:
    arguments = ["cargo", *command.split(), "--locked", "-Zunstable-options", "--unit-graph"]
    # A stable Cargo prints the graph only with this variable.
    environment = {**os.environ, "RUSTC_BOOTSTRAP": "1"}
    graph = json.loads(subprocess.check_output(arguments, cwd=ROOT, env=environment))
    units, linked = graph["units"], find_linked_units(graph)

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
            is_linked=index in linked,
            dependencies_hash=hash(dependencies),
        )

    return {
        describe(index)
        for index, unit in enumerate(units)
        if unit["mode"] == "build" and {"lib", "rlib", "proc-macro"} & set(unit["target"]["kind"])
    }


def describe_repeats(built: set[Library], needed: set[Library]) -> list[str]:
    """Returns a line for each needed library that has been built with other settings."""
    lines = []
    for library in needed - built:
        copies = [copy for copy in built if copy.package_id == library.package_id]
        if not copies:
            continue
        nearest = min(copies, key=lambda copy: len(copy.features ^ library.features))
        if features := sorted(nearest.features ^ library.features):
            lines.append(f"  {library.name}: the features {', '.join(features)} differ")
        elif replace(library, is_linked=not library.is_linked) in built:
            lines.append(f"  {library.name}: one command needs it only at build time")
        else:
            lines.append(f"  {library.name}")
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
