//! Step-by-step tests of request handling: retries, hedging, retry budgets, queues and deadlines.
//! Each test drives one balancer or gateway and simulates its clients and backends.

use squall::Harness;
use squall::engine::scenario::tables::Nodes;
use squall::prelude::*;
use squall_protocols::balancing::{
    Attempt, Balancing, Budget, Config, Ended, Failure, Hedge, Job, Message, Outliers, PageOp,
    Retry, Stick, Ticket, Timer,
};
use std::collections::BTreeMap;

/// Drives a single balancer or gateway in isolation.
struct Desk {
    node: Harness<Balancing>,
    tag: u64,
}

/// A job message that the proxy sent to a backend.
#[derive(Clone, Copy, Debug)]
struct Sent {
    to: NodeId,
    ticket: Ticket,
    attempt: Attempt,
    job: Job,
}

const CLIENT: NodeId = NodeId::client(0);
const GET: fn(u64) -> PageOp = |tag| PageOp::Get { key: 1, tag };
const POST: fn(u64) -> PageOp = |tag| PageOp::Post { key: 1, tag };

impl Desk {
    /// Creates a driver for a cluster with three backends. The node under test is the balancer if
    /// `gateways` is 0, and otherwise the first gateway.
    fn new(config: Config, gateways: u32) -> Desk {
        Desk::with(config, gateways, 3)
    }

    fn with(config: Config, gateways: u32, backends: u32) -> Desk {
        let kinds = [("balancer", 1), ("gateway", gateways), ("backend", backends)];
        let kinds: BTreeMap<String, u32> =
            kinds.into_iter().map(|(kind, count)| (kind.to_string(), count)).collect();
        let own = NodeId::node(gateways.min(1));
        Desk { node: Harness::new(config, Nodes::Kinds(kinds), own, 1), tag: 0 }
    }

    fn balancer(config: Config) -> Desk {
        Desk::new(config, 0)
    }

    /// Delivers a client request and returns the jobs sent to backends.
    fn ask(&mut self, operation: fn(u64) -> PageOp) -> Vec<Sent> {
        self.tag += 1;
        let request = self.node.request(operation(self.tag));
        self.node.deliver(CLIENT, Message::Ask(request));
        self.jobs()
    }

    /// Delivers a client request, asserts that exactly one job is sent, and returns that job.
    fn ask_one(&mut self, operation: fn(u64) -> PageOp) -> Sent {
        let jobs = self.ask(operation);
        assert_eq!(jobs.len(), 1, "{jobs:?}");
        jobs[0]
    }

    fn end(&mut self, sent: Sent, ended: Ended) -> Vec<(NodeId, Message)> {
        self.node.deliver(sent.to, Message::Ended(sent.ticket, sent.attempt, ended));
        self.node.sent()
    }

    fn jobs(&mut self) -> Vec<Sent> {
        let sent = self.node.sent().into_iter();
        let jobs = sent.filter_map(|(to, message)| match message {
            Message::Job(ticket, attempt, job) => Some(Sent { to, ticket, attempt, job }),
            _ => None,
        });
        jobs.collect()
    }

    /// Fires the retry timer and returns the job sent for the next attempt.
    fn retry(&mut self, ticket: Ticket) -> Sent {
        self.node.fire(Timer::Retry(ticket));
        let jobs = self.jobs();
        assert_eq!(jobs.len(), 1, "{jobs:?}");
        jobs[0]
    }

    /// Returns the number of milliseconds until `timer` fires, or `None` if it is not pending.
    fn due(&self, timer: Timer) -> Option<u64> {
        let (_, due) = self.node.timers().iter().find(|(other, _)| *other == timer)?;
        Some(due.since(self.node.now()).as_nanos() / 1_000_000)
    }
}

/// Returns a policy that makes up to three attempts, retries both errors and busy responses, and
/// uses the token budget from gRPC's example.
fn retries() -> Retry {
    Retry {
        attempts: 3,
        on: vec![Failure::Error, Failure::Busy],
        budget: Budget::Tokens { max: 10, ratio: Ratio::ppm(100_000) },
        ..Retry::default()
    }
}

/// Returns the replies sent to clients, formatted like `c1#1 failed`.
fn told(sent: &[(NodeId, Message)]) -> Vec<String> {
    let told = sent.iter().filter_map(|(_, message)| match message {
        Message::Tell(reply) => Some(format!("{reply:?}")),
        _ => None,
    });
    told.collect()
}

