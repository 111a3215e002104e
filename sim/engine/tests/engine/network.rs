//! Tests of network links: loss, duplication, reordering, latency distributions and partitions.

use crate::script::assert_transcript;
use expect_test::expect;
use squall_engine::ids::{NodeId, Time};
use squall_engine::latency::LatencyTable;
use squall_engine::network::{Cut, LinkOutcome, Loss, Network, Transit};
use squall_engine::scenario::roster::Roster;
use squall_engine::scenario::tables::{self, Cluster, Latency, Nodes, Reordering};
use squall_engine::stream::{StreamKind, keyed_random_values};
use squall_engine::units::{Ratio, Span, SpanRange};

const MESSAGES: u64 = 200_000;

fn build_network(table: &tables::Network) -> Network {
    let cluster = Cluster::new(Nodes::Count(3), 1);
    Network::new(table, &Roster::new(&cluster, &[]))
}

fn sample_outcomes(table: &tables::Network) -> Vec<LinkOutcome> {
    let mut network = build_network(table);
    let transit = Transit { from: NodeId::node(0), to: NodeId::node(1) };
    (0..MESSAGES)
        .map(|count| {
            let random_bits = keyed_random_values(3, StreamKind::Network, 5, count);
            network.transmit(transit, Time::ZERO, random_bits, || 100)
        })
        .collect()
}

/// Returns true if `count` is within five standard deviations of `total * share`.
fn is_near_expected(count: usize, total: usize, share: f64) -> bool {
    let mean = total as f64 * share;
    (count as f64 - mean).abs() <= 5.0 * (mean * (1.0 - share)).sqrt() + 1.0
}

fn constant_latency_config() -> tables::Network {
    tables::Network { latency: Latency::Constant(Span::millis(1)), ..tables::Network::default() }
}

#[test]
fn loss_duplication_and_reordering_are_independent_and_match_rates() {
    let by = SpanRange::new(Span::millis(10), Span::millis(100));
    let table = tables::Network {
        loss: Ratio::ppm(100_000),
        duplication: Ratio::ppm(50_000),
        reordering: Reordering { share: Ratio::ppm(200_000), by },
        ..constant_latency_config()
    };
    let outcomes = sample_outcomes(&table);
    let lost = outcomes.iter().filter(|outcome| outcome.arrival == Err(Loss::Dropped)).count();
    assert!(is_near_expected(lost, outcomes.len(), 0.1), "{lost} lost");
    let arrived: Vec<&LinkOutcome> =
        outcomes.iter().filter(|outcome| outcome.arrival.is_ok()).collect();
    let twice = arrived.iter().filter(|outcome| outcome.copy.is_some()).count();
    assert!(is_near_expected(twice, arrived.len(), 0.05), "{twice} arrived twice");
    let late = |outcome: &&&LinkOutcome| outcome.arrival != Ok(1_000_000);
    let held = arrived.iter().filter(late).count();
    assert!(is_near_expected(held, arrived.len(), 0.2), "{held} were held back");
    let both = arrived.iter().filter(late).filter(|outcome| outcome.copy.is_some()).count();
    assert!(is_near_expected(both, arrived.len(), 0.01), "{both} were held back and arrived twice");
    for outcome in arrived.iter().filter(late) {
        let after = outcome.arrival.expect("it arrived");
        assert!((11_000_000..=101_000_000).contains(&after), "held for {after}");
    }
    assert!(outcomes.iter().all(|outcome| outcome.arrival.is_ok() || outcome.copy.is_none()));
}

#[test]
fn fault_rates_of_0_and_100_percent_are_exact() {
    let table = tables::Network { loss: Ratio::ONE, ..constant_latency_config() };
    assert!(sample_outcomes(&table).iter().all(|outcome| outcome.arrival == Err(Loss::Dropped)));
    let table = tables::Network { duplication: Ratio::ONE, ..constant_latency_config() };
    assert!(sample_outcomes(&table).iter().all(|outcome| outcome.copy == Some(1_000_000)));
    let delivered = LinkOutcome { arrival: Ok(1_000_000), copy: None, corrupted: false };
    assert!(
        sample_outcomes(&constant_latency_config()).iter().all(|outcome| *outcome == delivered)
    );
}

fn sorted_latencies(latency: Latency) -> Vec<u64> {
    let table = tables::Network { latency, ..tables::Network::default() };
    let mut all: Vec<u64> = sample_outcomes(&table)
        .iter()
        .map(|outcome| outcome.arrival.expect("nothing is lost"))
        .collect();
    all.sort();
    all
}

