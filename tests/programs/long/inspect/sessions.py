#!/usr/bin/env python3
"""Runs the `console` blocks of the guide's pages on debugging: sessions.py SQUALL DIRECTORY.

A line with the prompt `$` is a shell command, and one with `(gdb)` or `(dlv)` is its input. Every
other line must be printed, in order; `…` stands for any text. DIRECTORY is replaced. Needs cc,
curl, dlv, gdb, Go, a JDK, PostgreSQL, py-spy, Redis and rustc.
"""

import json
import os
import re
import shutil
import subprocess
import sys
from dataclasses import dataclass, field
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[3]
PAGES = ["inspecting.md"]

BUILDS = [
    "go build -o ledger ledger.go",
    "go build -ldflags='-s -w' -o stripped ledger.go",
    "go build -buildmode=pie -o pie ledger.go",
    "rustc -g -C panic=abort index.rs",
    "cc -w -g -O2 -pthread -o server inspected.c",
    "javac -g Orders.java",
]

# Cases that the guide describes without an example.
MORE = """
$ squall inspect stripped.toml --seed 1
      main.withdraw at …/ledger.go:19
      main.main at …/ledger.go:30
$ squall inspect pie.toml --seed 1 --at 2500ms
      main.main at …/ledger.go:29
      main.main.func1 at …/ledger.go:27
$ squall inspect ledger.toml --seed 1 --at 2500ms -- kill -QUIT 2
n1 | main.main()
$ squall inspect orders.toml --seed 1 --at 2s -- kill -QUIT 2
n1 | …at Orders.awaitPayment(Orders.java:4)
$ squall inspect orders.toml --seed 1 --at 2s
      …, in the runtime
    $ jhsdb jstack --exe …/java --core squall-inspect/n1/core.2
$ squall inspect mailer.toml --seed 1 --at 2s
      …clock_nanosleep…, in the runtime
    $ py-spy dump --locals --core squall-inspect/n1/core.2
$ squall inspect postgres.toml --seed 1 --at 5s --node postgres1 -- psql -h localhost -Atc '\\dt'
public|registers|table|postgres
$ squall run index.toml --seed 1 --json
… in index::look_up at index.rs:6, called by index::main at index.rs:12"…
$ gdb index squall-cores/n1/exit-1/core.2
(gdb) frame apply all -q -s print slot
$1 = 3
$ squall inspect server.toml --seed 1 --at 350ms | sed -n 's/^ *[$] gdb/gdb/p' >open.sh
$ eval "$(cat open.sh)"
(gdb) print secret
(gdb) thread apply all backtrace
$1 = … "heap at tick 3"
… wait_for_work () at inspected.c:17
"""


@dataclass
class Example:
    command: str
    stdin: list[str] = field(default_factory=list)
    expected: list[str] = field(default_factory=list)


def parse(block: str) -> list[Example]:
    examples: list[Example] = []
    for line in block.strip().splitlines():
        if line.startswith("$ "):
            examples.append(Example(line.removeprefix("$ ")))
        elif line.startswith(("(gdb) ", "(dlv) ")):
            examples[-1].stdin.append(line.split(" ", 1)[1])
        elif line != "…":
            examples[-1].expected.append(line)
    return examples


def prepare(squall: Path, directory: Path) -> None:
    shutil.rmtree(directory, ignore_errors=True)
    shutil.copytree(HERE, directory)
    shutil.copy(ROOT / "tests/programs/tests/programs/inspected.c", directory)
    shutil.copy(ROOT / "tests/programs/scenarios/postgres.toml", directory)
    (directory / "squall").symlink_to(squall)
    for build in BUILDS:
        subprocess.run(build, shell=True, cwd=directory, check=True)
    commands = {name: [f"./{name}"] for name in ["ledger", "stripped", "pie", "index"]}
    commands["server"] = ["./server", "crash"]
    commands["orders"] = ["java", "-cp", str(directory), "Orders"]
    commands["mailer"] = ["python3", "mailer.py"]
    commands["cache"] = ["redis-server", "--bind", "127.0.0.1"]
    for name, command in commands.items():
        (directory / f"{name}.toml").write_text(
            'format = 1\nscenario = { protocol = "programs", duration = "5s" }\n'
            f"cluster.nodes = 1\nconfig.programs.node.command = {json.dumps(command)}\n"
        )


def passes(example: Example, directory: Path) -> bool:
    command = example.command
    if command.startswith("dlv "):
        command += " --allow-non-terminal-interactive"
    result = subprocess.run(
        command,
        shell=True,
        cwd=directory,
        env=os.environ | {"PATH": f"{directory}:{os.environ['PATH']}", "TERM": "dumb"},
        input="".join(f"{line}\n" for line in example.stdin),
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=600,
        check=False,
    )
    output = re.sub(r"\x1b\[[0-9;]*m|\((gdb|dlv)\) ", "", result.stdout)
    lines = iter(output.splitlines())
    for expected in example.expected:
        pattern = ".*".join(re.escape(part) for part in expected.split("…"))
        if not any(re.fullmatch(pattern, line.rstrip()) for line in lines):
            print(f"{output}\nFAILED: {command}\nno line matches: {expected}")
            return False
    if result.returncode != int(command.startswith("squall run ")):
        print(f"{output}\nFAILED: {command}\nexit code {result.returncode}")
        return False
    print(f"ok: {command}")
    return True


def main() -> int:
    squall, directory = (Path(argument).resolve() for argument in sys.argv[1:])
    prepare(squall, directory)
    examples = []
    for page in PAGES:
        text = (ROOT / "sim/squall/guide" / page).read_text()
        blocks = re.findall(r"^```console\n(.*?)^```", text, re.DOTALL | re.MULTILINE)
        assert blocks, f"{page} has no console block"
        examples += [example for block in blocks for example in parse(block)]
    results = [passes(example, directory) for example in examples + parse(MORE)]
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
