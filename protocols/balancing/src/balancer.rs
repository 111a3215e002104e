//! A load balancer: accepts requests, chooses backends and retries failed attempts when that is
//! safe.
//!
//! Invariant: every accepted request is still pending, was cancelled, or got exactly one response.

use super::breaker::Breaker;
use super::budget::RetryTokens;
use super::caller::Caller;
use super::config::{Bug, Config, Failure, Policy};
use super::discovery::DiscoveryState;
use super::message::{Attempt, AttemptOutcome, Job, Message, Ticket, Timer};
use super::pages::PageOp;
use super::policy::{BackendPicker, Candidate, RequestInfo, load_bound};
use super::stick_table::StickTable;
use super::upstream::{InFlightAttempt, Upstream};
use super::{BACKEND, GATEWAY};
use squall::prelude::*;
use std::collections::{BTreeMap, VecDeque};

type Cx<'a, 'b> = &'a mut Context<'b, Balancer>;

/// A load balancer that forwards requests to backends, or to gateways (the next tier of balancers).
#[derive(Debug)]
pub struct Balancer {
    pub(super) config: Config,
    boot: u32,
    accepted: u64,
    responded: u64,
    /// Number of requests that the previous tier cancelled.
    cancelled: u64,
    chooser: BackendPicker,
    pub(super) upstreams: Vec<Upstream>,
    calls: BTreeMap<Ticket, PendingRequest>,
    /// Requests waiting for any backend to have free capacity.
    waiting: VecDeque<Ticket>,
    tokens: RetryTokens,
    sticks: StickTable,
    /// The breaker shared by all backends under `Bug::OneBreaker`.
    pub(super) shared_breaker: Option<Breaker>,
    pub(super) probes: u64,
    /// Service discovery state, if the backend list comes from registries.
    pub(super) listing: Option<DiscoveryState>,
    /// For monitors: the shard backend that owns a request refused by the last handler.
    pub(super) refused: Option<usize>,
    /// For monitors: the backend chosen last, its load, and its load bound.
    pub(super) loaded: Option<(usize, u32, u32)>,
    /// For monitors: the tag of a post that the last handler decided to retry, although an earlier
    /// attempt may have taken effect.
    pub(super) retried_post: Option<u64>,
    /// For the view: how often no backend was available for a request.
    refusals: u64,
    /// For monitors: a backend that the last handler sent a request to despite being out of
    /// rotation.
    pub(super) misplaced: Option<usize>,
    /// For monitors: a backend whose shutdown failed a request in the last handler, and the
    /// attempt's outcome.
    pub(super) lost: Option<(usize, AttemptOutcome)>,
}

/// A request that the balancer has accepted but not yet responded to.
#[derive(Debug)]
struct PendingRequest {
    caller: Caller,
    operation: PageOp,
    deadline: LocalTime,
    attempts: u32,
    in_flight: Vec<InFlightAttempt>,
    /// The backends that the request has already been sent to.
    tried: Vec<usize>,
    queued: Option<Queue>,
    /// Whether the request has definitely had no effect so far.
    had_no_effect: bool,
}

/// The queue that a request is waiting in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Queue {
    /// The queue of one specific backend.
    Backend(usize),
    /// The shared queue, served by the first backend with free capacity.
    Any,
}

/// The routing decision for a request.
enum Route {
    Backend(usize),
    Queue(Queue),
}

/// Details of a failed attempt that determine whether to retry.
#[derive(Clone, Copy, Debug)]
struct AttemptFailure {
    /// Whether the attempt definitely had no effect.
    had_no_effect: bool,
    /// Whether this kind of failure is retryable.
    retryable: bool,
    /// The retry delay that the backend requested.
    pushback: Option<Span>,
}