#[test]
fn uniform_latency_passes_chi_squared_test() {
    let range = SpanRange::new(Span::millis(1), Span::millis(9));
    let all = sorted_latencies(Latency::Uniform(range));
    let mut bins = [0f64; 16];
    all.iter().for_each(|nanos| bins[((nanos - 1_000_000) * 16 / 8_000_001) as usize] += 1.0);
    let want = MESSAGES as f64 / 16.0;
    let chi: f64 = bins.iter().map(|count| (count - want).powi(2) / want).sum();
    // With 15 degrees of freedom, chi-squared exceeds 50 with a probability of about 1e-5.
    assert!(chi < 50.0, "chi square {chi} of {bins:?}");
    assert!(all[0] >= 1_000_000 && all[all.len() - 1] <= 9_000_000);
}

#[test]
fn exponential_latency_has_expected_mean_and_quantiles() {
    let all = sorted_latencies(Latency::Exponential { mean: Span::millis(10) });
    let mean = all.iter().sum::<u64>() as f64 / MESSAGES as f64;
    assert!((mean / 10e6 - 1.0).abs() < 0.012, "mean {mean}");
    for share in [0.5, 0.9, 0.99, 0.999] {
        let want = -(1.0f64 - share).ln();
        let found = all[(MESSAGES as f64 * share) as usize] as f64 / 10e6;
        assert!((found / want - 1.0).abs() < 0.04, "quantile {share}: {found}, not {want}");
    }
}

#[test]
fn exponential_latency_table_matches_inverse_cdf() {
    let table = LatencyTable::new(&Latency::Exponential { mean: Span::secs(1) });
    let mut last = 0;
    for step in 0..=2048u64 {
        let bits = (step << 21).min(u64::from(u32::MAX)) as u32;
        let want = -(-(f64::from(bits) / 4_294_967_296.0)).ln_1p() * 1e9;
        let found = table.sample(bits);
        assert!((found as f64 - want).abs() <= want * 0.01 + 1000.0, "{bits}: {found}, not {want}");
        assert!(found >= last, "quantiles must not decrease");
        last = found;
    }
}

#[test]
fn log_normal_latency_has_expected_median_and_quantiles() {
    let (median, p99) = (Span::millis(10), Span::millis(80));
    let all = sorted_latencies(Latency::LogNormal { median, p99 });
    let at = |share: f64| all[(MESSAGES as f64 * share) as usize] as f64 / 1e6;
    // Compare with the closed form: p90, p99 and p99.9 have z-scores of 1.2816, 2.3263 and 3.0902.
    let deviation = 8.0f64.ln() / 2.326_347_9;
    for (share, normal) in [(0.5, 0.0), (0.9, 1.281_551_6), (0.99, 2.326_347_9), (0.999, 3.090_232)]
    {
        let want = 10.0 * (deviation * normal).exp();
        let found = at(share);
        assert!((found / want - 1.0).abs() < 0.06, "quantile {share}: {found}, not {want}");
    }
    assert!((at(0.1) / (100.0 / at(0.9)) - 1.0).abs() < 0.03, "log-latency must be symmetric");
    let table = LatencyTable::new(&Latency::LogNormal { median, p99 });
    let random_bits = (0..=u32::MAX).step_by(99_991).chain(u32::MAX - 3_000..=u32::MAX);
    assert!(random_bits.map(|bits| table.sample(bits)).is_sorted(), "quantiles do not decrease");
    let exact = LatencyTable::new(&Latency::LogNormal { median, p99: median });
    assert!(
        [0, 1, 1 << 31, u32::MAX].iter().all(|bits| exact.sample(*bits).abs_diff(10_000_000) < 9)
    );
}