#[test]
fn a_get_that_failed_is_tried_elsewhere_after_waits_that_double() {
    let mut desk = Desk::balancer(Config { retry: retries(), ..Config::default() });
    let first = desk.ask_one(GET);
    assert_eq!(told(&desk.end(first, Ended::Error)), [""; 0]);
    let wait = desk.due(Timer::Retry(first.ticket)).expect("a retry should be scheduled");
    assert!((40..=60).contains(&wait), "expected about 50 ms, got {wait} ms");
    let second = desk.retry(first.ticket);
    assert_ne!(second.to, first.to);
    desk.end(second, Ended::Error);
    let wait = desk.due(Timer::Retry(first.ticket)).expect("a retry should be scheduled");
    assert!((80..=120).contains(&wait), "expected about 100 ms, got {wait} ms");
    let third = desk.retry(first.ticket);
    assert_eq!(told(&desk.end(third, Ended::Error)), ["c1#1 failed"], "the limit is 3 attempts");
}

#[test]
fn by_default_an_error_is_passed_on_and_no_failure() {
    let mut desk = Desk::balancer(Config::default());
    let first = desk.ask_one(GET);
    assert_eq!(told(&desk.end(first, Ended::Error)), ["c1#1 failed"]);
    let to: Vec<NodeId> = (0..3).map(|_| desk.ask_one(GET).to).collect();
    assert!(to.contains(&first.to), "the backend should still be selected");
}

#[test]
fn a_backend_that_does_not_answer_is_excluded() {
    let mut desk = Desk::balancer(Config::default());
    let first = desk.ask_one(GET);
    desk.node.fire(Timer::Deadline(first.ticket));
    assert_eq!(told(&desk.node.sent()), ["c1#1 failed"]);
    assert!((0..4).all(|_| desk.ask_one(GET).to != first.to));
}

#[test]
fn an_only_backend_is_never_excluded() {
    let drain = vec![2, 3];
    let per_try_timeout = Some(Span::millis(100));
    let retry = Retry { per_try_timeout, ..Retry::default() };
    for (backends, next) in [(1, 1), (3, 0)] {
        let drain = if backends == 1 { Vec::new() } else { drain.clone() };
        let config = Config { retry: retry.clone(), drain, ..Config::default() };
        let mut desk = Desk::with(config, 0, backends);
        let first = desk.ask_one(GET);
        desk.node.fire(Timer::Attempt(first.ticket, first.attempt));
        assert_eq!(desk.ask(GET).len(), next, "with {backends} backends");
    }
}

#[test]
fn a_backend_that_is_too_busy_says_when_to_come_back() {
    let mut desk = Desk::balancer(Config { retry: retries(), ..Config::default() });
    let first = desk.ask_one(GET);
    desk.end(first, Ended::Busy(Some(Span::millis(500))));
    assert_eq!(desk.due(Timer::Retry(first.ticket)), Some(500));
}

#[test]
fn a_post_that_may_have_been_done_is_not_sent_again() {
    let per_try_timeout = Some(Span::millis(100));
    let retry = Retry { per_try_timeout, ..retries() };
    let mut desk = Desk::balancer(Config { retry, ..Config::default() });
    let first = desk.ask_one(POST);
    desk.node.fire(Timer::Attempt(first.ticket, first.attempt));
    assert_eq!(told(&desk.node.sent()), ["c1#1 unknown"]);
    // A POST that definitely failed is retried.
    let second = desk.ask_one(POST);
    assert_eq!(told(&desk.end(second, Ended::Error)), [""; 0]);
    desk.retry(second.ticket);
}

#[test]
fn a_post_with_a_key_goes_back_to_the_backend_that_may_know_it() {
    let per_try_timeout = Some(Span::millis(100));
    let retry = Retry { per_try_timeout, idempotency_keys: true, ..retries() };
    let mut desk = Desk::balancer(Config { retry, max_fails: 0, ..Config::default() });
    let first = desk.ask_one(POST);
    desk.node.fire(Timer::Attempt(first.ticket, first.attempt));
    assert_eq!(desk.retry(first.ticket).to, first.to);
}

