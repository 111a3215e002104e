//! Tests of per-link network behaviour: zones, overrides, bandwidth, corruption and link faults.

use crate::script::{assert_transcript, run};
use expect_test::expect;
use squall_engine::ids::{NodeId, Time};
use squall_engine::network::{LinkOutcome, Loss, Network, Transit};
use squall_engine::scenario::fault::Target;
use squall_engine::scenario::roster::Roster;
use squall_engine::scenario::tables::{
    self, Bandwidth, Cluster, Latency, Link, Nodes, ZoneLatencies, Zones,
};
use squall_engine::stream::{StreamKind, keyed_random_values};
use squall_engine::units::{Ratio, Span};

/// Builds a network of six nodes and three clients, assigned round-robin to three zones.
fn build_network(table: &tables::Network) -> Network {
    let zones = Zones::Dealt(["a", "b", "c"].map(String::from).to_vec());
    let cluster = Cluster { zones, ..Cluster::new(Nodes::Count(6), 3) };
    Network::new(table, &Roster::new(&cluster, &[]))
}

fn send_message(network: &mut Network, from: NodeId, to: NodeId, count: u64) -> LinkOutcome {
    let random_bits = keyed_random_values(3, StreamKind::Network, 5, count);
    network.transmit(Transit { from, to }, Time::ZERO, random_bits, || 100)
}

/// Returns the mean latency from `from` to `to`, in microseconds.
fn mean_latency(network: &mut Network, from: NodeId, to: NodeId) -> u64 {
    let delays = (0..2_000).map(|count| send_message(network, from, to, count).arrival);
    delays.map(|delay| delay.expect("no message is lost")).sum::<u64>() / 2_000_000
}

#[test]
fn zone_latencies_are_half_of_published_round_trip_times() {
    let preset = |zones| tables::Network { zones: Some(zones), ..tables::Network::default() };
    let (n1, n2, n3, n4) = (NodeId::node(0), NodeId::node(1), NodeId::node(2), NodeId::node(3));
    let mut continents = build_network(&preset(ZoneLatencies::ThreeContinents));
    for (from, to, expected) in [
        (n1, n2, 40_275),
        (n2, n1, 40_275),
        (n1, n3, 72_650),
        (n2, n3, 106_200),
        (n1, n4, 223),
        (NodeId::client(0), n2, 40_275),
        (NodeId::client(2), n3, 223),
    ] {
        let found = mean_latency(&mut continents, from, to);
        assert!(
            found.abs_diff(expected) <= expected / 50,
            "{from} to {to}: expected {expected}, found {found}"
        );
    }
    let mut zones = build_network(&preset(ZoneLatencies::ThreeZones));
    assert!(mean_latency(&mut zones, n1, n2).abs_diff(664) < 10);
    assert!(mean_latency(&mut zones, n3, n2).abs_diff(1_056) < 20);
    let mut datacentre = build_network(&preset(ZoneLatencies::OneDatacentre));
    assert!(mean_latency(&mut datacentre, n1, n3).abs_diff(223) < 5);
}

#[test]
fn link_overrides_merge_and_last_entry_wins() {
    let target = |selector: &str| Target::One(selector.to_string());
    let latency = |millis| Some(Latency::Constant(Span::millis(millis)));
    let table = tables::Network {
        latency: Latency::Constant(Span::millis(1)),
        links: vec![
            Link {
                between: Some(vec![target("a"), target("b")]),
                latency: latency(40),
                ..Link::default()
            },
            Link {
                from: Some(target("n1")),
                to: Some(target("all")),
                loss: Some(Ratio::ONE),
                ..Link::default()
            },
            Link {
                from: Some(target("n1")),
                to: Some(target("n2")),
                loss: Some(Ratio::ZERO),
                ..Link::default()
            },
        ],
        ..tables::Network::default()
    };
    let mut network = build_network(&table);
    let mut arrival = |from: u32, to: u32| {
        send_message(&mut network, NodeId::node(from - 1), NodeId::node(to - 1), 1).arrival
    };
    assert_eq!(arrival(1, 2), Ok(40_000_000), "the last entry overrides the loss");
    assert_eq!(arrival(2, 1), Ok(40_000_000));
    assert_eq!(arrival(4, 5), Ok(40_000_000));
    assert_eq!(arrival(1, 3), Err(Loss::Dropped));
    assert_eq!(arrival(3, 1), Ok(1_000_000), "the default latency applies");
    assert_eq!(arrival(2, 5), Ok(1_000_000), "within a zone");
}

