<?xml version="1.0" encoding="UTF-8"?>
<testsuite name="squall" tests="12" failures="8" errors="4" skipped="0" time="0.066">
  <testcase classname="squall" name="released/scenarios/limit-checker.toml: undecided: the history could not be judged in … steps of the checker" time="0.002">
    <error type="undecided" message="the history could not be checked within 1 checker steps">the history could not be checked within 1 checker steps
6 runs, such as seed 0</error>
  </testcase>
  <testcase classname="squall" name="released/scenarios/limit-effects.toml: out of steps: one handler of … said more than … effects" time="0.010">
    <error type="out of steps" message="one handler of n2 produced more than 1 effects">one handler of n2 produced more than 1 effects
6 runs, such as seed 0</error>
  </testcase>
  <testcase classname="squall" name="released/scenarios/limit-effects.toml" time="0.000">
    <failure type="vacuous" message="no-operations in 6 runs: no operation succeeded">no-operations in 6 runs: no operation succeeded
6 runs</failure>
  </testcase>
  <testcase classname="squall" name="released/scenarios/limit-events.toml: out of steps: … events, the limit, were reached" time="0.009">
    <error type="out of steps" message="the limit of 40 events was reached">the limit of 40 events was reached
6 runs, such as seed 0</error>
  </testcase>
  <testcase classname="squall" name="released/scenarios/limit-events.toml" time="0.000">
    <failure type="vacuous" message="no-operations in 6 runs: no operation succeeded">no-operations in 6 runs: no operation succeeded
6 runs</failure>
  </testcase>
  <testcase classname="squall" name="released/scenarios/limit-in-flight.toml: out of steps: more than … messages were in flight" time="0.001">
    <error type="out of steps" message="more than 1 messages were in flight">more than 1 messages were in flight
6 runs, such as seed 0</error>
  </testcase>
  <testcase classname="squall" name="released/scenarios/limit-in-flight.toml" time="0.000">
    <failure type="vacuous" message="no-operations in 6 runs: no operation succeeded">no-operations in 6 runs: no operation succeeded
6 runs</failure>
  </testcase>
  <testcase classname="squall" name="released/scenarios/never-converges.toml: membership-converges/never" time="0.005">
    <failure type="membership-converges/never" message="the property never became true during the 10s calm: n1 does not list n3, which is a member. n1 recorded it as dead in incarnation 1 at #173; n3 last refuted a claim at #188, and is in incarnation 1">the property never became true during the 10s calm: n1 does not list n3, which is a member. n1 recorded it as dead in incarnation 1 at #173; n3 last refuted a claim at #188, and is in incarnation 1
6 runs, such as seed 0</failure>
  </testcase>
  <testcase classname="squall" name="released/scenarios/raft-panic.toml: panic/panicked: entry … conflicts with the leader's, yet … is committed at protocols/raft/src/following.rs:164:9" time="0.013">
    <failure type="panic/panicked" message="a handler of n1 panicked: entry 1 conflicts with the leader's, yet 1 is committed">a handler of n1 panicked: entry 1 conflicts with the leader's, yet 1 is committed
6 runs, such as seed 0</failure>
  </testcase>
  <testcase classname="squall" name="released/scenarios/split-decision.toml: atomicity/split-decision" time="0.002">
    <failure type="atomicity/split-decision" message="manager1 committed t1.0.0 at #28, but manager2 aborted it at #35. manager2 had voted yes at #19. coordinator1 crashed at #23 and restarted with no record of a commit.">manager1 committed t1.0.0 at #28, but manager2 aborted it at #35. manager2 had voted yes at #19. coordinator1 crashed at #23 and restarted with no record of a commit.
4 runs, such as seed 0</failure>
  </testcase>
  <testcase classname="squall" name="released/scenarios/stale-read.toml: linearizable/stale-read" time="0.007">
    <failure type="linearizable/stale-read" message="c2 read x = nil, but c1's write of 24001 had completed at #67, before that read began at #68.">c2 read x = nil, but c1's write of 24001 had completed at #67, before that read began at #68.
2 runs, such as seed 1</failure>
  </testcase>
  <testcase classname="squall" name="released/scenarios/two-leaders.toml: election-safety/two-leaders" time="0.017">
    <failure type="election-safety/two-leaders" message="n1 and n2 both led term 1: n1 voted for the first at #5 and for the second at #22.">n1 and n2 both led term 1: n1 voted for the first at #5 and for the second at #22.
4 runs, such as seed 1</failure>
  </testcase>
</testsuite>
