//! Tests of protocol-defined measures: counters, derived ratios and rates, and breakdowns by node
//! and by kind.

use crate::support::plan;
use squall_engine::derived::{Derived, Formula};
use squall_engine::ids::NodeId;
use squall_engine::monitor::{Moment, Properties};
use squall_engine::node::{Context, Node};
use squall_engine::protocol::{Boot, Cluster, Measure, NoClients, Protocol, Reply, Request};
use squall_engine::run::{Ending, Outcome, run_plan};
use squall_engine::scenario::bound::Unit;
use squall_engine::units::Span;

/// A protocol whose nodes only count timer ticks. Fast nodes tick ten times per second, and slow
/// nodes once per second.
struct Ticks;

struct Ticker {
    every: Span,
    ticks: u64,
}

impl Node for Ticker {
    type Message = ();
    type Timer = ();

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        cx.set_timer((), self.every);
    }

    fn on_message(&mut self, _: &mut Context<'_, Self>, _: NodeId, (): ()) {}

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, (): ()) {
        self.ticks += 1;
        cx.count("ticks", 1);
        cx.count("thirds", u64::from(self.ticks.is_multiple_of(3)));
        cx.sample("gap", self.every.as_nanos());
        cx.set_timer((), self.every);
    }
}

impl Protocol for Ticks {
    const NAME: &'static str = "ticks";
    const KINDS: &'static [&'static str] = &["fast", "slow"];
    const MEASURES: &'static [Measure] = &[
        Measure { name: "ticks", about: "", unit: Unit::Number },
        Measure { name: "thirds", about: "", unit: Unit::Number },
        Measure { name: "gap", about: "", unit: Unit::Span },
        Measure { name: "rests", about: "", unit: Unit::Number },
        Measure { name: "last-ticks", about: "", unit: Unit::Number },
        Measure { name: "unused-count", about: "", unit: Unit::Number },
        Measure { name: "unused-size", about: "", unit: Unit::Number },
        Measure { name: "unused-time", about: "", unit: Unit::Span },
    ];
    const SAMPLED: &'static [&'static str] = &["last-ticks", "unused-size"];
    const DERIVED: &'static [Derived] = &[
        Derived {
            name: "third-ratio",
            about: "",
            formula: Formula::Ratio { part: "thirds", whole: "ticks" },
        },
        Derived { name: "tick-rate", about: "", formula: Formula::PerSecond("ticks") },
        Derived { name: "ticks-per-node", about: "", formula: Formula::PerNodeSecond("ticks") },
    ];
    type Config = ();
    type Node = Ticker;
    type Model = NoClients;

    fn node((): &(), boot: Boot) -> Ticker {
        let every = if boot.kind() == "fast" { Span::millis(100) } else { Span::secs(1) };
        Ticker { every, ticks: 0 }
    }

    fn ask(request: Request<NoClients>, _: &Cluster<'_>) -> (NodeId, ()) {
        match *request.operation() {}
    }

    fn answer((): ()) -> Option<Reply<NoClients>> {
        None
    }

    fn properties((): &()) -> Properties<Self> {
        Properties::<Ticks>::none()
            .measured(|_, moment, gauge| {
                if let Moment::Rest(_) = moment {
                    gauge.count("rests", 1);
                }
            })
            .measured_at_end(|world, history, gauge| {
                assert!(history.operations.is_empty());
                for id in (0..world.size()).map(NodeId::node) {
                    gauge.sample("last-ticks", world.node(id).map_or(0, |node| node.ticks));
                }
            })
    }
}

fn ran(measures: &str) -> Outcome {
    let text = format!(
        "[scenario]\nduration = \"30s\"\ncalm = \"0s\"\n[cluster]\n\
         nodes = {{ fast = 2, slow = 3 }}\n\
         [measures]\n{measures}"
    );
    let (plan, config) = plan::<Ticks>(&text, 1);
    run_plan::<Ticks>(&plan, config)
}

fn broken(measures: &str, want: &str) {
    match ran(measures).ending {
        Ending::Violated(violation) => assert_eq!(violation.sentence, want),
        other => panic!("{measures}: {other:?}"),
    }
}