impl Balancer {
    pub(super) fn new(config: &Config, boot: &Boot) -> Balancer {
        let gateways = boot.members(GATEWAY);
        let is_last_tier = boot.kind() == GATEWAY || gateways.is_empty();
        let next = if is_last_tier { BACKEND } else { GATEWAY };
        let nodes = boot.members(next);
        let names: Vec<String> =
            (1..=nodes.len()).map(|number| format!("{next}{number}")).collect();
        let weight = |index: usize| {
            let drained = config.drain.contains(&(index as u32 + 1));
            if drained { 0 } else { config.weights.get(index).copied().unwrap_or(1) }
        };
        let weights: Vec<u32> = (0..nodes.len()).map(weight).collect();
        let (mut upstream_config, mut shared_breaker) = (config.clone(), None);
        if config.bug == Bug::OneBreaker {
            shared_breaker = upstream_config.breaker.take().map(Breaker::new);
        }
        let only = nodes.len() == 1;
        let mut upstreams: Vec<Upstream> = nodes
            .iter()
            .zip(&weights)
            .map(|(node, weight)| Upstream::new(*node, *weight, only, &upstream_config))
            .collect();
        let listing = (is_last_tier && config.discovery.is_some()).then(DiscoveryState::default);
        if listing.is_some() && boot.restarts > 0 {
            upstreams.iter_mut().for_each(|upstream| upstream.set_listed(false, false));
        }
        Balancer {
            boot: boot.restarts,
            accepted: 0,
            responded: 0,
            cancelled: 0,
            chooser: BackendPicker::new(config, &names, &weights),
            upstreams,
            calls: BTreeMap::new(),
            waiting: VecDeque::new(),
            tokens: RetryTokens::new(config.retry.budget),
            sticks: StickTable::default(),
            shared_breaker,
            probes: 0,
            listing,
            refused: None,
            loaded: None,
            retried_post: None,
            refusals: 0,
            misplaced: None,
            lost: None,
            config: config.clone(),
        }
    }

    /// Returns the current state of every backend, as input to the balancing policy.
    pub(super) fn candidates(&self, now: LocalTime) -> Vec<Candidate> {
        let breaker_allows =
            self.shared_breaker.as_ref().is_none_or(|breaker| breaker.allows_request(now, false));
        let panic = self.is_in_panic_mode(now);
        let candidate = |upstream: &Upstream| {
            let candidate = upstream.candidate(&self.config, now, panic);
            Candidate { usable: candidate.usable && breaker_allows, ..candidate }
        };
        self.upstreams.iter().map(candidate).collect()
    }

    /// Returns true if so few backends are healthy that sending them all traffic would overload
    /// them (Envoy's panic mode).
    fn is_in_panic_mode(&self, now: LocalTime) -> bool {
        let threshold = u64::from(self.config.panic_threshold.as_ppm());
        if threshold == 0 {
            return false;
        }
        let present = || {
            self.upstreams.iter().filter(|upstream| upstream.is_present() && !upstream.is_drained())
        };
        let healthy =
            present().filter(|upstream| upstream.is_healthy(&self.config, now)).count() as u64;
        healthy * 1_000_000 < present().count() as u64 * threshold
    }

    /// Accepts and routes a new request. `time_left` is the caller's remaining deadline, if
    /// propagated.
    fn accept_request(
        &mut self,
        cx: Cx<'_, '_>,
        caller: Caller,
        operation: PageOp,
        time_left: Option<Span>,
    ) {
        let ticket = Ticket { boot: self.boot, number: self.accepted };
        self.accepted += 1;
        cx.count("requests", 1);
        let time = time_left.map_or(self.config.deadline, |left| left.min(self.config.deadline));
        cx.set_timer(Timer::Deadline(ticket), time);
        let call = PendingRequest {
            caller,
            operation,
            deadline: cx.now() + time,
            attempts: 0,
            in_flight: Vec::new(),
            tried: Vec::new(),
            queued: None,
            had_no_effect: true,
        };
        self.calls.insert(ticket, call);
        self.route_request(cx, ticket);
    }

    /// Sends a request to a backend, or queues the request until a backend is free.
    fn route_request(&mut self, cx: Cx<'_, '_>, ticket: Ticket) {
        match self.choose_route(cx, ticket) {
            None => self.on_no_backend(cx, ticket),
            Some(Route::Backend(backend)) => self.start_attempt(cx, ticket, backend),
            Some(Route::Queue(queue)) => self.enqueue(cx, ticket, queue),
        }
    }

