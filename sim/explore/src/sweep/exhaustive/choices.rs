//! Lists the deviations that are possible in a run.
//!
//! Invariant: a run's next deviation comes after its previous one, in the order of the choice
//! points. Every set of deviations is therefore reached in exactly one order.

use super::Deviation;
use squall_engine::event::{Event, EventKind};
use squall_engine::ids::Time;
use squall_engine::plan::{NamedDelivery, Override, Plan};
use squall_engine::scenario::Roster;
use squall_engine::scenario::fault::{Crash, Unsynced};
use squall_engine::sim::{ChoicePoint, SentMessage};
use squall_engine::units::{Span, SpanRange};
use std::collections::BTreeSet;

/// The largest cluster whose partitions are enumerated. It has 511 of them.
pub(super) const NODES_MAX: u32 = 10;
/// How long a node that restarts promptly is down.
const PROMPT_DOWNTIME: Span = Span::millis(1);

/// The first deviation that may still be added to a run.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Position {
    /// The index of the choice point.
    point: usize,
    /// The number of partitions to leave out at that point.
    partitions: usize,
}

/// A deviation that can be added to a run.
#[derive(Clone, Debug)]
pub(super) struct Choice {
    pub(super) deviation: Deviation,
    /// The index of its choice point.
    pub(super) point: usize,
    /// Where the next deviation may be.
    pub(super) next: Position,
    /// How many deviations this counts as. A duplicate that is also delayed counts as two.
    pub(super) weight: u32,
}

impl Choice {
    fn new(deviation: Deviation, point: usize) -> Choice {
        let next = Position { point: point + 1, partitions: 0 };
        Choice { deviation, point, next, weight: 1 }
    }

    pub(super) fn is_drop(&self) -> bool {
        matches!(&self.deviation, Deviation::Message(entry) if entry.fate == NamedDelivery::Drop)
    }
}

/// The choice points and the events of a run.
#[derive(Debug, Default)]
pub(super) struct Course {
    pub(super) points: Vec<ChoicePoint>,
    pub(super) events: Vec<Event>,
}

/// The settings of a base run that determine the possible deviations.
pub(super) struct Choices {
    roster: Roster,
    /// The side without the first node, for each way of dividing the nodes in two.
    sides: Vec<Vec<String>>,
    calm_start: Time,
}

impl Choices {
    /// Returns `None` if the cluster has more than [`NODES_MAX`] nodes.
    pub(super) fn new(base: &Plan, kinds: &[&str]) -> Option<Choices> {
        let roster = Roster::new(&base.cluster, kinds);
        if roster.node_count() > NODES_MAX {
            return None;
        }
        let others: Vec<String> = roster.node_names().into_iter().skip(1).collect();
        let side = |bits: u32| {
            let chosen = others.iter().enumerate().filter(|(index, _)| bits >> index & 1 == 1);
            chosen.map(|(_, name)| name.clone()).collect()
        };
        let sides = (1..1 << others.len()).map(side).collect();
        let calm_start = Time::ZERO + base.scenario.duration.saturating_sub(base.scenario.calm);
        Some(Choices { roster, sides, calm_start })
    }

    /// Returns the deviations of a run from `first` on, except for those of [`Choices::delays`].
    pub(super) fn list(&self, course: &Course, first: Position) -> Vec<Choice> {
        let mut choices = Vec::new();
        let mut steps = BTreeSet::new();
        for (index, point) in course.points.iter().enumerate() {
            match point {
                ChoicePoint::Step { node, number, at } => {
                    // A plan can name only the first attempt at a step.
                    let is_first = steps.insert((*node, *number));
                    if is_first && index >= first.point && *at < self.calm_start {
                        let skipped = if index == first.point { first.partitions } else { 0 };
                        let step = (self.roster.name(*node), *number);
                        choices.extend(self.partitions(index, &step).skip(skipped));
                        choices.extend(crashes(index, &step));
                    }
                }
                _ if index < first.point => {}
                ChoicePoint::Datagram(message) => {
                    let Some(latency) = self.latency(message) else { continue };
                    let arrival = NamedDelivery::After(Span::nanos(latency));
                    let copy = Span::nanos(latency.saturating_add(1));
                    choices.push(self.override_message(index, message, NamedDelivery::Drop, None));
                    choices.push(self.override_message(index, message, arrival, Some(copy)));
                }
                ChoicePoint::Segment(message) if self.latency(message).is_some() => {
                    choices.push(self.override_message(index, message, NamedDelivery::Drop, None));
                }
                _ => {}
            }
        }
        choices
    }

