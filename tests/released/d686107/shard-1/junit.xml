<?xml version="1.0" encoding="UTF-8"?>
<testsuite name="squall" tests="2" failures="2">
  <testcase classname="squall" name="released/scenarios/split-decision.toml" time="0.005">
    <failure type="atomicity/split-decision" message="manager1 committed t1.0.0, and manager2 aborted it.">2 runs; the shortest has seed 0</failure>
    <failure type="vacuous" message="no operation of a client took effect"></failure>
  </testcase>
  <testcase classname="squall" name="released/scenarios/raft-panic.toml" time="0.016">
    <failure type="panic/panicked" message="a handler of n1 panicked: entry 4 conflicts with the leader's, yet 11 is committed">2 runs; the shortest has seed 2</failure>
  </testcase>
</testsuite>
