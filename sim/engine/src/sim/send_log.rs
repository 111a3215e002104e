//! Identifies messages by link, kind and ordinal, such as the second `Append` from `n1` to `n2`.
//! This is used to apply a plan's per-message overrides and to record the outcome of every send.
//!
//! Invariant: sending has no overhead if the plan has no overrides and recording is disabled.

use super::core::Core;
use crate::base::ids::{EventId, NodeId, Time};
use crate::base::readable;
use crate::base::units::Span;
use crate::config::plan::{NamedDelivery, Override, Plan};
use crate::config::scenario::roster::Roster;
use crate::env::network::{LinkOutcome, Loss, Transit};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A record of a sent message and its delivery outcome.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SentMessage {
    /// The event that sent the message.
    pub event: EventId,
    /// The time at which the message was sent.
    pub at: Time,
    /// The sender.
    pub from: NodeId,
    /// The destination.
    pub to: NodeId,
    /// The message's kind, such as `Append`.
    pub kind: String,
    /// The message's 1-based ordinal among messages of the same kind on the same link.
    pub nth: u64,
    /// The latency in nanoseconds, or the reason why the message was lost.
    pub arrival: Result<u64, Loss>,
    /// The latency of the duplicate in nanoseconds, if the message was duplicated.
    pub copy: Option<u64>,
}

/// A sender and a destination.
type Link = (NodeId, NodeId);
/// A message kind and the number of such messages sent.
type KindCount = (String, u64);

/// Per-link message counts, the plan's message overrides and the optional log of sends.
#[derive(Debug, Default)]
pub(super) struct SendTracker {
    /// Number of messages of each kind sent on each tracked link.
    counts: BTreeMap<Link, Vec<KindCount>>,
    /// The plan's overrides for each link, as (kind, ordinal, index in the plan's list).
    overrides: BTreeMap<Link, Vec<(String, u64, usize)>>,
    /// For each override, whether its message has been sent.
    applied: Vec<bool>,
    recorded: Option<Vec<SentMessage>>,
}

impl SendTracker {
    /// Indexes the plan's message overrides. Returns `None` if there are none.
    pub(super) fn from_plan(plan: &Plan, roster: &Roster) -> Option<SendTracker> {
        if plan.overrides.is_empty() {
            return None;
        }
        let mut tracker =
            SendTracker { applied: vec![false; plan.overrides.len()], ..SendTracker::default() };
        for (index, entry) in plan.overrides.iter().enumerate() {
            if let (Some(from), Some(to)) = (roster.find(&entry.from), roster.find(&entry.to)) {
                let overrides = tracker.overrides.entry((from, to)).or_default();
                overrides.push((entry.kind.clone(), entry.nth, index));
            }
        }
        Some(tracker)
    }

    /// Starts recording the outcome of every message.
    pub(super) fn start_recording(&mut self) {
        self.recorded = Some(Vec::new());
    }

    /// Removes and returns the messages recorded so far.
    pub(super) fn take_recorded(&mut self) -> Vec<SentMessage> {
        self.recorded.as_mut().map(std::mem::take).unwrap_or_default()
    }

    pub(super) fn last_recorded(&self) -> Option<&SentMessage> {
        self.recorded.as_ref()?.last()
    }

    /// Discards the overrides for messages that have not been sent yet.
    pub(super) fn clear_overrides(&mut self) {
        self.overrides.clear();
    }

    /// Returns true if messages on `link` must be identified. Callers check this first, because
    /// determining a message's kind may require formatting it.
    pub(super) fn tracks_link(&self, link: Link) -> bool {
        self.recorded.is_some() || self.overrides.contains_key(&link)
    }

    /// Counts a message and returns its 1-based ordinal among messages of its kind on its link.
    fn next_ordinal(&mut self, link: Link, kind: &str) -> u64 {
        let counts = self.counts.entry(link).or_default();
        let at = counts.iter().position(|(other, _)| other == kind).unwrap_or_else(|| {
            counts.push((kind.to_string(), 0));
            counts.len() - 1
        });
        counts[at].1 += 1;
        counts[at].1
    }

