//! Diagnoses why an operation did not complete in time. If several are overdue, the one with the
//! earliest deadline is reported. An operation that completed late is reported only if no operation
//! is stuck.

use super::{Late, Record, Waiting, hash};
use crate::decider::Decider;
use crate::host::Host;
use crate::ids::{EventId, Time};
use crate::monitor::Breach;
use crate::protocol::Protocol;
use crate::scenario::facts::PROGRESS;
use crate::sim::core::Core;
use crate::sim::nodes::NodeState;
use crate::sim::queue::Entry;
use crate::sim::{Sim, What};
use crate::units::Span;

/// Number of times that a timer must fire without effect before it is assumed never to make
/// progress.
const PERIODS: u32 = 10;

/// Type-erased callbacks for the queries that depend on the protocol's types.
struct Typed<'a> {
    /// Formats the operation at the given history index.
    operation: &'a dyn Fn(usize) -> String,
    /// Returns the hash and name of each pending timer of the given node.
    timers: &'a dyn Fn(usize) -> Vec<(u64, String)>,
    /// Returns true if a queue entry is an in-flight message from a node, or a pending
    /// retransmission.
    on_its_way: &'a dyn Fn(&Entry) -> bool,
}

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Checks at the end of a run that every operation in the calm completed in time.
    pub(crate) fn judge_progress(&mut self) {
        let operations = &self.operations.history.operations;
        let (timers, messages, sessions) = (&self.timers, &self.messages, &self.sessions);
        self.core.judge_progress(&Typed {
            operation: &|place| operations[place].operation.to_string(),
            timers: &|node| {
                let timers = timers[node].pending();
                timers.map(|timer| (hash(timer), format!("{timer:?}"))).collect()
            },
            on_its_way: &|entry| match entry.what {
                What::Message { envelope, .. } => !messages.get(envelope).from.is_client(),
                What::Flight { flight } => !sessions.passage(flight).0.is_client(),
                What::Resend { end } => sessions.resends(end, entry.sequence),
                _ => false,
            },
        });
    }
}

impl Core {
    fn judge_progress(&mut self, typed: &Typed<'_>) {
        let Some(within) = self.progress.within else { return };
        let end = Time::ZERO + self.plan.scenario.duration;
        let overdue = |waiting: &Waiting| waiting.since + within < end;
        let waiting = self.clients.waiting(self.storm_end()).filter(overdue);
        // An operation counts as stuck only if it has waited longer than the slowest operation that
        // completed. Otherwise it may merely be slow.
        let longest = self.progress.latest.map_or(Span::ZERO, |late| late.by + within);
        let stuck = waiting.filter(|waiting| end.since(waiting.since) > longest);
        if let Some(waiting) = stuck.min_by_key(|waiting| waiting.since) {
            let deadline = waiting.since + within;
            let seen = self.progress.overdue.filter(|(at, _)| *at == deadline);
            let (at, event) = seen.unwrap_or((deadline, self.last));
            let mut breach = self.hindrance(waiting, deadline, typed);
            if let Some(HeldUp { nodes, events }) = self.held_up(waiting.since + within / 2) {
                breach.sentence = format!("{}; {nodes}", breach.sentence);
                breach.witnesses = events;
            }
            breach.sentence += &self.who_is_down();
            self.no_progress(breach, (event, at), waiting.place);
        } else if let Some(late) = self.progress.latest {
            let breach = Breach::new("slow", self.slow(late, within, typed));
            self.no_progress(breach, (late.event, late.at), late.place);
        }
    }

    /// Returns a message suffix that lists the nodes that are still down, such as `; n1, n2 are
    /// down`.
    fn who_is_down(&self) -> String {
        let down = self.nodes.iter().filter(|state| !state.up && state.boots > 0);
        let down: Vec<String> = down.map(|state| self.roster.name(state.seat.id)).collect();
        match down.len() {
            0 => String::new(),
            1 => format!("; {} is down", down[0]),
            2..=5 => format!("; {} are down", down.join(", ")),
            many => format!("; {many} nodes are down"),
        }
    }

    fn no_progress(&mut self, breach: Breach, (event, at): (EventId, Time), place: usize) {
        self.progress.failed = true;
        let called = self.clients.calls()[place].called;
        let witnesses = std::iter::once(called).chain(breach.witnesses.clone());
        self.violated_at(PROGRESS.name, breach.witnessed(witnesses), event, at);
    }

    fn slow(&self, late: Late, within: Span, typed: &Typed<'_>) -> String {
        let Late { place, since, at, .. } = late;
        let by = rounded(late.by);
        let call = &self.clients.calls()[place];
        if call.called_at > since {
            // This operation was fast, but its client had abandoned earlier operations.
            let process = call.process;
            return format!(
                "{process} got no response to any operation from {since} ms to {at} ms, {by} over the limit of {within}"
            );
        }
        let (who, waited) = (self.operation(place, typed), rounded(at.since(since)));
        format!("{who} completed after {waited}, {by} over the limit of {within}")
    }