    fn choose_route(&mut self, cx: Cx<'_, '_>, ticket: Ticket) -> Option<Route> {
        let now = cx.now();
        let mut candidates = self.candidates(now);
        let call = self.calls.get(&ticket)?;
        let (operation, client) = (call.operation, call.caller.client_id());
        if self.must_reuse_backend(call)
            && let Some(first) =
                call.tried.first().copied().or_else(|| self.backend_for_idempotency_key(call))
        {
            return candidates[first].usable.then(|| self.route_to(first));
        }
        // Skip backends that were already tried while an untried one remains (Nginx's `tried`).
        let untried = (0..candidates.len())
            .any(|index| candidates[index].usable && !call.tried.contains(&index));
        if untried && self.config.policy != Policy::Shard {
            call.tried.iter().for_each(|index| candidates[*index].usable = false);
        }
        if let Some(stick) = self.config.stick
            && let Some(backend) = self.sticks.get(stick, client, now)
            && candidates[backend].usable
        {
            self.sticks.insert(stick, client, backend, now);
            return Some(self.route_to(backend));
        }
        // Hashing policies need one specific backend. The other policies skip backends that are
        // full.
        let hashes =
            matches!(self.config.policy, Policy::IpHash | Policy::ConsistentHash | Policy::Shard);
        let any_usable = candidates.iter().any(|candidate| candidate.usable);
        if !hashes {
            for (candidate, upstream) in candidates.iter_mut().zip(&self.upstreams) {
                candidate.usable &= !upstream.is_full(self.config.max_conns);
            }
        }
        let request = RequestInfo { key: operation.key(), client };
        let Some(chosen) = self.chooser.choose(&candidates, request, cx.random()) else {
            if self.config.policy == Policy::Shard {
                self.refused = Some(operation.key() as usize % candidates.len().max(1));
            }
            return (any_usable && !hashes).then_some(Route::Queue(Queue::Any));
        };
        if self.config.policy == Policy::ConsistentHash {
            let max_load = load_bound(self.config.hash_balance_factor, &candidates);
            self.loaded = max_load.map(|max_load| (chosen, candidates[chosen].load + 1, max_load));
        }
        if let Some(stick) = self.config.stick {
            self.sticks.insert(stick, client, chosen, now);
        }
        Some(self.route_to(chosen))
    }

    /// Routes to `backend`, or to its queue if the backend is full.
    fn route_to(&self, backend: usize) -> Route {
        if self.upstreams[backend].is_full(self.config.max_conns) {
            Route::Queue(Queue::Backend(backend))
        } else {
            Route::Backend(backend)
        }
    }

    /// Returns the backend that a gateway uses for a post with an idempotency key, chosen by the
    /// post's tag.
    ///
    /// Only the backend that executed a post can deduplicate it, and a gateway does not remember
    /// that backend when a balancer resends the post. Sharding already fixes the backend.
    fn backend_for_idempotency_key(&self, call: &PendingRequest) -> Option<usize> {
        if matches!(call.caller, Caller::Client(..)) || self.config.policy == Policy::Shard {
            return None;
        }
        let undrained: Vec<usize> = (0..self.upstreams.len())
            .filter(|index| !self.upstreams[*index].is_drained())
            .collect();
        let index = call.operation.tag().checked_rem(undrained.len() as u64)?;
        undrained.get(index as usize).copied()
    }

    /// Returns true if retries must go to the same backend, so that it can deduplicate the request.
    fn must_reuse_backend(&self, call: &PendingRequest) -> bool {
        self.config.retry.idempotency_keys && !call.operation.is_idempotent()
    }

