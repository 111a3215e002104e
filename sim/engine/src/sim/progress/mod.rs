//! The progress check: every operation in the calm must complete within a time limit. Node activity
//! is recorded only while some operation has been waiting for at least half of that limit.

mod hindrance;
mod turns;

use super::core::Core;
use super::{Sim, What};
use crate::decider::Decider;
use crate::digest::FixedHasher;
use crate::host::{Host, TimerOf};
use crate::ids::{EventId, NodeId, Time};
use crate::monitor::Form;
use crate::protocol::Protocol;
use crate::scenario::facts::PROGRESS;
use crate::sim::{Progress, Standing};
use crate::units::Span;
pub(super) use hindrance::HeldUp;
use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};
use turns::Turns;

/// State of the progress check.
#[derive(Debug, Default)]
pub(super) struct ProgressWatch {
    /// Maximum time that an operation may take in the calm, or `None` if the check is disabled.
    pub(super) within: Option<Span>,
    /// Node activity, recorded while an operation has been waiting for at least half of the limit.
    record: Option<Record>,
    /// The first missed deadline, and the last event before it.
    overdue: Option<(Time, EventId)>,
    /// The slowest of the operations that completed after their deadline.
    latest: Option<Late>,
    /// The time at which an operation last completed.
    answered_at: Time,
    /// Number of operations that each client completed in the calm.
    answered: Vec<u64>,
    failed: bool,
    /// Whether the calm has ended and its checks have run.
    pub(super) is_judged: bool,
}

/// An operation that completed after its deadline.
#[derive(Clone, Copy, Debug)]
struct Late {
    place: usize,
    since: Time,
    by: Span,
    event: EventId,
    at: Time,
}

/// Node activity since an operation passed half of its time limit.
#[derive(Debug)]
pub(super) struct Record {
    begun: Time,
    /// Number of messages that nodes had sent when recording started.
    sent: u64,
    /// Number of firings of each timer, keyed by node index and timer hash.
    firings: BTreeMap<(u32, u64), u32>,
    turns: Turns,
}

/// An outstanding operation, which may be the last of a series that its client abandoned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Waiting {
    /// The time at which the client started waiting, or the start of the calm if that is later.
    pub(super) since: Time,
    pub(super) client: u32,
    /// The operation's index in the history.
    pub(super) place: usize,
}

impl ProgressWatch {
    pub(super) fn new(within: Option<Span>, clients: u32) -> ProgressWatch {
        ProgressWatch { within, answered: vec![0; clients as usize], ..ProgressWatch::default() }
    }

    /// Returns the status of the progress property, or `None` if the check is disabled.
    pub(super) fn standing(&self, calm: bool) -> Option<Standing> {
        self.within?;
        let progress = match (self.failed, calm) {
            (true, _) => Progress::Failed,
            (false, true) => Progress::Held(self.answered.iter().sum()),
            (false, false) => Progress::NotDue,
        };
        Some(Standing { name: PROGRESS.name.to_string(), form: Form::Always, progress })
    }

    pub(super) fn stop_recording(&mut self) {
        self.record = None;
    }

    /// Returns true if node activity is being recorded.
    #[inline]
    pub(super) fn records(&self) -> bool {
        self.record.is_some()
    }
}

pub(super) fn hash(value: &impl Hash) -> u64 {
    let mut hasher = FixedHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

impl Core {
    /// Schedules the first poll for overdue operations, if the progress check is enabled.
    pub(super) fn schedule_progress(&mut self) {
        if let Some(within) = self.progress.within {
            self.schedule(self.storm_end() + within / 2, What::Progress);
        }
    }

    /// Checks how long the oldest operation has waited, starts or stops recording accordingly, and
    /// schedules the next poll.
    pub(super) fn look_at_progress(&mut self) {
        let Some(within) = self.progress.within else { return };
        let waits = self.clients.waiting(self.storm_end()).min_by_key(|waiting| waiting.since);
        let waited = waits.map_or(Span::ZERO, |waiting| self.now.since(waiting.since));
        if waited < within / 2 {
            self.progress.record = None;
        } else if self.progress.record.is_none() {
            let sent = self.sent_by_nodes();
            let (firings, turns) = (BTreeMap::new(), Turns::default());
            self.progress.record = Some(Record { begun: self.now, sent, firings, turns });
        }
        if waited >= within && self.progress.overdue.is_none() {
            self.progress.overdue = Some((self.now, self.last));
        }
        let half = (within / 2).max(Span::nanos(1));
        let next = match waits {
            Some(waiting) if waited < within / 2 => waiting.since + within / 2,
            Some(waiting) if waited < within => waiting.since + within,
            Some(_) | None => self.now + half,
        };
        if next <= Time::ZERO + self.plan.scenario.duration {
            self.schedule(next, What::Progress);
        }
    }

    /// Records a completed operation for the progress check.
    pub(super) fn answered(&mut self, waiting: Waiting, event: EventId) {
        self.clients.forget_given_up(waiting.client);
        let Some(within) = self.progress.within else { return };
        if !self.is_calm() || self.progress.is_judged {
            return;
        }
        let since = waiting.since.max(self.storm_end());
        self.progress.answered_at = self.now;
        self.progress.answered[waiting.client as usize] += 1;
        let by = self.now.since(since).saturating_sub(within);
        if by > self.progress.latest.map_or(Span::ZERO, |late| late.by) {
            let (place, at) = (waiting.place, self.now);
            self.progress.latest = Some(Late { place, since, by, event, at });
        }
    }

    /// Records an action of a participant, identified by its role or else its kind.
    fn note_turn(&mut self, id: NodeId, role: &str, what: &str, by_client: bool) {
        let Some(record) = &mut self.progress.record else { return };
        let role = match (id.is_client(), role, self.membership.kind(id)) {
            (true, _, _) => "client",
            (false, "", "") => "node",
            (false, "", kind) => kind,
            (false, role, _) => role,
        };
        record.turns.add(format!("a {role} {what}"), by_client || id.is_client());
    }

    /// Counts a timer firing and returns its description.
    fn note_firing(&mut self, node: usize, key: u64, text: &str) -> String {
        if let Some(record) = &mut self.progress.record {
            *record.firings.entry((node as u32, key)).or_default() += 1;
        }
        let word = text.split(|letter: char| !letter.is_alphanumeric()).find(|w| !w.is_empty());
        format!("fires timer {}", word.unwrap_or_default())
    }
}

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Records an action of a node under the node's current role.
    #[cold]
    pub(super) fn note_turn(&mut self, id: NodeId, what: &str, by_client: bool) {
        let view = self.host.view(id);
        self.core.note_turn(id, view.shown_role(), what, by_client);
    }

    /// Records a timer firing for the progress diagnosis.
    #[cold]
    pub(super) fn note_firing(&mut self, node: usize, timer: &TimerOf<P>) {
        let what = self.core.note_firing(node, hash(timer), &format!("{timer:?}"));
        self.note_turn(NodeId::node(node as u32), &what, false);
    }
}
