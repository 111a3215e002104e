//! Lists the deviations that are possible in a run.
//!
//! Invariant: a run's next deviation comes after its previous one: in the order of the choice
//! points, and for a late message by the time of its arrival. Every set of deviations is therefore
//! reached in exactly one order, except for those of `in_nodes` that have the same time.

use super::deviation::{Deviation, is_same_message};
use squall_engine::event::{Event, EventKind};
use squall_engine::ids::Time;
use squall_engine::plan::{NamedDelivery, Override, Plan};
use squall_engine::scenario::Roster;
use squall_engine::scenario::fault::{Chance, Crash, Fault, Pause, Target, Unsynced};
use squall_engine::sim::{ChoicePoint, SentMessage};
use squall_engine::sorted::VecSet;
use squall_engine::units::{Ratio, Span, SpanRange};

/// The largest cluster whose partitions are enumerated. It has 511 of them.
pub(super) const NODES_MAX: u32 = 10;
/// How long a node that restarts promptly is down.
pub(super) const PROMPT_DOWNTIME: Span = Span::millis(1);

/// The first deviation that may still be added to a run.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Position {
    /// The index of the choice point.
    pub(super) point: usize,
    /// The number of partitions to leave out at that point.
    partitions: usize,
    /// The earliest time of a choice point.
    pub(super) at: Time,
    /// The earliest late arrival. The index of the message's choice point breaks ties.
    arrival: (Time, usize),
}

/// A deviation that can be added to a run.
#[derive(Clone, Debug)]
pub(super) struct Choice {
    pub(super) deviation: Deviation,
    /// The index of its choice point, or `usize::MAX` if it has none.
    pub(super) point: usize,
    /// Where the next deviation may be.
    pub(super) next: Position,
    /// How many deviations this adds. A delay replaces a drop, and adds none. A duplicate that is
    /// also delayed adds two.
    pub(super) weight: u32,
}