    /// Fails a request for which no backend is available, or retries it later with
    /// `wait_for_ready`.
    fn on_no_backend(&mut self, cx: Cx<'_, '_>, ticket: Ticket) {
        let Some(call) = self.calls.get(&ticket) else { return };
        if !call.in_flight.is_empty() {
            return;
        }
        self.refusals += 1;
        cx.count("refused", 1);
        cx.mark("nobody-left");
        if self.config.wait_for_ready {
            cx.set_timer(Timer::Retry(ticket), self.config.retry.backoff.low);
        } else {
            self.respond(cx, ticket, false);
        }
    }

    /// Queues a request until a backend has free capacity.
    fn enqueue(&mut self, cx: Cx<'_, '_>, ticket: Ticket, queue: Queue) {
        let max_queue = self.config.max_queue as usize;
        let waiting = match queue {
            Queue::Any => &mut self.waiting,
            Queue::Backend(backend) => {
                let waiting = &mut self.upstreams[backend].waiting;
                if max_queue > 0 && waiting.len() >= max_queue {
                    return self.on_queue_full(cx, ticket);
                }
                waiting
            }
        };
        waiting.push_back(ticket);
        let call = self.calls.get_mut(&ticket).expect("what is placed waits here");
        call.queued = Some(queue);
        cx.set_timer(Timer::Queue(ticket), self.config.queue_timeout);
    }

    /// Fails a request whose backend queue is full, unless another attempt is in flight.
    fn on_queue_full(&mut self, cx: Cx<'_, '_>, ticket: Ticket) {
        if self.calls.get(&ticket).is_some_and(|call| call.in_flight.is_empty()) {
            self.respond(cx, ticket, false);
        }
    }

    /// Removes a request from its queue and cancels its queue timeout.
    fn dequeue(&mut self, cx: Cx<'_, '_>, ticket: Ticket, queue: Queue) {
        cx.cancel_timer(Timer::Queue(ticket));
        let waiting = match queue {
            Queue::Any => &mut self.waiting,
            Queue::Backend(backend) => &mut self.upstreams[backend].waiting,
        };
        waiting.retain(|waiting| *waiting != ticket);
    }

    /// Sends waiting requests to `backend` while it has capacity, oldest first, from its own queue
    /// and the shared queue.
    pub(super) fn dispatch_queued(&mut self, cx: Cx<'_, '_>, backend: usize) {
        while let Some(ticket) = self.next_waiting(cx.now(), backend) {
            let call = self.calls.get_mut(&ticket).expect("what waits here is known");
            if let Some(queue) = call.queued.take() {
                self.dequeue(cx, ticket, queue);
            }
            self.start_attempt(cx, ticket, backend);
        }
    }

    fn next_waiting(&self, now: LocalTime, backend: usize) -> Option<Ticket> {
        let upstream = &self.upstreams[backend];
        if upstream.is_full(self.config.max_conns)
            || !upstream.breaker_allows_request(&self.config, now)
        {
            return None;
        }
        let own = upstream.waiting.front().copied();
        let any = self.waiting.front().copied();
        if any.is_none() || !self.candidates(now)[backend].usable {
            return own;
        }
        own.into_iter().chain(any).min()
    }

    /// Starts an attempt by sending the request to `backend`.
    fn start_attempt(&mut self, cx: Cx<'_, '_>, ticket: Ticket, backend: usize) {
        let now = cx.now();
        let trial = self.breaker_mut(backend).and_then(|breaker| breaker.record_start(now));
        let config = &self.config;
        let call = self.calls.get_mut(&ticket).expect("what is begun waits here");
        call.attempts += 1;
        call.tried.push(backend);
        let attempt = Attempt(call.attempts);
        call.in_flight.push(InFlightAttempt { attempt, backend, trial });
        cx.count("attempts", 1);
        if attempt.0 > 1 {
            cx.count("retries", 1);
        }
        let operation = call.operation;
        let left = config.deadline_propagation.then(|| call.deadline.since(now));
        let upstream = &mut self.upstreams[backend];
        if config.redispatch
            && config.panic_threshold == Ratio::ZERO
            && upstream.is_out_of_rotation()
        {
            self.misplaced = Some(backend);
        }
        upstream.record_start(config, now);
        cx.send(upstream.node, Message::Job(ticket, attempt, Job { operation, left }));
        if let Some(timeout) = config.retry.per_try_timeout {
            cx.set_timer(Timer::Attempt(ticket, attempt), timeout);
        }
        if let Some(hedge) = config.hedge
            && operation.is_idempotent()
            && attempt.0 < hedge.attempts
        {
            cx.set_timer(Timer::Hedge(ticket), hedge.delay);
        }
    }

