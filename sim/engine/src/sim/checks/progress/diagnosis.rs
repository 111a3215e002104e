//! Diagnoses why an operation did not complete in time. If several are overdue, the one with the
//! earliest deadline is reported. An operation that completed late is reported only if no operation
//! is stuck.

use super::{ActivityLog, LateOperation, Suspect, WaitingOperation, stable_hash};
use crate::api::decider::Decider;
use crate::api::host::Host;
use crate::api::monitor::PropertyFailure;
use crate::api::protocol::Protocol;
use crate::base::ids::{EventId, Time};
use crate::base::readable;
use crate::base::units::Span;
use crate::config::scenario::protocol_info::PROGRESS;
use crate::sim::core::Core;
use crate::sim::nodes::NodeState;
use crate::sim::queue::Entry;
use crate::sim::{Scheduled, Sim, Violation};
use squall_check::markup::format_count;

/// Number of times that a timer must fire without effect before the diagnosis assumes that it will
/// never cause progress.
const MIN_IDLE_FIRINGS: u32 = 10;

/// Type-erased callbacks for the queries that depend on the protocol's types.
struct ProtocolQueries<'a> {
    /// Formats the operation at the given history index.
    operation: &'a dyn Fn(usize) -> String,
    /// Returns the hash and name of each pending timer of the given node.
    timers: &'a dyn Fn(usize) -> Vec<(u64, String)>,
    /// Returns true if a queue entry is an in-flight message from a node, or a pending
    /// retransmission.
    is_in_flight: &'a dyn Fn(&Entry) -> bool,
    /// Whether the nodes are real programs. Their timers are internal, so timer names are omitted.
    has_programs: bool,
}

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Checks at the end of a run that every operation in the fault-free final phase completed in
    /// time.
    pub(crate) fn check_progress(&mut self) {
        let operations = &self.operations.history.operations;
        let (timers, messages, sessions) = (&self.timers, &self.messages, &self.sessions);
        self.core.check_progress(&ProtocolQueries {
            operation: &|index| operations[index].operation.to_string(),
            timers: &|node| {
                let timers = timers[node].pending_keys();
                timers.map(|timer| (stable_hash(timer), format!("{timer:?}"))).collect()
            },
            is_in_flight: &|entry| match entry.action {
                Scheduled::Message { envelope, .. } => !messages.get(envelope).from.is_client(),
                Scheduled::Packet { packet: flight } => !sessions.packet_link(flight).0.is_client(),
                Scheduled::Retransmit { endpoint: end } => {
                    sessions.will_retransmit(end, entry.sequence)
                }
                _ => false,
            },
            has_programs: Self::HAS_MACHINES,
        });
    }
}

impl Core {
    fn check_progress(&mut self, queries: &ProtocolQueries<'_>) {
        let Some(within) = self.progress.within else { return };
        let end = Time::ZERO + self.plan.scenario.duration;
        let waiting = self.clients.awaiting_response(self.storm_end(), end);
        let mut unanswered: Vec<_> = waiting.filter(|it| it.since + within < end).collect();
        // An operation counts as stuck only if it has waited longer than the slowest operation that
        // completed. Otherwise it may merely be slow.
        let longest = within + self.progress.slowest.map_or(Span::ZERO, |late| late.overrun);
        let stuck = unanswered.iter().filter(|waiting| waiting.waited(end) > longest);
        let violation = if let Some(waiting) = stuck.min_by_key(|waiting| waiting.since) {
            self.build_stuck_violation(*waiting, within, queries)
        } else if let Some(late) = self.progress.slowest {
            let failure =
                PropertyFailure::new("slow", self.describe_slow_operation(late, within, queries));
            self.build_progress_violation(failure, (late.event, late.at), late.waiting.index)
        } else {
            unanswered.dedup_by_key(|waiting| waiting.client);
            for waiting in unanswered {
                readable::begin_callback();
                let mut violation = self.build_stuck_violation(waiting, within, queries);
                violation.sentence = readable::substitute(&self.roster, violation.sentence);
                self.progress.suspects.push(Suspect { waiting, violation });
            }
            return;
        };
        self.progress.failed = true;
        self.violation.get_or_insert(violation);
    }

    fn build_stuck_violation(
        &self,
        waiting: WaitingOperation,
        within: Span,
        queries: &ProtocolQueries<'_>,
    ) -> Violation {
        let end = Time::ZERO + self.plan.scenario.duration;
        let deadline = if waiting.idle == Span::ZERO { waiting.since + within } else { end };
        let observed = self.progress.overdue.filter(|(at, _)| *at == deadline);
        let (at, event) = observed.unwrap_or((deadline, self.last_event));
        let mut failure = self.diagnose_stuck_operation(waiting, deadline, queries);
        if let Some(sentence) = self.describe_redirect_loop(waiting, deadline, queries) {
            failure.sentence = sentence;
        }
        if let Some(BlockedNodes { nodes, events }) = self.blocked_nodes(waiting.since + within / 2)
        {
            failure.sentence = format!("{}; {nodes}", failure.sentence);
            failure.witnesses = events;
        }
        failure.sentence += &self.describe_down_nodes();
        self.build_progress_violation(failure, (event, at), waiting.index)
    }

