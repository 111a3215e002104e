"""Prints the results of the benchmark beside those of the release, and says what has changed."""

import statistics
from collections.abc import Callable
from dataclasses import dataclass, field

from service_cases import Case, name_twin
from service_catalogue import FAILURE, WARNING, Finding, ServiceBug
from service_results import Result, Results

RANKS = {"missed": 0, WARNING: 1, FAILURE: 2}
# A test that got less than this share of a core has tried less than it should.
CPU_SHARE_MIN = 0.85


def find_bug(bug: ServiceBug, case: Case, results: Results) -> Finding | None:
    """Returns the first finding at the bug's highest level, unless the twin has it too."""
    twin = results.get(name_twin(case.system))
    false_alarms = twin.findings if twin else []
    matches = [
        finding
        for finding in results[case.name].findings
        if bug.explains(finding) and finding not in false_alarms
    ]
    matches.sort(key=lambda finding: (-RANKS[finding.level], finding.cpu_seconds))
    return matches[0] if matches else None


def level_of(finding: Finding | None) -> str:
    return finding.level if finding else "missed"


def describe_time(finding: Finding | None) -> str:
    return f"{finding.level} at {finding.cpu_seconds:.0f} s" if finding else "missed"


def describe_operations(result: Result) -> str:
    if result.headline is None:
        return f"no result (exit {result.exit_code})"
    return f"{len(result.working_operations)} of {result.described_operations}"


def describe_overrun(result: Result) -> str:
    if result.stopped_for == "finding":
        return "stopped"
    seconds = max(0.0, result.wall_seconds - result.key.for_seconds)
    return f"over {seconds:.0f}" if result.stopped_for else f"{seconds:.0f}"


def describe_first_pass(result: Result) -> str:
    counts = result.first_pass.items()
    return ", ".join(f"{count['done']} of {count['planned']} {unit}" for unit, count in counts)


COLUMNS: dict[str, Callable[[Result], str]] = {
    "operations that work": describe_operations,
    "experiments": lambda result: str(sum(kind["done"] for kind in result.experiments.values())),
    "first pass": describe_first_pass,
    "seeds": lambda result: str(result.seeds),
    "CPU s": lambda result: f"{result.cpu_seconds:.0f}",
    "overrun of `--for`, s": describe_overrun,
}


def print_table(headings: list[str], rows: list[list[str]]) -> None:
    if not rows:
        return
    print(f"| {' | '.join(headings)} |")
    print("|---" * len(headings) + "|")
    for row in rows:
        print(f"| {' | '.join(row)} |")
    print()


def print_tests(cases: list[Case], builds: dict[str, Results]) -> None:
    rows = []
    for case in cases:
        for label, results in builds.items():
            if result := results.get(case.name):
                rows.append([case.name, label, *(cell(result) for cell in COLUMNS.values())])
    print_table(["case", "squall", *COLUMNS], rows)


def print_bugs(cases: list[Case], builds: dict[str, Results]) -> None:
    rows = []
    for case in cases:
        for bug in case.bugs:
            cells = [
                describe_time(find_bug(bug, case, results)) if case.name in results else "not run"
                for results in builds.values()
            ]
            rows.append([bug.name, case.group, bug.level, *cells])
    print_table(["bug", "group", "right level", *builds], rows)


def print_other_findings(heading: str, cases: list[Case], builds: dict[str, Results]) -> None:
    rows = []
    for case in cases:
        times: dict[Finding, dict[str, str]] = {}
        for label, results in builds.items():
            for finding in results[case.name].findings if case.name in results else []:
                if not any(bug.explains(finding) for bug in case.bugs):
                    times.setdefault(finding, {})[label] = describe_time(finding)
        for finding, cells in times.items():
            row = [case.name, finding.signature, finding.operations, finding.field]
            rows.append(row + [cells.get(label, "") for label in builds])
    print_table([heading, "signature", "operations", "field", *builds], rows)


def list_alarms(result: Result) -> set[str]:
    return {f"{finding.level} {finding.signature}" for finding in result.findings}


