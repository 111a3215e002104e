//! Step-by-step tests of request handling: retries, hedging, retry budgets, queues and deadlines.
//! Each test drives one balancer or gateway and simulates its clients and backends.

use squall::Harness;
use squall::engine::scenario::tables::Nodes;
use squall::prelude::*;
use squall_protocols::balancing::{
    Attempt, AttemptOutcome, Balancing, Breaker, Budget, Config, Failure, Hedge, Job, Message,
    Outliers, PageOp, Policy, Retry, Stick, Ticket, Timer,
};
use std::collections::BTreeMap;

/// Drives a single balancer or gateway in isolation.
struct ProxyDriver {
    node: Harness<Balancing>,
    last_tag: u64,
}

/// A job message that the proxy sent to a backend.
#[derive(Clone, Copy, Debug)]
struct SentJob {
    to: NodeId,
    ticket: Ticket,
    attempt: Attempt,
    job: Job,
}

const CLIENT: NodeId = NodeId::client(0);
const GET: fn(u64) -> PageOp = |tag| PageOp::Get { key: 1, tag };
const POST: fn(u64) -> PageOp = |tag| PageOp::Post { key: 1, tag };

impl ProxyDriver {
    /// Creates a driver for a cluster with three backends. The node under test is the balancer if
    /// `gateways` is 0, and otherwise the first gateway.
    fn new(config: Config, gateways: u32) -> ProxyDriver {
        ProxyDriver::with_backends(config, gateways, 3)
    }

    fn with_backends(config: Config, gateways: u32, backends: u32) -> ProxyDriver {
        let kinds = [("balancer", 1), ("gateway", gateways), ("backend", backends)];
        let kinds: BTreeMap<String, u32> =
            kinds.into_iter().map(|(kind, count)| (kind.to_string(), count)).collect();
        let node_id = NodeId::node(gateways.min(1));
        ProxyDriver { node: Harness::new(config, Nodes::Kinds(kinds), node_id, 1), last_tag: 0 }
    }

    fn balancer(config: Config) -> ProxyDriver {
        ProxyDriver::new(config, 0)
    }

    /// Delivers a client request and returns the jobs sent to backends.
    fn send_request(&mut self, operation: fn(u64) -> PageOp) -> Vec<SentJob> {
        self.last_tag += 1;
        let request = self.node.request(operation(self.last_tag));
        self.node.deliver(CLIENT, Message::Ask(request));
        self.take_sent_jobs()
    }

    /// Delivers a client request, asserts that exactly one job is sent, and returns that job.
    fn dispatch_request(&mut self, operation: fn(u64) -> PageOp) -> SentJob {
        let jobs = self.send_request(operation);
        assert_eq!(jobs.len(), 1, "{jobs:?}");
        jobs[0]
    }

    fn finish_job(&mut self, sent: SentJob, ended: AttemptOutcome) -> Vec<(NodeId, Message)> {
        self.node.deliver(sent.to, Message::Ended(sent.ticket, sent.attempt, ended));
        self.node.take_sent()
    }

    fn take_sent_jobs(&mut self) -> Vec<SentJob> {
        let sent = self.node.take_sent().into_iter();
        let jobs = sent.filter_map(|(to, message)| match message {
            Message::Job(ticket, attempt, job) => Some(SentJob { to, ticket, attempt, job }),
            _ => None,
        });
        jobs.collect()
    }

    /// Fires the retry timer and returns the job sent for the next attempt.
    fn fire_retry_timer(&mut self, ticket: Ticket) -> SentJob {
        self.node.fire(Timer::Retry(ticket));
        let jobs = self.take_sent_jobs();
        assert_eq!(jobs.len(), 1, "{jobs:?}");
        jobs[0]
    }

    /// Returns the number of milliseconds until `timer` fires, or `None` if it is not pending.
    fn millis_until(&self, timer: Timer) -> Option<u64> {
        let (_, due) = self.node.timers().iter().find(|(other, _)| *other == timer)?;
        Some(due.since(self.node.now()).as_nanos() / 1_000_000)
    }
}

