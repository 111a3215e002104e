//! Tests that each scenario value parses in all of its supported forms and survives a serialization
//! round trip.

use super::{MINIMAL, parse_valid_scenario};
use proptest::prelude::*;
use serde::Serialize;
use serde::de::DeserializeOwned;
use squall_engine::ids::NodeId;
use squall_engine::scenario::bound::{Bound, Number};
use squall_engine::scenario::fault::{ClientSide, Partition, Shape, Target};
use squall_engine::scenario::tables::{Cluster, Latency, Nodes, Reordering};
use squall_engine::scenario::{Roster, Scenario};
use squall_engine::units::{
    Bytes, DataRate, DriftRange, FactorRange, OffsetRange, Rate, Ratio, Span, SpanRange,
};
use std::fmt::{Debug, Display};
use std::str::FromStr;

/// Asserts that `json` deserializes to `want`, and that `want` survives a JSON round trip.
fn assert_json_round_trip<T: Serialize + DeserializeOwned + PartialEq + Debug>(
    json: &str,
    want: &T,
) {
    let read: T = serde_json::from_str(json).unwrap_or_else(|error| panic!("{json}: {error}"));
    assert_eq!(&read, want, "{json}");
    let serialized = serde_json::to_string(want).expect("the value serializes");
    let read: T =
        serde_json::from_str(&serialized).unwrap_or_else(|error| panic!("{serialized}: {error}"));
    assert_eq!(&read, want, "{serialized}");
}

