//! Tests of individual shrinking passes, using a protocol that fails when a node crashes twice.

use super::candidate::Candidate;
use super::*;
use crate::watch::Watchdog;
use crate::{Crew, Executor, Ran};
use squall_engine::ids::NodeId;
use squall_engine::monitor::{Breach, Properties};
use squall_engine::node::{Context, Never, Node};
use squall_engine::plan::{NamedFate, Override, PlannedOperation};
use squall_engine::protocol::{Boot, Cluster, NoClients, Protocol, Reply, Request};
use squall_engine::scenario::Document;
use squall_engine::subject::{Of, Planner};
use squall_engine::trace::Reader;
use squall_engine::units::Span;
use std::time::Duration;

/// Test protocol in which each node broadcasts its boot count. Receiving a count above two is a
/// violation.
struct Boots;

struct Member {
    boots: u32,
    heard: u32,
}

impl Node for Member {
    type Message = u32;
    type Timer = Never;

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        cx.broadcast(self.boots);
    }

    fn on_message(&mut self, _: &mut Context<'_, Self>, _: NodeId, boots: u32) {
        self.heard = self.heard.max(boots);
    }
}

impl Protocol for Boots {
    const NAME: &'static str = "boots";
    type Config = ();
    type Node = Member;
    type Model = NoClients;

    fn node((): &(), boot: Boot) -> Member {
        Member { boots: boot.restarts + 1, heard: 0 }
    }

    fn ask(_: Request<NoClients>, cluster: &Cluster<'_>) -> (NodeId, u32) {
        (cluster.any(), 0)
    }

    fn answer(_: u32) -> Option<Reply<NoClients>> {
        None
    }

    fn properties((): &()) -> Properties<Boots> {
        Properties::none().always("twice", "Nobody boots a third time.", |world, moment| {
            match moment.rested::<Boots>(world) {
                Some((_, node)) if node.heard > 2 => Err(Breach::new("thrice", "One did.")),
                _ => Ok(()),
            }
        })
    }
}

const BOOTS: Of<Boots> = Of::new();

fn storm() -> Plan {
    let text = "
        format = 1
        [scenario]
        protocol = 'boots'
        duration = '20s'
        [cluster]
        nodes = 4
        [network]
        loss = '60%'
        [chaos]
        crash = { every = '700ms', down = '10ms..200ms' }
        partition = { every = '2s', for = '100ms..1s' }";
    let document = Document::parse("boots", text).expect("the text is valid TOML");
    let planner = Planner::new(&BOOTS, document).expect("the scenario is valid");
    planner.plan(1).expect("the scenario has no `[vary]`")
}

fn watchdog() -> Watchdog {
    Watchdog::of_worker(Duration::from_secs(60), |_| ())
}

fn runner() -> Box<Run<'static>> {
    let mut executor = Executor::untimed(&BOOTS, watchdog());
    Box::new(move |plan, reader| executor.search(plan.clone(), reader))
}

/// Applies a single shrinking pass and returns the resulting plan.
fn after(plan: &Plan, run: &mut Run<'_>, step: fn(&mut Shrinking<'_, '_>)) -> Plan {
    let progress: &mut Progress<'_> = &mut |_, _, _| {};
    let shrinking = Shrinking::new(&BOOTS, plan, Effort::SHORT, run, progress);
    let mut shrinking = shrinking.expect("the plan fails");
    step(&mut shrinking);
    shrinking.best
}

#[test]
fn runs_side_by_side_come_to_the_same_as_one_by_one() {
    let crew = Crew::new(&BOOTS, &|| Duration::ZERO, vec![watchdog(), watchdog(), watchdog()]);
    let side_by_side = |plans: &[Plan]| crew.run(plans);
    let shrunk = |many| {
        let effort = Effort { many, ..Effort::SHORT };
        shrink(&BOOTS, &storm(), effort, &mut runner(), &mut |_, _, _| {}).expect("the plan fails")
    };
    let (alone, together) = (shrunk(None), shrunk(Some(&side_by_side)));
    assert_eq!(alone.after.faults, 2, "two crashes of one node");
    assert!(alone.runs > 100);
    assert_eq!((alone.plan, alone.runs), (together.plan, together.runs));
}

#[test]
fn faults_after_the_violation_do_not_keep_a_run_long() {
    let shown = runner()(&storm(), None).expect("the plan is valid").report.outcome.simulated;
    let short = after(&storm(), &mut runner(), |it| it.shorten());
    assert!(Time::ZERO + short.scenario.duration <= shown + Span::millis(1));
    assert!(short.faults.len() < storm().faults.len());
}

#[test]
fn named_messages_may_go_while_their_delays_are_rounded() {
    let never_sent = |nth| Override {
        from: "n1".to_string(),
        to: "n2".to_string(),
        kind: "none".to_string(),
        nth,
        fate: NamedFate::After(Span::nanos(1_234_567)),
        copy: None,
    };
    let mut given = after(&storm(), &mut runner(), |it| {
        it.fewer_faults();
        it.round();
    });
    given.overrides = vec![never_sent(1), never_sent(2)];
    // Rounding a delay hides the bug, so the shrinker tries to renumber the overrides and finds no
    // matching messages.
    let mut real = runner();
    let mut run = |plan: &Plan, reader: Option<&mut dyn Reader>| {
        if plan.overrides.is_empty() || plan.overrides == given.overrides {
            return real(plan, reader);
        }
        Ok(Ran::lost(plan.clone(), Ending::Passed))
    };
    assert_eq!(after(&given, &mut run, |it| it.round()).overrides, []);
}

#[test]
fn a_key_tells_plans_apart_however_they_were_made() {
    let one = |value: u32| PlannedOperation { at: None, not_before: None, operation: value.into() };
    let lists = [vec![], vec![vec![one(1)]], vec![vec![one(2)]], vec![vec![], vec![one(1)]]];
    let listed = lists.map(|lists| Plan { operations: Some(lists), ..storm() });
    let mut keys = BTreeSet::new();
    for plan in listed.into_iter().chain([storm(), storm().pinned(Vec::new())]) {
        let candidate = Candidate::new(plan.clone());
        assert_eq!(candidate.plan, plan);
        for Candidate { plan, key } in [candidate.reseeded(1), candidate.reseeded(2), candidate] {
            assert_eq!(Candidate::new(plan).key, key);
            assert!(keys.insert(key));
        }
    }
}
