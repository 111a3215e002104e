#!/usr/bin/env python3
"""Measures what `squall test` finds in planted bugs and in public services.

`run` builds the working tree, tests the cases that have no result for that binary yet, and prints
the `table`. Both exit with 1 if a result is worse than the release's. `compare` runs a few
experiments of public services with two binaries, and exits with 1 if they differ at all.
"""

import argparse
import fcntl
import os
import queue
import shutil
import signal
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from campaign import INTERRUPTED, short_hash
from catalogue import HERE
from service_cases import PUBLIC, SERVICES, Case, load_cases, name_twin
from service_report import print_report
from service_results import Key, load_results, store_result
from service_samples import EXITS_OF_A_SEARCH, compare_binaries
from service_search import run_test

CASES = load_cases()
ROOT = HERE.parents[1]
TARGET = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
RELEASE_RESULTS = HERE / "services/results/eb979483.jsonl"
CURRENT_RESULTS = HERE / "services/results/current.jsonl"
CORES = sorted(os.sched_getaffinity(0))
EXIT_INTERRUPTED = 130


def log(message: str) -> None:
    sys.stderr.write(f"{message}\n")


def select_cases(names: list[str]) -> list[Case]:
    """Returns the named cases with their twins, or all cases if there are no names."""
    selected = [case for case in CASES if not names or case.selectors & set(names)]
    twins = {name_twin(case.system) for case in selected}
    return [case for case in CASES if case in selected or case.name in twins]


def build_squall() -> Path:
    if subprocess.call(["cargo", "fast-build", "--locked"], cwd=ROOT) != 0:
        sys.exit("the working tree does not build")
    return TARGET / "release/squall"


def install_systems(cases: list[Case], cache: Path) -> dict[str, Path]:
    """Returns the directory of each system."""
    cache.mkdir(parents=True, exist_ok=True)
    systems = {case.system: case for case in cases}
    with (cache / "install.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        return {system: case.install(cache) for system, case in systems.items()}


def run_cases(cases: list[Case], squall: Path, arguments: argparse.Namespace) -> None:
    """Tests the cases that lack a result, each on a core of its own."""
    squall_hash = short_hash(squall.read_bytes())
    keys = {
        case.name: Key(case.name, case.hash_inputs(), squall_hash, arguments.time or case.seconds)
        for case in cases
    }
    # A test that ended with an error is repeated, since the host may have caused that.
    finished = {
        result.key
        for result in load_results(arguments.results).values()
        if result.stopped_for or result.exit_code in EXITS_OF_A_SEARCH
    }
    pending = [case for case in cases if keys[case.name] not in finished]
    pending.sort(key=lambda case: -case.seconds)
    log(f"{len(pending)} of {len(cases)} cases have no result for this binary")
    directories = install_systems(pending, arguments.cache)
    free_cores: queue.Queue[int] = queue.Queue()
    for core in CORES:
        free_cores.put(core)

    def pin_thread() -> None:
        os.sched_setaffinity(0, {free_cores.get()})

    def run_case(case: Case) -> None:
        if INTERRUPTED.is_set():
            return
        out = arguments.cache / "runs" / arguments.results.stem / case.name
        log(f"{case.name}: writes {out}/output.txt")
        result = run_test(squall, case, keys[case.name], directories[case.system], out)
        if not INTERRUPTED.is_set():
            store_result(arguments.results, result)
            log(f"{case.name}: {result.headline or f'exit {result.exit_code} without a result'}")

    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: INTERRUPTED.set())
    with ThreadPoolExecutor(arguments.cores, initializer=pin_thread) as pool:
        futures = [pool.submit(run_case, case) for case in pending]
    # An exception is raised only now, so that it costs no other case its result.
    for future in futures:
        future.result()


def resolve(path: str) -> Path:
    return Path(path).resolve()


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("action", choices=["install", "run", "table", "compare"])
    add("names", nargs="*", metavar="NAME", help="small, public, a group, a system or a case")
    add("--squall", type=resolve, help="an optimised binary; by default the working tree's")
    add("--results", type=resolve, default=CURRENT_RESULTS, help="the file of its results")
    add("--against", type=resolve, help="results to replace the release's; for `compare`, a binary")
    add("--for", dest="time", type=int, metavar="SECONDS", help="another time for each test")
    add("--cores", type=int, default=1, help="how many cases run at once")
    add("--cache", type=resolve, default=TARGET / "services", help="keeps packages and runs")
    arguments = parser.parse_intermixed_args()
    known = {name for case in CASES for name in case.selectors}
    if arguments.action == "compare":
        known = {PUBLIC, *SERVICES}
        arguments.names = arguments.names or [PUBLIC]
        if arguments.against is None:
            parser.error("`compare` needs --against")
    for name in arguments.names:
        if name not in known:
            parser.error(f"no case named {name}; expected one of: {' '.join(sorted(known))}")
    if arguments.time is not None and arguments.time <= 0:
        parser.error("--for must be positive")
    if not 1 <= arguments.cores <= len(CORES):
        parser.error(f"--cores must be between 1 and {len(CORES)}")
    table = arguments.results if arguments.action == "table" else None
    for path in filter(None, [arguments.squall, arguments.against, table]):
        if not path.is_file():
            parser.error(f"there is no file {path}")
    return arguments


def main() -> int:
    arguments = parse_arguments()
    cases = select_cases(arguments.names)
    if arguments.action == "install":
        print(*install_systems(cases, arguments.cache).values(), sep="\n")
        return 0
    if arguments.action == "compare":
        squall = arguments.squall or build_squall()
        are_equal = [
            compare_binaries(SERVICES[name], directory, arguments.against, squall)
            for name, directory in install_systems(cases, arguments.cache).items()
        ]
        return 0 if all(are_equal) else 1
    if arguments.action == "run":
        arguments.cache.mkdir(parents=True, exist_ok=True)
        # The tests use a copy, so that a later build cannot change the binary between them.
        with tempfile.TemporaryDirectory(dir=arguments.cache) as scratch:
            squall = Path(scratch) / "squall"
            shutil.copy(arguments.squall or build_squall(), squall)
            run_cases(cases, squall, arguments)
        if INTERRUPTED.is_set():
            return EXIT_INTERRUPTED
    earlier, later = arguments.against or RELEASE_RESULTS, arguments.results
    builds = {earlier.stem: load_results(earlier)}
    if later != earlier:
        builds[str(later) if later.stem in builds else later.stem] = load_results(later)
    return 1 if print_report(cases, builds) else 0


if __name__ == "__main__":
    sys.exit(main())
