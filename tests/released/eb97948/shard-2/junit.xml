<?xml version="1.0" encoding="UTF-8"?>
<testsuite name="squall" tests="2" failures="2" errors="0" skipped="0" time="0.014">
  <testcase classname="squall" name="released/scenarios/split-decision.toml: atomicity/split-decision" time="0.004">
    <failure type="atomicity/split-decision" message="manager1 committed t1.0.0 at #28, but manager2 aborted it at #35. manager2 had voted yes at #20. coordinator1 crashed at #23 and restarted with no record of a commit.">manager1 committed t1.0.0 at #28, but manager2 aborted it at #35. manager2 had voted yes at #20. coordinator1 crashed at #23 and restarted with no record of a commit.
1 run, such as seed 1</failure>
  </testcase>
  <testcase classname="squall" name="released/scenarios/raft-panic.toml: panic/panicked: entry … conflicts with the leader's, yet … is committed at protocols/raft/src/following.rs:164:9" time="0.010">
    <failure type="panic/panicked" message="a handler of n1 panicked: entry 6 conflicts with the leader's, yet 13 is committed">a handler of n1 panicked: entry 6 conflicts with the leader's, yet 13 is committed
2 runs, such as seed 1</failure>
  </testcase>
</testsuite>
