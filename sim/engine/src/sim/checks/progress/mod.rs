//! The progress check: every operation in the fault-free final phase must complete within a time
//! limit. Node activity is recorded only while some operation has been waiting for at least half of
//! that limit. Time in which a client has no operation in flight does not count.

mod cycles;
mod diagnosis;
mod probes;

use crate::api::decider::Decider;
use crate::api::host::{Host, TimerOf};
use crate::api::monitor::PropertyKind;
use crate::api::protocol::Protocol;
use crate::base::digest::FixedHasher;
use crate::base::ids::{EventId, NodeId, Time};
use crate::base::readable;
use crate::base::units::Span;
use crate::config::scenario::protocol_info::PROGRESS;
use crate::sim::core::Core;
use crate::sim::{Progress, PropertyStatus};
use crate::sim::{Scheduled, Sim};
use cycles::{CycleDetector, FIRES_TIMER};
pub(in crate::sim) use diagnosis::BlockedNodes;
pub(in crate::sim) use probes::ProbeResult;
use probes::Suspect;
use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};

/// State of the progress check.
#[derive(Debug, Default)]
pub(in crate::sim) struct ProgressCheck {
    /// Maximum time that an operation may take in the fault-free final phase, or `None` if the
    /// check is disabled.
    pub(in crate::sim) within: Option<Span>,
    /// Node activity, recorded while an operation has been waiting for at least half of the limit.
    activity: Option<ActivityLog>,
    /// The first missed deadline, and the last event before it.
    overdue: Option<(Time, EventId)>,
    /// The slowest of the operations that completed after their deadline.
    slowest: Option<LateOperation>,
    /// The time at which an operation last completed.
    last_completed_at: Time,
    /// Number of operations that each client completed in the fault-free final phase.
    completed: Vec<u64>,
    /// The clients that were still waiting at the end of the run, but for less than the limit.
    pub(in crate::sim) suspects: Vec<Suspect>,
    /// For each client, the latest operation whose redirects it has stopped following.
    redirect_loops: BTreeMap<u32, RedirectLoop>,
    failed: bool,
    /// Whether the fault-free final phase has ended and its checks have run.
    pub(in crate::sim) is_checked: bool,
}

#[derive(Clone, Copy, Debug)]
struct RedirectLoop {
    /// The operation's index in the history.
    index: usize,
    at: Time,
    /// The sender and the target of the last redirect, in the order of their ids.
    nodes: [NodeId; 2],
}

/// An operation that completed after its deadline.
#[derive(Clone, Copy, Debug)]
struct LateOperation {
    waiting: WaitingOperation,
    overrun: Span,
    event: EventId,
    at: Time,
}

/// The node activity recorded after an operation has waited for half of its time limit.
#[derive(Debug)]
pub(in crate::sim) struct ActivityLog {
    started_at: Time,
    /// Number of messages that nodes had sent when recording started.
    sent: u64,
    /// Number of firings of each timer, keyed by node index and timer hash.
    firings: BTreeMap<(u32, u64), u32>,
    cycles: CycleDetector,
}

/// An operation that is waiting for a response. Its client may have abandoned a series of
/// operations just before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::sim) struct WaitingOperation {
    /// The time at which the client started waiting, or the start of the fault-free final phase if
    /// that is later.
    pub(in crate::sim) since: Time,
    /// The part of the wait during which the client had no operation in flight.
    pub(in crate::sim) idle: Span,
    pub(in crate::sim) client: u32,
    /// The operation's index in the history.
    pub(in crate::sim) index: usize,
}

impl WaitingOperation {
    /// Returns how long the client has waited by `now`, excluding idle time.
    pub(in crate::sim) fn waited(self, now: Time) -> Span {
        now.since(self.since).saturating_sub(self.idle)
    }

    /// Returns a copy whose wait begins no earlier than `start`.
    pub(in crate::sim) fn starting_at(self, start: Time) -> WaitingOperation {
        WaitingOperation { since: self.since.max(start), ..self }
    }

    /// Returns this operation, but with the wait of `other` if that wait is longer.
    pub(in crate::sim) fn merge(self, other: Option<WaitingOperation>, now: Time) -> Self {
        match other {
            Some(other) if other.waited(now) > self.waited(now) => {
                WaitingOperation { index: self.index, ..other }
            }
            _ => self,
        }
    }
}

impl ProgressCheck {
    pub(in crate::sim) fn new(within: Option<Span>, clients: u32) -> ProgressCheck {
        ProgressCheck { within, completed: vec![0; clients as usize], ..ProgressCheck::default() }
    }

    /// Returns the status of the progress property, or `None` if the check is disabled.
    pub(in crate::sim) fn status(&self, calm: bool) -> Option<PropertyStatus> {
        self.within?;
        let progress = match (self.failed, calm) {
            (true, _) => Progress::Failed,
            (false, true) => Progress::Held(self.completed.iter().sum()),
            (false, false) => Progress::NotDue,
        };
        Some(PropertyStatus {
            name: PROGRESS.name.to_string(),
            form: PropertyKind::Always,
            progress,
        })
    }

