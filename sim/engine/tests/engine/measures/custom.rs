//! Tests of protocol-defined metrics: counters, derived ratios and rates, and breakdowns by node
//! and by node kind.

use crate::support::plan;
use squall_engine::derived::{DerivedMeasure, Formula};
use squall_engine::ids::NodeId;
use squall_engine::monitor::{Moment, Properties};
use squall_engine::node::{Context, Node};
use squall_engine::protocol::{Boot, Cluster, Measure, NoClients, Protocol, Reply, Request};
use squall_engine::run::{Ending, Outcome, run_plan};
use squall_engine::scenario::bound::Unit;
use squall_engine::units::Span;

/// A protocol whose nodes only count timer ticks. Fast nodes tick ten times per second, and slow
/// nodes once per second.
struct TickProtocol;

struct Ticker {
    interval: Span,
    ticks: u64,
}

impl Node for Ticker {
    type Message = ();
    type Timer = ();

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        cx.set_timer((), self.interval);
    }

    fn on_message(&mut self, _: &mut Context<'_, Self>, _: NodeId, (): ()) {}

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, (): ()) {
        self.ticks += 1;
        cx.count("ticks", 1);
        cx.count("thirds", u64::from(self.ticks.is_multiple_of(3)));
        cx.sample("gap", self.interval.as_nanos());
        cx.set_timer((), self.interval);
    }
}

impl Protocol for TickProtocol {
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
    const DERIVED: &'static [DerivedMeasure] = &[
        DerivedMeasure {
            name: "third-ratio",
            about: "",
            formula: Formula::Ratio { part: "thirds", whole: "ticks" },
        },
        DerivedMeasure { name: "tick-rate", about: "", formula: Formula::PerSecond("ticks") },
        DerivedMeasure {
            name: "ticks-per-node",
            about: "",
            formula: Formula::PerNodeSecond("ticks"),
        },
    ];
    type Config = ();
    type Node = Ticker;
    type Model = NoClients;

    fn node((): &(), boot: Boot) -> Ticker {
        let interval = if boot.kind() == "fast" { Span::millis(100) } else { Span::secs(1) };
        Ticker { interval, ticks: 0 }
    }

    fn ask(request: Request<NoClients>, _: &Cluster<'_>) -> (NodeId, ()) {
        match *request.operation() {}
    }

    fn answer((): ()) -> Option<Reply<NoClients>> {
        None
    }

    fn properties((): &()) -> Properties<Self> {
        Properties::<TickProtocol>::none()
            .measure(|_, moment, gauge| {
                if let Moment::Rest(_) = moment {
                    gauge.count("rests", 1);
                }
            })
            .measure_at_end(|world, history, gauge| {
                assert!(history.operations.is_empty());
                for id in (0..world.size()).map(NodeId::node) {
                    gauge.sample("last-ticks", world.node(id).map_or(0, |node| node.ticks));
                }
            })
    }
}

fn run_with_measures(measures: &str) -> Outcome {
    let text = format!(
        "[scenario]\nduration = \"30s\"\ncalm = \"0s\"\n[cluster]\n\
         nodes = {{ fast = 2, slow = 3 }}\n\
         [measures]\n{measures}"
    );
    let (plan, config) = plan::<TickProtocol>(&text, 1);
    run_plan::<TickProtocol>(&plan, config)
}

/// Asserts that the violation message begins with `expected`.
fn assert_bound_violated(measures: &str, expected: &str) {
    match run_with_measures(measures).ending {
        Ending::Violated(violation) => {
            assert!(violation.sentence.starts_with(expected), "{}", violation.sentence);
        }
        other => panic!("{measures}: {other:?}"),
    }
}

fn assert_bounds_hold(measures: &str) {
    let outcome = run_with_measures(measures);
    assert_eq!((outcome.ending, outcome.unsampled), (Ending::Passed, Vec::new()), "{measures}");
}

