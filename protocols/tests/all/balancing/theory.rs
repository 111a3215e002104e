//! Compares simulated mean waiting times with queueing theory: M/M/1, M/M/c, M/D/1,
//! join-the-shortest-queue with two queues, and the power of two choices.

use squall_protocols::balancing::Balancing;

/// Returns a scenario with `rate` Poisson arrivals per second and no network latency. Callers pass
/// a `service` time distribution with a mean of 1 ms.
fn text(service: &str, backends: u32, workers: u32, policy: &str, rate: u32, time: u32) -> String {
    format!(
        r#"
        [scenario]
        duration = "{time}s"
        calm = "0s"
        [config]
        policy = "{policy}"
        deadline = "200ms"
        max_fails = 0
        backend = {{ service = {service}, workers = {workers}, queue = 1000000 }}
        [cluster]
        nodes = {{ balancer = 1, backend = {backends} }}
        clients = 4
        [network]
        latency = "0s"
        [workload]
        arrivals = {{ poisson = "{rate}/s" }}
        timeout = "200ms"
        [checks]
        consistency = "none"
        always = []
        "#
    )
}

const EXPONENTIAL: &str = r#"{ exponential = { mean = "1ms" } }"#;

/// Runs the scenario and returns the mean queueing delay in milliseconds.
fn waited(scenario: &str) -> f64 {
    let check = squall::check::<Balancing>().scenario(scenario).seed(1);
    let (_, outcome) = check.outcomes().next().expect("one seed should run");
    let waited = outcome.stats.measures.iter().find(|measure| measure.name == "waited");
    let waited = &waited.expect("`waited` should be measured").samples;
    assert!(waited.count() > 50_000, "{} samples", waited.count());
    waited.mean().expect("the measure should have samples") as f64 / 1e6
}

#[track_caller]
fn near(found: f64, theory: f64, within: f64) {
    let off = (found / theory - 1.0).abs();
    assert!(off <= within, "theory predicts {theory} ms, but measured {found} ms");
}

#[test]
fn one_worker_with_exponential_service() {
    // The M/M/1 mean wait is ρ / (μ − λ) (Kleinrock, "Queueing Systems" I, 1975, §3.2).
    let found = waited(&text(EXPONENTIAL, 1, 1, "round-robin", 500, 400));
    near(found, 0.5 / (1.0 - 0.5), 0.02);
}

#[test]
fn one_worker_with_constant_service() {
    // The M/D/1 mean wait is ρ / 2μ(1 − ρ), by the Pollaczek-Khinchine formula.
    let found = waited(&text(r#""1ms""#, 1, 1, "round-robin", 600, 300));
    near(found, 0.6 / (2.0 * 0.4), 0.02);
}

#[test]
fn several_workers_with_exponential_service() {
    // The Erlang C formula gives the probability that a request has to wait.
    let (workers, load) = (2u32, 1.0f64);
    let term = |k: u32| (1..=k).fold(1.0, |term, k| term * load / f64::from(k));
    let below: f64 = (0..workers).map(term).sum();
    let all_busy = term(workers) / (1.0 - load / f64::from(workers));
    let wait = all_busy / (below + all_busy);
    let found = waited(&text(EXPONENTIAL, 1, workers, "round-robin", 1000, 300));
    near(found, wait / (f64::from(workers) - load), 0.02);
}

#[test]
fn two_choices_of_a_hundred() {
    // At 70% load, the mean time in the system is 1.6145 with infinitely many servers and 1.6202
    // with 100 servers (Mitzenmacher, "The Power of Two Choices in Randomized Load Balancing", IEEE
    // TPDS 2001).
    let limit: f64 = (1..8u32).map(|i| 0.7f64.powi((1 << i) - 2)).sum();
    assert!((limit - 1.6145).abs() < 0.0001, "{limit}");
    let found = waited(&text(EXPONENTIAL, 100, 1, "power-of-two", 70_000, 1));
    near(found + 1.0, 1.6202, 0.02);
}

#[test]
fn the_shorter_of_two_queues() {
    // The reference is the join-the-shortest-queue model with two queues (Kingman 1961), whose
    // Markov chain is solved by iteration.
    let found = waited(&text(EXPONENTIAL, 2, 1, "least-connections", 1400, 150));
    near(found + 1.0, time_in_shorter(1.4), 0.02);
}

/// Returns the mean time in the system when arrivals at `rate` join the shorter of two queues, each
/// with service rate 1. Applies Little's law to the stationary distribution.
fn time_in_shorter(rate: f64) -> f64 {
    const MOST: usize = 50;
    let mut now = vec![vec![0.0; MOST + 1]; MOST + 1];
    now[0][0] = 1.0;
    let scale = rate + 2.0;
    for _ in 0..3_000 {
        let mut next = vec![vec![0.0; MOST + 1]; MOST + 1];
        for a in 0..=MOST {
            for b in 0..=MOST {
                let here = now[a][b];
                let (shorter_a, shorter_b) = match a.cmp(&b) {
                    std::cmp::Ordering::Less => (1.0, 0.0),
                    std::cmp::Ordering::Equal => (0.5, 0.5),
                    std::cmp::Ordering::Greater => (0.0, 1.0),
                };
                next[(a + 1).min(MOST)][b] += here * rate / scale * shorter_a;
                next[a][(b + 1).min(MOST)] += here * rate / scale * shorter_b;
                next[a.saturating_sub(1)][b] += here / scale;
                next[a][b.saturating_sub(1)] += here / scale;
            }
        }
        now = next;
    }
    let cells = now
        .iter()
        .enumerate()
        .flat_map(|(a, row)| row.iter().enumerate().map(move |(b, share)| share * (a + b) as f64));
    cells.sum::<f64>() / rate
}
