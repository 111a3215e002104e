<?xml version="1.0" encoding="UTF-8"?>
<testsuite name="squall" tests="2" failures="2">
  <testcase classname="squall" name="released/scenarios/split-decision.toml" time="0.007">
    <failure type="atomicity/split-decision" message="manager1 committed t1.0.0, and manager2 aborted it.">1 runs; the shortest has seed 1</failure>
  </testcase>
  <testcase classname="squall" name="released/scenarios/raft-panic.toml" time="0.017">
    <failure type="panic/panicked" message="a handler of n1 panicked: entry 6 conflicts with the leader's, yet 13 is committed">2 runs; the shortest has seed 3</failure>
  </testcase>
</testsuite>