    /// Returns the breaker that guards `backend`, if any.
    fn breaker_mut(&mut self, backend: usize) -> Option<&mut Breaker> {
        self.shared_breaker.as_mut().or(self.upstreams[backend].breaker.as_mut())
    }

    /// Handles the end of an attempt. `outcome` is `None` if the attempt timed out.
    fn on_attempt_end(
        &mut self,
        cx: Cx<'_, '_>,
        ticket: Ticket,
        attempt: Attempt,
        outcome: Option<AttemptOutcome>,
    ) {
        let Some(call) = self.calls.get_mut(&ticket) else { return };
        let in_flight = &mut call.in_flight;
        let Some(at) = in_flight.iter().position(|entry| entry.attempt == attempt) else { return };
        let backend = in_flight.remove(at).backend;
        cx.cancel_timer(Timer::Attempt(ticket, attempt));
        if outcome.is_none() {
            self.cancel_attempt(cx, ticket, attempt, backend);
        }
        self.record_outcome(cx, backend, outcome);
        let pushback = match outcome {
            Some(AttemptOutcome::Busy(pushback)) => pushback,
            _ => None,
        };
        let had_no_effect = matches!(
            outcome,
            Some(
                AttemptOutcome::Busy(_)
                    | AttemptOutcome::Late
                    | AttemptOutcome::Error
                    | AttemptOutcome::Refused
            )
        );
        if outcome == Some(AttemptOutcome::Done) {
            self.respond(cx, ticket, true);
        } else {
            let retryable = self.is_retryable(outcome);
            self.retry_or_fail(cx, ticket, AttemptFailure { had_no_effect, retryable, pushback });
        }
        if let Some(outcome @ (AttemptOutcome::Refused | AttemptOutcome::Unknown)) = outcome
            && !self.calls.contains_key(&ticket)
        {
            self.lost = Some((backend, outcome));
        }
        self.eject_on_consecutive_errors(cx, backend);
        self.dispatch_queued(cx, backend);
    }

    /// Returns true if `retry.on` allows a retry after this outcome.
    fn is_retryable(&self, outcome: Option<AttemptOutcome>) -> bool {
        let on = |failure| self.config.retry.on.contains(&failure);
        match outcome {
            Some(AttemptOutcome::Done) => false,
            Some(AttemptOutcome::Busy(_) | AttemptOutcome::Late) => on(Failure::Busy),
            Some(AttemptOutcome::Error) => on(Failure::Error),
            Some(AttemptOutcome::Unknown | AttemptOutcome::Refused) | None => true,
        }
    }

    /// Records an attempt's outcome in the backend's statistics, the breakers and the retry budget.
    fn record_outcome(&mut self, cx: Cx<'_, '_>, backend: usize, outcome: Option<AttemptOutcome>) {
        let now = cx.now();
        let succeeded = outcome == Some(AttemptOutcome::Done);
        let counts_as_failure = match outcome {
            Some(AttemptOutcome::Done | AttemptOutcome::Busy(_) | AttemptOutcome::Late) => false,
            Some(AttemptOutcome::Error) => {
                self.is_retryable(outcome) && self.config.bug != Bug::ErrorsLookHealthy
            }
            Some(AttemptOutcome::Unknown | AttemptOutcome::Refused) | None => true,
        };
        let upstream = &mut self.upstreams[backend];
        upstream.active -= 1;
        let opens = upstream.record_result(now, succeeded, counts_as_failure);
        let shared = self
            .shared_breaker
            .as_mut()
            .is_some_and(|breaker| breaker.record_result(now, succeeded));
        if opens || shared {
            cx.mark("breaker-opened");
        }
        if succeeded || self.is_retryable(outcome) {
            self.tokens.record_result(succeeded);
        }
        if !succeeded {
            cx.count("errors", 1);
        }
        if counts_as_failure {
            self.chooser.record_failure(backend, self.config.max_fails);
        }
    }