    /// Describes a stuck operation whose client has stopped following its redirects.
    fn describe_redirect_loop(
        &self,
        waiting: WaitingOperation,
        deadline: Time,
        queries: &ProtocolQueries<'_>,
    ) -> Option<String> {
        let WaitingOperation { since, index, client, .. } = waiting;
        let latest = self.progress.redirect_loops.get(&client)?;
        // An earlier operation's loop explains the wait only if it lasted into its second half.
        if latest.index != index && latest.at < since + deadline.since(since) / 2 {
            return None;
        }
        let call = &self.clients.calls()[index];
        let summary = if call.called_at <= since {
            format!("{} did not complete by {deadline} ms", self.describe_operation(index, queries))
        } else {
            format!("{} completed no operation from {since} ms to {deadline} ms", call.process)
        };
        let [first, second] = latest.nodes.map(|node| self.roster.name(node));
        Some(format!(
            "{summary}: {first} and {second} kept redirecting it, until the client stopped \
             following them"
        ))
    }

    /// Returns a message suffix that lists the nodes that are still down, such as
    /// `; n1, n2 are down`.
    fn describe_down_nodes(&self) -> String {
        let down = self.nodes.iter().filter(|state| !state.up && state.boots > 0);
        let down: Vec<String> = down.map(|state| self.roster.name(state.env.id)).collect();
        match down.len() {
            0 => String::new(),
            1 => format!("; {} is down", down[0]),
            2..=5 => format!("; {} are down", down.join(", ")),
            many => format!("; {many} nodes are down"),
        }
    }

    fn build_progress_violation(
        &self,
        failure: PropertyFailure,
        (event, at): (EventId, Time),
        index: usize,
    ) -> Violation {
        let called = self.clients.calls()[index].called;
        let witnesses = std::iter::once(called).chain(failure.witnesses.clone());
        let PropertyFailure { reason, sentence, witnesses, .. } = failure.with_witnesses(witnesses);
        let (property, reason) = (PROGRESS.name.to_string(), reason.to_string());
        Violation { property, reason, sentence, event, at, witnesses }
    }

    fn describe_slow_operation(
        &self,
        late: LateOperation,
        within: Span,
        queries: &ProtocolQueries<'_>,
    ) -> String {
        let LateOperation { waiting: WaitingOperation { since, idle, index, .. }, at, .. } = late;
        let by = truncate_to_millis(late.overrun);
        let call = &self.clients.calls()[index];
        if call.called_at > since {
            // This operation was fast, but its client had abandoned earlier operations.
            let process = call.process;
            let idle = match idle {
                Span::ZERO => String::new(),
                _ => format!(", not counting {} of idle time", truncate_to_millis(idle)),
            };
            return format!(
                "{process} got no response to any operation from {since} ms to {at} ms, {by} \
                 over the limit of {within}{idle}"
            );
        }
        let (operation, waited) =
            (self.describe_operation(index, queries), truncate_to_millis(at.since(since)));
        format!("{operation} completed after {waited}, {by} over the limit of {within}")
    }

    /// Returns the nodes that have been syncing or running one handler continuously since `since`
    /// or earlier.
    pub(in crate::sim) fn blocked_nodes(&self, since: Time) -> Option<BlockedNodes> {
        let describe_blocked = |state: &NodeState| {
            let asynchronous =
                state.env.disk.oldest_pending_sync().map(|started| ("syncing", started));
            let syncs = state.deferred.front().is_some_and(|later| later.is_sync);
            let activity = if syncs { "syncing" } else { "busy" };
            let in_handler = state.up && state.busy && state.paused_at.is_none();
            let handler =
                in_handler.then_some((activity, (state.current_event, state.env.started)));
            let mut all = [asynchronous, handler].into_iter().flatten();
            let (activity, (event, started)) = all.find(|(_, (_, started))| *started <= since)?;
            let name = self.roster.name(state.env.id);
            Some((format!("{name} has been {activity} since {started} ms"), event))
        };
        let (nodes, events): (Vec<String>, _) =
            self.nodes.iter().filter_map(describe_blocked).unzip();
        (!nodes.is_empty()).then(|| BlockedNodes { nodes: nodes.join(", "), events })
    }

