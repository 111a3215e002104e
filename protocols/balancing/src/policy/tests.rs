//! Unit tests of the balancing policies.

use crate::config::{Config, Policy};
use crate::policy::round_robin::{SmoothRoundRobin, WEIGHT_SCALE};
use crate::policy::{BackendPicker, Candidate, RequestInfo};
use squall::engine::stream::{Stream, StreamKind};

fn test_stream() -> Stream {
    Stream::named(1, StreamKind::Node, "policies")
}

fn backend_names(count: usize) -> Vec<String> {
    (1..=count).map(|number| format!("backend{number}")).collect()
}

fn candidates(loads: &[u32], weights: &[u32]) -> Vec<Candidate> {
    let candidate = |(load, weight): (&u32, &u32)| Candidate {
        usable: true,
        weight: i64::from(*weight) * WEIGHT_SCALE,
        load: *load,
    };
    loads.iter().zip(weights).map(candidate).collect()
}

/// Returns the first `count` round-robin choices as a string, naming the backends `a`, `b`, and so
/// on.
fn round_robin_order(weights: &[i64], count: usize) -> String {
    let weights: Vec<i64> = weights.iter().map(|weight| weight * WEIGHT_SCALE).collect();
    let mut smooth = SmoothRoundRobin::new(&weights);
    let all: Vec<Option<i64>> = weights.iter().copied().map(Some).collect();
    let next_name = |_| (b'a' + smooth.next(&all).expect("all are usable") as u8) as char;
    (0..count).map(next_name).collect()
}

#[test]
fn smooth_round_robin_matches_nginx_sequences() {
    // From the Nginx commit "Upstream: smooth weighted round-robin balancing" (2012): `{ 5, 1, 1 }`
    // gives `a, a, b, a, c, a, a` rather than `c, b, a, a, a, a, a`.
    assert_eq!(round_robin_order(&[5, 1, 1], 14), "aabacaaaabacaa");
    assert_eq!(round_robin_order(&[1, 1, 1], 6), "abcabc");
}

#[test]
fn failed_backend_regains_weight_gradually() {
    let weights = [5 * WEIGHT_SCALE, WEIGHT_SCALE];
    let all = weights.map(Some);
    let mut smooth = SmoothRoundRobin::new(&weights);
    smooth.record_failure(0, 5 * WEIGHT_SCALE, 1);
    let first: Vec<usize> = (0..6).filter_map(|_| smooth.next(&all)).collect();
    let mut later = vec![0; 2];
    (0..60).filter_map(|_| smooth.next(&all)).for_each(|index| later[index] += 1);
    assert_eq!(first[0], 1, "the failed backend starts with zero weight");
    assert_eq!(later, [50, 10], "the failed backend regains its full weight");
}

fn count_choices(policy: Policy, loads: &[u32], weights: &[u32], count: usize) -> Vec<usize> {
    let config = Config { policy, ..Config::default() };
    let mut chooser = BackendPicker::new(&config, &backend_names(loads.len()), weights);
    let (all, mut stream) = (candidates(loads, weights), test_stream());
    let mut times = vec![0; loads.len()];
    for number in 0..count as u32 {
        let request = RequestInfo { key: number, client: number };
        times[chooser.choose(&all, request, &mut stream).expect("all are usable")] += 1;
    }
    times
}

#[test]
fn least_connections_respects_weights_and_rotates_ties() {
    assert_eq!(count_choices(Policy::LeastConnections, &[3, 1, 2], &[1, 1, 1], 9), [0, 9, 0]);
    assert_eq!(count_choices(Policy::LeastConnections, &[3, 1, 2], &[9, 1, 1], 9), [9, 0, 0]);
    assert_eq!(count_choices(Policy::LeastConnections, &[1, 1, 2], &[1, 1, 1], 8), [4, 4, 0]);
}

#[test]
fn power_of_two_prefers_less_loaded_backend() {
    let times = count_choices(Policy::PowerOfTwo, &[0, 1, 2, 3], &[1; 4], 6_000);
    // Of the six possible pairs, backend 0 wins three, backend 1 wins two and backend 2 wins one.
    let near = |times: usize, expected: usize| times.abs_diff(expected) < 200;
    assert!(near(times[0], 3_000) && near(times[1], 2_000) && near(times[2], 1_000), "{times:?}");
    assert_eq!(times[3], 0);
}

#[test]
fn static_round_robin_follows_weights_and_ignores_load() {
    assert_eq!(count_choices(Policy::StaticRoundRobin, &[9, 0, 0], &[2, 1, 1], 8), [4, 2, 2]);
}

#[test]
fn consistent_hash_skips_backends_at_load_bound() {
    let config =
        Config { policy: Policy::ConsistentHash, hash_balance_factor: 125, ..Config::default() };
    let mut chooser = BackendPicker::new(&config, &backend_names(4), &[1; 4]);
    let mut stream = test_stream();
    let mut loads = [0; 4];
    for _ in 0..100 {
        let all = candidates(&loads, &[1; 4]);
        let request = RequestInfo { key: 7, client: 1 };
        loads[chooser
            .choose(&all, request, &mut stream)
            .expect("some backend is below the bound")] += 1;
    }
    // All requests use the same key, so without the bound one backend would get all 100.
    assert!(loads.iter().all(|load| *load <= 32), "{loads:?}");
}

#[test]
fn shard_policy_never_falls_back_to_another_backend() {
    let config = Config { policy: Policy::Shard, ..Config::default() };
    let mut chooser = BackendPicker::new(&config, &backend_names(4), &[1; 4]);
    let mut all = candidates(&[0; 4], &[1; 4]);
    let mut stream = test_stream();
    let request = RequestInfo { key: 6, client: 1 };
    assert_eq!(chooser.choose(&all, request, &mut stream), Some(2));
    all[2].usable = false;
    assert_eq!(chooser.choose(&all, request, &mut stream), None);
}