    /// Returns the nodes that have been syncing or running one handler continuously since `since`
    /// or earlier.
    pub(in crate::sim) fn held_up(&self, since: Time) -> Option<HeldUp> {
        let held_up = |state: &NodeState| {
            let asynchronous = state.seat.disk.first_sync().map(|begun| ("syncing", begun));
            let syncs = state.later.front().is_some_and(|later| later.syncs);
            let what = if syncs { "syncing" } else { "busy" };
            let handles = state.up && state.busy && state.paused_at.is_none();
            let handler = handles.then_some((what, (state.handling, state.seat.started)));
            let mut all = [asynchronous, handler].into_iter().flatten();
            let (what, (event, begun)) = all.find(|(_, (_, begun))| *begun <= since)?;
            let name = self.roster.name(state.seat.id);
            Some((format!("{name} has been {what} since {begun} ms"), event))
        };
        let (nodes, events): (Vec<String>, _) = self.nodes.iter().filter_map(held_up).unzip();
        (!nodes.is_empty()).then(|| HeldUp { nodes: nodes.join(", "), events })
    }

    /// Classifies a stuck operation as starvation, deadlock, livelock or a stall.
    fn hindrance(&self, waiting: Waiting, deadline: Time, typed: &Typed<'_>) -> Breach {
        let waits = self.unanswered(waiting, deadline, typed);
        let Some(record) = &self.progress.record else {
            return Breach::new("stalled", format!("{waits}, when the run was nearly over"));
        };
        if self.progress.answered_at >= record.begun {
            let others = self.others(waiting.client);
            return Breach::new("starvation", format!("{waits}, while {others} completed"));
        }
        match self.movement(record, typed) {
            Movement::None(timers) => Breach::new(
                "deadlock",
                format!("{waits}: no node has a message in flight{timers}"),
            ),
            Movement::May(timer) => {
                Breach::new("stalled", format!("{waits}: no node sends anything, but {timer}"))
            }
            Movement::Some => match record.turns.repeated() {
                Some((turn, rounds)) => Breach::new(
                    "livelock",
                    format!("{waits}: the cluster repeated the same cycle {rounds} times: {turn}"),
                ),
                None => {
                    let sent = self.sent_by_nodes() - record.sent;
                    let order = "messages meanwhile, with no repeating pattern";
                    Breach::new("stalled", format!("{waits}: nodes sent {sent} {order}"))
                }
            },
        }
    }

    /// Describes the stuck operation, or the series of operations that its client abandoned, and
    /// the missed deadline.
    fn unanswered(&self, waiting: Waiting, deadline: Time, typed: &Typed<'_>) -> String {
        let Waiting { since, place, .. } = waiting;
        let call = &self.clients.calls()[place];
        if call.called_at <= since {
            return format!("{} got no response by {deadline} ms", self.operation(place, typed));
        }
        let process = call.process;
        format!("{process} got no response to any operation from {since} ms to {deadline} ms")
    }

    /// Describes an operation, for example `the Write 5 of c1, called at 12.000 ms,`.
    fn operation(&self, place: usize, typed: &Typed<'_>) -> String {
        let call = &self.clients.calls()[place];
        let (operation, process) = ((typed.operation)(place), call.process);
        format!("the {operation} of {process}, called at {} ms,", call.called_at)
    }

    /// Describes the operations that completed in the calm, for example `3 operations of c1, c2`.
    fn others(&self, client: u32) -> String {
        let (mut count, mut names) = (0, Vec::new());
        for (at, answered) in self.progress.answered.iter().enumerate() {
            if *answered > 0 {
                count += answered;
                let itself = if at == client as usize { " itself" } else { "" };
                names.push(format!("c{}{itself}", at + 1));
            }
        }
        match count {
            1 => format!("one operation of {}", names.join(", ")),
            _ => format!("{count} operations of {}", names.join(", ")),
        }
    }

    /// Determines whether the nodes are still exchanging messages, or might do so later.
    fn movement(&self, record: &Record, typed: &Typed<'_>) -> Movement {
        if self.queue.entries().iter().any(typed.on_its_way) || self.sent_by_nodes() > record.sent {
            return Movement::Some;
        }
        let mut fired = Vec::new();
        for (index, node) in self.nodes.iter().enumerate().filter(|(_, node)| node.up) {
            let name = self.roster.name(node.seat.id);
            if node.busy || node.paused_at.is_some() {
                return Movement::May(format!("{name} is busy"));
            }
            for (key, timer) in (typed.timers)(index) {
                let count = record.firings.get(&(index as u32, key)).copied().unwrap_or(0);
                if count < PERIODS {
                    return Movement::May(format!(
                        "{name}'s timer {timer} fired only {count} times"
                    ));
                }
                fired.push(format!("{name}'s timer {timer} fired {count} times"));
            }
        }
        Movement::None(match fired.split_first() {
            None => ", and no timer is set".to_string(),
            Some((first, [])) => format!(", and {first} and sent nothing"),
            Some((first, [_])) => format!(", and {first} and sent nothing, as did one other"),
            Some((first, rest)) => {
                format!(", and {first} and sent nothing, as did {} others", rest.len())
            }
        })
    }
}

/// Nodes that have been blocked for a long time on a single sync or handler.
pub(in crate::sim) struct HeldUp {
    /// A description of the nodes, such as `n1 has been syncing since 1002.000 ms`.
    pub(in crate::sim) nodes: String,
    /// The event that started each blocking sync or handler.
    pub(in crate::sim) events: Vec<EventId>,
}

/// Whether the cluster is still active.
enum Movement {
    /// The cluster is permanently idle. The string lists the timers that fired without effect.
    None(String),
    /// The cluster is idle, but a timer or busy node might still make progress.
    May(String),
    /// Nodes are still sending messages.
    Some,
}

/// Truncates a span of 10 ms or more to whole milliseconds.
fn rounded(span: Span) -> Span {
    let nanos = span.as_nanos();
    if nanos < 10_000_000 { span } else { Span::nanos(nanos - nanos % 1_000_000) }
}