    pub(in crate::sim) fn record_redirect_loop(
        &mut self,
        client: u32,
        index: usize,
        at: Time,
        mut nodes: [NodeId; 2],
    ) {
        nodes.sort();
        self.redirect_loops.insert(client, RedirectLoop { index, at, nodes });
    }

    pub(in crate::sim) fn stop_recording(&mut self) {
        self.activity = None;
    }

    /// Returns true if node activity is being recorded.
    #[inline]
    pub(in crate::sim) fn is_recording(&self) -> bool {
        self.activity.is_some()
    }
}

pub(in crate::sim) fn stable_hash(value: &impl Hash) -> u64 {
    let mut hasher = FixedHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

impl Core {
    /// Schedules the first poll for overdue operations, if the progress check is enabled.
    pub(in crate::sim) fn schedule_progress_poll(&mut self) {
        if let Some(within) = self.progress.within {
            self.schedule(self.storm_end() + within / 2, Scheduled::ProgressCheck);
        }
    }

    /// Checks how long the oldest operation has waited, starts or stops recording accordingly, and
    /// schedules the next poll.
    pub(in crate::sim) fn poll_progress(&mut self) {
        let Some(within) = self.progress.within else { return };
        let waiting = self.clients.awaiting_response(self.storm_end(), self.now);
        let oldest = waiting.min_by_key(|waiting| waiting.since);
        let waited = oldest.map_or(Span::ZERO, |waiting| self.now.since(waiting.since));
        if waited < within / 2 {
            self.progress.activity = None;
        } else if self.progress.activity.is_none() {
            let sent = self.total_sent_by_nodes();
            let (firings, cycles) = (BTreeMap::new(), CycleDetector::default());
            self.progress.activity =
                Some(ActivityLog { started_at: self.now, sent, firings, cycles });
        }
        if waited >= within && self.progress.overdue.is_none() {
            self.progress.overdue = Some((self.now, self.last_event));
        }
        let half = (within / 2).max(Span::nanos(1));
        let next = match oldest {
            Some(waiting) if waited < within / 2 => waiting.since + within / 2,
            Some(waiting) if waited < within => waiting.since + within,
            Some(_) | None => self.now + half,
        };
        if next <= Time::ZERO + self.plan.scenario.duration {
            self.schedule(next, Scheduled::ProgressCheck);
        }
    }

    /// Records a completed operation for the progress check.
    pub(in crate::sim) fn record_completion(&mut self, waiting: WaitingOperation, event: EventId) {
        let abandoned = self.clients.end_carried_waits(waiting.client, self.now);
        let Some(within) = self.progress.within else { return };
        self.progress.suspects.retain(|suspect| suspect.waiting.client != waiting.client);
        if !self.is_calm() || self.progress.is_checked {
            return;
        }
        let waiting = waiting.starting_at(self.storm_end()).merge(abandoned, self.now);
        self.progress.last_completed_at = self.now;
        self.progress.completed[waiting.client as usize] += 1;
        let overrun = waiting.waited(self.now).saturating_sub(within);
        if overrun > self.progress.slowest.map_or(Span::ZERO, |late| late.overrun) {
            self.progress.slowest = Some(LateOperation { waiting, overrun, event, at: self.now });
        }
    }

    /// Records an action of a participant. The participant is identified by its role, or by its
    /// kind if it has no role.
    fn record_action(&mut self, id: NodeId, role: &str, action: &str, by_client: bool) {
        let Some(activity) = &mut self.progress.activity else { return };
        let role = match (id.is_client(), role, self.membership.kind(id)) {
            (true, _, _) => "client",
            (false, "", "") => "node",
            (false, "", kind) => kind,
            (false, role, _) => role,
        };
        activity.cycles.add(self.roster.name(id), role, action, by_client || id.is_client());
    }

    /// Counts a timer firing and returns its description.
    fn record_timer_firing(&mut self, node: usize, key: u64, text: &str) -> String {
        if let Some(activity) = &mut self.progress.activity {
            *activity.firings.entry((node as u32, key)).or_default() += 1;
        }
        let name = text.split(|ch: char| !ch.is_alphanumeric()).find(|w| !w.is_empty());
        let mut name = name.unwrap_or_default().to_string();
        // Cycles are detected in this text, so a duration must not be rounded.
        if name.starts_with(char::is_alphabetic) {
            name = readable::substitute(&self.roster, name);
        }
        format!("{FIRES_TIMER} {}", if name.is_empty() { text } else { &name })
    }
}

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Records an action of a node under the node's current role.
    #[cold]
    pub(in crate::sim) fn record_action(&mut self, id: NodeId, action: &str, by_client: bool) {
        let view = self.host.view(id);
        self.core.record_action(id, view.shown_role(), action, by_client);
    }

    /// Records a timer firing for the progress diagnosis.
    #[cold]
    pub(in crate::sim) fn record_timer_firing(&mut self, node: usize, timer: &TimerOf<P>) {
        readable::begin_callback();
        let action = self.core.record_timer_firing(node, stable_hash(timer), &format!("{timer:?}"));
        self.record_action(NodeId::node(node as u32), &action, false);
    }
}
