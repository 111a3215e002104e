//! Decides which of a run's flows of requests have stopped without a reason, and reports them.

use super::queues::Command;
use super::{Consumers, Flow, FlowKey, Subject};
use crate::health::probes::LONG_POLL_TIMEOUT;
use crate::health::routes::{LISTED_MAX, Routes};
use crate::health::service::RESPONSE_TIME;
use crate::health::{Moment, Timeline, allow_hint};
use crate::host::Run;
use squall::engine::scenario::{Roster, Waiver};
use squall::engine::sim::ProtocolWarning;
use squall::prelude::{NodeId, Span, Time};

/// Fewer requests are not a routine.
const MIN_REQUESTS: u32 = 4;
/// A queue that gets fewer entries may be one for a reply that nobody awaits any more.
const MIN_ENTRIES: usize = 3;
/// A shorter pause is not a stop.
const MIN_SILENCE: Span = Span::secs(3);

/// Something that a node has stopped doing.
pub(super) struct Stop {
    node: NodeId,
    activity: String,
    since: Moment,
    /// The queue, if it kept growing and no other node took from it.
    abandoned: Option<String>,
}

impl Consumers {
    fn is_silent(&self, key: &FlowKey, flow: &Flow, timeline: &Timeline) -> bool {
        // For a queue with a backlog, the epilogue tells a stop from a pause.
        let due = match self.grown_queue(key) {
            Some(_) => flow.last.at + MIN_SILENCE,
            None => flow.due(timeline, MIN_SILENCE),
        };
        due <= timeline.end
            && !self.requests.values().any(|it| it.is_waiting && it.flows.contains(key))
    }