@dataclass
class Changes:
    compared: int = 0
    better: list[str] = field(default_factory=list)
    worse: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    # The new CPU time over the old one, for each bug that both find at the same level.
    time_ratios: list[float] = field(default_factory=list)

    def add_bug(self, name: str, old: Finding | None, new: Finding | None) -> None:
        change = f"{name}: {level_of(old)} before, {level_of(new)} now"
        if RANKS[level_of(new)] > RANKS[level_of(old)]:
            self.better.append(change)
        elif RANKS[level_of(new)] < RANKS[level_of(old)]:
            self.worse.append(change)
        elif old and new:
            self.time_ratios.append(new.cpu_seconds / old.cpu_seconds)

    def add_test(self, case: Case, old: Result, new: Result) -> None:
        if old.headline is not None and new.headline is None:
            self.worse.append(f"{case.name}: {describe_operations(new)}")
            return
        if case.is_twin:
            for alarm in sorted(list_alarms(new) - list_alarms(old)):
                self.worse.append(f"{case.name}: the new {alarm}")
            for alarm in sorted(list_alarms(old) - list_alarms(new)):
                self.better.append(f"{case.name}: no longer the {alarm}")
        # A test that stops at its finding may not have tried every operation.
        if old.headline is not None and "finding" not in (old.stopped_for, new.stopped_for):
            before, after = set(old.working_operations), set(new.working_operations)
            self.better += [f"{case.name}: {name} works" for name in sorted(after - before)]
            self.worse += [f"{case.name}: {name} fails" for name in sorted(before - after)]


def compare(cases: list[Case], before: Results, after: Results) -> Changes:
    changes = Changes()
    for case in cases:
        old, new = before.get(case.name), after.get(case.name)
        if old is None or new is None:
            continue
        if (old.key.inputs_hash, old.key.for_seconds) != (new.key.inputs_hash, new.key.for_seconds):
            changes.notes.append(f"{case.name} is not compared: its inputs or `--for` differ")
            continue
        changes.compared += 1
        if old.processor != new.processor:
            changes.notes.append(f"{old.processor} is compared with {new.processor}")
        if any(test.cpu_seconds < CPU_SHARE_MIN * test.wall_seconds for test in (old, new)):
            changes.notes.append(f"{case.name} did not have a core to itself")
        changes.add_test(case, old, new)
        for bug in case.bugs:
            changes.add_bug(bug.name, find_bug(bug, case, before), find_bug(bug, case, after))
    return changes


def print_totals(label: str, cases: list[Case], results: Results) -> None:
    cases = [case for case in cases if case.name in results]
    found = [
        RANKS[level_of(find_bug(bug, case, results))] >= RANKS[bug.level]
        for case in cases
        for bug in case.bugs
    ]
    failing = [
        any(finding.level == FAILURE for finding in results[case.name].findings)
        for case in cases
        if case.is_twin
    ]
    minutes = sum(results[case.name].cpu_seconds for case in cases) / 60
    print(
        f"{label}: {sum(found)} of {len(found)} bugs at the right level;"
        f" {sum(failing)} of {len(failing)} twins fail; {minutes:.1f} CPU minutes"
    )
    binaries = {results[case.name].key.squall_hash for case in cases}
    if len(binaries) > 1:
        print(f"note: the results of {label} come from {len(binaries)} different binaries")


def print_report(cases: list[Case], builds: dict[str, Results]) -> bool:
    """Prints one build, or an earlier and a later one. Returns true if anything is worse."""
    print_tests(cases, builds)
    print_other_findings("other finding of", [case for case in cases if not case.is_twin], builds)
    print_other_findings("finding of a twin", [case for case in cases if case.is_twin], builds)
    print_bugs(cases, builds)
    for label, results in builds.items():
        print_totals(label, cases, results)
    if len(builds) == 1:
        return False
    changes = compare(cases, *builds.values())
    sections = {"note": changes.notes, "better": changes.better, "worse": changes.worse}
    for prefix, lines in sections.items():
        for line in dict.fromkeys(lines):
            print(f"{prefix}: {line}")
    verdict = f"{changes.compared} of {len(cases)} cases compared:"
    verdict += f" {len(changes.better)} results better, {len(changes.worse)} worse"
    if changes.time_ratios:
        ratio = statistics.geometric_mean(changes.time_ratios)
        verdict += f"; {ratio:.2f} times the CPU time to the bugs that both find"
    print(verdict)
    return bool(changes.worse)
