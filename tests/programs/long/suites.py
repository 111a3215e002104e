#!/usr/bin/env python3
"""Measures `squall exec` on existing Go tests, and exits with 1 if a target is missed.

Each result is saved in WORK/results, and a later call skips it. The time limits are wall time with
one job, so they are CPU time only on an idle machine.
"""

import argparse
import json
import os
import re
import shlex
import statistics
import subprocess
import sys
import time
import tomllib
from collections.abc import Callable
from dataclasses import dataclass
from functools import cache, partial
from pathlib import Path
from typing import Any

from benchmark import cpu_seconds

HERE = Path(__file__).resolve().parent / "suites"
TARGETS = tomllib.loads((HERE / "targets.toml").read_text())
LEAK_EXIT_CODE = 7
Result = dict[str, Any]


@dataclass
class Run:
    code: int = 0
    output: str = ""
    cpu: float = 0


def run(command: list[str], directory: Path) -> Run:
    result = Run()

    def work() -> None:
        done = subprocess.run(command, cwd=directory, capture_output=True, check=False)
        result.code = done.returncode
        result.output = (done.stdout + done.stderr).decode(errors="replace")

    result.cpu = round(cpu_seconds(work), 2)
    return result


def go(*arguments: str, directory: Path, **variables: str) -> str:
    environment = os.environ | variables
    return subprocess.check_output(["go", *arguments], cwd=directory, env=environment, text=True)


def saved(name: str, measure: Callable[[], Result]) -> Result:
    path = WORK / "results" / (re.sub(r"\W", "-", name) + ".json")
    if not path.exists():
        path.write_text(json.dumps(measure()))
    result: Result = json.loads(path.read_text())
    print(name, json.dumps(result), flush=True)
    return result


@cache
def build(package: str) -> tuple[str, Path]:
    """Returns the test binary and the directory of a package."""
    module, inner = package.split(":")
    copy = WORK / "mods" / Path(module).name
    binary = WORK / (re.sub(r"\W", "-", copy.name + inner) + ".test")
    if not binary.exists():
        source = json.loads(go("mod", "download", "-json", module, directory=WORK))["Dir"]
        subprocess.run(["cp", "-rT", "--no-preserve=mode", source, copy], check=True)
        go("test", "-mod=mod", "-vet=off", "-c", "-o", str(binary), directory=copy / inner)
    return str(binary), copy / inner


def squall_exec(arguments: list[str], directory: Path) -> Run:
    options = ["--jobs=1", "--together", f"--out={WORK}/repros", *OPTIONS.flag]
    return run([SQUALL, "exec", *options, *arguments], directory)


def search(arguments: list[str], directory: Path) -> Result:
    """Counts the failing runs of a command, and replays each repro in a new process."""
    found = squall_exec(arguments, directory)
    total = re.search(r"^squall: ([\d,]+) runs? of", found.output, re.MULTILINE)
    if not total:
        sys.exit(found.output)
    pattern = r"^squall: \S+ failed in (\d+) of.*?^  replay: ([^\n]*)"
    failures = re.findall(pattern, found.output, re.MULTILINE | re.DOTALL)
    replays = [run(shlex.split(command), directory) for _, command in failures]
    return {
        "hits": max((int(count) for count, _ in failures), default=0),
        "runs": int(total[1].replace(",", "")),
        "cpu": found.cpu,
        "code": found.code,
        "replays": "may not replay" not in found.output
        and all(it.code == 1 and "no longer" not in it.output for it in replays),
    }


def build_kernels() -> list[str]:
    """Builds the toolchain's GoKer kernels without their added yields and repetitions."""
    root = Path(go("env", "GOROOT", directory=WORK).strip())
    source = root / "src/runtime/testdata/testgoroutineleakprofile/goker"
    overlay, names = {str(source / "leaks.go"): str(HERE / "leaks.go")}, []
    for path in sorted(source.glob("*[0-9].go")):
        text = path.read_text().replace("runtime.Gosched()", "_ = runtime.Gosched")
        if '"sync"' in text:
            text = text.replace("sync.Mutex", "Mutex") + "\nvar _ sync.Locker\n"
        head, lookup, body = text.partition("pprof.Lookup(")
        body = re.sub(r"\n\tfor i := 0; i <=? \d+;", "\n\tfor i := 0; i < 1;", body, count=1)
        body = body.replace("prof.WriteTo(os.Stdout, 2)", "checkLeaks(prof, os.Stdout)")
        assert "checkLeaks" in body, f"{path} writes no profile"
        overlay[str(path)] = str(WORK / "kernels" / path.name)
        Path(overlay[str(path)]).write_text(head + lookup + body)
        names += re.findall(r'register\("(\w+)"', text)
    (WORK / "overlay.json").write_text(json.dumps({"Replace": overlay}))
    flags = [f"-overlay={WORK}/overlay.json", f"-o={WORK}/goker"]
    go("build", *flags, directory=source, GOEXPERIMENT="goroutineleakprofile")
    return names