/// Returns a policy that makes up to three attempts, retries both errors and busy responses, and
/// uses the token budget from gRPC's example.
fn retry_policy() -> Retry {
    Retry {
        attempts: 3,
        on: vec![Failure::Error, Failure::Busy],
        budget: Budget::Tokens { max: 10, ratio: Ratio::ppm(100_000) },
        ..Retry::default()
    }
}

/// Returns the replies sent to clients, formatted like `c1#1 failed`.
fn client_replies(sent: &[(NodeId, Message)]) -> Vec<String> {
    let replies = sent.iter().filter_map(|(_, message)| match message {
        Message::Tell(reply) => Some(format!("{reply:?}")),
        _ => None,
    });
    replies.collect()
}

#[test]
fn failed_get_is_retried_with_exponential_backoff() {
    let mut driver = ProxyDriver::balancer(Config { retry: retry_policy(), ..Config::default() });
    let first = driver.dispatch_request(GET);
    assert_eq!(client_replies(&driver.finish_job(first, AttemptOutcome::Error)), [""; 0]);
    let wait =
        driver.millis_until(Timer::Retry(first.ticket)).expect("a retry should be scheduled");
    assert!((40..=60).contains(&wait), "expected about 50 ms, got {wait} ms");
    let second = driver.fire_retry_timer(first.ticket);
    assert_ne!(second.to, first.to);
    driver.finish_job(second, AttemptOutcome::Error);
    let wait =
        driver.millis_until(Timer::Retry(first.ticket)).expect("a retry should be scheduled");
    assert!((80..=120).contains(&wait), "expected about 100 ms, got {wait} ms");
    let third = driver.fire_retry_timer(first.ticket);
    assert_eq!(
        client_replies(&driver.finish_job(third, AttemptOutcome::Error)),
        ["c1#1 failed"],
        "the limit is 3 attempts"
    );
}

#[test]
fn error_response_does_not_exclude_backend_by_default() {
    let mut driver = ProxyDriver::balancer(Config::default());
    let first = driver.dispatch_request(GET);
    assert_eq!(client_replies(&driver.finish_job(first, AttemptOutcome::Error)), ["c1#1 failed"]);
    let to: Vec<NodeId> = (0..3).map(|_| driver.dispatch_request(GET).to).collect();
    assert!(to.contains(&first.to), "the backend should still be selected");
}

#[test]
fn unresponsive_backend_is_excluded() {
    let mut driver = ProxyDriver::balancer(Config::default());
    let first = driver.dispatch_request(GET);
    driver.node.fire(Timer::Deadline(first.ticket));
    assert_eq!(client_replies(&driver.node.take_sent()), ["c1#1 failed"]);
    assert!((0..4).all(|_| driver.dispatch_request(GET).to != first.to));
}

#[test]
fn sole_backend_is_never_excluded() {
    let drain = vec![2, 3];
    let per_try_timeout = Some(Span::millis(100));
    let retry = Retry { per_try_timeout, ..Retry::default() };
    for (backends, next) in [(1, 1), (3, 0)] {
        let drain = if backends == 1 { Vec::new() } else { drain.clone() };
        let config = Config { retry: retry.clone(), drain, ..Config::default() };
        let mut driver = ProxyDriver::with_backends(config, 0, backends);
        let first = driver.dispatch_request(GET);
        driver.node.fire(Timer::Attempt(first.ticket, first.attempt));
        assert_eq!(driver.send_request(GET).len(), next, "with {backends} backends");
    }
}

#[test]
fn retry_waits_for_delay_from_busy_response() {
    let mut driver = ProxyDriver::balancer(Config { retry: retry_policy(), ..Config::default() });
    let first = driver.dispatch_request(GET);
    driver.finish_job(first, AttemptOutcome::Busy(Some(Span::millis(500))));
    assert_eq!(driver.millis_until(Timer::Retry(first.ticket)), Some(500));
}

