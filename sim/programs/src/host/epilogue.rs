//! Runs the programs for a moment after a run has ended, in a phase called the epilogue.
//!
//! Like the prelude, the epilogue is a small simulation without faults. It creates no engine
//! events, so it can change the run's verdict, but not its digest.

use super::Run;
use super::prelude::{PACKET_LATENCY, SYNC_LATENCY};
use crate::assertions::LateFailure;
use crate::process::Survivor;
use squall::engine::handler_tracker::HandlerTracker;
use squall::engine::run::Outcome;
use squall::prelude::*;
use squall::sorted::{VecMap, VecSet};
use squall_tracer::ipc::{ClientAction, ClientEvent, ClientId, Input, Request, Response, SyncId};

/// The syncs, client connections and faults that are still in progress on one machine.
#[derive(Default)]
pub(crate) struct Unfinished {
    syncs: VecSet<SyncId>,
    clients: VecSet<ClientId>,
    faults: VecSet<u32>,
    has_network_faults: bool,
}

impl Unfinished {
    pub(super) fn observe(&mut self, request: &Request, response: &Response) {
        for input in &request.inputs {
            match input {
                Input::Boot(_) => self.syncs.clear(),
                Input::SyncDone { id, .. } => _ = self.syncs.remove(id),
                Input::Client(id, ClientAction::Connect { .. }) => _ = self.clients.insert(*id),
                Input::Client(id, ClientAction::Reset) => _ = self.clients.remove(id),
                Input::BeginFault(id, _) => _ = self.faults.insert(*id),
                Input::EndFault(id) => _ = self.faults.remove(id),
                Input::NetworkRules(rules) => {
                    self.has_network_faults = !rules.cuts.is_empty() || !rules.dns.is_empty();
                }
                _ => {}
            }
        }
        self.syncs.extend(&response.syncs);
        for (id, _) in response.clients.iter().filter(|(_, it)| *it == ClientEvent::Closed) {
            self.clients.remove(id);
        }
    }

    pub(crate) fn has_syncs(&self) -> bool {
        !self.syncs.is_empty()
    }

    /// Returns true if the tracer still injects a fault.
    pub(crate) fn has_fault(&self) -> bool {
        !self.faults.is_empty() || self.has_network_faults
    }

    /// Returns the inputs that complete the pending syncs and close the clients' connections. Left
    /// open, those connections could keep the probes out of a server that accepts only a few.
    fn finish(&self) -> Vec<Input> {
        let syncs = self.syncs.iter().map(|id| Input::SyncDone { id: *id, ok: true });
        syncs.chain(self.clients.iter().map(|id| Input::Client(*id, ClientAction::Close))).collect()
    }
}

pub(crate) struct Epilogue<'r> {
    pub(crate) run: &'r Run,
    pub(crate) programs: VecMap<NodeId, Survivor>,
    /// The first violation of the property `runs`, which ends the epilogue.
    pub(crate) failure: Option<LateFailure>,
    tracker: Option<&'r dyn HandlerTracker>,
    /// The event that the watchdog names if a program hangs.
    event: EventId,
    start: Time,
    elapsed: Span,
    /// The time of the latest step of each node that is up.
    last_steps: VecMap<NodeId, Span>,
    wakes: VecMap<NodeId, Span>,
    /// The inputs in flight, keyed by arrival time and receiving node.
    pending: VecMap<(Span, NodeId), Vec<Input>>,
}