#[test]
fn bandwidth_limit_queues_messages_and_drops_overflow() {
    let rate = "1kB/s".parse().expect("a rate");
    let queue = "250B".parse().expect("an amount");
    let table = tables::Network {
        latency: Latency::Constant(Span::millis(1)),
        bandwidth: Some(Bandwidth { rate, queue }),
        ..tables::Network::default()
    };
    let mut network = build_network(&table);
    let mut send = |to: u32, at: u64, size: u64| {
        let transit = Transit { from: NodeId::node(0), to: NodeId::node(to) };
        let at = Time::ZERO + Span::millis(at);
        network.transmit(transit, at, [1 << 31; 4], || size).arrival
    };
    let millis = |count: u64| Ok(count * 1_000_000);
    assert_eq!(send(1, 0, 100), millis(101), "100 ms of transmission plus 1 ms of latency");
    assert_eq!(send(1, 0, 100), millis(201));
    assert_eq!(send(1, 0, 100), Err(Loss::Congested), "200 bytes are already queued");
    assert_eq!(send(1, 0, 50), millis(251), "a message that fits is accepted");
    assert_eq!(send(2, 0, 900), millis(901), "a separate, idle link accepts any message size");
    assert_eq!(send(1, 300, 100), millis(101), "the link is idle again");
}

