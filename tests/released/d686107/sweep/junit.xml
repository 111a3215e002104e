<?xml version="1.0" encoding="UTF-8"?>
<testsuite name="squall" tests="9" failures="9">
  <testcase classname="squall" name="released/scenarios/limit-checker.toml" time="0.044">
    <failure type="undecided" message="the history could not be judged in 1 steps of the checker">6 runs; the shortest has seed 2</failure>
  </testcase>
  <testcase classname="squall" name="released/scenarios/limit-effects.toml" time="0.035">
    <failure type="out of steps" message="one handler of n2 said more than 1 effects">6 runs; the shortest has seed 0</failure>
    <failure type="vacuous" message="no operation of a client took effect"></failure>
  </testcase>
  <testcase classname="squall" name="released/scenarios/limit-events.toml" time="0.011">
    <failure type="out of steps" message="40 events, the limit, were reached">6 runs; the shortest has seed 0</failure>
    <failure type="vacuous" message="no operation of a client took effect"></failure>
  </testcase>
  <testcase classname="squall" name="released/scenarios/limit-in-flight.toml" time="0.003">
    <failure type="out of steps" message="more than 1 messages were in flight">6 runs; the shortest has seed 0</failure>
    <failure type="vacuous" message="no operation of a client took effect"></failure>
  </testcase>
  <testcase classname="squall" name="released/scenarios/never-converges.toml" time="0.057">
    <failure type="membership-converges/never" message="it held at no moment of the 10s calm: n2 does not hold n1 for a member, which it is">6 runs; the shortest has seed 2</failure>
  </testcase>
  <testcase classname="squall" name="released/scenarios/raft-panic.toml" time="0.105">
    <failure type="panic/panicked" message="a handler of n1 panicked: entry 1 conflicts with the leader's, yet 1 is committed">6 runs; the shortest has seed 3</failure>
  </testcase>
  <testcase classname="squall" name="released/scenarios/split-decision.toml" time="0.023">
    <failure type="atomicity/split-decision" message="manager1 committed t1.0.0, and manager2 aborted it.">4 runs; the shortest has seed 0</failure>
  </testcase>
  <testcase classname="squall" name="released/scenarios/stale-read.toml" time="0.229">
    <failure type="linearizable/stale-read" message="c1 read x = nil, but c2's write of 26003 had completed at #67, before that read began at #68.">2 runs; the shortest has seed 1</failure>
  </testcase>
  <testcase classname="squall" name="released/scenarios/two-leaders.toml" time="0.016">
    <failure type="election-safety/two-leaders" message="n1 and n2 both led term 1: n1 voted for the one at #5, for the other at #22.">4 runs; the shortest has seed 2</failure>
  </testcase>
</testsuite>
