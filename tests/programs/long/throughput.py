#!/usr/bin/env python3
"""Compares the CPU time of searches of real programs with that of an earlier release."""

import argparse
import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from benchmark import cpu_seconds

HERE = Path(__file__).resolve().parent
TIMEOUT = ["--handler-timeout", "10m"]


@dataclass(frozen=True)
class Comparison:
    release: Path
    current: Path
    scratch: Path

    def measure(self, squall: Path, arguments: list[str], memory: str = "") -> tuple[float, str]:
        """Returns the CPU seconds and the output of a command."""
        output = self.scratch / "output"

        def work() -> None:
            with output.open("w") as file:
                result = subprocess.run(
                    [squall, *arguments],
                    cwd=self.scratch,
                    env=os.environ | {"SQUALL_SNAPSHOT_MEMORY": memory},
                    stdout=file,
                    stderr=subprocess.PIPE,
                    text=True,
                    check=False,
                )
            if result.returncode != 0:
                sys.exit(f"{squall} {arguments} exited with {result.returncode}:\n{result.stderr}")

        return cpu_seconds(work), output.read_text()

    def seeds(self, scenario: str, count: int, release_count: int) -> None:
        """The release shares nothing between its runs, so fewer seeds give its rate."""
        seconds = []
        for squall, seeds in (self.release, release_count), (self.current, count):
            arguments = ["sweep", scenario, "--seeds", str(seeds), "--jobs", "1", *TIMEOUT]
            out = tempfile.mkdtemp(dir=self.scratch)
            seconds.append(self.measure(squall, [*arguments, "--out", out])[0] / seeds)
        report(f"a seed of {Path(scenario).stem}", *seconds)

    def counter(self) -> None:
        module = HERE.parents[1] / "go"
        command = ["go", "build", "-o", str(self.scratch / "bin/counter"), "./counter"]
        subprocess.run(command, cwd=module, check=True)
        self.seeds(str(module / "counter/counter.toml"), 16, 16)

    def shrink(self, scenario: str, seed: int) -> None:
        arguments = ["shrink", scenario, "--seed", str(seed), "--jobs", "1", "--for", "1h"]
        arguments += ["--json", "--out", "shrunk.json", *TIMEOUT]
        seconds = []
        for squall in self.release, self.current:
            cost, output = self.measure(squall, arguments)
            result: dict[str, Any] = json.loads(output)
            print(f"  {result['runs']} runs leave {result['after']}", flush=True)
            seconds.append(cost)
        report(f"shrinking {scenario}", *seconds)

    def crash_states(self) -> None:
        """The release has no such search, so the baseline starts each run from the beginning."""
        source, program = HERE / "stores/batch.c", self.scratch / "batch"
        subprocess.run(["cc", "-O1", "-o", program, source, "-lsqlite3"], check=True)
        arguments = ["sweep", str(source.with_suffix(".toml")), "--strategy", "exhaustive"]
        arguments += ["--bound", "1", "--crash-states", "1", "--jobs", "1", "--json", *TIMEOUT]
        seconds = []
        # Shards take states from the whole run. The last has none, and shows the fixed cost.
        for shards, memory in (128, "0"), (32, ""), (1_000_000, "0"):
            shard = ["--shard", f"1/{shards}", "--out", f"shard-{shards}"]
            cost, output = self.measure(self.current, [*arguments, *shard], memory)
            (summary,) = (it for it in map(json.loads, output.splitlines()) if "covered" in it)
            seconds.append((cost, sum(summary["covered"]["runs"][1:])))
        fixed, _ = seconds.pop()
        report("a crash state of 500 commits", *((cost - fixed) / runs for cost, runs in seconds))

    def replay(self) -> None:
        """The baseline is one whole run."""
        source = ["programs/zookeeper-sync", "--seed", "7", *TIMEOUT]
        whole, output = self.measure(self.current, ["run", *source, "--once", "--json"])
        late = json.loads(output.splitlines()[-1])["events"] * 98 // 100
        replay = ["replay", *source, "--at", str(late), "--headless", "--keys"]
        # Each repetition is at another event. A what-if that reseeds the run makes 16 runs.
        for name, start, keys, repetitions, runs, proof in (
            ("inspect", "iecho<Enter>", "<Esc>jiecho<Enter>", 20, 1, "(exit code 0)"),
            ("what-if run", "Br", "bjBr", 1, 16, "b goes back"),
        ):
            first, _ = self.measure(self.current, [*replay, start])
            total, screen = self.measure(self.current, [*replay, start + keys * repetitions])
            if proof not in screen:
                sys.exit(f"the {name} has failed:\n{screen}")
            report(f"a later {name} in a replay", whole, (total - first) / repetitions / runs)


def report(work: str, before: float, now: float) -> None:
    print(f"{work}: {before:.3g} s before, {now:.3g} s now, {before / now:.1f} times", flush=True)


CASES: dict[str, Callable[[Comparison], None]] = {
    "seeds-etcd": lambda it: it.seeds("programs/etcd", 4, 4),
    "seeds-counter": Comparison.counter,
    "seeds-zookeeper": lambda it: it.seeds("programs/zookeeper-sync", 16, 2),
    "seeds-kafka": lambda it: it.seeds("programs/kafka-acks-all", 16, 2),
    "shrink-etcd": lambda it: it.shrink("programs/etcd-lock", 7),
    "shrink-zookeeper": lambda it: it.shrink("programs/zookeeper-stale-reads", 1),
    "crash-states": Comparison.crash_states,
    "replay": Comparison.replay,
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("release", type=Path, help="the squall binary of the earlier release")
    parser.add_argument("current", type=Path, help="a release build of the working tree")
    parser.add_argument("filter", nargs="?", default="", help=f"part of: {', '.join(CASES)}")
    arguments = parser.parse_args()
    cases = [case for name, case in CASES.items() if arguments.filter in name]
    if not cases:
        parser.error(f"no case matches {arguments.filter}")
    # Nodes would get their own copies of programs below /tmp.
    with tempfile.TemporaryDirectory(dir=arguments.current.resolve().parent) as scratch:
        binaries = arguments.release.resolve(), arguments.current.resolve()
        for case in cases:
            case(Comparison(*binaries, Path(scratch)))


if __name__ == "__main__":
    main()