    /// Classifies a stuck operation as starvation, deadlock, livelock or a stall.
    fn diagnose_stuck_operation(
        &self,
        waiting: WaitingOperation,
        deadline: Time,
        queries: &ProtocolQueries<'_>,
    ) -> PropertyFailure {
        let mut summary = self.describe_missed_deadline(waiting, deadline, queries);
        if waiting.idle > Span::ZERO && self.progress.within >= Some(waiting.waited(deadline)) {
            summary += ", nor when it retried after the end of the run";
        }
        let Some(record) = &self.progress.activity else {
            return PropertyFailure::new(
                "stalled",
                format!("{summary}, when the run was nearly over"),
            );
        };
        if self.progress.last_completed_at >= record.started_at {
            let completed = self.describe_completed_operations(waiting.client);
            return PropertyFailure::new(
                "starvation",
                format!("{summary}, while {completed} completed"),
            );
        }
        match self.classify_activity(record, queries) {
            ClusterActivity::Deadlocked(timers) => PropertyFailure::new(
                "deadlock",
                format!("{summary}: no node has a message in flight{timers}"),
            ),
            ClusterActivity::Inconclusive(timer) => PropertyFailure::new(
                "stalled",
                format!("{summary}: no node sends anything, but {timer}"),
            ),
            ClusterActivity::Active => match record
                .cycles
                .describe_repeating_cycle(queries.has_programs)
            {
                Some((cycle, rounds)) => PropertyFailure::new(
                    "livelock",
                    format!(
                        "{summary}: the cluster repeated the same cycle {rounds} times, in which \
                         {cycle}"
                    ),
                ),
                None => {
                    let sent = format_count(self.total_sent_by_nodes() - record.sent, "message");
                    let order = "meanwhile, with no repeating pattern";
                    PropertyFailure::new("stalled", format!("{summary}: nodes sent {sent} {order}"))
                }
            },
        }
    }

    /// Describes the missed deadline and what missed it: either the stuck operation, or a series of
    /// operations that one client abandoned.
    fn describe_missed_deadline(
        &self,
        waiting: WaitingOperation,
        deadline: Time,
        queries: &ProtocolQueries<'_>,
    ) -> String {
        let WaitingOperation { since, index, .. } = waiting;
        let call = &self.clients.calls()[index];
        if call.called_at <= since {
            return format!(
                "{} got no response by {deadline} ms",
                self.describe_operation(index, queries)
            );
        }
        let process = call.process;
        format!("{process} got no response to any operation from {since} ms to {deadline} ms")
    }

    /// Describes an operation, for example `the Write 5 of c1, called at 12.000 ms,`.
    fn describe_operation(&self, index: usize, queries: &ProtocolQueries<'_>) -> String {
        let call = &self.clients.calls()[index];
        let (operation, process) = ((queries.operation)(index), call.process);
        format!("the {operation} of {process}, called at {} ms,", call.called_at)
    }

    /// Describes the operations that completed in the fault-free final phase, for example
    /// `3 operations of c1, c2`.
    fn describe_completed_operations(&self, client: u32) -> String {
        let (mut count, mut names) = (0, Vec::new());
        for (at, completed) in self.progress.completed.iter().enumerate() {
            if *completed > 0 {
                count += completed;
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
    fn classify_activity(
        &self,
        record: &ActivityLog,
        queries: &ProtocolQueries<'_>,
    ) -> ClusterActivity {
        if self.total_sent_by_nodes() > record.sent
            || self.queue.entries().iter().any(queries.is_in_flight)
        {
            return ClusterActivity::Active;
        }
        let mut fired = Vec::new();
        for (index, node) in self.nodes.iter().enumerate().filter(|(_, node)| node.up) {
            let name = self.roster.name(node.env.id);
            if node.busy || node.paused_at.is_some() {
                return ClusterActivity::Inconclusive(format!("{name} is busy"));
            }
            for (key, timer) in (queries.timers)(index) {
                let count = record.firings.get(&(index as u32, key)).copied().unwrap_or(0);
                let action = if queries.has_programs {
                    format!("{name} woke up")
                } else {
                    format!("{name}'s timer {timer} fired")
                };
                if count < MIN_IDLE_FIRINGS {
                    let times = format_count(u64::from(count), "time");
                    return ClusterActivity::Inconclusive(format!("{action} only {times}"));
                }
                fired.push(format!("{action} {count} times"));
            }
        }
        ClusterActivity::Deadlocked(match fired.split_first() {
            None if queries.has_programs => ", and no program waits for a timeout".to_string(),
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
pub(in crate::sim) struct BlockedNodes {
    /// A description of the nodes, such as `n1 has been syncing since 1002.000 ms`.
    pub(in crate::sim) nodes: String,
    /// The event that started each blocking sync or handler.
    pub(in crate::sim) events: Vec<EventId>,
}

/// Whether the cluster is still active.
enum ClusterActivity {
    /// The cluster is permanently idle. The string lists the timers that fired without effect.
    Deadlocked(String),
    /// The cluster is idle, but a timer or busy node might still make progress.
    Inconclusive(String),
    /// Nodes are still sending messages.
    Active,
}

/// Truncates a span of 10 ms or more to whole milliseconds.
fn truncate_to_millis(span: Span) -> Span {
    let nanos = span.as_nanos();
    if nanos < 10_000_000 { span } else { Span::nanos(nanos - nanos % 1_000_000) }
}
