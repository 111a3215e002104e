//! A load balancer: accepts requests, chooses backends and retries failed attempts when that is
//! safe.
//!
//! Invariant: every accepted request is still pending, was cancelled, or got exactly one response.

use super::breaker::Breaker;
use super::budget::Tokens;
use super::caller::Caller;
use super::config::{Bug, Config, Failure, Policy};
use super::listing::Listing;
use super::message::{Attempt, Ended, Job, Message, Ticket, Timer};
use super::pages::PageOp;
use super::policy::{Candidate, Chooser, Wanted, bound};
use super::stick::Sticks;
use super::upstream::{UnderWay, Upstream};
use super::{BACKEND, GATEWAY};
use squall::prelude::*;
use std::collections::{BTreeMap, VecDeque};

type Cx<'a, 'b> = &'a mut Context<'b, Balancer>;

/// A load balancer that forwards requests to backends, or to gateways (the next tier of balancers).
#[derive(Debug)]
pub struct Balancer {
    pub(super) config: Config,
    boot: u32,
    asked: u64,
    told: u64,
    /// Number of requests that the previous tier cancelled.
    cancelled: u64,
    chooser: Chooser,
    pub(super) all: Vec<Upstream>,
    calls: BTreeMap<Ticket, Call>,
    /// Requests waiting for any backend to have free capacity.
    waiting: VecDeque<Ticket>,
    tokens: Tokens,
    sticks: Sticks,
    /// The breaker shared by all backends under `Bug::OneBreaker`.
    one_breaker: Option<Breaker>,
    pub(super) probes: u64,
    /// Service discovery state, if the backend list comes from registries.
    pub(super) listing: Option<Listing>,
    /// For monitors: the shard backend that owns a request refused by the last handler.
    pub(super) refused: Option<usize>,
    /// For monitors: the load of the backend chosen last, and its load bound.
    pub(super) loaded: Option<(u32, u32)>,
    /// For monitors: a backend that the last handler sent a request to despite being out of
    /// rotation.
    pub(super) misplaced: Option<usize>,
    /// For monitors: a backend whose shutdown failed a request in the last handler, and the
    /// attempt's outcome.
    pub(super) lost: Option<(usize, Ended)>,
}

/// A request that the balancer has accepted but not yet responded to.
#[derive(Debug)]
struct Call {
    caller: Caller,
    operation: PageOp,
    deadline: LocalTime,
    attempts: u32,
    under_way: Vec<UnderWay>,
    /// The backends that the request has already been sent to.
    tried: Vec<usize>,
    queued: Option<Queue>,
    /// Whether the request has definitely had no effect so far.
    untouched: bool,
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
enum Place {
    Backend(usize),
    Queue(Queue),
}

/// Details of a failed attempt that determine whether to retry.
#[derive(Clone, Copy, Debug)]
struct Failed {
    /// Whether the attempt definitely had no effect.
    undone: bool,
    /// Whether this kind of failure is retryable.
    retried: bool,
    /// The retry delay that the backend requested.
    pushback: Option<Span>,
}

impl Balancer {
    pub(super) fn new(config: &Config, boot: &Boot) -> Balancer {
        let gateways = boot.members(GATEWAY);
        let last = boot.kind() == GATEWAY || gateways.is_empty();
        let next = if last { BACKEND } else { GATEWAY };
        let nodes = boot.members(next);
        let names: Vec<String> =
            (1..=nodes.len()).map(|number| format!("{next}{number}")).collect();
        let weight = |index: usize| {
            let drained = config.drain.contains(&(index as u32 + 1));
            if drained { 0 } else { config.weights.get(index).copied().unwrap_or(1) }
        };
        let weights: Vec<u32> = (0..nodes.len()).map(weight).collect();
        let (mut own, mut one_breaker) = (config.clone(), None);
        if config.bug == Bug::OneBreaker {
            one_breaker = own.breaker.take().map(Breaker::new);
        }
        let only = nodes.len() == 1;
        let mut all: Vec<Upstream> = nodes
            .iter()
            .zip(&weights)
            .map(|(node, weight)| Upstream::new(*node, *weight, only, &own))
            .collect();
        let listing = (last && config.discovery.is_some()).then(Listing::default);
        if listing.is_some() && boot.restarts > 0 {
            all.iter_mut().for_each(|one| one.list(false, false));
        }
        Balancer {
            boot: boot.restarts,
            asked: 0,
            told: 0,
            cancelled: 0,
            chooser: Chooser::new(config, &names, &weights),
            all,
            calls: BTreeMap::new(),
            waiting: VecDeque::new(),
            tokens: Tokens::new(config.retry.budget),
            sticks: Sticks::default(),
            one_breaker,
            probes: 0,
            listing,
            refused: None,
            loaded: None,
            misplaced: None,
            lost: None,
            config: config.clone(),
        }
    }