#[test]
fn link_queue_overflow_emits_event() {
    assert_transcript(
        r#"set network.bandwidth={ rate = "1kB/s", queue = "10B" }
           n1 start: send n2 0123456789; send n2 x; send n2 y"#,
        expect![[r#"
            0 n1 x from n1 to n2 lost: the link's queue is full
            0 n1 y from n1 to n2 lost: the link's queue is full
            11 n2 gets 0123456789 from n1
        "#]],
    );
}

#[test]
fn corrupted_message_is_dropped_unless_protocol_mutates_it() {
    assert_transcript(
        "set network.corruption=100%
         n1 start: send n2 abc; send n2 Frail",
        expect![[r#"
            0 n1 abc from n1 to n2 lost: corrupted
            1 n2 gets liarF1 from n1
        "#]],
    );
}

#[test]
fn corruption_matches_rate_and_does_not_affect_delivery() {
    let clean = tables::Network { loss: Ratio::ppm(100_000), ..tables::Network::default() };
    let dirty = tables::Network { corruption: Ratio::ppm(200_000), ..clean.clone() };
    let (mut clean, mut dirty) = (build_network(&clean), build_network(&dirty));
    let (n1, n2) = (NodeId::node(0), NodeId::node(1));
    let mut corrupted = 0;
    for count in 0..50_000 {
        let (without_corruption, with_corruption) =
            (send_message(&mut clean, n1, n2, count), send_message(&mut dirty, n1, n2, count));
        assert_eq!(
            (without_corruption.arrival, without_corruption.copy),
            (with_corruption.arrival, with_corruption.copy)
        );
        corrupted += u32::from(with_corruption.corrupted);
    }
    // The expected count is a fifth of the 50,000 messages. The tolerance is five standard
    // deviations.
    assert!(corrupted.abs_diff(10_000) < 450, "{corrupted}");
}

#[test]
fn link_is_degraded_only_while_fault_is_active() {
    assert_transcript(
        r#"n1 start: set t 5ms
           n1 timer t: send n2 a; send n3 a; set t 10ms
           set scenario.duration=30ms
           fault { name = "bad", at = "10ms", for = "10ms",
           + degrade = { from = "n1", to = "n2", latency = "3ms", duplication = "100%" } }"#,
        expect![[r#"
            5 n1 timer "t"
            6 n2 gets a from n1
            6 n3 gets a from n1
            10 + degrade n1 -> n2: duplication 100%, latency constant 3ms ("bad")
            15 n1 timer "t"
            16 n3 gets a from n1
            18 n2 gets a from n1
            18 n2 gets a from n1
            20 - degrade ends: n1 -> n2 ("bad")
            25 n1 timer "t"
            26 n2 gets a from n1
            26 n3 gets a from n1
        "#]],
    );
}

#[test]
fn link_fault_on_node_affects_all_its_links() {
    assert_transcript(
        r#"* start: all a
           fault { name = "bad", at = "0s", nodes = "n2", degrade = { loss = "100%" } }"#,
        expect![[r#"
            0 + degrade n2 <-> all: loss 100% ("bad")
            0 n1 a from n1 to n2 lost
            0 n2 a from n2 to n1 lost
            0 n2 a from n2 to n3 lost
            0 n3 a from n3 to n2 lost
            1 n3 gets a from n1
            1 n1 gets a from n3
        "#]],
    );
}

#[test]
fn link_fault_between_nodes_affects_both_directions() {
    assert_transcript(
        r#"* start: all a
           fault { name = "bad", at = "0s",
           + degrade = { between = ["n1", ["n2", "n3"]], loss = "100%" } }"#,
        expect![[r#"
            0 + degrade n1 <-> n2, n3: loss 100% ("bad")
            0 n1 a from n1 to n2 lost
            0 n1 a from n1 to n3 lost
            0 n2 a from n2 to n1 lost
            0 n3 a from n3 to n1 lost
            1 n3 gets a from n2
            1 n2 gets a from n3
        "#]],
    );
}

#[test]
fn lag_adds_to_latency() {
    assert_transcript(
        r#"n1 start: send n2 a; send n3 a
           fault { name = "spike", at = "0s", for = "5ms", lag = { to = "n2", by = "20ms" } }"#,
        expect![[r#"
            0 + lag all -> n2: by 20ms ("spike")
            1 n3 gets a from n1
            5 - lag ends: all -> n2 ("spike")
            21 n2 gets a from n1
        "#]],
    );
}

const TRAFFIC_SCRIPT: &str =
    "n1 start: work 5ms; send n2 a; work 5ms; send n2 b; work 10ms; send n2 c
                       n2 start: work 5ms; send n1 d
                       set network.latency=4ms\n";

#[test]
fn clogged_link_sends_queued_messages_when_fault_ends() {
    let fault =
        r#"fault { name = "clog", at = "6ms", for = "12ms", clog = { between = ["n1", "n2"] } }"#;
    assert_transcript(
        &format!("{TRAFFIC_SCRIPT}{fault}"),
        expect![[r#"
            5 n1 sends a to n2
            5 n2 sends d to n1
            6 + clog n1 <-> n2
            9 n2 gets a from n1
            10 n1 sends b to n2
            18 - clog ends: n1 <-> n2
            20 n1 sends c to n2
            20 n1 gets d from n2
            22 n2 gets b from n1
            24 n2 gets c from n1
        "#]],
    );
}

#[test]
fn held_messages_arrive_in_burst_when_fault_ends() {
    let fault = r#"fault { name = "hold", at = "1ms", for = "30ms", hold = { from = "n1" } }"#;
    assert_transcript(
        &format!("{TRAFFIC_SCRIPT}{fault}"),
        expect![[r#"
            1 + hold n1 -> all
            5 n1 sends a to n2
            5 n2 sends d to n1
            10 n1 sends b to n2
            20 n1 sends c to n2
            20 n1 gets d from n2
            31 - hold ends: n1 -> all
            31 n2 gets a from n1
            31 n2 gets b from n1
            31 n2 gets c from n1
        "#]],
    );
}

#[test]
fn held_messages_are_released_when_fault_phase_ends() {
    let fault = r#"set scenario.calm=985ms
                   fault { name = "hold", at = "1ms", nodes = "n1", hold = {} }"#;
    assert_transcript(
        &format!("{TRAFFIC_SCRIPT}{fault}"),
        expect![[r#"
            1 + hold n1 <-> all
            5 n1 sends a to n2
            5 n2 sends d to n1
            10 n1 sends b to n2
            15 calm
            15 - hold ends: n1 <-> all
            15 n2 gets a from n1
            15 n2 gets b from n1
            20 n1 sends c to n2
            20 n1 gets d from n2
            24 n2 gets c from n1
        "#]],
    );
}

#[test]
fn permanent_clog_blocks_all_messages() {
    let fault = r#"fault { name = "clog", at = "0s", nodes = "all", clog = {} }"#;
    let transcript = run(&format!("{TRAFFIC_SCRIPT}{fault}")).transcript;
    assert!(!transcript.contains("gets"), "{transcript}");
}

#[test]
fn custom_network_model_overrides_delivery() {
    assert_transcript(
        "set config.liar=true
         n1 start: send n2 a; send n3 a; send n3 secret
         n2 start: send n3 secret",
        expect![[r#"
            0 n1 secret from n1 to n3 lost
            1 n2 gets a from n1
            1 n3 gets secret from n2
            7 n3 gets lie from n1
        "#]],
    );
}