    /// Retries a request after a failed attempt, or reports the failure to the caller.
    fn retry_or_fail(&mut self, cx: Cx<'_, '_>, ticket: Ticket, failure: AttemptFailure) {
        let call = self.calls.get_mut(&ticket).expect("what fails waits here");
        call.had_no_effect &= failure.had_no_effect;
        if !failure.retryable {
            return self.respond(cx, ticket, false);
        }
        let safe_to_retry = call.had_no_effect
            || call.operation.is_idempotent()
            || self.config.retry.idempotency_keys
            || self.config.bug == Bug::ResendsPosts;
        let is_doubtful_post = !call.had_no_effect && !call.operation.is_idempotent();
        let doubtful_post = is_doubtful_post.then(|| call.operation.tag());
        let (attempts, late) = (call.attempts, cx.now() >= call.deadline);
        if let Some(hedge) = self.config.hedge
            && call.operation.is_idempotent()
        {
            if attempts < hedge.attempts && !late {
                return self.hedge_after_failure(cx, ticket, failure.pushback);
            }
            if call.in_flight.is_empty() && call.queued.is_none() {
                self.respond(cx, ticket, false);
            }
            return;
        }
        if attempts >= self.config.retry.attempts || late || !safe_to_retry || !self.may_retry() {
            return self.respond(cx, ticket, false);
        }
        let wait = failure.pushback.unwrap_or_else(|| {
            let backoff = self.config.retry.backoff;
            let doubled = backoff.low * (1u64 << (attempts.max(1) - 1).min(32));
            let jitter = 800 + cx.random().below(401);
            doubled.min(backoff.high) * jitter / 1000
        });
        self.retried_post = doubtful_post;
        cx.set_timer(Timer::Retry(ticket), wait);
    }

    /// Returns true if the retry budget allows another attempt.
    fn may_retry(&self) -> bool {
        self.tokens.allows_retry() || self.config.bug == Bug::RetriesWithoutBudget
    }

    /// Starts the next hedged attempt after a failure, either immediately or after the backend's
    /// pushback delay.
    fn hedge_after_failure(&mut self, cx: Cx<'_, '_>, ticket: Ticket, pushback: Option<Span>) {
        match pushback {
            Some(wait) => cx.set_timer(Timer::Hedge(ticket), wait),
            None => {
                cx.cancel_timer(Timer::Hedge(ticket));
                self.send_hedged_attempt(cx, ticket);
            }
        }
    }

    /// Sends a get to an additional backend, unless the request is already queued.
    fn send_hedged_attempt(&mut self, cx: Cx<'_, '_>, ticket: Ticket) {
        let Some(call) = self.calls.get(&ticket) else { return };
        if call.queued.is_some() {
            return;
        }
        let none_in_flight = call.in_flight.is_empty();
        if self.may_retry() {
            self.route_request(cx, ticket);
        } else if none_in_flight {
            self.respond(cx, ticket, false);
        }
    }

    /// Fails a request whose deadline has expired. Each backend that has not responded is charged a
    /// failure.
    fn on_deadline(&mut self, cx: Cx<'_, '_>, ticket: Ticket) {
        cx.mark("deadline-passed");
        let Some(call) = self.calls.get_mut(&ticket) else { return };
        let unanswered = std::mem::take(&mut call.in_flight);
        call.had_no_effect &= unanswered.is_empty();
        for entry in &unanswered {
            cx.cancel_timer(Timer::Attempt(ticket, entry.attempt));
            self.cancel_attempt(cx, ticket, entry.attempt, entry.backend);
            self.record_outcome(cx, entry.backend, None);
        }
        self.respond(cx, ticket, false);
        for entry in unanswered {
            self.eject_on_consecutive_errors(cx, entry.backend);
            self.dispatch_queued(cx, entry.backend);
        }
    }