    /// Returns the current state of every backend, as input to the balancing policy.
    pub(super) fn candidates(&self, now: LocalTime) -> Vec<Candidate> {
        let open = self.one_breaker.as_ref().is_none_or(|one| one.lets_through(now, false));
        let panic = self.panics(now);
        let candidate = |one: &Upstream| {
            let candidate = one.candidate(&self.config, now, panic);
            Candidate { usable: candidate.usable && open, ..candidate }
        };
        self.all.iter().map(candidate).collect()
    }

    /// Returns true if so few backends are healthy that sending them all traffic would overload
    /// them (Envoy's panic mode).
    fn panics(&self, now: LocalTime) -> bool {
        let threshold = u64::from(self.config.panic_threshold.as_ppm());
        if threshold == 0 {
            return false;
        }
        let present = || self.all.iter().filter(|one| one.is_present() && !one.is_drained());
        let healthy = present().filter(|one| one.is_healthy(&self.config, now)).count() as u64;
        healthy * 1_000_000 < present().count() as u64 * threshold
    }

    /// Accepts and routes a new request. `time_left` is the caller's remaining deadline, if
    /// propagated.
    fn ask(&mut self, cx: Cx<'_, '_>, caller: Caller, operation: PageOp, left: Option<Span>) {
        let ticket = Ticket { boot: self.boot, number: self.asked };
        self.asked += 1;
        cx.count("requests", 1);
        let time = left.map_or(self.config.deadline, |left| left.min(self.config.deadline));
        cx.set_timer(Timer::Deadline(ticket), time);
        let call = Call {
            caller,
            operation,
            deadline: cx.now() + time,
            attempts: 0,
            under_way: Vec::new(),
            tried: Vec::new(),
            queued: None,
            untouched: true,
        };
        self.calls.insert(ticket, call);
        self.place(cx, ticket);
    }

    /// Sends a request to a backend, or queues the request until a backend is free.
    fn place(&mut self, cx: Cx<'_, '_>, ticket: Ticket) {
        match self.choose(cx, ticket) {
            None => self.nobody(cx, ticket),
            Some(Place::Backend(backend)) => self.begin(cx, ticket, backend),
            Some(Place::Queue(queue)) => self.enqueue(cx, ticket, queue),
        }
    }

    fn choose(&mut self, cx: Cx<'_, '_>, ticket: Ticket) -> Option<Place> {
        let now = cx.now();
        let mut all = self.candidates(now);
        let call = self.calls.get(&ticket)?;
        let (operation, client) = (call.operation, call.caller.number());
        if self.keeps_backend(call)
            && let Some(first) = call.tried.first().copied().or_else(|| self.home(call))
        {
            return all[first].usable.then(|| self.bound_to(first));
        }
        // Skip backends that were already tried while an untried one remains (Nginx's `tried`).
        let untried = (0..all.len()).any(|one| all[one].usable && !call.tried.contains(&one));
        if untried && self.config.policy != Policy::Shard {
            call.tried.iter().for_each(|one| all[*one].usable = false);
        }
        if let Some(stick) = self.config.stick
            && let Some(backend) = self.sticks.of(stick, client, now)
            && all[backend].usable
        {
            self.sticks.keep(stick, client, backend, now);
            return Some(self.bound_to(backend));
        }
        // Hashing policies need one specific backend. The other policies skip backends that are
        // full.
        let hashes =
            matches!(self.config.policy, Policy::IpHash | Policy::ConsistentHash | Policy::Shard);
        let some = all.iter().any(|one| one.usable);
        if !hashes {
            for (one, upstream) in all.iter_mut().zip(&self.all) {
                one.usable &= !upstream.is_full(self.config.max_conns);
            }
        }
        let wanted = Wanted { key: operation.key(), client };
        let Some(chosen) = self.chooser.choose(&all, wanted, cx.random()) else {
            if self.config.policy == Policy::Shard {
                self.refused = Some(operation.key() as usize % all.len().max(1));
            }
            return (some && !hashes).then_some(Place::Queue(Queue::Any));
        };
        if self.config.policy == Policy::ConsistentHash {
            let most = bound(self.config.hash_balance_factor, &all);
            self.loaded = most.map(|most| (all[chosen].load + 1, most));
        }
        if let Some(stick) = self.config.stick {
            self.sticks.keep(stick, client, chosen, now);
        }
        Some(self.bound_to(chosen))
    }

