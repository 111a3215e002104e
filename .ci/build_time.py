#!/usr/bin/env python3
"""Compares the build times and the speed of the working tree with those of the last release.

Usage: build_time.py DIR [PART...]. The parts are install, edit, quick, new, workspace and speed; a
part runs install first if it needs its results. Every figure is CPU time of all processes, and both
versions are measured back to back in fresh copies below DIR. Keep the machine otherwise idle.
"""

import functools
import json
import os
import random
import re
import resource
import shutil
import statistics
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

RELEASE = "eb97948"
ROOT = Path(__file__).resolve().parent.parent
VERSIONS = ("release", "current")

# The highest build time relative to the release.
BUILD_LIMIT = 1.15
INSTALL_LIMIT = 1.1
# The highest time of an optimised build after an edit, relative to the release's after an edit of
# `experiments`.
EDIT_LIMIT = 0.125
# A file of each crate, and the function there that gets a new statement.
EDITED_FUNCTIONS = {
    "experiments": ("judge.rs", "judge"),
    "programs": ("subject/mod.rs", "run_with"),
    "cli": ("commands/sweep/test/verdict.rs", "conclude"),
}
# The lowest speed relative to the release.
SPEED_LIMIT = 0.95
SPEED_ROUNDS = 15

work = Path()
failures: list[str] = []


def run(command: list[str | Path], directory: Path, may_fail: bool = False) -> tuple[float, str]:
    """Returns the CPU seconds and the output of a command."""
    unset = ("CARGO_TARGET_DIR", "CARGO_INCREMENTAL", "RUSTC_WRAPPER", "RUSTFLAGS")
    environment = {name: value for name, value in os.environ.items() if name not in unset}
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    result = subprocess.run(
        command, cwd=directory, env=environment, capture_output=True, text=True, check=False
    )
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    if result.returncode != 0 and not may_fail:
        sys.exit(f"{result.stdout}{result.stderr}{command} failed in {directory}")
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime, result.stdout


def export_sources(version: str) -> Path:
    """Returns a fresh copy of a version's sources, whose dependencies are downloaded."""
    source = work / version / "source"
    shutil.rmtree(source, ignore_errors=True)
    source.mkdir(parents=True)
    if version == "release":
        archive = f"git archive {RELEASE}"
    else:
        listed = "git ls-files -z --cached --others --exclude-standard"
        archive = f"{listed} | tar --create --null --ignore-failed-read --files-from -"
    run(["bash", "-o", "pipefail", "-c", f'{archive} | tar -xC "$0"', source], ROOT)
    run(["cargo", "fetch", "--locked"], source)
    return source


def binary(version: str) -> Path:
    if not (work / "current/bin/squall").exists():
        install()
    return work / version / "bin/squall"


def report_build(name: str, release: float, current: float, limit: float = BUILD_LIMIT) -> None:
    ratio, bound = current / release, f" (at most {limit})"
    print(f"{name:<22} {release:8.1f} s {current:8.1f} s {ratio:6.2f}{bound}", flush=True)
    if ratio > limit:
        failures.append(name)


def report_speed(name: str, measure: Callable[[Path], float]) -> None:
    """Measures a rate of both binaries in each round, and judges the median of the ratios."""
    rounds = [[measure(binary(version)) for version in VERSIONS] for _ in range(SPEED_ROUNDS)]
    release, current = (statistics.median(rates) for rates in zip(*rounds, strict=True))
    ratio = statistics.median(after / before for before, after in rounds)
    print(f"{name:<22} {release:10.3f} {current:10.3f} {ratio:6.2f} (at least {SPEED_LIMIT})")
    if ratio < SPEED_LIMIT:
        failures.append(name)


@functools.cache
def install() -> float:
    """Returns the CPU seconds of the release's install."""
    seconds = []
    for version in VERSIONS:
        command = ["cargo", "install", "--force", "--locked", "--path", "scenarios", "--root"]
        seconds.append(run([*command, work / version], export_sources(version))[0])
    report_build("install", seconds[0], seconds[1], INSTALL_LIMIT)
    return seconds[0]


def measure_edit(source: Path, crate: str, build: list[str]) -> float:
    """Returns the CPU seconds of the optimised build after an edit inside one function."""
    file, function = EDITED_FUNCTIONS[crate]
    path = source / "sim" / crate / "src" / file
    statement = "\nstd::hint::black_box(line!());"
    text, count = re.subn(
        rf"fn {function}\b[^{{]*{{", rf"\g<0>{statement}", path.read_text(), count=1
    )
    assert count == 1, f"{path} has no function {function}"
    path.write_text(text)
    return run(["cargo", *build], source)[0]


def edit() -> None:
    install()
    release, current = (work / version / "source" for version in VERSIONS)
    # Another part may have replaced the sources and their build.
    run(["cargo", "build", "--release"], release)
    run(["cargo", "fast-build"], current)
    baseline = measure_edit(release, "experiments", ["build", "--release"])
    for crate in EDITED_FUNCTIONS:
        seconds = measure_edit(current, crate, ["fast-build"])
        report_build(f"edit of {crate}", baseline, seconds, EDIT_LIMIT)