#[test]
fn when_much_fails_nothing_is_tried_again() {
    let budget = Budget::Tokens { max: 4, ratio: Ratio::ppm(100_000) };
    let retry = Retry { budget, ..retries() };
    let mut desk = Desk::balancer(Config { retry, max_fails: 0, ..Config::default() });
    let one = desk.ask_one(GET);
    assert_eq!(told(&desk.end(one, Ended::Error)), [""; 0], "three of four tokens are left");
    let other = desk.ask_one(GET);
    assert_eq!(told(&desk.end(other, Ended::Error)), ["c1#2 failed"], "too few tokens are left");
}

#[test]
fn an_error_that_is_passed_on_costs_no_token() {
    let budget = Budget::Tokens { max: 4, ratio: Ratio::ppm(100_000) };
    let retry = Retry { budget, on: vec![Failure::Busy], ..retries() };
    let mut desk = Desk::balancer(Config { retry, ..Config::default() });
    for _ in 0..4 {
        let one = desk.ask_one(GET);
        desk.end(one, Ended::Error);
    }
    let busy = desk.ask_one(GET);
    assert_eq!(told(&desk.end(busy, Ended::Busy(None))), [""; 0], "the request should be retried");
}

#[test]
fn a_hedge_asks_another_backend_and_the_first_answer_wins() {
    let hedge = Some(Hedge { delay: Span::millis(100), attempts: 2 });
    let mut desk = Desk::balancer(Config { hedge, ..Config::default() });
    let first = desk.ask_one(GET);
    assert_eq!(desk.due(Timer::Hedge(first.ticket)), Some(100));
    desk.node.fire(Timer::Hedge(first.ticket));
    let jobs = desk.jobs();
    assert_ne!(jobs[0].to, first.to);
    let sent = desk.end(jobs[0], Ended::Done);
    assert_eq!(told(&sent), ["c1#1 PageAnswer(1)"]);
    let called_off = (first.to, Message::Cancel(first.ticket, first.attempt));
    assert!(sent.contains(&called_off), "{sent:?}");
    assert_eq!(told(&desk.end(first, Ended::Done)), [""; 0], "only one reply is sent");
    // Requests with side effects are not hedged.
    let post = desk.ask_one(POST);
    assert_eq!(desk.due(Timer::Hedge(post.ticket)), None);
}

#[test]
fn when_a_hedge_fails_the_next_begins_at_once_and_nothing_is_retried() {
    let hedge = Some(Hedge { delay: Span::millis(100), attempts: 3 });
    let mut desk = Desk::balancer(Config { hedge, retry: retries(), ..Config::default() });
    let first = desk.ask_one(GET);
    desk.node.deliver(first.to, Message::Ended(first.ticket, first.attempt, Ended::Error));
    let second = desk.jobs()[0];
    assert_ne!(second.to, first.to);
    desk.node.deliver(second.to, Message::Ended(second.ticket, second.attempt, Ended::Error));
    let third = desk.jobs()[0];
    assert_eq!(told(&desk.end(third, Ended::Error)), ["c1#1 failed"]);
    assert_eq!(desk.due(Timer::Retry(first.ticket)), None);
}

#[test]
fn a_full_backend_is_passed_over_and_the_first_with_room_serves_the_queue() {
    let mut desk = Desk::balancer(Config { max_conns: 1, ..Config::default() });
    let jobs: Vec<Sent> = (0..3).map(|_| desk.ask_one(GET)).collect();
    assert_eq!(desk.ask(GET).len(), 0, "all backends are full");
    let sent = desk.end(jobs[2], Ended::Done);
    let next = sent.iter().find(|(_, message)| matches!(message, Message::Job(..)));
    assert_eq!(next.map(|(to, _)| *to), Some(jobs[2].to));
}

#[test]
fn a_backend_is_ejected_at_once_after_errors_in_a_row() {
    let outliers = Some(Outliers { consecutive_5xx: 2, ..Outliers::default() });
    let mut desk = Desk::balancer(Config { outliers, ..Config::default() });
    let first = desk.ask_one(GET);
    desk.end(first, Ended::Error);
    let all: Vec<Sent> = (0..3).map(|_| desk.ask_one(GET)).collect();
    let again = all.iter().find(|sent| sent.to == first.to).expect("one error should not eject it");
    desk.end(*again, Ended::Error);
    assert!((0..4).all(|_| desk.ask_one(GET).to != first.to));
}

