//! Checks the events that violations of the cache, lock, membership, discovery, balancing and
//! alerting protocols cite.

use squall::engine::event::Event;
use squall::engine::ids::EventId;
use squall::engine::scenario::Document;
use squall::engine::sim::Violation;
use squall::engine::subject::{Planner, RunOptions};
use squall::engine::trace::{Reader, RunState};
use std::collections::{BTreeMap, BTreeSet};

/// A failing run: scenario, seed, space-separated overrides, signature, and the start of the
/// description of its last witness.
type Case = (&'static str, u64, &'static str, &'static str, &'static str);

/// Failures that are detected at a deadline or at the end of the run.
const CASES: &[Case] = &[
    (
        "alerting/bugs/restart-resets-for",
        1,
        "",
        "for-survives-restarts/not-told",
        "prometheus1 crashes",
    ),
    ("alerting/restarts", 1, "", "paged-in-time/not-told", "prometheus1 crashes"),
    ("alerting/gone-target", 1, "", "paged-in-time/not-told", "prometheus2 synced"),
    (
        "balancing/rolling-update-pre-stop",
        1,
        "scenario.duration=5100ms scenario.calm=50ms",
        "lists-agree/never",
        "backend1 timer Stage",
    ),
    ("cache/bugs/stale-set", 1, "", "cache-agrees/never", "cache1 Set("),
    (
        "cassandra/no-read-repair",
        1,
        r#"checks.consistency=none checks.eventually=["replicas-agree"]"#,
        "replicas-agree/never",
        "n1 Mutation x=",
    ),
    (
        "consul/lock-after-pause",
        1,
        "config.sequencer=true config.lock_delay=60s",
        "lock-is-acquired/never",
        "server1 AppendReply",
    ),
    (
        "consul/bugs/anti-entropy-replaces-warm-node",
        1,
        "checks.always=[] checks.eventually=[\"consumers-know\"] config.rest=50s \
         scenario.duration=12500ms scenario.calm=400ms",
        "consumers-know/never",
        "consumer1 Tell",
    ),
    ("etcd/compaction", 3, "scenario.calm=1ms", "watchers-catch-up/never", "etcd2 AppendReply"),
    (
        "etcd/lock-after-pause",
        3,
        "checks.always=[] scenario.duration=12s scenario.calm=50ms",
        "lock-is-acquired/never",
        "etcd1 AppendReply",
    ),
    (
        "eureka/partition",
        1,
        "config.enable_self_preservation=false scenario.duration=12m scenario.calm=1s",
        "registries-agree/never",
        "registry1 timer Evict",
    ),
    ("foca/bugs/same-name", 1, "", "membership-converges/never", "n4 boots again"),
    (
        "locks/redlock-fast-restart",
        1,
        "config.persistence=always config.ttl=1m",
        "lock-is-acquired/never",
        "store1 sends Granted",
    ),
    (
        "openraft/partition",
        1,
        "scenario.duration=6500ms scenario.calm=1ms",
        "all-applied/never",
        "n5 AppendReply",
    ),
    (
        "swim/crash",
        1,
        "config.bug=stale_alive_wins checks.always=[\"crash-known\"] \
         chaos.pause.every=5s chaos.pause.for=10s..60s",
        "crash-known/unknown",
        "n1 crashes",
    ),
    (
        "swim/bugs/no-incarnation-bump",
        1,
        "",
        "membership-converges/never",
        "n1 timer Suspicion(n2)",
    ),
];

/// Describes each event as `NODE TEXT`.
#[derive(Default)]
struct Descriptions(BTreeMap<EventId, String>);

impl Reader for Descriptions {
    fn event(&mut self, event: &Event, state: &dyn RunState) {
        let place = event.place.map(|node| state.name(node)).unwrap_or_default();
        self.0.insert(event.id, format!("{place} {}", event.describe()));
    }
}

/// Runs a scenario that must fail. Returns `None` if its protocol's feature is disabled.
fn run_failing(name: &str, seed: u64, overrides: &str) -> Option<(Violation, Descriptions)> {
    let text = std::fs::read_to_string(format!("../scenarios/{name}.toml")).expect(name);
    let mut document = Document::parse(name, &text).expect(name);
    for assignment in overrides.split_whitespace() {
        document.set(assignment).expect(assignment);
    }
    let protocol = document.protocol().expect(name);
    let mut subjects = squall_protocols::subjects().into_iter();
    let subject = subjects.find(|subject| subject.facts().protocol == protocol);
    let is_optional = ["foca", "openraft"].contains(&protocol);
    assert!(subject.is_some() || is_optional, "{name}: unknown protocol");
    let subject = subject?;
    let plan = Planner::new(subject, document).and_then(|it| it.plan(seed)).expect(name);
    let mut events = Descriptions::default();
    let options = RunOptions::default().with_reader(Some(&mut events));
    let outcome = subject.run_with(&plan, options).expect(name).report.outcome;
    let violation = outcome.violation().unwrap_or_else(|| panic!("{name} should fail"));
    Some((violation.clone(), events))
}

/// Returns the events that a message cites as `#123`.
fn cited_events(message: &str) -> BTreeSet<EventId> {
    let number = |rest: &str| rest.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok();
    message.split('#').skip(1).filter_map(number).map(EventId).collect()
}

#[test]
fn violations_cite_their_witnesses_and_end_with_the_damaging_event() {
    for (name, seed, overrides, signature, damage) in CASES {
        let Some((violation, events)) = run_failing(name, *seed, overrides) else { continue };
        let Violation { sentence, witnesses, .. } = &violation;
        assert_eq!(violation.signature(), *signature, "{name}: {sentence}");
        assert!((2..=5).contains(&witnesses.len()), "{name}: {witnesses:?}");
        assert_eq!(cited_events(sentence), witnesses.iter().copied().collect(), "{sentence}");
        // The lines after the first list the tasks of the nodes.
        let first_line = sentence.lines().next().unwrap_or_default();
        assert!(!sentence.contains("/registry/"), "{name}: a path of this machine: {sentence}");
        assert!(first_line.len() <= 280, "{name}: more than three lines: {sentence}");
        let last = &events.0[&witnesses[witnesses.len() - 1]];
        assert!(last.starts_with(damage), "{name}: the last witness is `{last}`: {sentence}");
    }
}
