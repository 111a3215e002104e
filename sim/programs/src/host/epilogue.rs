//! Runs the programs for a moment after a run has ended, in a phase called the epilogue.
//!
//! Like the prelude, the epilogue is a small simulation without faults. It creates no engine
//! events, and the programs' output is discarded, so it cannot change the run or its digest.

use super::Run;
use super::prelude::{PACKET_LATENCY, SYNC_LATENCY};
use squall::engine::handler_tracker::HandlerTracker;
use squall::engine::run::Outcome;
use squall::prelude::*;
use squall::sorted::{VecMap, VecSet};
use squall_tracer::ipc::{ClientAction, ClientEvent, ClientId, Input, Request, Response, SyncId};

/// What the run has begun on one machine, and has not finished.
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

    /// Returns true if the tracer still injects a fault.
    pub(crate) fn has_fault(&self) -> bool {
        !self.faults.is_empty() || self.has_network_faults
    }

    /// Returns the inputs that complete the syncs and end the clients' connections. A server may
    /// serve only a few connections at a time.
    fn finish(&self) -> Vec<Input> {
        let syncs = self.syncs.iter().map(|id| Input::SyncDone { id: *id, ok: true });
        syncs.chain(self.clients.iter().map(|id| Input::Client(*id, ClientAction::Reset))).collect()
    }
}

pub(crate) struct Epilogue<'r> {
    run: &'r Run,
    tracker: Option<&'r dyn HandlerTracker>,
    /// The event that the watchdog names if a program hangs.
    event: EventId,
    start: Time,
    pub(crate) elapsed: Span,
    /// The time of the latest step of each node that is up.
    last_steps: VecMap<NodeId, Span>,
    wakes: VecMap<NodeId, Span>,
    /// The inputs on their way, by arrival time and node.
    pending: VecMap<(Span, NodeId), Vec<Input>>,
}

impl<'r> Epilogue<'r> {
    pub(crate) fn new(
        run: &'r Run,
        outcome: &Outcome,
        tracker: Option<&'r dyn HandlerTracker>,
    ) -> Epilogue<'r> {
        let (last_steps, wakes, pending) = Default::default();
        let (event, start, elapsed) = (EventId(outcome.events + 1), outcome.simulated, Span::ZERO);
        let mut epilogue =
            Epilogue { run, tracker, event, start, elapsed, last_steps, wakes, pending };
        for node in run.roster.nodes() {
            let mut machine = run.machine(node);
            if machine.is_booted() && !machine.has_halted {
                machine.catch_up(outcome.simulated);
                epilogue.last_steps.insert(node, Span::ZERO);
                epilogue.send(node, Span::ZERO, machine.unfinished.finish());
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

    /// Runs the node that is due next, and returns its response. Returns `None` if no node is due
    /// until `limit`.
    pub(crate) fn step(&mut self, limit: Span) -> Option<(NodeId, Response)> {
        let wakes = self.wakes.iter().map(|(node, at)| (*at, *node));
        let (at, node) = self.pending.keys().next().copied().into_iter().chain(wakes).min()?;
        if at > limit {
            return None;
        }
        self.elapsed = at;
        let inputs = self.pending.remove(&(at, node)).unwrap_or_default();
        let idle = at.saturating_sub(self.last_steps.insert(node, at).unwrap_or(at));
        if let Some(tracker) = self.tracker {
            tracker.begins(node, self.event);
        }
        let mut response = self.run.machine(node).run_after_end(self.run, idle, inputs);
        if let Some(tracker) = self.tracker {
            // The watchdog stays idle, as it has been since the run's last event.
            tracker.checks_history();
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
        Some((node, response))
    }
}