impl<'r> Epilogue<'r> {
    pub(crate) fn new(
        run: &'r Run,
        outcome: &Outcome,
        tracker: Option<&'r dyn HandlerTracker>,
    ) -> Epilogue<'r> {
        let (last_steps, wakes, pending, failure) = Default::default();
        let programs = run.survivors.take();
        let (event, start, elapsed) = (EventId(outcome.events + 1), outcome.simulated, Span::ZERO);
        let mut epilogue = Epilogue {
            run,
            programs,
            failure,
            tracker,
            event,
            start,
            elapsed,
            last_steps,
            wakes,
            pending,
        };
        for node in run.roster.nodes() {
            let mut machine = run.machine(node);
            if machine.is_booted() && !machine.has_halted {
                machine.catch_up(outcome.simulated);
                epilogue.last_steps.insert(node, Span::ZERO);
                epilogue.send(node, Span::ZERO, machine.unfinished.finish());
            } else {
                epilogue.programs.remove(&node);
            }
        }
        epilogue
    }

    pub(crate) fn now(&self) -> Time {
        self.start + self.elapsed
    }

    /// Delivers inputs to a node after `delay`, if the node is up.
    pub(crate) fn send(&mut self, node: NodeId, delay: Span, inputs: Vec<Input>) {
        if self.last_steps.contains_key(&node) {
            self.pending.entry((self.elapsed + delay, node)).or_default().extend(inputs);
        }
    }

    /// Returns the last event of the run.
    pub(crate) fn last_event(&self) -> EventId {
        EventId(self.event.0 - 1)
    }

    /// Repeats the `ready.http` and `ready.command` probes until they pass or `timeout` expires.
    pub(crate) fn repeat_probes(&mut self, timeout: Span) {
        for (node, program) in self.programs.iter_mut() {
            program.repeat_probe(timeout);
            self.wakes.insert(*node, self.elapsed);
        }
        self.settle(timeout);
    }

    /// Runs all nodes for `span`.
    pub(crate) fn wait(&mut self, span: Span) {
        let until = self.now() + span;
        while self.step(until).is_some() {}
    }

    /// Runs the nodes while a program is [undecided](Survivor::is_undecided), for at most `limit`.
    pub(crate) fn settle(&mut self, limit: Span) {
        let until = self.now() + limit;
        while self.programs.values().any(|it| it.is_undecided(self.run))
            && self.step(until).is_some()
        {}
    }

    /// Runs the node that is due next, and returns its response. If no node is due by `until`,
    /// advances the time to `until` and returns `None`.
    pub(crate) fn step(&mut self, until: Time) -> Option<Response> {
        let wakes = self.wakes.iter().map(|(node, at)| (*at, *node));
        let next = self.pending.keys().next().copied().into_iter().chain(wakes).min();
        let is_due = |(at, _): &(Span, NodeId)| self.start + *at <= until && self.failure.is_none();
        let Some((at, node)) = next.filter(is_due) else {
            self.elapsed = until.since(self.start);
            return None;
        };
        debug_assert!(self.elapsed <= at, "the epilogue's time goes back");
        self.elapsed = at;
        let mut inputs = self.pending.remove(&(at, node)).unwrap_or_default();
        let idle = at.saturating_sub(self.last_steps.insert(node, at).unwrap_or(at));
        let monotonic = self.run.machine(node).advance(idle);
        if let Some(program) = self.programs.get_mut(&node) {
            inputs.extend(program.take_inputs(self.run, monotonic));
        }
        if let Some(tracker) = self.tracker {
            tracker.begins(node, self.event);
        }
        let mut response = self.run.machine(node).run_after_end(self.run, inputs);
        if let Some(tracker) = self.tracker {
            // This call only puts the watchdog back into its idle state, despite its name.
            tracker.checks_history();
        }
        match self.programs.get_mut(&node).map(|it| it.observe(self.run, monotonic, &mut response))
        {
            Some(Ok(wake)) => response.wake = response.wake.into_iter().chain(wake).min(),
            Some(Err(failure)) => self.failure = Some(failure),
            None => {}
        }
        match response.wake {
            Some(wake) => self.wakes.insert(node, at + self.run.machine(node).time_until(wake)),
            None => self.wakes.remove(&node),
        };
        for packets in &response.packets {
            if let Some(to) = self.run.destination(packets) {
                self.send(to, PACKET_LATENCY, packets.iter().cloned().map(Input::Packet).collect());
            }
        }
        for id in response.syncs.drain(..) {
            self.send(node, SYNC_LATENCY, vec![Input::SyncDone { id, ok: true }]);
        }
        Some(response)
    }
}
