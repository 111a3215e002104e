//! Compares simulated mean waiting times with queueing theory: M/M/1, M/M/c, M/D/1,
//! join-the-shortest-queue with two queues, and the power of two choices.

use squall_protocols::balancing::Balancing;

/// Returns a scenario with `rate` Poisson arrivals per second and no network latency. `service` is
/// the distribution of service times, and should have a mean of 1 ms.
fn queueing_scenario(
    service: &str,
    backends: u32,
    workers: u32,
    policy: &str,
    rate: u32,
    time: u32,
) -> String {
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
fn mean_wait_ms(scenario: &str) -> f64 {
    let check = squall::check::<Balancing>().scenario(scenario).seed(1);
    let (_, outcome) = check.outcomes().next().expect("one seed should run");
    let waited = outcome.stats.measures.iter().find(|measure| measure.name == "waited");
    let waited = &waited.expect("`waited` should be measured").samples;
    assert!(waited.count() > 50_000, "{} samples", waited.count());
    waited.mean().expect("the measure should have samples") as f64 / 1e6
}

#[track_caller]
fn assert_near(actual: f64, expected: f64, tolerance: f64) {
    let relative_error = (actual / expected - 1.0).abs();
    assert!(relative_error <= tolerance, "theory predicts {expected} ms, but measured {actual} ms");
}

#[test]
fn mean_wait_matches_mm1_queue() {
    // The M/M/1 mean wait is ρ / (μ − λ) (Kleinrock, "Queueing Systems" I, 1975, §3.2).
    let actual = mean_wait_ms(&queueing_scenario(EXPONENTIAL, 1, 1, "round-robin", 500, 400));
    assert_near(actual, 0.5 / (1.0 - 0.5), 0.02);
}

#[test]
fn mean_wait_matches_md1_queue() {
    // The M/D/1 mean wait is ρ / 2μ(1 − ρ), by the Pollaczek-Khinchine formula.
    let actual = mean_wait_ms(&queueing_scenario(r#""1ms""#, 1, 1, "round-robin", 600, 300));
    assert_near(actual, 0.6 / (2.0 * 0.4), 0.02);
}

#[test]
fn mean_wait_matches_mmc_queue() {
    // The Erlang C formula gives the probability that a request has to wait.
    let (workers, load) = (2u32, 1.0f64);
    let term = |k: u32| (1..=k).fold(1.0, |term, k| term * load / f64::from(k));
    let below: f64 = (0..workers).map(term).sum();
    let all_busy = term(workers) / (1.0 - load / f64::from(workers));
    let wait = all_busy / (below + all_busy);
    let actual =
        mean_wait_ms(&queueing_scenario(EXPONENTIAL, 1, workers, "round-robin", 1000, 300));
    assert_near(actual, wait / (f64::from(workers) - load), 0.02);
}

#[test]
fn power_of_two_choices_matches_published_latency() {
    // At 70% load, the mean time in the system is 1.6145 with infinitely many servers and 1.6202
    // with 100 servers (Mitzenmacher, "The Power of Two Choices in Randomized Load Balancing", IEEE
    // TPDS 2001).
    let limit: f64 = (1..8u32).map(|i| 0.7f64.powi((1 << i) - 2)).sum();
    assert!((limit - 1.6145).abs() < 0.0001, "{limit}");
    let actual = mean_wait_ms(&queueing_scenario(EXPONENTIAL, 100, 1, "power-of-two", 70_000, 1));
    assert_near(actual + 1.0, 1.6202, 0.02);
}

#[test]
fn least_connections_matches_shortest_queue_model() {
    // The expected value comes from the join-the-shortest-queue model with two queues (Kingman
    // 1961). The test solves that model's Markov chain by iteration.
    let actual =
        mean_wait_ms(&queueing_scenario(EXPONENTIAL, 2, 1, "least-connections", 1400, 150));
    assert_near(actual + 1.0, shortest_queue_mean_latency(1.4), 0.02);
}

/// Returns the mean time in the system for two queues, each with service rate 1. Requests arrive at
/// `rate` and join the shorter queue. The result is derived from the stationary distribution by
/// Little's law.
fn shortest_queue_mean_latency(rate: f64) -> f64 {
    const MAX_QUEUE_LEN: usize = 50;
    let mut current = vec![vec![0.0; MAX_QUEUE_LEN + 1]; MAX_QUEUE_LEN + 1];
    current[0][0] = 1.0;
    let scale = rate + 2.0;
    for _ in 0..3_000 {
        let mut next = vec![vec![0.0; MAX_QUEUE_LEN + 1]; MAX_QUEUE_LEN + 1];
        for a in 0..=MAX_QUEUE_LEN {
            for b in 0..=MAX_QUEUE_LEN {
                let probability = current[a][b];
                let (shorter_a, shorter_b) = match a.cmp(&b) {
                    std::cmp::Ordering::Less => (1.0, 0.0),
                    std::cmp::Ordering::Equal => (0.5, 0.5),
                    std::cmp::Ordering::Greater => (0.0, 1.0),
                };
                next[(a + 1).min(MAX_QUEUE_LEN)][b] += probability * rate / scale * shorter_a;
                next[a][(b + 1).min(MAX_QUEUE_LEN)] += probability * rate / scale * shorter_b;
                next[a.saturating_sub(1)][b] += probability / scale;
                next[a][b.saturating_sub(1)] += probability / scale;
            }
        }
        current = next;
    }
    let cells = current
        .iter()
        .enumerate()
        .flat_map(|(a, row)| row.iter().enumerate().map(move |(b, share)| share * (a + b) as f64));
    cells.sum::<f64>() / rate
}