#[test]
fn ratios_and_rates_are_derived_from_node_counters() {
    // Each fast node ticks 300 times, and each slow node 30 times.
    assert_bounds_hold(r#"third-ratio = { min = "33.3%", max = "33.4%" }"#);
    assert_bound_violated(
        r#"third-ratio = { max = "30%" }"#,
        "third-ratio is 33.33%; it must be at most 30%",
    );
    assert_bound_violated(
        r#"tick-rate = { min = "24/s" }"#,
        "tick-rate is 23/s; it must be at least 24/s",
    );
    assert_bound_violated(
        "ticks-per-node = { max = 4.5 }",
        "ticks-per-node is 4.6; it must be at most 4.5",
    );
}

#[test]
fn bounds_apply_per_node_or_per_kind() {
    assert_bound_violated(
        r#"ticks = { max = 299, by = "node" }"#,
        "ticks of fast1 is 300; it must be at most 299, and first went above that at 30 s",
    );
    assert_bound_violated(
        r#"ticks = { min = 100, by = "node" }"#,
        "ticks of slow1 is 30; it must be at least 100",
    );
    assert_bounds_hold(r#"ticks = { min = 30, max = 300, by = "node" }"#);
    assert_bound_violated(
        r#"ticks = { min = 91, by = "kind" }"#,
        "ticks of slow is 90; it must be at least 91",
    );
    assert_bound_violated(
        r#"gap = { p50 = "900ms", by = "node" }"#,
        "the p50 of gap of slow1 is 1 s; it must be at most 900 ms",
    );
    let stats = run_with_measures(r#"ticks = { report = true, by = "kind" }"#).stats;
    let by: Vec<(&str, u64)> =
        stats.measures[0].by.iter().map(|(name, tally)| (name.as_str(), tally.count)).collect();
    assert_eq!(by, [("fast", 600), ("slow", 90)]);
}

#[test]
fn monitors_record_metrics_during_and_after_run() {
    // Every node becomes idle once after starting and once after each tick.
    assert_bound_violated("rests = { max = 690 }", "rests is 695; it must be at most 690");
    assert_bounds_hold("last-ticks = { min = 30, max = 300 }");
    assert_bound_violated(
        "last-ticks = { min = 31 }",
        "the least last-ticks is 30; it must be at least 31",
    );
}

#[test]
fn measure_taken_at_end_has_no_witnesses() {
    let outcome = run_with_measures("last-ticks = { max = 31 }");
    let violation = outcome.violation().expect("the bound is violated");
    assert!(violation.sentence.ends_with("when measured at the end of the run"), "{violation:?}");
    assert_eq!(violation.witnesses, []);
    assert!(outcome.bound_series.is_some_and(|series| series.measured_at_end));
}

#[test]
fn monitor_measurements_do_not_create_events() {
    let (plan, config) = plan::<TickProtocol>(
        "[scenario]\nduration = \"3s\"\n[cluster]\nnodes = { fast = 1, slow = 1 }",
        1,
    );
    let outcome = run_plan::<TickProtocol>(&plan, config);
    let windows = &outcome.stats.over_time.measures[0];
    assert_eq!((windows.counts.len(), windows.counts.iter().sum::<u64>()), (100, 33));
    // The events are two node starts, 33 ticks and the start of the fault-free final phase.
    assert_eq!(outcome.events, 2 + 33 + 1);
}

#[test]
fn unused_counter_is_zero() {
    let message = "unused-count is 0; it must be at least 1";
    assert_bound_violated("unused-count = { min = 1 }", message);
    assert_bound_violated(r#"unused-count = { min = 1, by = "node" }"#, message);
    assert_bounds_hold("unused-count = { max = 0 }");
    assert_bounds_hold(r#"unused-count = { max = 0, by = "kind" }"#);
}

#[test]
fn empty_distribution_is_reported_as_unsampled() {
    for (name, bounds) in [
        ("unused-time", r#"max = "1s""#),
        ("unused-time", r#"min = "1ms", max = "1s""#),
        ("unused-size", "max = 3"),
        ("unused-size", "min = 1"),
        ("unused-count", "max = 3, p99 = 2"),
        ("ticks", "p99 = 2"),
        ("latency", r#"max = "1s""#),
    ] {
        let outcome = run_with_measures(&format!("{name} = {{ {bounds} }}"));
        assert_eq!(outcome.ending, Ending::Passed, "{name}: {bounds}");
        assert_eq!(outcome.unsampled, [name], "{bounds}");
    }
}