#[test]
fn message_to_self_is_delivered_immediately_and_reliably() {
    let mut network =
        build_network(&tables::Network { loss: Ratio::ONE, ..constant_latency_config() });
    network.partition(1, Cut::between(vec![1, 2, 2, u32::MAX]));
    let own = Transit { from: NodeId::node(0), to: NodeId::node(0) };
    let outcome = network.transmit(own, Time::ZERO, [0; 4], || 100);
    assert_eq!(outcome, LinkOutcome { arrival: Ok(0), copy: None, corrupted: false });
    assert_transcript(
        r#"set network.loss=100%
           n1 start: send n1 a; work 1ms; send n1 b
           fault { name = "cut", at = "0s", partition = { isolate = "n1" } }"#,
        expect![[r#"
            0 + partition n1 | n2, n3 ("cut")
            1 n1 sends b to n1
            1 n1 gets a from n1
            1 n1 gets b from n1
        "#]],
    );
}

#[test]
fn message_to_unknown_node_is_reported_as_lost() {
    assert_transcript(
        "n1 start: send n9 a; send c1 b",
        expect![[r#"
            0 n1 a from n1 to n9 lost: no such recipient
            1 c1 gets b from n1
        "#]],
    );
}

#[test]
fn one_way_partition_allows_reverse_traffic() {
    assert_transcript(
        r#"n1 start: send n2 a; send n3 a
           n2 start: send n1 b
           n3 start: send n1 b; send n2 b
           fault { name = "cut", at = "0s", partition = { one_way = [["n1"], ["n2"]] } }"#,
        expect![[r#"
            0 + partition n1 -x-> n2 ("cut")
            0 n1 a from n1 to n2 lost: cut off
            1 n3 gets a from n1
            1 n1 gets b from n2
            1 n1 gets b from n3
            1 n2 gets b from n3
        "#]],
    );
}

#[test]
fn catch_all_partition_group_contains_unlisted_nodes() {
    assert_transcript(
        r#"set cluster.nodes=4
           * start: all a
           fault { name = "cut", at = "0s",
           + partition = { groups = [["n1", "n3"], ["others"]] } }"#,
        expect![[r#"
            0 + partition n1, n3 | n2, n4 ("cut")
            0 n1 a from n1 to n2 lost: cut off
            0 n1 a from n1 to n4 lost: cut off
            0 n2 a from n2 to n1 lost: cut off
            0 n2 a from n2 to n3 lost: cut off
            0 n3 a from n3 to n2 lost: cut off
            0 n3 a from n3 to n4 lost: cut off
            0 n4 a from n4 to n1 lost: cut off
            0 n4 a from n4 to n3 lost: cut off
            1 n3 gets a from n1
            1 n4 gets a from n2
            1 n1 gets a from n3
            1 n2 gets a from n4
        "#]],
    );
}

#[test]
fn unlisted_node_stays_connected_if_partition_has_no_catch_all_group() {
    assert_transcript(
        r#"set cluster.nodes=4
           n1 start: all a
           n2 start: all b
           n3 start: all c
           n4 start: all d
           fault { name = "cut", at = "0s",
           + partition = { groups = [["n1", "n2"], ["n3"]] } }"#,
        expect![[r#"
            0 + partition n1, n2 | n3 ("cut")
            0 n1 a from n1 to n3 lost: cut off
            0 n2 b from n2 to n3 lost: cut off
            0 n3 c from n3 to n1 lost: cut off
            0 n3 c from n3 to n2 lost: cut off
            1 n2 gets a from n1
            1 n4 gets a from n1
            1 n1 gets b from n2
            1 n4 gets b from n2
            1 n4 gets c from n3
            1 n1 gets d from n4
            1 n2 gets d from n4
            1 n3 gets d from n4
        "#]],
    );
}

#[test]
fn in_flight_messages_survive_partition_start() {
    assert_transcript(
        r#"set network.latency=5ms
           n1 start: send n2 a; work 3ms; send n2 b
           fault { name = "cut", at = "2ms", for = "2ms", partition = { isolate = "n2" } }"#,
        expect![[r#"
            2 + partition n2 | n1, n3 ("cut")
            3 n1 sends b to n2
            3 n1 b from n1 to n2 lost: cut off
            4 - partition ends: n2 | n1, n3 ("cut")
            5 n2 gets a from n1
        "#]],
    );
}

/// Partitions the network into the groups {n1, c2} and {n2, n3}, and returns the result of each
/// client operation. Client c1 is in neither group, so the `clients` policy decides its side.
fn results_under_partition(clients: &str) -> String {
    let script = format!(
        r#"set cluster.clients=2
           set workload.timeout=100ms
           * ask: reply
           fault {{ name = "cut", at = "100ms", for = "200ms",
           + partition = {{ groups = [["n1", "c2"], ["others"]], clients = "{clients}" }} }}"#
    );
    let mut plan = crate::script::plan(&script, 1);
    let write_at = |at: u64| squall_engine::plan::PlannedOperation {
        at: Some(Span::millis(at)),
        not_before: None,
        operation: serde_json::json!({ "write": at }),
    };
    plan.operations =
        Some(vec![vec![write_at(50), write_at(150), write_at(350)], vec![write_at(160)]]);
    let result = crate::script::run_plan(plan);
    let statuses = result.history.operations.iter().map(|operation| {
        let status = if operation.completed().is_some() { "ok" } else { "unknown" };
        format!("{} {} {status}", operation.process, operation.operation)
    });
    statuses.collect::<Vec<_>>().join(", ")
}

#[test]
fn client_policy_decides_partition_side_of_unlisted_client() {
    let with = |second: &str| {
        format!("c1 Write 50 ok, c1 Write 150 {second}, c2 Write 160 ok, c1 Write 350 ok")
    };
    assert_eq!(results_under_partition("both"), with("ok"));
    // `stay` puts c1 on the majority side, away from n1.
    assert_eq!(results_under_partition("stay"), with("unknown"));
    // `follow` puts c1 on the side of n1, which received its last request.
    assert_eq!(results_under_partition("follow"), with("ok"));
}