    /// Sends the final response to the caller and removes the request.
    fn respond(&mut self, cx: Cx<'_, '_>, ticket: Ticket, succeeded: bool) {
        let Some(call) = self.calls.get(&ticket) else { return };
        let had_no_effect = call.had_no_effect && call.in_flight.is_empty();
        let outcome = if succeeded {
            AttemptOutcome::Done
        } else if had_no_effect || call.operation.is_idempotent() {
            AttemptOutcome::Error
        } else {
            AttemptOutcome::Unknown
        };
        let (recipient, message) = call.caller.clone().into_response(call.operation, outcome);
        cx.send(recipient, message);
        self.responded += 1;
        self.remove_request(cx, ticket);
    }

    /// Removes a request and cancels its timers and in-flight attempts.
    fn remove_request(&mut self, cx: Cx<'_, '_>, ticket: Ticket) {
        let Some(call) = self.calls.remove(&ticket) else { return };
        for timer in [Timer::Deadline(ticket), Timer::Retry(ticket), Timer::Hedge(ticket)] {
            cx.cancel_timer(timer);
        }
        if let Some(queue) = call.queued {
            self.dequeue(cx, ticket, queue);
        }
        for entry in call.in_flight {
            cx.cancel_timer(Timer::Attempt(ticket, entry.attempt));
            self.cancel_attempt(cx, ticket, entry.attempt, entry.backend);
            self.upstreams[entry.backend].active -= 1;
            if let (Some(trial), Some(breaker)) = (entry.trial, self.breaker_mut(entry.backend)) {
                breaker.cancel_trial(trial);
            }
            self.dispatch_queued(cx, entry.backend);
        }
    }

    /// Sends a cancellation to the backend if deadline propagation is enabled.
    fn cancel_attempt(&mut self, cx: Cx<'_, '_>, ticket: Ticket, attempt: Attempt, backend: usize) {
        if self.config.deadline_propagation {
            cx.send(self.upstreams[backend].node, Message::Cancel(ticket, attempt));
        }
    }

    /// With `redispatch`, reroutes the requests queued for a backend that has left the rotation.
    pub(super) fn redistribute(&mut self, cx: Cx<'_, '_>, backend: usize) {
        if !self.config.redispatch || self.config.bug == Bug::KeepsQueue {
            return;
        }
        for ticket in std::mem::take(&mut self.upstreams[backend].waiting) {
            cx.cancel_timer(Timer::Queue(ticket));
            if let Some(call) = self.calls.get_mut(&ticket) {
                call.queued = None;
                self.route_request(cx, ticket);
            }
        }
    }

    /// Dequeues a request that exceeded `queue_timeout`, and fails it unless an attempt is in
    /// flight.
    fn on_queue_timeout(&mut self, cx: Cx<'_, '_>, ticket: Ticket) {
        cx.count("queue-timeouts", 1);
        let Some(call) = self.calls.get_mut(&ticket) else { return };
        let (queued, none_in_flight) = (call.queued.take(), call.in_flight.is_empty());
        if let Some(queue) = queued {
            self.dequeue(cx, ticket, queue);
        }
        if none_in_flight {
            self.respond(cx, ticket, false);
        }
    }

    /// Drops the request for an attempt that the previous tier has cancelled.
    fn on_cancel(&mut self, cx: Cx<'_, '_>, from: NodeId, ticket: Ticket, attempt: Attempt) {
        let waits = |call: &PendingRequest| call.caller.matches_attempt(from, ticket, attempt);
        let own = self.calls.iter().find(|(_, call)| waits(call)).map(|(own, _)| *own);
        if let Some(own) = own {
            self.cancelled += 1;
            self.remove_request(cx, own);
        }
    }

    /// Clears the fields that the previous handler set for monitors.
    fn clear_monitor_state(&mut self) {
        (self.refused, self.loaded, self.misplaced, self.lost) = (None, None, None, None);
        self.retried_post = None;
    }

