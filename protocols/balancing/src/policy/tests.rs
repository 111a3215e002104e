//! Unit tests of the balancing policies.

use crate::config::{Config, Policy};
use crate::policy::round_robin::{Smooth, UNIT};
use crate::policy::{Candidate, Chooser, Wanted};
use squall::engine::stream::{Stream, StreamKind};

fn stream() -> Stream {
    Stream::named(1, StreamKind::Node, "policies")
}

fn names(count: usize) -> Vec<String> {
    (1..=count).map(|number| format!("backend{number}")).collect()
}

fn candidates(loads: &[u32], weights: &[u32]) -> Vec<Candidate> {
    let one = |(load, weight): (&u32, &u32)| Candidate {
        usable: true,
        weight: i64::from(*weight) * UNIT,
        load: *load,
    };
    loads.iter().zip(weights).map(one).collect()
}

/// Returns the first `count` round-robin choices as a string, naming the backends `a`, `b`, and so
/// on.
fn order(weights: &[i64], count: usize) -> String {
    let weights: Vec<i64> = weights.iter().map(|weight| weight * UNIT).collect();
    let mut smooth = Smooth::new(&weights);
    let all: Vec<Option<i64>> = weights.iter().copied().map(Some).collect();
    let letter = |_| (b'a' + smooth.next(&all).expect("all are usable") as u8) as char;
    (0..count).map(letter).collect()
}

#[test]
fn smooth_round_robin_has_the_published_sequences() {
    // From the Nginx commit "Upstream: smooth weighted round-robin balancing" (2012): `{ 5, 1, 1 }`
    // gives `a, a, b, a, c, a, a` rather than `c, b, a, a, a, a, a`.
    assert_eq!(order(&[5, 1, 1], 14), "aabacaaaabacaa");
    assert_eq!(order(&[1, 1, 1], 6), "abcabc");
}

#[test]
fn a_backend_that_failed_regains_its_weight_step_by_step() {
    let weights = [5 * UNIT, UNIT];
    let all = weights.map(Some);
    let mut smooth = Smooth::new(&weights);
    smooth.failed(0, 5 * UNIT, 1);
    let first: Vec<usize> = (0..6).filter_map(|_| smooth.next(&all)).collect();
    let mut later = vec![0; 2];
    (0..60).filter_map(|_| smooth.next(&all)).for_each(|index| later[index] += 1);
    assert_eq!(first[0], 1, "the failed backend starts with zero weight");
    assert_eq!(later, [50, 10], "the failed backend regains its full weight");
}

fn chosen(policy: Policy, loads: &[u32], weights: &[u32], count: usize) -> Vec<usize> {
    let config = Config { policy, ..Config::default() };
    let mut chooser = Chooser::new(&config, &names(loads.len()), weights);
    let (all, mut stream) = (candidates(loads, weights), stream());
    let mut times = vec![0; loads.len()];
    for number in 0..count as u32 {
        let wanted = Wanted { key: number, client: number };
        times[chooser.choose(&all, wanted, &mut stream).expect("all are usable")] += 1;
    }
    times
}

#[test]
fn the_least_loaded_for_its_weight_is_chosen_and_ties_take_turns() {
    assert_eq!(chosen(Policy::LeastConnections, &[3, 1, 2], &[1, 1, 1], 9), [0, 9, 0]);
    assert_eq!(chosen(Policy::LeastConnections, &[3, 1, 2], &[9, 1, 1], 9), [9, 0, 0]);
    assert_eq!(chosen(Policy::LeastConnections, &[1, 1, 2], &[1, 1, 1], 8), [4, 4, 0]);
}

#[test]
fn of_two_drawn_the_less_loaded_is_chosen() {
    let times = chosen(Policy::PowerOfTwo, &[0, 1, 2, 3], &[1; 4], 6_000);
    // Of the six possible pairs, backend 0 wins three, backend 1 wins two and backend 2 wins one.
    let near = |times: usize, of: usize| times.abs_diff(of) < 200;
    assert!(near(times[0], 3_000) && near(times[1], 2_000) && near(times[2], 1_000), "{times:?}");
    assert_eq!(times[3], 0);
}

#[test]
fn fixed_round_robin_follows_weights_whatever_the_load() {
    assert_eq!(chosen(Policy::StaticRoundRobin, &[9, 0, 0], &[2, 1, 1], 8), [4, 2, 2]);
}

#[test]
fn a_bound_passes_over_those_that_have_enough() {
    let config =
        Config { policy: Policy::ConsistentHash, hash_balance_factor: 125, ..Config::default() };
    let mut chooser = Chooser::new(&config, &names(4), &[1; 4]);
    let mut stream = stream();
    let mut loads = [0; 4];
    for _ in 0..100 {
        let all = candidates(&loads, &[1; 4]);
        let wanted = Wanted { key: 7, client: 1 };
        loads[chooser.choose(&all, wanted, &mut stream).expect("some backend is below the bound")] += 1;
    }
    // All requests use the same key, so without the bound one backend would get all 100.
    assert!(loads.iter().all(|load| *load <= 32), "{loads:?}");
}

#[test]
fn a_shard_has_one_backend_or_none() {
    let config = Config { policy: Policy::Shard, ..Config::default() };
    let mut chooser = Chooser::new(&config, &names(4), &[1; 4]);
    let mut all = candidates(&[0; 4], &[1; 4]);
    let mut stream = stream();
    let wanted = Wanted { key: 6, client: 1 };
    assert_eq!(chooser.choose(&all, wanted, &mut stream), Some(2));
    all[2].usable = false;
    assert_eq!(chooser.choose(&all, wanted, &mut stream), None);
}