def search_kernel(name: str) -> Result:
    runs = 0
    for seeds in ["0..4", "4..20", "20..60", "60..200"]:
        result = search([f"--seeds={seeds}", f"{WORK}/goker", name], WORK / "kernels")
        runs += result["runs"]
        if result["code"] == LEAK_EXIT_CODE:
            break
    return result | {"runs": runs}


def goker() -> bool:
    names = [name for name in build_kernels() if re.search(OPTIONS.only, name)]
    results = [saved(f"goker {name}", partial(search_kernel, name)) for name in names]
    found = sum(1 for result in results if result["code"] == LEAK_EXIT_CODE)
    print(f"{found} of {len(names)} kernels leak within 200 seeds; the target is all but 2")
    return found >= len(names) - 2 and all(result["replays"] for result in results)


def selected(table: str) -> list[tuple[str, str]]:
    pairs = [(package, test) for package, tests in TARGETS[table].items() for test in tests]
    return [pair for pair in pairs if re.search(OPTIONS.only, " ".join(pair))]


def only(test: str) -> str:
    return "-test.run=^" + test.replace("/", "$/^") + "$"


def search_test(package: str, test: str) -> Result:
    binary, directory = build(package)
    return search([f"--for={OPTIONS.seconds}s", binary, only(test)], directory)


def repeat_natively(package: str, test: str) -> Result:
    """Repeats a test for the CPU time of a search, or for ten times as much wall time."""
    (binary, directory), end = build(package), time.monotonic() + 10 * OPTIONS.seconds
    hits, runs, cpu = 0, 0, 0.0
    while cpu < OPTIONS.seconds and time.monotonic() < end:
        done = run([binary, only(test), "-test.v", "-test.count=50", "-test.timeout=5m"], directory)
        started = done.output.count(f"=== RUN   {test}\n")
        hits += started - done.output.count(f"--- PASS: {test} ")
        runs, cpu = runs + started, cpu + done.cpu
    return {"hits": hits, "runs": runs, "cpu": round(cpu, 2)}


def flaky(table: str, misses: int) -> bool:
    results = [saved(f"exec {it[1]}", partial(search_test, *it)) for it in selected(table)]
    found = sum(1 for result in results if result["hits"])
    print(f"{found} of {len(results)} tests fail; {misses} may be missed")
    return found >= len(results) - misses and all(result["replays"] for result in results)


def rates() -> bool:
    ratios = []
    for package, test in selected("flaky"):
        ours = saved(f"exec {test}", partial(search_test, package, test))
        native = saved(f"native {test}", partial(repeat_natively, package, test))
        if native["hits"] < native["runs"] / 100:
            # No native hit counts as one, which understates the ratio.
            ratios.append(ours["hits"] / ours["cpu"] * native["cpu"] / max(native["hits"], 1))
    median = float(statistics.median(ratios or [0]))
    print(f"{median:.1f} times the native hits per CPU second on {len(ratios)} tests; target: 10")
    return median >= 10


def compare_pass(package: str, flag: str) -> Result:
    binary, directory = build(package)
    command = [binary, "-test.v", flag]
    native = run(command, directory)
    # After a failure, `exec` runs the suite again for its repro. The shell hides the exit code.
    ours = squall_exec(["--no-stalls", "sh", "-c", '"$@"; true', "sh", *command], directory)
    passed = [set(re.findall(r"--- PASS: (\S+)", it.output)) for it in (native, ours)]
    lost = sorted(passed[0] - passed[1])
    return {"tests": len(passed[0]), "lost": lost, "native_cpu": native.cpu, "cpu": ours.cpu}


def passes() -> bool:
    results = [saved(f"pass {it[0]}", partial(compare_pass, *it)) for it in selected("passes")]
    lost, tests = sum(len(it["lost"]) for it in results), sum(it["tests"] for it in results)
    cost = sum(it["cpu"] for it in results) / sum(it["native_cpu"] for it in results)
    print(f"{lost} of {tests} tests pass only natively; the target is under 0.2%")
    print(f"a pass takes {cost:.1f} times the native CPU time; the target is at most 3")
    return bool(lost < tests * 0.002 and cost <= 3)


PARTS: dict[str, Callable[[], bool]] = {
    "goker": goker,
    "flaky": partial(flaky, "flaky", 2),
    "untried": partial(flaky, "untried", 6),
    "rates": rates,
    "passes": passes,
}

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("squall", type=Path)
parser.add_argument("work", type=Path)
parser.add_argument("parts", nargs="+", choices=list(PARTS))
parser.add_argument("--only", default="", help="a regular expression for packages and tests")
parser.add_argument("--seconds", type=int, default=60, help="the time for each flaky test")
parser.add_argument("--flag", action="append", default=[], help="an option of `squall exec`")
OPTIONS = parser.parse_args()
SQUALL: str = str(OPTIONS.squall.resolve())
WORK: Path = OPTIONS.work.resolve()
for child in ["results", "mods", "kernels"]:
    (WORK / child).mkdir(parents=True, exist_ok=True)
missed = [part for part in OPTIONS.parts if not PARTS[part]()]
sys.exit(f"missed targets: {' '.join(missed)}" if missed else 0)
