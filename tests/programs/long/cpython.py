#!/usr/bin/env python3
"""Runs CPython's own tests natively and as a node, and compares the result of each test case."""

import argparse
import io
import json
import shlex
import signal
import subprocess
import sys
import tempfile
from pathlib import Path
from xml.etree import ElementTree

MODULES = ["signal", "threading", "subprocess", "selectors", "queue", "mmap", "fcntl"]
EXCLUSIONS = Path(__file__).with_name("cpython-exclusions.txt")
SCENARIO = """format = 1
scenario = {{ protocol = "programs", duration = "2h" }}
cluster = {{ nodes = 1, clients = 0 }}
config.programs.node.command = {command}
"""


def read_exclusions() -> list[str]:
    names = []
    for number, line in enumerate(EXCLUSIONS.read_text().splitlines(), 1):
        name, _, reason = (part.strip() for part in line.partition("#"))
        if name and not reason:
            sys.exit(f"{EXCLUSIONS}:{number}: {name} is excluded without a reason")
        if name:
            names.append(name)
    return names


def read_results(directory: Path) -> dict[str, str]:
    """Maps each test case to `passed`, `skipped` or `failed`. Empty if the tests did not finish."""
    report = directory / "results.xml"
    if not report.exists():
        return {}
    results = {}
    for case in ElementTree.parse(report).iter("testcase"):
        tags = {child.tag for child in case}
        if tags & {"failure", "error"}:
            results[case.attrib["name"]] = "failed"
        else:
            results.setdefault(case.attrib["name"], "skipped" if "skipped" in tags else "passed")
    return results


def run_natively(command: list[str], directory: Path) -> dict[str, str]:
    directory.mkdir()
    path = "/usr/sbin:/usr/bin:/sbin:/bin"
    environment = {"PATH": path, "HOME": str(directory), "LANG": "C.UTF-8", "TZ": "UTC"}
    with open(directory / "output", "w") as log:
        subprocess.run(
            command,
            cwd=directory,
            env=environment,
            start_new_session=True,
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            check=False,
        )
    return read_results(directory)


def run_as_node(squall: str, command: list[str], directory: Path) -> tuple[bool, dict[str, str]]:
    """Returns whether the run passed, and the results of the test cases."""
    scenario = directory.with_suffix(".toml")
    script = f"{shlex.join(command)}; exec sleep infinity"
    scenario.write_text(SCENARIO.format(command=json.dumps(["sh", "-c", script])))
    options = ["--seed", "1", "--once", "--keep", str(directory), "--handler-timeout", "10m"]
    run = subprocess.run(
        [squall, "run", scenario, *options], capture_output=True, text=True, check=False
    )
    if run.returncode != 0:
        print(run.stdout + run.stderr)
    return run.returncode == 0, read_results(directory / "n1")


def compare(squall: str, module: str, excluded: list[str], out: Path) -> bool:
    command = ["/usr/bin/python3", "-m", "test", "-v", "--junit-xml=results.xml", f"test_{module}"]
    command += [f"--ignore={name}" for name in excluded]
    native = run_natively(command, out / f"{module}-native")
    if "passed" not in native.values():
        print(f"{module}: no test case passes natively; is CPython's test suite installed?")
        return False
    passed, traced = run_as_node(squall, command, out / f"{module}-traced")
    if not traced:
        print(f"{module}: the tests did not finish as a node")
        return False
    # A case that fails natively, perhaps because the machine is busy, says nothing about squall.
    compared = sorted(name for name in native | traced if native.get(name) != "failed")
    different = [name for name in compared if native.get(name) != traced.get(name)]
    for name in different:
        print(f"  {name}: {native.get(name)} natively, {traced.get(name)} as a node")
    failed = list(native.values()).count("failed")
    print(f"{module}: {len(different)} of {len(compared)} cases differ; {failed} fail natively")
    return passed and not different


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("squall", help="the path of the squall binary")
    parser.add_argument("modules", nargs="*", default=MODULES, help=f"default: {' '.join(MODULES)}")
    parser.add_argument("--out", type=Path, help="where to create the directory for the logs")
    arguments = parser.parse_args()
    # A shell starts background jobs with SIGINT ignored, and the native tests would inherit that.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    excluded = read_exclusions()
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(line_buffering=True)
    out = Path(tempfile.mkdtemp(prefix="cpython-", dir=arguments.out)).resolve()
    print(f"logs: {out}")
    equal = [compare(arguments.squall, module, excluded, out) for module in arguments.modules]
    sys.exit(0 if all(equal) else 1)


if __name__ == "__main__":
    main()