fn kept(measures: &str) {
    let outcome = ran(measures);
    assert_eq!((outcome.ending, outcome.unsampled), (Ending::Passed, Vec::new()), "{measures}");
}

#[test]
fn a_protocol_makes_ratios_and_rates_of_what_its_nodes_count() {
    // Each fast node ticks 300 times, and each slow node 30 times.
    kept(r#"third-ratio = { min = "33.3%", max = "33.4%" }"#);
    broken(r#"third-ratio = { max = "30%" }"#, "third-ratio is 33.33%; it must be at most 30%");
    broken(r#"tick-rate = { min = "24/s" }"#, "tick-rate is 23/s; it must be at least 24/s");
    broken("ticks-per-node = { max = 4.5 }", "ticks-per-node is 4.6; it must be at most 4.5");
}

#[test]
fn a_bound_by_node_judges_each_and_one_by_kind_their_sum() {
    broken(
        r#"ticks = { max = 299, by = "node" }"#,
        "ticks of fast1 is 300; it must be at most 299",
    );
    broken(
        r#"ticks = { min = 100, by = "node" }"#,
        "ticks of slow1 is 30; it must be at least 100",
    );
    kept(r#"ticks = { min = 30, max = 300, by = "node" }"#);
    broken(r#"ticks = { min = 91, by = "kind" }"#, "ticks of slow is 90; it must be at least 91");
    broken(
        r#"gap = { p50 = "900ms", by = "node" }"#,
        "the p50 of gap of slow1 is 1s; it must be at most 900ms",
    );
    let stats = ran(r#"ticks = { report = true, by = "kind" }"#).stats;
    let by: Vec<(&str, u64)> =
        stats.measures[0].by.iter().map(|(name, tally)| (name.as_str(), tally.count)).collect();
    assert_eq!(by, [("fast", 600), ("slow", 90)]);
}

#[test]
fn monitors_feed_measures_while_a_run_goes_on_and_when_it_has_ended() {
    // Every node becomes idle once after starting and once after each tick.
    broken("rests = { max = 690 }", "rests is 695; it must be at most 690");
    kept("last-ticks = { min = 30, max = 300 }");
    broken("last-ticks = { min = 31 }", "the least last-ticks is 30; it must be at least 31");
}

#[test]
fn what_monitors_measure_is_no_event_of_the_run() {
    let (plan, config) = plan::<Ticks>(
        "[scenario]\nduration = \"3s\"\n[cluster]\nnodes = { fast = 1, slow = 1 }",
        1,
    );
    let outcome = run_plan::<Ticks>(&plan, config);
    let windows = &outcome.stats.over_time.measures[0];
    assert_eq!((windows.counts.len(), windows.counts.iter().sum::<u64>()), (100, 33));
    // The events are two node starts, 33 ticks and the start of the calm phase.
    assert_eq!(outcome.events, 2 + 33 + 1);
}

#[test]
fn a_count_that_nothing_added_to_is_zero() {
    let sentence = "unused-count is 0; it must be at least 1";
    broken("unused-count = { min = 1 }", sentence);
    broken(r#"unused-count = { min = 1, by = "node" }"#, sentence);
    kept("unused-count = { max = 0 }");
    kept(r#"unused-count = { max = 0, by = "kind" }"#);
}

#[test]
fn a_bound_on_a_distribution_without_samples_is_reported_as_unsampled() {
    for (name, bounds) in [
        ("unused-time", r#"max = "1s""#),
        ("unused-time", r#"min = "1ms", max = "1s""#),
        ("unused-size", "max = 3"),
        ("unused-size", "min = 1"),
        ("unused-count", "max = 3, p99 = 2"),
        ("ticks", "p99 = 2"),
        ("latency", r#"max = "1s""#),
    ] {
        let outcome = ran(&format!("{name} = {{ {bounds} }}"));
        assert_eq!(outcome.ending, Ending::Passed, "{name}: {bounds}");
        assert_eq!(outcome.unsampled, [name], "{bounds}");
    }
}