def quick() -> None:
    """Compares a newcomer's first commands with the release's install."""
    baseline, source, crate = install(), export_sources("current"), work / "current/first"
    first = "cargo run --profile quick -- run raft/partition --seed 42"
    report_build("first run", baseline, run([*first.split()], source)[0], 0.4)
    report_build("core suite", baseline, run(["cargo", "core-tests"], source)[0], 0.6)
    shutil.rmtree(crate, ignore_errors=True)
    run([source / "target/quick/squall", "new", crate], work)
    test = "env SQUALL_SEEDS=20 cargo test --profile quick"
    report_build("quick first test", baseline, run([*test.split()], crate)[0], 0.15)


def new() -> None:
    first, edited = [], []
    for version in VERSIONS:
        squall, crate = binary(version), work / version / "register"
        source = export_sources(version)
        shutil.rmtree(crate, ignore_errors=True)
        run([squall, "new", crate], work)
        shutil.copy(source / "Cargo.lock", crate)
        run(["cargo", "fetch"], crate)
        first.append(run(["cargo", "test"], crate)[0])
        protocol, seconds = crate / "src/lib.rs", []
        # Each edit adds a field to the node, so the kernel is compiled for the protocol again.
        for index in range(3):
            text, field, value = protocol.read_text(), "    value: u64,", "value: 0 }"
            assert field in text and value in text, "the template's node has changed"
            text = text.replace(field, f"    pub added{index}: u64,\n{field}")
            protocol.write_text(text.replace(value, f"added{index}: 0, {value}"))
            seconds.append(run(["cargo", "test"], crate)[0])
        edited.append(statistics.median(seconds))
    report_build("first test", *first)
    report_build("test after an edit", *edited)


def workspace() -> None:
    built, total = [], []
    for version in VERSIONS:
        source = export_sources(version)
        built.append(run(["cargo", "test", "--workspace", "--no-run"], source)[0])
        # A test of the release that fails on this host cannot be fixed any more.
        tests: list[str | Path] = ["cargo", "test", "--workspace", "--no-fail-fast"]
        total.append(built[-1] + run(tests, source, may_fail=version == "release")[0])
        shutil.rmtree(source / "target")
    report_build("workspace, build only", *built)
    report_build("workspace", *total)


def write_history(path: Path, operations: int) -> None:
    """Writes a linearizable history of ten concurrent clients and five registers."""
    generator, values = random.Random(1), ["nil"] * 5
    pending: dict[int, str] = {}
    with path.open("w") as file:
        for index in range(2 * operations):
            client, key = generator.randrange(10), generator.randrange(5)
            if client in pending:
                file.write(f"{{:process {client}, :type :ok, {pending.pop(client)}}}\n")
                continue
            function, argument = "read", "nil"
            if generator.random() < 0.5:
                function = "write"
                argument = values[key] = str(index)
            call = f":f :{function}, :key {key}, :value"
            file.write(f"{{:process {client}, :type :invoke, {call} {argument}}}\n")
            pending[client] = f"{call} {values[key]}"


def speed() -> None:
    def kernel_ratio(workload: str) -> Callable[[Path], float]:
        def measure(squall: Path) -> float:
            command: list[str | Path] = [squall, "bench", "kernel", "--json", "--turns=1", workload]
            rates = json.loads(run(command, work)[1])
            return float(rates["deliveries_per_second"] / rates["bare_deliveries_per_second"])

        return measure

    def rate(count: float, *arguments: str | Path) -> Callable[[Path], float]:
        return lambda squall: count / run([squall, *arguments], work)[0]

    for workload in ("pingpong", "flood-5", "flood-100", "flood-1000", "timers-1000"):
        report_speed(f"kernel {workload}", kernel_ratio(workload))
    # Both versions run the same events for these seeds, as the golden digests check.
    report_speed("raft, seeds/s", rate(100, "run", "raft/partition", "--seeds", "100"))
    history = work / "history.edn"
    write_history(history, 1_000_000)
    report_speed("check, million ops/s", rate(1, "check", history))


PARTS: dict[str, Callable[[], object]] = {
    "install": install,
    "edit": edit,
    "quick": quick,
    "new": new,
    "workspace": workspace,
    "speed": speed,
}

if __name__ == "__main__":
    if len(sys.argv) < 2 or not set(sys.argv[2:]) <= PARTS.keys():
        print(__doc__, file=sys.stderr)
        sys.exit(2)
    work = Path(sys.argv[1]).resolve()
    print(f"{'':<22} {RELEASE:>10} {'current':>10} {'ratio':>6}", flush=True)
    for part in sys.argv[2:] or PARTS:
        PARTS[part]()
    if failures:
        sys.exit(f"beyond the limit: {', '.join(failures)}")