#[test]
fn node_counts_round_trip() {
    assert_json_round_trip("5", &Nodes::Count(5));
    let kinds = [("a".to_string(), 1), ("b".to_string(), 0)];
    assert_json_round_trip(r#"{"a": 1, "b": 0}"#, &Nodes::Kinds(kinds.into_iter().collect()));
}

#[test]
fn node_numbering_starts_at_one_or_zero() {
    let names = |json: &str| {
        let cluster: Cluster = serde_json::from_str(json).expect("it is a cluster");
        let roster = Roster::new(&cluster, &[]);
        let all = roster.node_names();
        for (index, name) in all.iter().enumerate() {
            assert_eq!(roster.find(name), Some(NodeId::node(index as u32)), "{name}");
        }
        (all.join(" "), roster.find("n0").is_some(), roster.find("c0"))
    };
    assert_eq!(names(r#"{"nodes": 2}"#), ("n1 n2".to_string(), false, None));
    assert_eq!(names(r#"{"nodes": 2, "first": 0}"#), ("n0 n1".to_string(), true, None));
    let kinds = r#"{"nodes": {"n": 1, "db": 2}, "first": 0}"#;
    assert_eq!(names(kinds), ("db0 db1 n0".to_string(), true, None));
}

#[test]
fn latencies_round_trip() {
    let range = SpanRange::new(Span::millis(1), Span::millis(9));
    assert_json_round_trip(r#""5ms""#, &Latency::Constant(Span::millis(5)));
    assert_json_round_trip(r#""1ms..9ms""#, &Latency::Uniform(range));
    assert_json_round_trip(r#"{"constant": "5ms"}"#, &Latency::Constant(Span::millis(5)));
    assert_json_round_trip(r#"{"uniform": "1ms..9ms"}"#, &Latency::Uniform(range));
    assert_json_round_trip(
        r#"{"uniform": "5ms"}"#,
        &Latency::Uniform(SpanRange::exactly(Span::millis(5))),
    );
    assert_json_round_trip(
        r#"{"exponential": {"mean": "5ms"}}"#,
        &Latency::Exponential { mean: Span::millis(5) },
    );
}

#[test]
fn reordering_settings_round_trip() {
    let by = SpanRange::new(Span::millis(1), Span::millis(2));
    let share = Ratio::ppm(10_000);
    assert_json_round_trip(r#""1%""#, &Reordering { share, ..Reordering::default() });
    assert_json_round_trip(r#"{"share": "1%"}"#, &Reordering { share, ..Reordering::default() });
    assert_json_round_trip(r#"{"share": "1%", "by": "1ms..2ms"}"#, &Reordering { share, by });
}

#[test]
fn fault_targets_round_trip() {
    assert_json_round_trip(r#""random 2""#, &Target::One("random 2".to_string()));
    assert_json_round_trip(
        r#"["n1", "n2"]"#,
        &Target::Many(vec!["n1".to_string(), "n2".to_string()]),
    );
}

#[test]
fn partitions_round_trip() {
    let blank = Partition::default;
    let group = |names: &[&str]| names.iter().map(|name| (*name).to_string()).collect();
    assert_json_round_trip(r#""halves""#, &Partition { shape: Some(Shape::Halves), ..blank() });
    assert_json_round_trip(
        r#"{"shape": "one-way"}"#,
        &Partition { shape: Some(Shape::OneWay), ..blank() },
    );
    let isolate = Some(Target::One("leader".to_string()));
    assert_json_round_trip(
        r#"{"isolate": "leader", "clients": "follow"}"#,
        &Partition { isolate, clients: ClientSide::Follow, ..blank() },
    );
    let groups: Vec<Vec<String>> = vec![group(&["n1", "c1"]), group(&["others"])];
    assert_json_round_trip(
        r#"{"groups": [["n1", "c1"], ["others"]]}"#,
        &Partition { groups: groups.clone(), ..blank() },
    );
    assert_json_round_trip(
        r#"{"one_way": [["n1", "c1"], ["others"]]}"#,
        &Partition { one_way: groups, ..blank() },
    );
}

#[test]
fn measure_bounds_round_trip() {
    let number = |count| Bound::Number(Number::millionths(count));
    assert_json_round_trip(r#""800ms""#, &Bound::Span(Span::millis(800)));
    assert_json_round_trip(r#""20%""#, &Bound::Ratio(Ratio::ppm(200_000)));
    assert_json_round_trip(r#""5ppm""#, &Bound::Ratio(Ratio::ppm(5)));
    assert_json_round_trip(r#""760/s""#, &Bound::Rate("760/s".parse().expect("it is a rate")));
    assert_json_round_trip("12", &number(12_000_000));
    assert_json_round_trip("-3", &number(-3_000_000));
    assert_json_round_trip("0.5", &number(500_000));
    assert_json_round_trip("12.0", &number(12_000_000));
    assert_eq!(number(-1_500_000).to_string(), "-1.5");
    assert_eq!(number(12_000_000).to_string(), "12");
}

#[test]
fn full_scenario_round_trips() {
    let text = format!("{MINIMAL}{}", super::accepted::ALL_TABLES);
    let scenario = parse_valid_scenario(&text);
    let json = serde_json::to_string(&scenario).expect("the scenario serializes");
    let back: Scenario = serde_json::from_str(&json).expect("the scenario deserializes");
    assert_eq!(back, scenario);
}

/// Asserts that parsing the `Display` output of `value` yields the same value.
fn assert_display_round_trip<T: Display + FromStr<Err = String> + PartialEq + Debug>(value: &T) {
    let text = value.to_string();
    assert_eq!(&text.parse::<T>().unwrap_or_else(|error| panic!("{error}")), value, "{text}");
}

proptest! {
    #![proptest_config(super::proptest_config())]

    #[test]
    fn quantities_round_trip_through_display(a: u64, b: u64, c: i64, d: i64) {
        let (low, high) = (a.min(b), a.max(b));
        assert_display_round_trip(&Span::nanos(a));
        assert_display_round_trip(&Span::millis(a % 1_000_000));
        assert_display_round_trip(&SpanRange::new(Span::nanos(low), Span::nanos(high)));
        assert_display_round_trip(&OffsetRange { low: c.min(d).max(-i64::MAX), high: c.max(d) });
        let drift = |offset: i64| offset % 900_000_001;
        let (low, high) = (drift(c).min(drift(d)), drift(c).max(drift(d)));
        assert_display_round_trip(&DriftRange { low, high });
        let factor = |number: u64| 1_000 + (number % 999_999_001) as u32;
        let (one, other) = (factor(a), factor(b));
        assert_display_round_trip(&FactorRange { low: one.min(other), high: one.max(other) });
        assert_display_round_trip(&Ratio::ppm((a % 1_000_001) as u32));
        assert_display_round_trip(&Bytes::new(a >> 11));
        if let Ok(rate) = format!("{}kB/s", 1 + a % 1_000_000).parse::<DataRate>() {
            assert_display_round_trip(&rate);
        }
        let text = format!("{}.{:03}/s", a % 1_000_000, b % 1000);
        if let Ok(rate) = text.parse::<Rate>() {
            assert_display_round_trip(&rate);
        }
    }

    #[test]
    fn numeric_bounds_round_trip_through_json(
        count in -4_000_000_000_000_000_i64..4_000_000_000_000_000
    ) {
        let bound = Bound::Number(Number::millionths(count));
        let json = serde_json::to_string(&bound).expect("the bound serializes");
        let read: Bound = serde_json::from_str(&json).expect("the bound deserializes");
        prop_assert_eq!(read, bound, "{}", json);
    }

    #[test]
    fn arbitrary_text_parses_or_gives_one_line_error(text in ".{0,12}") {
        let _ = (text.parse::<Span>(), text.parse::<SpanRange>(), text.parse::<OffsetRange>());
        let _ = (text.parse::<Ratio>(), text.parse::<DriftRange>(), text.parse::<Rate>());
        let file = format!("{MINIMAL}[network]\nloss = {text:?}");
        if let Ok(document) = squall_engine::scenario::Document::parse("s.toml", &file)
            && let Err(error) = document.scenario()
        {
            prop_assert!(!error.to_string().contains('\n'));
        }
    }

    #[test]
    fn roster_resolves_every_name_to_its_id(
        a in 0..30_u32, b in 0..30_u32, clients in 0..30_u32, kinds: bool
    ) {
        let counts = [("proxy".to_string(), a), ("backend".to_string(), b)];
        let nodes =
            if kinds { Nodes::Kinds(counts.into_iter().collect()) } else { Nodes::Count(a) };
        let roster = Roster::new(&Cluster::new(nodes, clients), &["proxy", "backend"]);
        for id in roster.nodes().chain(roster.clients()) {
            prop_assert_eq!(roster.find(&roster.name(id)), Some(id));
        }
        for (number, _) in roster.kinds().enumerate() {
            prop_assert!(roster.members(number).all(|id| roster.kind_of(id) == Some(number)));
        }
    }
}

#[test]
fn roster_names_nodes_by_kind_and_rejects_unknown_names() {
    let nodes = Nodes::Kinds([("b".to_string(), 2), ("a".to_string(), 1)].into_iter().collect());
    let roster = Roster::new(&Cluster::new(nodes, 2), &["b", "a"]);
    assert_eq!(roster.node_names(), ["b1", "b2", "a1"]);
    assert_eq!(roster.summary(), "b1..b2, a1");
    assert_eq!(roster.find("a1"), Some(NodeId::node(2)));
    assert_eq!(roster.find("c2"), Some(NodeId::client(1)));
    for unknown in ["b3", "b0", "b01", "b", "n1", "c3", "c", ""] {
        assert_eq!(roster.find(unknown), None, "{unknown}");
    }
    let single_kind = Roster::new(&Cluster::new(Nodes::Count(3), 0), &[]);
    assert_eq!(single_kind.summary(), "n1..n3");
    assert_eq!(single_kind.stream_id(NodeId::node(1)), squall_engine::stream::name_id("n2"));
    assert_eq!(single_kind.kinds().collect::<Vec<_>>(), ["node"]);
    assert!(single_kind.members_of("node").is_none());
}

#[test]
fn space_before_unit_is_allowed() {
    fn assert_parses_same<T: FromStr<Err = String> + PartialEq + Debug>(
        spaced: &str,
        compact: &str,
    ) {
        assert_eq!(spaced.parse::<T>(), compact.parse::<T>(), "{spaced}");
        compact.parse::<T>().expect("it is a quantity");
    }
    assert_parses_same::<Span>("1 s", "1s");
    assert_parses_same::<SpanRange>("150 ms .. 300 ms", "150ms..300ms");
    assert_parses_same::<OffsetRange>("-50 ms..50 ms", "-50ms..50ms");
    assert_parses_same::<Ratio>("1 %", "1%");
    assert_parses_same::<DriftRange>("-100 ppm..100 ppm", "-100ppm..100ppm");
    assert_parses_same::<Rate>("800 / s", "800/s");
    assert_parses_same::<FactorRange>("2 x..20 x", "2x..20x");
    assert_parses_same::<Bytes>("64 kB", "64kB");
    assert_parses_same::<DataRate>("10 MB/s", "10MB/s");
}
