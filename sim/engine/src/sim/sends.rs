//! Identifies messages by link, kind and ordinal, such as the second `Append` from `n1` to `n2`.
//! This is used to apply a plan's per-message overrides and to record the outcome of every send.
//!
//! Invariant: sending has no overhead if the plan has no overrides and recording is disabled.

use super::core::Core;
use crate::ids::{EventId, NodeId, Time};
use crate::network::{Course, Loss, Passage};
use crate::plan::{NamedFate, Override, Plan};
use crate::scenario::roster::Roster;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A record of a sent message and its delivery outcome.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sent {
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
type Count = (String, u64);

/// Per-link message counts, the plan's message overrides and the optional log of sends.
#[derive(Debug, Default)]
pub(super) struct Sends {
    /// Number of messages of each kind sent on each tracked link.
    counts: BTreeMap<Link, Vec<Count>>,
    /// The plan's overrides for each link, as (kind, ordinal, index in the plan's list).
    named: BTreeMap<Link, Vec<(String, u64, usize)>>,
    /// For each override, whether its message has been sent.
    met: Vec<bool>,
    recorded: Option<Vec<Sent>>,
}

impl Sends {
    /// Indexes the plan's message overrides. Returns `None` if there are none.
    pub(super) fn named(plan: &Plan, roster: &Roster) -> Option<Sends> {
        if plan.overrides.is_empty() {
            return None;
        }
        let mut sends = Sends { met: vec![false; plan.overrides.len()], ..Sends::default() };
        for (place, one) in plan.overrides.iter().enumerate() {
            if let (Some(from), Some(to)) = (roster.find(&one.from), roster.find(&one.to)) {
                let named = sends.named.entry((from, to)).or_default();
                named.push((one.kind.clone(), one.nth, place));
            }
        }
        Some(sends)
    }

    /// Starts recording the outcome of every message.
    pub(super) fn record(&mut self) {
        self.recorded = Some(Vec::new());
    }

    /// Removes and returns the messages recorded so far.
    pub(super) fn take_recorded(&mut self) -> Vec<Sent> {
        self.recorded.as_mut().map(std::mem::take).unwrap_or_default()
    }

    /// Discards the overrides for messages that have not been sent yet.
    pub(super) fn forget_named(&mut self) {
        self.named.clear();
    }

    /// Returns true if messages on `link` must be identified. Callers check this first, because
    /// determining a message's kind may require formatting it.
    pub(super) fn follows(&self, link: Link) -> bool {
        self.recorded.is_some() || self.named.contains_key(&link)
    }

    /// Counts a message and returns its 1-based ordinal among messages of its kind on its link.
    fn count(&mut self, link: Link, kind: &str) -> u64 {
        let counts = self.counts.entry(link).or_default();
        let at = counts.iter().position(|(known, _)| known == kind).unwrap_or_else(|| {
            counts.push((kind.to_string(), 0));
            counts.len() - 1
        });
        counts[at].1 += 1;
        counts[at].1
    }

    /// Returns the index of the plan's override for a message, if there is one.
    fn place(&self, link: Link, kind: &str, nth: u64) -> Option<usize> {
        let named = self.named.get(&link)?.iter();
        let mut of_it = named.filter(|(other, number, _)| *number == nth && other == kind);
        of_it.next().map(|(_, _, place)| *place)
    }
}

impl Override {
    /// Returns the link outcome that this override forces.
    fn course(&self) -> Course {
        let arrival = match self.fate {
            NamedFate::Drop => Err(Loss::Dropped),
            NamedFate::After(span) => Ok(span.as_nanos()),
        };
        Course { arrival, copy: self.copy.map(|span| span.as_nanos()), corrupted: false }
    }

    /// Describes the overridden message, for example `the 3rd Append from n1 to n2`.
    #[must_use]
    pub fn describe(&self) -> String {
        let Override { from, to, kind, nth, .. } = self;
        let end = match (nth % 10, nth % 100) {
            (_, 11..=13) => "th",
            (1, _) => "st",
            (2, _) => "nd",
            (3, _) => "rd",
            _ => "th",
        };
        format!("the {nth}{end} {kind} from {from} to {to}")
    }

    #[doc(hidden)]
    #[must_use]
    pub fn words(&self) -> String {
        self.describe()
    }
}

impl Core {
    /// Counts and optionally records a message for which the network chose `outcome`. Returns the
    /// overriding outcome if the plan has one for this message.
    pub(super) fn settle(
        &mut self,
        Passage { from, to }: Passage,
        kind: &str,
        event: EventId,
        course: Course,
    ) -> Option<Course> {
        let sends = self.sends.as_mut()?;
        let nth = sends.count((from, to), kind);
        let place = sends.place((from, to), kind, nth);
        if let Some(place) = place {
            sends.met[place] = true;
        }
        let named = place.map(|place| self.plan.overrides[place].course());
        if let Some(recorded) = &mut sends.recorded {
            let Course { arrival, copy, .. } = named.unwrap_or(course);
            let (at, kind) = (self.now, kind.to_string());
            recorded.push(Sent { event, at, from, to, kind, nth, arrival, copy });
        }
        named
    }

    /// Returns a description of each override whose message was never sent.
    pub(super) fn not_sent(&self) -> Vec<String> {
        let met = self.sends.as_ref().map_or(&[][..], |sends| &sends.met);
        let named = self.plan.overrides.iter().zip(met).filter(|(_, met)| !**met);
        named.map(|(one, _)| format!("{} was not sent", one.describe())).collect()
    }
}