#[test]
fn post_with_unknown_outcome_is_not_retried() {
    let per_try_timeout = Some(Span::millis(100));
    let retry = Retry { per_try_timeout, ..retry_policy() };
    let mut driver = ProxyDriver::balancer(Config { retry, ..Config::default() });
    let first = driver.dispatch_request(POST);
    driver.node.fire(Timer::Attempt(first.ticket, first.attempt));
    assert_eq!(client_replies(&driver.node.take_sent()), ["c1#1 unknown"]);
    // A POST that definitely failed is retried.
    let second = driver.dispatch_request(POST);
    assert_eq!(client_replies(&driver.finish_job(second, AttemptOutcome::Error)), [""; 0]);
    driver.fire_retry_timer(second.ticket);
}

#[test]
fn post_with_idempotency_key_retries_on_same_backend() {
    let per_try_timeout = Some(Span::millis(100));
    let retry = Retry { per_try_timeout, idempotency_keys: true, ..retry_policy() };
    let mut driver = ProxyDriver::balancer(Config { retry, max_fails: 0, ..Config::default() });
    let first = driver.dispatch_request(POST);
    driver.node.fire(Timer::Attempt(first.ticket, first.attempt));
    assert_eq!(driver.fire_retry_timer(first.ticket).to, first.to);
}

#[test]
fn exhausted_retry_budget_stops_retries() {
    let budget = Budget::Tokens { max: 4, ratio: Ratio::ppm(100_000) };
    let retry = Retry { budget, ..retry_policy() };
    let mut driver = ProxyDriver::balancer(Config { retry, max_fails: 0, ..Config::default() });
    let one = driver.dispatch_request(GET);
    assert_eq!(
        client_replies(&driver.finish_job(one, AttemptOutcome::Error)),
        [""; 0],
        "three of four tokens are left"
    );
    let other = driver.dispatch_request(GET);
    assert_eq!(
        client_replies(&driver.finish_job(other, AttemptOutcome::Error)),
        ["c1#2 failed"],
        "too few tokens are left"
    );
}

#[test]
fn non_retryable_error_does_not_consume_retry_budget() {
    let budget = Budget::Tokens { max: 4, ratio: Ratio::ppm(100_000) };
    let retry = Retry { budget, on: vec![Failure::Busy], ..retry_policy() };
    let mut driver = ProxyDriver::balancer(Config { retry, ..Config::default() });
    for _ in 0..4 {
        let one = driver.dispatch_request(GET);
        driver.finish_job(one, AttemptOutcome::Error);
    }
    let busy = driver.dispatch_request(GET);
    assert_eq!(
        client_replies(&driver.finish_job(busy, AttemptOutcome::Busy(None))),
        [""; 0],
        "the request should be retried"
    );
}

#[test]
fn hedged_request_returns_first_response() {
    let hedge = Some(Hedge { delay: Span::millis(100), attempts: 2 });
    let mut driver = ProxyDriver::balancer(Config { hedge, ..Config::default() });
    let first = driver.dispatch_request(GET);
    assert_eq!(driver.millis_until(Timer::Hedge(first.ticket)), Some(100));
    driver.node.fire(Timer::Hedge(first.ticket));
    let jobs = driver.take_sent_jobs();
    assert_ne!(jobs[0].to, first.to);
    let sent = driver.finish_job(jobs[0], AttemptOutcome::Done);
    assert_eq!(client_replies(&sent), ["c1#1 PageAnswer(1)"]);
    let cancellation = (first.to, Message::Cancel(first.ticket, first.attempt));
    assert!(sent.contains(&cancellation), "{sent:?}");
    assert_eq!(
        client_replies(&driver.finish_job(first, AttemptOutcome::Done)),
        [""; 0],
        "only one reply is sent"
    );
    // Requests with side effects are not hedged.
    let post = driver.dispatch_request(POST);
    assert_eq!(driver.millis_until(Timer::Hedge(post.ticket)), None);
}

#[test]
fn failed_hedge_starts_next_attempt_immediately() {
    let hedge = Some(Hedge { delay: Span::millis(100), attempts: 3 });
    let mut driver =
        ProxyDriver::balancer(Config { hedge, retry: retry_policy(), ..Config::default() });
    let first = driver.dispatch_request(GET);
    driver
        .node
        .deliver(first.to, Message::Ended(first.ticket, first.attempt, AttemptOutcome::Error));
    let second = driver.take_sent_jobs()[0];
    assert_ne!(second.to, first.to);
    driver
        .node
        .deliver(second.to, Message::Ended(second.ticket, second.attempt, AttemptOutcome::Error));
    let third = driver.take_sent_jobs()[0];
    assert_eq!(client_replies(&driver.finish_job(third, AttemptOutcome::Error)), ["c1#1 failed"]);
    assert_eq!(driver.millis_until(Timer::Retry(first.ticket)), None);
}