    /// Returns the index of the plan's override for a message, if there is one.
    fn find_override(&self, link: Link, kind: &str, nth: u64) -> Option<usize> {
        let overrides = self.overrides.get(&link)?.iter();
        let mut matching = overrides.filter(|(other, number, _)| *number == nth && other == kind);
        matching.next().map(|(_, _, index)| *index)
    }
}

impl Override {
    /// Returns the link outcome that this override forces.
    fn link_outcome(&self) -> LinkOutcome {
        let arrival = match self.fate {
            NamedDelivery::Drop => Err(Loss::Dropped),
            NamedDelivery::After(span) => Ok(span.as_nanos()),
        };
        LinkOutcome { arrival, copy: self.copy.map(|span| span.as_nanos()), corrupted: false }
    }

    /// Returns the message's latency if that exceeds what `plan`'s `network.latency` allows.
    #[must_use]
    #[doc(hidden)]
    pub fn delay(&self, plan: &Plan) -> Option<Span> {
        let NamedDelivery::After(latency) = self.fate else { return None };
        (latency > plan.network.latency.upper_bound()).then_some(latency)
    }

    /// Describes the overridden message, for example `the 3rd Append from n1 to n2`.
    #[must_use]
    pub fn describe(&self) -> String {
        let Override { from, to, kind, nth, .. } = self;
        let suffix = match (nth % 10, nth % 100) {
            (_, 11..=13) => "th",
            (1, _) => "st",
            (2, _) => "nd",
            (3, _) => "rd",
            _ => "th",
        };
        format!("the {nth}{suffix} {kind} from {from} to {to}")
    }
}

impl Core {
    /// Counts and optionally records a message for which the network chose `outcome`. Returns the
    /// overriding outcome if the plan has one for this message.
    pub(super) fn track_send(
        &mut self,
        Transit { from, to }: Transit,
        kind: &str,
        event: EventId,
        outcome: LinkOutcome,
    ) -> Option<LinkOutcome> {
        let tracker = self.sends.as_mut()?;
        let nth = tracker.next_ordinal((from, to), kind);
        let index = tracker.find_override((from, to), kind, nth);
        if let Some(index) = index {
            tracker.applied[index] = true;
        }
        let overridden = index.map(|index| self.plan.overrides[index].link_outcome());
        if let Some(recorded) = &mut tracker.recorded {
            let LinkOutcome { arrival, copy, .. } = overridden.unwrap_or(outcome);
            let (at, kind) = (self.now, kind.to_string());
            recorded.push(SentMessage { event, at, from, to, kind, nth, arrival, copy });
        }
        if self.text_enabled
            && let Some(delay) = index.and_then(|it| self.plan.overrides[it].delay(&self.plan))
        {
            let note = || format!("network delays {kind} to {to} for {delay}");
            self.annotate(event, &readable::with_names(self.names(), note));
            self.class_mut(event).sends_delayed_message = true;
        }
        overridden
    }

    /// Annotates a delivery with its duration, if links have priorities and the delivery took
    /// longer than the upper bound of `network.latency`.
    pub(super) fn annotate_slow_delivery(&mut self, event: EventId, sent_at: Time) {
        let (network, took) = (&self.plan.network, self.now.since(sent_at));
        if network.priorities.is_some() && took > network.latency.upper_bound() {
            self.annotate(event, &readable::with_names(self.names(), || format!("took {took}")));
        }
    }

    /// Returns a description of each override whose message was never sent.
    pub(super) fn describe_unused_overrides(&self) -> Vec<String> {
        let applied = self.sends.as_ref().map_or(&[][..], |tracker| &tracker.applied);
        let unsent = self.plan.overrides.iter().zip(applied).filter(|(_, applied)| !**applied);
        unsent.map(|(entry, _)| format!("{} was not sent", entry.describe())).collect()
    }
}