    /// Returns true if the accepted requests equal the responded, cancelled and pending requests
    /// combined.
    pub(super) fn are_counts_consistent(&self) -> bool {
        self.accepted == self.responded + self.cancelled + self.calls.len() as u64
    }

    /// Returns the numbers of accepted, responded and pending requests.
    pub(super) fn request_counts(&self) -> (u64, u64, usize) {
        (self.accepted, self.responded, self.calls.len())
    }

    /// Adds the state of the configured checks, queues and breakers to the view.
    fn view_upstreams(&self, view: &mut View) {
        let config = &self.config;
        let list = |describe: fn(&Upstream) -> Option<String>| {
            let items: Vec<String> = self.upstreams.iter().filter_map(describe).collect();
            if items.is_empty() { "none".to_string() } else { items.join(" ") }
        };
        if config.checks.is_some() {
            view.field("down", list(|it| (!it.check.up).then(|| it.node.to_string())));
        }
        if config.outliers.is_some() {
            view.field("ejected", list(|it| it.is_ejected().then(|| it.node.to_string())));
        }
        if self.listing.is_some() {
            view.field("unlisted", list(|it| (!it.is_listed()).then(|| it.node.to_string())));
        }
        if config.max_conns > 0 {
            let queued: Vec<usize> = self.upstreams.iter().map(|it| it.waiting.len()).collect();
            view.field("queued", format_args!("{queued:?}"));
        }
        if let Some(breaker) = &self.shared_breaker {
            view.field("breaker", breaker.describe());
        } else if config.breaker.is_some() {
            let tripped = list(|upstream| {
                let breaker = upstream.breaker.as_ref().filter(|breaker| breaker.is_tripped())?;
                Some(format!("{} {}", upstream.node, breaker.describe()))
            });
            view.field("breakers", tripped);
        }
    }
}

impl Node for Balancer {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        self.start_health_checks(cx);
        self.fetch_backend_list(cx, None);
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Message) {
        self.clear_monitor_state();
        match message {
            Message::Ask(request) => {
                let operation = *request.operation();
                self.accept_request(cx, Caller::Client(from, request), operation, None);
            }
            Message::Job(ticket, attempt, Job { operation, left }) => {
                self.accept_request(cx, Caller::Balancer(from, ticket, attempt), operation, left);
            }
            Message::Cancel(ticket, attempt) => self.on_cancel(cx, from, ticket, attempt),
            Message::Ended(ticket, attempt, ended) => {
                self.on_attempt_end(cx, ticket, attempt, Some(ended))
            }
            Message::Probe(number) => cx.send(from, Message::Alive(number)),
            Message::Alive(number) => self.on_probe_response(cx, number),
            Message::Registry(news) => self.on_registry_message(cx, &news),
            Message::Tell(_) => {}
        }
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, timer: Timer) {
        self.clear_monitor_state();
        match timer {
            Timer::Deadline(ticket) => self.on_deadline(cx, ticket),
            Timer::Attempt(ticket, attempt) => self.on_attempt_end(cx, ticket, attempt, None),
            Timer::Retry(ticket) => self.route_request(cx, ticket),
            Timer::Hedge(ticket) => self.send_hedged_attempt(cx, ticket),
            Timer::Queue(ticket) => self.on_queue_timeout(cx, ticket),
            Timer::Check(backend) => self.send_probe(cx, backend),
            Timer::CheckOver(backend) => self.on_probe_timeout(cx, backend as usize),
            Timer::Outliers => self.run_outlier_detection(cx),
            Timer::Fetch => self.fetch_backend_list(cx, None),
            _ => {}
        }
    }

    fn view(&self, view: &mut View) {
        view.field("requests", self.calls.len());
        let active: Vec<u32> = self.upstreams.iter().map(|upstream| upstream.active).collect();
        view.field("active", format!("{active:?}"));
        view.field(
            "out",
            self.upstreams.iter().filter(|upstream| upstream.is_out_of_rotation()).count(),
        );
        view.field("refused", self.refusals);
        self.view_upstreams(view);
    }
}
