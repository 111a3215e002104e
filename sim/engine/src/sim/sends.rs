//! Messages by name: the first `Append` from `n1` to `n2`, the second, and so on; what a plan says
//! of single ones, and what became of all of them if somebody writes that down.
//!
//! The invariant: a plan that names no message, in a run that nobody records, costs a sender
//! nothing.

use super::core::Core;
use crate::ids::{EventId, NodeId, Time};
use crate::network::{Course, Loss, Passage};
use crate::plan::{NamedFate, Override, Plan};
use crate::scenario::roster::Roster;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A message that was sent, and what became of it on its way.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sent {
    /// The event with which it was sent.
    pub event: EventId,
    /// When.
    pub at: Time,
    /// Who sent it.
    pub from: NodeId,
    /// To whom.
    pub to: NodeId,
    /// Its kind.
    pub kind: String,
    /// Which of the messages of its kind on this link, from 1.
    pub nth: u64,
    /// After how many nanoseconds it arrives, or why it does not.
    pub arrival: Result<u64, Loss>,
    /// After how many nanoseconds a second copy of it arrives.
    pub copy: Option<u64>,
}

/// A sender and an addressee.
type Link = (NodeId, NodeId);
/// A kind of message, and how many there were.
type Count = (String, u64);

/// The messages of a run by name.
#[derive(Debug, Default)]
pub(super) struct Sends {
    /// How many messages of each kind every link that is followed has taken.
    counts: BTreeMap<Link, Vec<Count>>,
    /// Those that the plan names: for each link kind, number and place in the plan's list.
    named: BTreeMap<Link, Vec<(String, u64, usize)>>,
    /// Whether the message of each was sent.
    met: Vec<bool>,
    recorded: Option<Vec<Sent>>,
}

impl Sends {
    /// Looks up the messages that a plan names, if it names any.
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

    /// Writes down what becomes of every message from now on.
    pub(super) fn record(&mut self) {
        self.recorded = Some(Vec::new());
    }

    /// The messages that were written down.
    pub(super) fn take_recorded(&mut self) -> Vec<Sent> {
        self.recorded.as_mut().map(std::mem::take).unwrap_or_default()
    }

    /// Forgets what the plan says of messages that have yet to be sent.
    pub(super) fn forget_named(&mut self) {
        self.named.clear();
    }

    /// Whether anybody asks for the names of the messages on a link. Finding the kind of a message
    /// may mean printing it.
    pub(super) fn follows(&self, link: Link) -> bool {
        self.recorded.is_some() || self.named.contains_key(&link)
    }

    /// Counts a message and returns which of its kind on its link it is.
    fn count(&mut self, link: Link, kind: &str) -> u64 {
        let counts = self.counts.entry(link).or_default();
        let at = counts.iter().position(|(known, _)| known == kind).unwrap_or_else(|| {
            counts.push((kind.to_string(), 0));
            counts.len() - 1
        });
        counts[at].1 += 1;
        counts[at].1
    }

    /// The place in the plan's list of a message, if that names it.
    fn place(&self, link: Link, kind: &str, nth: u64) -> Option<usize> {
        let named = self.named.get(&link)?.iter();
        let mut of_it = named.filter(|(other, number, _)| *number == nth && other == kind);
        of_it.next().map(|(_, _, place)| *place)
    }
}

impl Override {
    /// What it makes of a message.
    fn course(&self) -> Course {
        let arrival = match self.fate {
            NamedFate::Drop => Err(Loss::Dropped),
            NamedFate::After(span) => Ok(span.as_nanos()),
        };
        Course { arrival, copy: self.copy.map(|span| span.as_nanos()), corrupted: false }
    }

    /// Which message it is about: `the 3rd Append from n1 to n2`.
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
    /// Counts a message of this kind, of which the links make `course`. Returns what the plan makes
    /// of it, if that names it.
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

    /// The messages that the plan names and nobody sent, in a sentence each.
    pub(super) fn not_sent(&self) -> Vec<String> {
        let met = self.sends.as_ref().map_or(&[][..], |sends| &sends.met);
        let named = self.plan.overrides.iter().zip(met).filter(|(_, met)| !**met);
        named.map(|(one, _)| format!("{} was not sent", one.describe())).collect()
    }
}