    /// Routes to `backend`, or to its queue if the backend is full.
    fn bound_to(&self, backend: usize) -> Place {
        if self.all[backend].is_full(self.config.max_conns) {
            Place::Queue(Queue::Backend(backend))
        } else {
            Place::Backend(backend)
        }
    }

    /// Returns the backend that a gateway uses for a post with an idempotency key, chosen by the
    /// post's tag.
    ///
    /// Only the backend that executed a post can deduplicate it, and a gateway does not remember
    /// that backend when a balancer resends the post. Sharding already fixes the backend.
    fn home(&self, call: &Call) -> Option<usize> {
        if matches!(call.caller, Caller::Client(..)) || self.config.policy == Policy::Shard {
            return None;
        }
        let open: Vec<usize> =
            (0..self.all.len()).filter(|one| !self.all[*one].is_drained()).collect();
        let place = call.operation.tag().checked_rem(open.len() as u64)?;
        open.get(place as usize).copied()
    }

    /// Returns true if retries must go to the same backend, so that it can deduplicate the request.
    fn keeps_backend(&self, call: &Call) -> bool {
        self.config.retry.idempotency_keys && !call.operation.is_idempotent()
    }

    /// Fails a request for which no backend is available, or retries it later with
    /// `wait_for_ready`.
    fn nobody(&mut self, cx: Cx<'_, '_>, ticket: Ticket) {
        let Some(call) = self.calls.get(&ticket) else { return };
        if !call.under_way.is_empty() {
            return;
        }
        cx.count("refused", 1);
        cx.mark("nobody-left");
        if self.config.wait_for_ready {
            cx.set_timer(Timer::Retry(ticket), self.config.retry.backoff.low);
        } else {
            self.tell(cx, ticket, false);
        }
    }