/// Returns a configuration whose breakers open for a second at the first failure.
fn with_breaker() -> Config {
    let breaker = Some(Breaker { volume: 1, sleep: Span::secs(1), ..Breaker::default() });
    Config { breaker, max_fails: 0, ..Config::default() }
}

#[test]
fn breaker_allows_another_trial_after_a_hedge_cancels_the_first() {
    let hedge = Some(Hedge { delay: Span::millis(100), attempts: 2 });
    let mut driver = ProxyDriver::with_backends(Config { hedge, ..with_breaker() }, 0, 2);
    let failed = driver.dispatch_request(POST);
    driver.finish_job(failed, AttemptOutcome::Error);
    driver.node.wait(Span::secs(1));
    let send_until_trial = |driver: &mut ProxyDriver| {
        (0..4).map(|_| driver.dispatch_request(GET)).find(|sent| sent.to == failed.to)
    };
    let trial = send_until_trial(&mut driver).expect("the breaker is half open");
    assert!(send_until_trial(&mut driver).is_none(), "the trial is in flight");
    driver.node.fire(Timer::Hedge(trial.ticket));
    let hedged = driver.take_sent_jobs()[0];
    driver.finish_job(hedged, AttemptOutcome::Done);
    assert!(send_until_trial(&mut driver).is_some(), "the trial was cancelled");
}

#[test]
fn open_breaker_holds_back_queued_requests() {
    let config = Config { policy: Policy::IpHash, max_conns: 1, ..with_breaker() };
    let mut driver = ProxyDriver::with_backends(config, 0, 1);
    let first = driver.dispatch_request(POST);
    assert_eq!(driver.send_request(POST).len(), 0, "the backend is full");
    let sent = driver.finish_job(first, AttemptOutcome::Error);
    assert!(!sent.iter().any(|(_, message)| matches!(message, Message::Job(..))), "{sent:?}");
}

#[test]
fn queued_request_goes_to_first_free_backend() {
    let mut driver = ProxyDriver::balancer(Config { max_conns: 1, ..Config::default() });
    let jobs: Vec<SentJob> = (0..3).map(|_| driver.dispatch_request(GET)).collect();
    assert_eq!(driver.send_request(GET).len(), 0, "all backends are full");
    let sent = driver.finish_job(jobs[2], AttemptOutcome::Done);
    let next = sent.iter().find(|(_, message)| matches!(message, Message::Job(..)));
    assert_eq!(next.map(|(to, _)| *to), Some(jobs[2].to));
}

#[test]
fn consecutive_errors_eject_backend_immediately() {
    let outliers = Some(Outliers { consecutive_5xx: 2, ..Outliers::default() });
    let mut driver = ProxyDriver::balancer(Config { outliers, ..Config::default() });
    let first = driver.dispatch_request(GET);
    driver.finish_job(first, AttemptOutcome::Error);
    let all: Vec<SentJob> = (0..3).map(|_| driver.dispatch_request(GET)).collect();
    let again = all.iter().find(|sent| sent.to == first.to).expect("one error should not eject it");
    driver.finish_job(*again, AttemptOutcome::Error);
    assert!((0..4).all(|_| driver.dispatch_request(GET).to != first.to));
}

#[test]
fn wait_for_ready_queues_request_while_no_backend_is_available() {
    let drain = vec![1, 2, 3];
    let mut driver = ProxyDriver::balancer(Config { drain: drain.clone(), ..Config::default() });
    assert_eq!(driver.send_request(GET).len(), 0);
    let mut driver =
        ProxyDriver::balancer(Config { drain, wait_for_ready: true, ..Config::default() });
    driver.last_tag += 1;
    let request = driver.node.request(GET(1));
    driver.node.deliver(CLIENT, Message::Ask(request));
    assert_eq!(client_replies(&driver.node.take_sent()), [""; 0]);
    assert_eq!(driver.millis_until(Timer::Retry(Ticket { boot: 0, number: 0 })), Some(50));
}