    /// Returns the flow's queue if that has a backlog, at which no consumer has looked.
    fn grown_queue<'k>(&self, key: &'k FlowKey) -> Option<&'k String> {
        let Subject::Queue(queue) = &key.subject else { return None };
        let is_inspected = |(other, it): (&FlowKey, &Flow)| {
            other.subject == key.subject && it.last.at + RESPONSE_TIME < it.inspected
        };
        let has_grown = key.client.is_none() && *self.backlogs.get(queue)? >= MIN_ENTRIES;
        (has_grown && !self.flows.iter().any(is_inspected)).then_some(queue)
    }

    /// Returns true if the flow is that of one connection, and a newer one has taken its place.
    fn is_replaced(&self, key: &FlowKey, flow: &Flow) -> bool {
        key.client.is_some()
            && self.flows.iter().any(|(other, it)| {
                let is_alike = other.subject == key.subject && other.sender == key.sender;
                is_alike && flow.last_counted < it.first
            })
    }

    /// Returns true if a flow ended together with a command, or with requests to its sender.
    fn has_lost_demand(&self, key: &FlowKey, flow: &Flow, run: &Run, timeline: &Timeline) -> bool {
        // The workload chooses the requests of a client program, and `serves` checks them.
        if self.last_demands.contains_key(&key.sender) && run.client_port(key.sender).is_none() {
            return true;
        }
        let kind = run.roster.kind_of(key.sender);
        let inbound = self.flows.iter().filter(|(other, it)| {
            other.server_kind == kind && other.client.is_none() && it.count >= MIN_REQUESTS
        });
        let mut ends: Vec<Time> = inbound.map(|(_, it)| it.last.at).collect();
        ends.extend(self.last_demands.get(&key.sender));
        // The end of a producer does not stop a consumer from polling.
        let is_queue = matches!(key.subject, Subject::Queue(_));
        let exits = run.cluster().exit_times();
        ends.extend(exits.iter().filter(|it| !is_queue || it.0 == key.sender).map(|it| it.1));
        let due = flow.due(timeline, RESPONSE_TIME);
        ends.iter().any(|end| flow.last.at <= *end + RESPONSE_TIME && *end < due)
    }

    /// Finds the stops of a run that has ended without an active fault.
    pub(in crate::health) fn judge(&mut self, run: &Run, routes: &Routes, timeline: &Timeline) {
        let is_settled = timeline.quiet_since() + MIN_SILENCE <= timeline.end;
        let (mut stops, mut last): (Vec<Stop>, Option<&FlowKey>) = (Vec::new(), None);
        for (key, flow) in &self.flows {
            let abandoned = self.grown_queue(key).cloned();
            let is_poll = |line: &str| {
                let is_server = |node: &NodeId| run.roster.kind_of(*node) == key.server_kind;
                run.roster.nodes().filter(is_server).any(|node| routes.is_declared(node, line))
            };
            let is_routine = match &key.subject {
                Subject::Queue(name) if !name.contains(|it: char| it.is_ascii_digit()) => true,
                Subject::Request(line) if routes.is_listening(key.sender, line) => false,
                Subject::Request(line) if is_poll(line) => true,
                _ => flow.is_cut || flow.count >= MIN_REQUESTS && !key.subject.is_subscription(),
            };
            if last.is_some_and(|it| it.subject == key.subject && it.sender == key.sender)
                || abandoned.is_none() && !(is_routine && is_settled)
                || !self.is_silent(key, flow, timeline)
                || self.is_replaced(key, flow)
                || self.has_lost_demand(key, flow, run, timeline)
            {
                continue;
            }
            let mut activity = match &key.subject {
                Subject::Queue(name) => format!("taking from `{}`", name.escape_debug()),
                Subject::Request(text) => format!("sending `{}`", text.escape_debug()),
                Subject::Port(port) => format!("sending to port {port}"),
            };
            if key.client.is_some() {
                activity += " on an open connection";
            } else if flow.is_cut {
                activity += " after losing its stream";
            }
            stops.push(Stop { node: key.sender, activity, since: flow.last, abandoned });
            last = Some(key);
        }
        for (node, (peer, since)) in &self.unread {
            let name = run.participant_at(*peer.ip()).map(|it| run.roster.name(it).to_string());
            let activity = format!("reading from {}", name.unwrap_or_else(|| peer.to_string()));
            stops.insert(0, Stop { node: *node, activity, since: *since, abandoned: None });
        }
        self.stops = stops;
    }

    /// Returns the time until which the epilogue must wait for a consumer with a long job.
    pub(in crate::health) fn deadline(&self) -> Option<Span> {
        self.stops.iter().any(|it| it.abandoned.is_some()).then_some(LONG_POLL_TIMEOUT)
    }

    /// Records a segment of the epilogue, in which a consumer may resume.
    pub(in crate::health) fn record_late_request(&mut self, payload: &[u8]) {
        for queue in Command::parse_all(payload).iter().flat_map(Command::sources) {
            self.stops.retain(|it| it.abandoned.as_ref() != Some(queue));
        }
    }

    /// Returns a warning about an abandoned queue, or else a note about the other stops.
    pub(in crate::health) fn reports(&self, roster: &Roster) -> Option<ProtocolWarning> {
        let hint = allow_hint(Waiver::IdleNodes);
        let abandoned = self.stops.iter().filter(|it| it.abandoned.is_some());
        if let Some(Stop { node, activity, since, .. }) = abandoned.max_by_key(|it| it.since.at) {
            let sentence = format!(
                "{} stopped {activity} at {} ms; entries kept arriving, and no node took one, nor \
                 in the {LONG_POLL_TIMEOUT} after the run; if that is intended, {hint}",
                roster.name(*node),
                since.at
            );
            return Some(since.warning(Waiver::IdleNodes.name(), sentence, 1));
        }
        let describe = |Stop { node, activity, since, .. }: &Stop| {
            format!("{} was meant to stop {activity} by {} ms", roster.name(*node), since.at)
        };
        let list: Vec<String> = self.stops.iter().take(LISTED_MAX).map(describe).collect();
        let sentence = format!(
            "whether {}; a consumer that hangs does the same; verify its work in a final check",
            list.join(", and ")
        );
        Some(self.stops.first()?.since.warning("stopped-clients", sentence, self.stops.len()))
    }
}