    /// Returns the choices that deliver late what `choice` drops or duplicates. `parent` is the run
    /// without `choice`, and `child` the run with it.
    ///
    /// Until a late message arrives, its run equals the run in which it never arrives. The times
    /// come from that run, so they include the timeouts that the message would have prevented.
    pub(super) fn delays(&self, choice: &Choice, parent: &Course, child: &Course) -> Vec<Choice> {
        let Deviation::Message(entry) = &choice.deviation else { return Vec::new() };
        let (message, is_segment) = match &parent.points[choice.point] {
            ChoicePoint::Datagram(message) => (message, false),
            ChoicePoint::Segment(message) => (message, true),
            _ => unreachable!("only a message can be overridden"),
        };
        let Some(latency) = self.latency(message) else { return Vec::new() };
        let with = |fate, copy| self.override_message(choice.point, message, fate, copy);
        if choice.is_drop() {
            let events = if is_segment {
                until_retransmitted(message, &child.events)
            } else {
                &child.events
            };
            let latencies = self.latencies_past_events(message, events, latency);
            return latencies.map(|late| with(NamedDelivery::After(late), None)).collect();
        }
        if entry.copy != Some(Span::nanos(latency.saturating_add(1))) {
            return Vec::new();
        }
        let latencies =
            self.latencies_past_events(message, &parent.events, latency.saturating_add(1));
        latencies.map(|late| Choice { weight: 2, ..with(entry.fate, Some(late)) }).collect()
    }

    /// Returns the latency of a message in nanoseconds, or `None` if it cannot deviate.
    fn latency(&self, message: &SentMessage) -> Option<u64> {
        let has_name = |id| self.roster.find(&self.roster.name(id)) == Some(id);
        let can_deviate = message.from != message.to
            && message.at < self.calm_start
            && has_name(message.from)
            && has_name(message.to);
        if can_deviate { message.arrival.ok() } else { None }
    }

    /// Returns the latencies with which a message arrives just after an input of its recipient, a
    /// timeout of its sender, or the start of the calm. Events before `least` nanoseconds are
    /// ignored.
    fn latencies_past_events(
        &self,
        message: &SentMessage,
        events: &[Event],
        least: u64,
    ) -> impl Iterator<Item = Span> + use<> {
        let is_relevant = |event: &&Event| match event.kind {
            EventKind::Calm => true,
            EventKind::Timer | EventKind::TimedOut => {
                event.place == Some(message.to) || event.place == Some(message.from)
            }
            EventKind::Start { .. }
            | EventKind::Deliver { .. }
            | EventKind::Synced
            | EventKind::Session { .. }
            | EventKind::Invoke
            | EventKind::Retry
            | EventKind::Operate => event.place == Some(message.to),
            _ => false,
        };
        let earliest = message.at.as_nanos().saturating_add(least);
        let range = earliest..=self.calm_start.as_nanos();
        let times = events.iter().filter(is_relevant).map(|event| event.at.as_nanos());
        let times: BTreeSet<u64> = times.filter(|at| range.contains(at)).collect();
        let sent = message.at.as_nanos();
        times.into_iter().map(move |at| Span::nanos(at - sent + 1))
    }

    fn override_message(
        &self,
        point: usize,
        message: &SentMessage,
        fate: NamedDelivery,
        copy: Option<Span>,
    ) -> Choice {
        let (from, to) = (self.roster.name(message.from), self.roster.name(message.to));
        let (kind, nth) = (message.kind.clone(), message.nth);
        Choice::new(Deviation::Message(Override { from, to, kind, nth, fate, copy }), point)
    }

    fn partitions(
        &self,
        point: usize,
        (node, step): &(String, u64),
    ) -> impl Iterator<Item = Choice> {
        self.sides.iter().enumerate().map(move |(index, side)| {
            let deviation =
                Deviation::Partition { node: node.clone(), step: *step, side: side.clone() };
            // Another partition or a crash can follow before the same step.
            let next = Position { point, partitions: index + 1 };
            Choice { next, ..Choice::new(deviation, point) }
        })
    }
}

fn crashes(point: usize, (node, step): &(String, u64)) -> impl Iterator<Item = Choice> {
    let outcomes = [false, true].into_iter().flat_map(|for_good| {
        let down = (!for_good).then_some(SpanRange::exactly(PROMPT_DOWNTIME));
        [Unsynced::Drop, Unsynced::Keep].map(|unsynced| Crash { down, for_good, unsynced })
    });
    outcomes.map(move |crash| {
        Choice::new(Deviation::Crash { node: node.clone(), step: *step, crash }, point)
    })
}

/// Returns the events before a retransmission delivered a dropped segment. A later arrival of the
/// first transmission is discarded.
fn until_retransmitted<'a>(message: &SentMessage, events: &'a [Event]) -> &'a [Event] {
    let delivery = EventKind::Deliver { from: message.from, sent: message.at };
    let is_delivery = |event: &Event| event.kind == delivery && event.place == Some(message.to);
    &events[..events.iter().rposition(is_delivery).unwrap_or(events.len())]
}