#[test]
fn routing_skips_drained_backends_and_honours_sticky_sessions() {
    let mut driver = ProxyDriver::balancer(Config { drain: vec![2], ..Config::default() });
    let to: Vec<NodeId> = (0..4).map(|_| driver.dispatch_request(GET).to).collect();
    assert_eq!(to, [1, 3, 1, 3].map(NodeId::node));
    let stick = Some(Stick { size: 8, expire: Span::secs(60) });
    let mut driver = ProxyDriver::balancer(Config { stick, ..Config::default() });
    let first = driver.dispatch_request(GET).to;
    assert!((0..5).all(|_| driver.dispatch_request(GET).to == first));
    driver.node.wait(Span::secs(61));
    assert_ne!(driver.dispatch_request(GET).to, first, "the sticky session should expire");
}

#[test]
fn queued_request_is_dispatched_or_times_out() {
    let queue_timeout = Span::millis(200);
    let drain = vec![2, 3];
    let config = Config { max_conns: 1, max_queue: 1, queue_timeout, drain, ..Config::default() };
    let mut driver = ProxyDriver::balancer(config);
    let first = driver.dispatch_request(GET);
    assert_eq!(driver.send_request(GET).len(), 0, "the request should be queued");
    let waiting = Ticket { boot: 0, number: 1 };
    assert_eq!(driver.millis_until(Timer::Queue(waiting)), Some(200));
    let sent = driver.finish_job(first, AttemptOutcome::Done);
    let jobs = sent.iter().filter_map(|(_, message)| match message {
        Message::Job(ticket, ..) => Some(*ticket),
        _ => None,
    });
    assert_eq!(jobs.collect::<Vec<_>>(), [waiting], "the queued request should be sent");
    assert_eq!(driver.send_request(GET).len(), 0);
    driver.node.fire(Timer::Queue(Ticket { boot: 0, number: 2 }));
    assert_eq!(client_replies(&driver.node.take_sent()), ["c1#3 failed"]);
}

#[test]
fn gateway_propagates_deadline_and_cancellation() {
    let mut gateway = ProxyDriver::new(Config { retry: retry_policy(), ..Config::default() }, 1);
    let balancer = NodeId::node(0);
    let (ticket, attempt) = (Ticket { boot: 0, number: 7 }, Attempt(2));
    let job = Job { operation: GET(9), left: Some(Span::millis(300)) };
    gateway.node.deliver(balancer, Message::Job(ticket, attempt, job));
    let first = gateway.take_sent_jobs()[0];
    assert_eq!(first.job.left, Some(Span::millis(300)));
    gateway.finish_job(first, AttemptOutcome::Error);
    gateway.node.wait(Span::millis(60));
    let second = gateway.fire_retry_timer(first.ticket);
    assert_eq!(second.job.left, Some(Span::millis(240)));
    gateway.node.deliver(balancer, Message::Cancel(ticket, attempt));
    let cancellation = (second.to, Message::Cancel(second.ticket, second.attempt));
    assert_eq!(gateway.node.take_sent(), [cancellation]);
    assert_eq!(gateway.millis_until(Timer::Deadline(first.ticket)), None);
}

#[test]
fn gateway_reports_unknown_outcome_for_timed_out_post() {
    let per_try_timeout = Some(Span::millis(100));
    let retry = Retry { per_try_timeout, ..retry_policy() };
    let mut gateway = ProxyDriver::new(Config { retry, ..Config::default() }, 1);
    let (balancer, ticket) = (NodeId::node(0), Ticket { boot: 0, number: 7 });
    let job = Job { operation: POST(9), left: None };
    gateway.node.deliver(balancer, Message::Job(ticket, Attempt(1), job));
    let sent = gateway.take_sent_jobs()[0];
    gateway.node.fire(Timer::Attempt(sent.ticket, sent.attempt));
    let unknown = (balancer, Message::Ended(ticket, Attempt(1), AttemptOutcome::Unknown));
    assert!(gateway.node.take_sent().contains(&unknown));
}