    /// Queues a request until a backend has free capacity.
    fn enqueue(&mut self, cx: Cx<'_, '_>, ticket: Ticket, queue: Queue) {
        let most = self.config.max_queue as usize;
        let waiting = match queue {
            Queue::Any => &mut self.waiting,
            Queue::Backend(backend) => {
                let waiting = &mut self.all[backend].waiting;
                if most > 0 && waiting.len() >= most {
                    return self.overflow(cx, ticket);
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
    fn overflow(&mut self, cx: Cx<'_, '_>, ticket: Ticket) {
        if self.calls.get(&ticket).is_some_and(|call| call.under_way.is_empty()) {
            self.tell(cx, ticket, false);
        }
    }

    /// Removes a request from its queue and cancels its queue timeout.
    fn dequeue(&mut self, cx: Cx<'_, '_>, ticket: Ticket, queue: Queue) {
        cx.cancel_timer(Timer::Queue(ticket));
        let waiting = match queue {
            Queue::Any => &mut self.waiting,
            Queue::Backend(backend) => &mut self.all[backend].waiting,
        };
        waiting.retain(|waiting| *waiting != ticket);
    }

    /// Sends waiting requests to `backend` while it has capacity, oldest first, from its own queue
    /// and the shared queue.
    pub(super) fn give_next(&mut self, cx: Cx<'_, '_>, backend: usize) {
        while let Some(ticket) = self.next_waiting(cx.now(), backend) {
            let call = self.calls.get_mut(&ticket).expect("what waits here is known");
            if let Some(queue) = call.queued.take() {
                self.dequeue(cx, ticket, queue);
            }
            self.begin(cx, ticket, backend);
        }
    }

    fn next_waiting(&self, now: LocalTime, backend: usize) -> Option<Ticket> {
        let one = &self.all[backend];
        if one.is_full(self.config.max_conns) {
            return None;
        }
        let own = one.waiting.front().copied();
        let any = self.waiting.front().copied();
        if any.is_none() || !self.candidates(now)[backend].usable {
            return own;
        }
        own.into_iter().chain(any).min()
    }

    /// Starts an attempt by sending the request to `backend`.
    fn begin(&mut self, cx: Cx<'_, '_>, ticket: Ticket, backend: usize) {
        let (now, config) = (cx.now(), &self.config);
        let call = self.calls.get_mut(&ticket).expect("what is begun waits here");
        call.attempts += 1;
        call.tried.push(backend);
        let attempt = Attempt(call.attempts);
        call.under_way.push(UnderWay { attempt, backend });
        cx.count("attempts", 1);
        if attempt.0 > 1 {
            cx.count("retries", 1);
        }
        let operation = call.operation;
        let left = config.deadline_propagation.then(|| call.deadline.since(now));
        let one = &mut self.all[backend];
        if config.redispatch && config.panic_threshold == Ratio::ZERO && one.is_out() {
            self.misplaced = Some(backend);
        }
        one.begun(config, now);
        cx.send(one.node, Message::Job(ticket, attempt, Job { operation, left }));
        if let Some(timeout) = config.retry.per_try_timeout {
            cx.set_timer(Timer::Attempt(ticket, attempt), timeout);
        }
        if let Some(hedge) = config.hedge
            && operation.is_idempotent()
            && attempt.0 < hedge.attempts
        {
            cx.set_timer(Timer::Hedge(ticket), hedge.delay);
        }
        if let Some(breaker) = &mut self.one_breaker {
            breaker.begun(now);
        }
    }

    /// Handles the end of an attempt. `outcome` is `None` if the attempt timed out.
    fn ended(&mut self, cx: Cx<'_, '_>, ticket: Ticket, attempt: Attempt, ended: Option<Ended>) {
        let Some(call) = self.calls.get_mut(&ticket) else { return };
        let under_way = &mut call.under_way;
        let Some(at) = under_way.iter().position(|one| one.attempt == attempt) else { return };
        let backend = under_way.remove(at).backend;
        cx.cancel_timer(Timer::Attempt(ticket, attempt));
        if ended.is_none() {
            self.cancel(cx, ticket, attempt, backend);
        }
        self.settle(cx, backend, ended);
        let pushback = match ended {
            Some(Ended::Busy(pushback)) => pushback,
            _ => None,
        };
        let undone =
            matches!(ended, Some(Ended::Busy(_) | Ended::Late | Ended::Error | Ended::Refused));
        if ended == Some(Ended::Done) {
            self.tell(cx, ticket, true);
        } else {
            let retried = self.is_retried(ended);
            self.fail(cx, ticket, Failed { undone, retried, pushback });
        }
        if let Some(ended @ (Ended::Refused | Ended::Unknown)) = ended
            && !self.calls.contains_key(&ticket)
        {
            self.lost = Some((backend, ended));
        }
        self.eject_at_once(cx, backend);
        self.give_next(cx, backend);
    }

    /// Returns true if `retry.on` allows a retry after this outcome.
    fn is_retried(&self, ended: Option<Ended>) -> bool {
        let on = |failure| self.config.retry.on.contains(&failure);
        match ended {
            Some(Ended::Done) => false,
            Some(Ended::Busy(_) | Ended::Late) => on(Failure::Busy),
            Some(Ended::Error) => on(Failure::Error),
            Some(Ended::Unknown | Ended::Refused) | None => true,
        }
    }

    /// Records an attempt's outcome in the backend's statistics, the breakers and the retry budget.
    fn settle(&mut self, cx: Cx<'_, '_>, backend: usize, ended: Option<Ended>) {
        let now = cx.now();
        let well = ended == Some(Ended::Done);
        let counts = match ended {
            Some(Ended::Done | Ended::Busy(_) | Ended::Late) => false,
            Some(Ended::Error) => {
                self.is_retried(ended) && self.config.bug != Bug::ErrorsLookHealthy
            }
            Some(Ended::Unknown | Ended::Refused) | None => true,
        };
        let one = &mut self.all[backend];
        one.active -= 1;
        let opens = one.ended(now, well, counts);
        let shared = self.one_breaker.as_mut().is_some_and(|breaker| breaker.ended(now, well));
        if opens || shared {
            cx.mark("breaker-opened");
        }
        if well || self.is_retried(ended) {
            self.tokens.ended(well);
        }
        if !well {
            cx.count("errors", 1);
        }
        if counts {
            self.chooser.failed(backend, self.config.max_fails);
        }
    }

    /// Retries a request after a failed attempt, or reports the failure to the caller.
    fn fail(&mut self, cx: Cx<'_, '_>, ticket: Ticket, failed: Failed) {
        let call = self.calls.get_mut(&ticket).expect("what fails waits here");
        call.untouched &= failed.undone;
        if !failed.retried {
            return self.tell(cx, ticket, false);
        }
        let harmless = call.untouched
            || call.operation.is_idempotent()
            || self.config.retry.idempotency_keys
            || self.config.bug == Bug::ResendsPosts;
        let (attempts, late) = (call.attempts, cx.now() >= call.deadline);
        if let Some(hedge) = self.config.hedge
            && call.operation.is_idempotent()
        {
            if attempts < hedge.attempts && !late {
                return self.hedge_after(cx, ticket, failed.pushback);
            }
            if call.under_way.is_empty() && call.queued.is_none() {
                self.tell(cx, ticket, false);
            }
            return;
        }
        if attempts >= self.config.retry.attempts || late || !harmless || !self.may_retry() {
            return self.tell(cx, ticket, false);
        }
        let wait = failed.pushback.unwrap_or_else(|| {
            let backoff = self.config.retry.backoff;
            let doubled = backoff.low * (1u64 << (attempts.max(1) - 1).min(32));
            let spread = 800 + cx.random().below(401);
            doubled.min(backoff.high) * spread / 1000
        });
        cx.set_timer(Timer::Retry(ticket), wait);
    }

    /// Returns true if the retry budget allows another attempt.
    fn may_retry(&self) -> bool {
        self.tokens.allow() || self.config.bug == Bug::RetriesWithoutBudget
    }

    /// Starts the next hedged attempt after a failure, either immediately or after the backend's
    /// pushback delay.
    fn hedge_after(&mut self, cx: Cx<'_, '_>, ticket: Ticket, pushback: Option<Span>) {
        match pushback {
            Some(wait) => cx.set_timer(Timer::Hedge(ticket), wait),
            None => {
                cx.cancel_timer(Timer::Hedge(ticket));
                self.hedge(cx, ticket);
            }
        }
    }

    /// Sends a get to an additional backend, unless the request is already queued.
    fn hedge(&mut self, cx: Cx<'_, '_>, ticket: Ticket) {
        let Some(call) = self.calls.get(&ticket) else { return };
        if call.queued.is_some() {
            return;
        }
        let last = call.under_way.is_empty();
        if self.may_retry() {
            self.place(cx, ticket);
        } else if last {
            self.tell(cx, ticket, false);
        }
    }

    /// Fails a request whose deadline has expired. Each backend that has not responded is charged a
    /// failure.
    fn give_up(&mut self, cx: Cx<'_, '_>, ticket: Ticket) {
        cx.mark("deadline-passed");
        let Some(call) = self.calls.get_mut(&ticket) else { return };
        let unanswered = std::mem::take(&mut call.under_way);
        call.untouched &= unanswered.is_empty();
        for one in &unanswered {
            cx.cancel_timer(Timer::Attempt(ticket, one.attempt));
            self.cancel(cx, ticket, one.attempt, one.backend);
            self.settle(cx, one.backend, None);
        }
        self.tell(cx, ticket, false);
        for one in unanswered {
            self.eject_at_once(cx, one.backend);
            self.give_next(cx, one.backend);
        }
    }

    /// Sends the final response to the caller and removes the request.
    fn tell(&mut self, cx: Cx<'_, '_>, ticket: Ticket, done: bool) {
        let Some(call) = self.calls.get(&ticket) else { return };
        let undone = call.untouched && call.under_way.is_empty();
        let ended = if done {
            Ended::Done
        } else if undone || call.operation.is_idempotent() {
            Ended::Error
        } else {
            Ended::Unknown
        };
        let (whom, message) = call.caller.clone().told(call.operation, ended);
        cx.send(whom, message);
        self.told += 1;
        self.forget(cx, ticket);
    }

    /// Removes a request and cancels its timers and in-flight attempts.
    fn forget(&mut self, cx: Cx<'_, '_>, ticket: Ticket) {
        let Some(call) = self.calls.remove(&ticket) else { return };
        for timer in [Timer::Deadline(ticket), Timer::Retry(ticket), Timer::Hedge(ticket)] {
            cx.cancel_timer(timer);
        }
        if let Some(queue) = call.queued {
            self.dequeue(cx, ticket, queue);
        }
        for one in call.under_way {
            cx.cancel_timer(Timer::Attempt(ticket, one.attempt));
            self.cancel(cx, ticket, one.attempt, one.backend);
            self.all[one.backend].active -= 1;
            self.give_next(cx, one.backend);
        }
    }

    /// Sends a cancellation to the backend if deadline propagation is enabled.
    fn cancel(&mut self, cx: Cx<'_, '_>, ticket: Ticket, attempt: Attempt, backend: usize) {
        if self.config.deadline_propagation {
            cx.send(self.all[backend].node, Message::Cancel(ticket, attempt));
        }
    }

    /// With `redispatch`, reroutes the requests queued for a backend that has left the rotation.
    pub(super) fn redistribute(&mut self, cx: Cx<'_, '_>, backend: usize) {
        if !self.config.redispatch || self.config.bug == Bug::KeepsQueue {
            return;
        }
        for ticket in std::mem::take(&mut self.all[backend].waiting) {
            cx.cancel_timer(Timer::Queue(ticket));
            if let Some(call) = self.calls.get_mut(&ticket) {
                call.queued = None;
                self.place(cx, ticket);
            }
        }
    }

    /// Dequeues a request that exceeded `queue_timeout`, and fails it unless an attempt is in
    /// flight.
    fn waited_too_long(&mut self, cx: Cx<'_, '_>, ticket: Ticket) {
        cx.count("queue-timeouts", 1);
        let Some(call) = self.calls.get_mut(&ticket) else { return };
        let (queued, last) = (call.queued.take(), call.under_way.is_empty());
        if let Some(queue) = queued {
            self.dequeue(cx, ticket, queue);
        }
        if last {
            self.tell(cx, ticket, false);
        }
    }

    /// Drops the request for an attempt that the previous tier has cancelled.
    fn on_cancel(&mut self, cx: Cx<'_, '_>, from: NodeId, ticket: Ticket, attempt: Attempt) {
        let waits = |call: &Call| call.caller.is_attempt(from, ticket, attempt);
        let own = self.calls.iter().find(|(_, call)| waits(call)).map(|(own, _)| *own);
        if let Some(own) = own {
            self.cancelled += 1;
            self.forget(cx, own);
        }
    }

    /// Clears the fields that the previous handler set for monitors.
    fn forget_last(&mut self) {
        (self.refused, self.loaded, self.misplaced, self.lost) = (None, None, None, None);
    }

    /// Returns true if the accepted requests equal the responded, cancelled and pending requests
    /// combined.
    pub(super) fn is_balanced(&self) -> bool {
        self.asked == self.told + self.cancelled + self.calls.len() as u64
    }

    /// Returns the numbers of accepted, responded and pending requests.
    pub(super) fn books(&self) -> (u64, u64, usize) {
        (self.asked, self.told, self.calls.len())
    }
}

impl Node for Balancer {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        self.start_checks(cx);
        self.fetch(cx, None);
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Message) {
        self.forget_last();
        match message {
            Message::Ask(request) => {
                let operation = *request.operation();
                self.ask(cx, Caller::Client(from, request), operation, None);
            }
            Message::Job(ticket, attempt, Job { operation, left }) => {
                self.ask(cx, Caller::Balancer(from, ticket, attempt), operation, left);
            }
            Message::Cancel(ticket, attempt) => self.on_cancel(cx, from, ticket, attempt),
            Message::Ended(ticket, attempt, ended) => self.ended(cx, ticket, attempt, Some(ended)),
            Message::Probe(number) => cx.send(from, Message::Alive(number)),
            Message::Alive(number) => self.alive(cx, number),
            Message::Registry(news) => self.on_news(cx, &news),
            Message::Tell(_) => {}
        }
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, timer: Timer) {
        self.forget_last();
        match timer {
            Timer::Deadline(ticket) => self.give_up(cx, ticket),
            Timer::Attempt(ticket, attempt) => self.ended(cx, ticket, attempt, None),
            Timer::Retry(ticket) => self.place(cx, ticket),
            Timer::Hedge(ticket) => self.hedge(cx, ticket),
            Timer::Queue(ticket) => self.waited_too_long(cx, ticket),
            Timer::Check(backend) => self.check(cx, backend),
            Timer::CheckOver(backend) => self.check_over(cx, backend as usize),
            Timer::Outliers => self.look_for_outliers(cx),
            Timer::Fetch => self.fetch(cx, None),
            _ => {}
        }
    }

    fn view(&self, view: &mut View) {
        view.field("requests", self.calls.len());
        let active: Vec<u32> = self.all.iter().map(|one| one.active).collect();
        view.field("active", format!("{active:?}"));
        view.field("out", self.all.iter().filter(|one| one.is_out()).count());
    }
}
