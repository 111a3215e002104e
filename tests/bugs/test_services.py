"""Tests how the benchmark reads the output of a test, and how it compares two builds."""

import tempfile
import unittest
from collections import Counter
from dataclasses import replace
from pathlib import Path

from catalogue import HERE
from service_cases import SMALL, SMALL_SECONDS, Case, load_cases
from service_catalogue import FAILURE, WARNING, Finding, ServiceBug
from service_report import compare
from service_results import Key, Result, Results, load_results, store_result
from service_search import OVERRUN_LIMIT, OutputWatcher

RELEASED_TEST = HERE.parent / "released/eb97948/depot/test"
BUG = ServiceBug("race", "shop", "an update is lost", fields=["get/stock"])
CASES = [Case("shop-twin", "shop", "group", []), Case("race", "shop", "group", [BUG])]
RACE = Finding(FAILURE, "workload/no-serial-order", "sell+sell", "get/stock", 10.0)


def make_result(case: str, findings: list[Finding]) -> Result:
    key = Key(case, "inputs", "binary", 48)
    return Result(key, "processor", 50.0, 50.0, 0, None, findings, "headline", 1, ["sell"])


def make_results(of_bug: list[Finding], of_twin: list[Finding]) -> Results:
    return {"race": make_result("race", of_bug), "shop-twin": make_result("shop-twin", of_twin)}


class ComparisonTest(unittest.TestCase):
    def test_lower_level_is_worse_and_higher_level_is_better(self) -> None:
        failing, warning = (
            make_results([RACE], []),
            make_results([replace(RACE, level=WARNING)], []),
        )
        worse, better = compare(CASES, failing, warning), compare(CASES, warning, failing)
        self.assertEqual((worse.worse, worse.better), (["race: failure before, warning now"], []))
        self.assertEqual((better.worse, better.better), ([], ["race: warning before, failure now"]))

    def test_time_is_that_of_the_first_matching_finding(self) -> None:
        other_field = replace(RACE, field="get/name", cpu_seconds=1.0)
        sooner = replace(RACE, operations="buy+sell", cpu_seconds=5.0)
        after = make_results([other_field, RACE, sooner], [])
        self.assertEqual(compare(CASES, make_results([RACE], []), after).time_ratios, [0.5])

    def test_finding_that_the_twin_shares_is_only_a_false_alarm(self) -> None:
        changes = compare(CASES, make_results([], []), make_results([RACE], [RACE]))
        self.assertEqual(changes.worse, ["shop-twin: the new failure workload/no-serial-order"])
        self.assertEqual(changes.better, [])

    def test_error_does_not_clear_a_false_alarm(self) -> None:
        after = make_results([], [])
        after["shop-twin"] = replace(after["shop-twin"], headline=None, exit_code=2)
        changes = compare(CASES, make_results([], [RACE]), after)
        self.assertEqual((changes.worse, changes.better), (["shop-twin: no result (exit 2)"], []))

    def test_operation_that_stops_working_is_worse(self) -> None:
        after = make_results([], [])
        after["race"].working_operations = []
        self.assertEqual(compare(CASES, make_results([], []), after).worse, ["race: sell fails"])

    def test_case_with_another_time_is_not_compared(self) -> None:
        after = make_results([RACE], [])
        after["race"].key = replace(after["race"].key, for_seconds=600)
        changes = compare(CASES, make_results([], []), after)
        self.assertEqual((changes.compared, changes.better), (1, []))


class FilesTest(unittest.TestCase):
    def test_released_output_has_its_findings_and_coverage(self) -> None:
        watcher, result = OutputWatcher(RELEASED_TEST), make_result("depot", [])
        watcher.poll(1.0)
        watcher.add_summary(result)
        levels = Counter(finding.level for finding in watcher.findings)
        self.assertEqual(levels, {FAILURE: 5, WARNING: 3})
        self.assertIn(replace(RACE, operations="pack+pack", field="get/parcels"), watcher.findings)
        self.assertEqual(result.working_operations, ["get", "order", "pack", "pay"])

    def test_warning_has_the_time_at_which_its_experiment_was_stored(self) -> None:
        with tempfile.TemporaryDirectory() as out:
            watcher = OutputWatcher(Path(out))
            for cpu_seconds, name in ((1.0, "tried.json"), (9.0, "warnings")):
                (Path(out) / name).symlink_to(RELEASED_TEST / name)
                watcher.poll(cpu_seconds)
        self.assertEqual([finding.cpu_seconds for finding in watcher.findings], [1.0] * 3)
        self.assertIn("get/paid", [finding.field for finding in watcher.findings])

    def test_warning_may_lack_a_field_and_a_cause(self) -> None:
        experiment = {"requests": [], "failure": {"reason": "concurrent-error"}}
        signature = "workload/concurrent-error"
        repro = {"signature": signature, "plan": {"config": {"experiment": experiment}}}
        watcher = OutputWatcher(RELEASED_TEST)
        watcher.add_repro(WARNING, repro, 2.0)
        self.assertEqual(watcher.findings, [Finding(WARNING, signature, "", "", 2.0)])

    def test_result_replaces_only_that_of_its_case(self) -> None:
        latest = make_results([RACE], [])
        with tempfile.TemporaryDirectory() as directory:
            path = Path(directory) / "results.jsonl"
            for result in [make_result("race", []), *latest.values()]:
                store_result(path, result)
            self.assertEqual(load_results(path), latest)

    def test_each_small_group_fits_into_ten_minutes(self) -> None:
        sizes = Counter(case.group for case in load_cases() if case.part == SMALL)
        self.assertLessEqual(max(sizes.values()) * SMALL_SECONDS * OVERRUN_LIMIT, 600)