#[test]
fn a_request_waits_for_a_backend_if_it_is_told_to() {
    let drain = vec![1, 2, 3];
    let mut desk = Desk::balancer(Config { drain: drain.clone(), ..Config::default() });
    assert_eq!(desk.ask(GET).len(), 0);
    let mut desk = Desk::balancer(Config { drain, wait_for_ready: true, ..Config::default() });
    desk.tag += 1;
    let request = desk.node.request(GET(1));
    desk.node.deliver(CLIENT, Message::Ask(request));
    assert_eq!(told(&desk.node.sent()), [""; 0]);
    assert_eq!(desk.due(Timer::Retry(Ticket { boot: 0, number: 0 })), Some(50));
}

#[test]
fn a_drained_backend_is_given_nothing_and_a_client_stays_with_its_own() {
    let mut desk = Desk::balancer(Config { drain: vec![2], ..Config::default() });
    let to: Vec<NodeId> = (0..4).map(|_| desk.ask_one(GET).to).collect();
    assert_eq!(to, [1, 3, 1, 3].map(NodeId::node));
    let stick = Some(Stick { size: 8, expire: Span::secs(60) });
    let mut desk = Desk::balancer(Config { stick, ..Config::default() });
    let first = desk.ask_one(GET).to;
    assert!((0..5).all(|_| desk.ask_one(GET).to == first));
    desk.node.wait(Span::secs(61));
    assert_ne!(desk.ask_one(GET).to, first, "the sticky session should expire");
}

#[test]
fn what_a_backend_may_not_be_given_yet_waits_but_not_for_ever() {
    let queue_timeout = Span::millis(200);
    let drain = vec![2, 3];
    let config = Config { max_conns: 1, max_queue: 1, queue_timeout, drain, ..Config::default() };
    let mut desk = Desk::balancer(config);
    let first = desk.ask_one(GET);
    assert_eq!(desk.ask(GET).len(), 0, "the request should be queued");
    let waiting = Ticket { boot: 0, number: 1 };
    assert_eq!(desk.due(Timer::Queue(waiting)), Some(200));
    let sent = desk.end(first, Ended::Done);
    let jobs = sent.iter().filter_map(|(_, message)| match message {
        Message::Job(ticket, ..) => Some(*ticket),
        _ => None,
    });
    assert_eq!(jobs.collect::<Vec<_>>(), [waiting], "the queued request should be sent");
    assert_eq!(desk.ask(GET).len(), 0);
    desk.node.fire(Timer::Queue(Ticket { boot: 0, number: 2 }));
    assert_eq!(told(&desk.node.sent()), ["c1#3 failed"]);
}

#[test]
fn a_gateway_passes_on_what_is_left_of_a_deadline_and_what_is_called_off() {
    let mut gateway = Desk::new(Config { retry: retries(), ..Config::default() }, 1);
    let balancer = NodeId::node(0);
    let (ticket, attempt) = (Ticket { boot: 0, number: 7 }, Attempt(2));
    let job = Job { operation: GET(9), left: Some(Span::millis(300)) };
    gateway.node.deliver(balancer, Message::Job(ticket, attempt, job));
    let first = gateway.jobs()[0];
    assert_eq!(first.job.left, Some(Span::millis(300)));
    gateway.end(first, Ended::Error);
    gateway.node.wait(Span::millis(60));
    let second = gateway.retry(first.ticket);
    assert_eq!(second.job.left, Some(Span::millis(240)));
    gateway.node.deliver(balancer, Message::Cancel(ticket, attempt));
    let called_off = (second.to, Message::Cancel(second.ticket, second.attempt));
    assert_eq!(gateway.node.sent(), [called_off]);
    assert_eq!(gateway.due(Timer::Deadline(first.ticket)), None);
}

#[test]
fn a_gateway_does_not_say_undone_of_what_may_have_been_done() {
    let per_try_timeout = Some(Span::millis(100));
    let retry = Retry { per_try_timeout, ..retries() };
    let mut gateway = Desk::new(Config { retry, ..Config::default() }, 1);
    let (balancer, ticket) = (NodeId::node(0), Ticket { boot: 0, number: 7 });
    let job = Job { operation: POST(9), left: None };
    gateway.node.deliver(balancer, Message::Job(ticket, Attempt(1), job));
    let sent = gateway.jobs()[0];
    gateway.node.fire(Timer::Attempt(sent.ticket, sent.attempt));
    let unknown = (balancer, Message::Ended(ticket, Attempt(1), Ended::Unknown));
    assert!(gateway.node.sent().contains(&unknown));
}