impl Choice {
    pub(super) fn new(deviation: Deviation, point: usize, at: Time) -> Choice {
        let arrival = (at + Span::nanos(1), 0);
        let next = Position { point: point + 1, partitions: 0, at, arrival };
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

/// A dropped message, which can still arrive late instead.
#[derive(Clone, Copy, Debug)]
pub(super) struct Dropped {
    /// The index of its choice point.
    pub(super) point: usize,
    /// When it would have arrived.
    pub(super) due: Time,
}

impl Course {
    /// Returns the message of a choice point.
    fn message(&self, point: usize) -> &SentMessage {
        match &self.points[point] {
            ChoicePoint::Datagram(message) | ChoicePoint::Segment(message) => message,
            _ => unreachable!("only a message can be overridden"),
        }
    }

    /// Describes the message of a choice point, for a child of this run that drops it.
    pub(super) fn dropped(&self, point: usize) -> Dropped {
        let message = self.message(point);
        let latency = message.arrival.expect("only a message that arrives can be dropped");
        Dropped { point, due: message.at + Span::nanos(latency) }
    }
}

/// The settings of a base run that determine the possible deviations.
pub(super) struct Choices {
    roster: Roster,
    /// The side without the first node, for each way of dividing the nodes in two.
    sides: Vec<Vec<String>>,
    calm_start: Time,
    calm: Span,
    /// No message is delayed past an event at or after this time.
    horizon: Time,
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
        // Replicas converge in the second half of the calm, so no old write may arrive then.
        let horizon = match base.settled_from() {
            Some(settled) => (Time::ZERO + settled).min(calm_start + base.scenario.calm / 2),
            None => Time::ZERO + base.scenario.duration,
        };
        Some(Choices { roster, sides, calm_start, calm: base.scenario.calm, horizon })
    }

    /// Returns the drops, duplicates, partitions and crashes of a run from `first` on.
    pub(super) fn list(&self, course: &Course, first: Position) -> Vec<Choice> {
        let mut choices = Vec::new();
        let mut steps = VecSet::new();
        for (index, point) in course.points.iter().enumerate() {
            match point {
                ChoicePoint::Step { node, number, at } => {
                    // A plan can name only the first attempt at a step.
                    let is_first = steps.insert((*node, *number));
                    if is_first && index >= first.point && (first.at..self.calm_start).contains(at)
                    {
                        let skipped = if index == first.point { first.partitions } else { 0 };
                        let step = (self.roster.name(*node), *number);
                        choices.extend(self.partitions(index, *at, &step).skip(skipped));
                        choices.extend(crashes(index, *at, &step));
                    }
                }
                ChoicePoint::Datagram(message) | ChoicePoint::Segment(message)
                    if index >= first.point && message.at >= first.at =>
                {
                    let Some(latency) = self.latency(message) else { continue };
                    let mut add = |fate, copy| {
                        let deviation = Deviation::Message(self.override_of(message, fate, copy));
                        choices.push(Choice::new(deviation, index, message.at));
                    };
                    add(NamedDelivery::Drop, None);
                    if matches!(point, ChoicePoint::Datagram(_)) {
                        add(NamedDelivery::After(latency), Some(latency + Span::nanos(1)));
                    }
                }
                _ => {}
            }
        }
        choices
    }

    /// Returns the choices that take one of `points` in a handler, change a random choice, or pause
    /// a node from one of its timers until after a later handler.
    pub(super) fn in_nodes(&self, run: &Course, first: Position, points: &[&str]) -> Vec<Choice> {
        use EventKind::{Effect, Idle, Timer};
        let span = first.arrival.0..self.calm_start;
        let inputs = run
            .events
            .iter()
            .filter(|it| span.contains(&it.at) && !matches!(it.kind, Effect | Idle));
        let ends = inputs.clone().map(|input| input.at + Span::nanos(1));
        let ends: VecSet<Time> = ends.chain([self.calm_start]).collect();
        let mut choices = Vec::new();
        let mut add = |node, at: Time, length, point: Option<&str>| {
            let [start, lasts] = [at - Time::ZERO, length].map(SpanRange::exactly).map(Some);
            let (nodes, all) = (Some(Target::One(self.roster.name(node))), Ratio::ppm(1_000_000));
            let chance =
                point.map(|it| Chance { points: vec![it.into()], enabled: all, taken: all });
            let pause = point.is_none().then_some(Pause {});
            let fault = Fault { at: start, lasts, nodes, chance, pause, ..Fault::default() };
            let deviation = Deviation::Fault(Box::new(fault));
            let next = Position { at, arrival: (at, 0), ..first };
            choices.push(Choice { deviation, point: usize::MAX, next, weight: 1 });
        };
        for &Event { at, kind, place, .. } in inputs {
            let Some(node) = place.filter(|id| !id.is_client()) else { continue };
            points.iter().for_each(|point| add(node, at, Span::nanos(1), Some(point)));
            for end in ends.iter().filter(|end| kind == Timer && **end > at) {
                add(node, at, end.since(at), None);
            }
        }
        for point in &run.points {
            if let ChoicePoint::Draw { node, at, point } = point
                && span.contains(at)
            {
                add(*node, *at, Span::nanos(1), Some(point));
            }
        }
        choices
    }

    /// Returns the choices that let a dropped message of a run arrive late instead.
    ///
    /// Until a late message arrives, its run equals the run in which it never arrives. The times
    /// come from that run, so they include the timeouts that the message would have prevented, and
    /// whatever the deviations since its send have caused.
    pub(super) fn delays(&self, course: &Course, lost: Dropped, first: Position) -> Vec<Choice> {
        let message = course.message(lost.point);
        let events = match course.points[lost.point] {
            ChoicePoint::Segment(_) => until_retransmitted(message, &course.events),
            _ => &course.events,
        };
        let delay = |at: Time| {
            let entry = self.override_of(message, NamedDelivery::After(at.since(message.at)), None);
            self.late_arrival(entry, (at, lost.point), first, 0)
        };
        self.arrivals_past_events(message, events, lost.due).filter_map(delay).collect()
    }

    /// Returns the choices that deliver a datagram a second time, later than just after the first.
    pub(super) fn late_copies(&self, plan: &Plan, course: &Course, first: Position) -> Vec<Choice> {
        let mut choices = Vec::new();
        for (index, point) in course.points.iter().enumerate() {
            let ChoicePoint::Datagram(message) = point else { continue };
            let Some(latency) = self.latency(message) else { continue };
            let entry = self.override_of(message, NamedDelivery::After(latency), None);
            if plan.overrides.iter().any(|it| it.copy.is_some() && is_same_message(it, &entry)) {
                continue;
            }
            let earliest = message.at + latency + Span::nanos(1);
            for at in self.arrivals_past_events(message, &course.events, earliest) {
                let entry = Override { copy: Some(at.since(message.at)), ..entry.clone() };
                choices.extend(self.late_arrival(entry, (at, index), first, 2));
            }
        }
        choices
    }

    /// Returns the latency of a message, or `None` if it cannot deviate.
    fn latency(&self, message: &SentMessage) -> Option<Span> {
        let has_name = |id| self.roster.find(&self.roster.name(id)) == Some(id);
        let can_deviate = message.from != message.to
            && message.at < self.calm_start
            && has_name(message.from)
            && has_name(message.to);
        if can_deviate { message.arrival.ok().map(Span::nanos) } else { None }
    }

    /// Returns the times just after each input of a message's recipient, each timeout of its
    /// sender, and the start of the calm. Events before `earliest` are ignored.
    fn arrivals_past_events(
        &self,
        message: &SentMessage,
        events: &[Event],
        earliest: Time,
    ) -> impl Iterator<Item = Time> + use<> {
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
        let times = events.iter().filter(is_relevant).map(|event| event.at);
        let times: VecSet<Time> =
            times.filter(|at| (earliest..self.horizon).contains(at)).collect();
        times.into_iter().map(|at| at + Span::nanos(1))
    }

    /// Returns the choice in which the message of a choice point arrives at the given time, unless
    /// that is before `first`.
    fn late_arrival(
        &self,
        entry: Override,
        (at, point): (Time, usize),
        first: Position,
        weight: u32,
    ) -> Option<Choice> {
        let next = Position { at, arrival: (at, point + 1), ..first };
        let deviation = Deviation::LateMessage { entry, at, calm: self.calm };
        ((at, point) >= first.arrival).then_some(Choice { deviation, point, next, weight })
    }

    fn override_of(
        &self,
        message: &SentMessage,
        fate: NamedDelivery,
        copy: Option<Span>,
    ) -> Override {
        let (from, to) = (self.roster.name(message.from), self.roster.name(message.to));
        Override { from, to, kind: message.kind.clone(), nth: message.nth, fate, copy }
    }

    fn partitions(
        &self,
        point: usize,
        at: Time,
        (node, step): &(String, u64),
    ) -> impl Iterator<Item = Choice> {
        self.sides.iter().enumerate().map(move |(index, side)| {
            let deviation =
                Deviation::Partition { node: node.clone(), step: *step, side: side.clone() };
            // Another partition or a crash can follow before the same step.
            let choice = Choice::new(deviation, point, at);
            Choice { next: Position { point, partitions: index + 1, ..choice.next }, ..choice }
        })
    }
}

fn crashes(point: usize, at: Time, (node, step): &(String, u64)) -> impl Iterator<Item = Choice> {
    let outcomes = [false, true].into_iter().flat_map(|for_good| {
        let down = (!for_good).then_some(SpanRange::exactly(PROMPT_DOWNTIME));
        [Unsynced::Drop, Unsynced::Keep].map(|unsynced| Crash { down, for_good, unsynced })
    });
    outcomes.map(move |crash| {
        Choice::new(Deviation::Crash { node: node.clone(), step: *step, crash }, point, at)
    })
}

/// Returns the events before a retransmission delivered a dropped segment. A later arrival of the
/// first transmission is discarded.
fn until_retransmitted<'a>(message: &SentMessage, events: &'a [Event]) -> &'a [Event] {
    let delivery = EventKind::Deliver { from: message.from, sent: message.at };
    let is_delivery = |event: &Event| event.kind == delivery && event.place == Some(message.to);
    &events[..events.iter().rposition(is_delivery).unwrap_or(events.len())]
}
