//! Selects the events that explain a violation.
//!
//! Each rule proposes events with a [`Rank`], and the best proposals fill the excerpt. The rules
//! know no protocol: they rely on witnesses, causes, views, notes, and how rare an event is.

use super::focus::{find_focus, find_mentions, find_notable_values};
use super::folding::Fold;
use super::format::{
    build_row, format_remarks, format_stack_traces, has_own_output, summarize_aftermath,
};
use super::index::{EventIndex, Feature, input_kind, notes, pattern, tokens};
use super::messages::{OperationMessage, content};
use super::record::BufferedEvent;
use super::requests::Requests;
use super::roles::NodeRole;
use super::row::{Room, Row};
use super::stuck::find_outage;
use super::surplus::find_surplus_requests;
use crate::results::log_line::normalize;
use squall_engine::event::EventKind;
use squall_engine::ids::{EventId, NodeId};
use squall_engine::logs::{Level, LogRecord};
use squall_engine::network::Loss;
use squall_engine::sorted::{VecMap, VecSet};
use squall_engine::subject::declared_name;
use squall_engine::trace::OperationRecord;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of faults, and of filler events, in a detailed excerpt.
const DETAILED_EVENTS_MAX: usize = 30;
/// Number of events to show in addition to the required ones, however many those are.
const CONTEXT_MIN: usize = 5;
/// Runs that fail within this many events are shown in full.
const SHORT_RUN_EVENTS: u64 = 20;
/// With at most this many faults, all are shown.
const FEW_FAULTS: usize = 5;
/// If a run has at most this many declared operations, as is common after shrinking, all are shown.
const FEW_OPERATIONS: usize = 15;
/// A feature is rare if at most this many events have it.
const RARE: usize = 8;
/// For real programs, the maximum number of messages shown per operation, as (limit for an
/// operation that went wrong, limit for a witness operation).
const OPERATION_MESSAGES_MAX: (usize, usize) = (20, 4);

/// The events of a failure excerpt.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Selection {
    /// The selected events, in the order of the run.
    pub events: Vec<EventId>,
    /// The event to look at first. This is the violation's own event, unless the violation was
    /// detected at a deadline or at the end of the run. Then it is the event that did the damage,
    /// or the last change of state before the system was stuck.
    pub focus: EventId,
    /// A summary of the events between the last selected one and a late detection.
    pub aftermath: Option<String>,
    /// For each selected event that has any: the result of its operation, its repetitions and its
    /// log records.
    pub remarks: BTreeMap<EventId, Vec<String>>,
    /// For each selected event at which a real program panicked, the lines of its stack trace.
    pub stack_traces: BTreeMap<EventId, Vec<String>>,
    /// The selected events that only fill the excerpt.
    pub(crate) filler: BTreeSet<EventId>,
    /// The requests of real programs that end at selected events.
    pub(crate) requests: VecMap<EventId, String>,
    /// The few selected events that outline the failure on one screen.
    #[doc(hidden)]
    pub outline: Vec<EventId>,
    /// The values that the violation quotes, which a shortened message keeps.
    #[doc(hidden)]
    pub notable_values: Vec<String>,
    /// The row of each selected event.
    rows: VecMap<EventId, Row>,
}

impl Selection {
    /// Formats a selected event of Rust nodes and its consequences in a few lines of `width`.
    #[doc(hidden)]
    #[must_use]
    pub fn format_row(&self, event: EventId, width: usize) -> Option<Vec<String>> {
        let room = Room { first: width, details: width, notable: &self.notable_values };
        let layout = self.rows.get(&event)?.lay_out_for_screen(room);
        Some(std::iter::once(layout.first).chain(layout.details).collect())
    }
}

/// The importance of a proposed event. Earlier variants are selected first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Required,
    Essential,
    Telling,
    Useful,
    Context,
    /// Selected only for a detailed excerpt, or to fill a very short one.
    Filler,
}

impl Rank {
    /// Returns the length up to which events of this rank are added to an excerpt.
    fn length_limit(self, is_detailed: bool) -> usize {
        let (brief, detailed) = match self {
            Rank::Required | Rank::Essential | Rank::Telling => (14, DETAILED_EVENTS_MAX),
            Rank::Useful => (12, 26),
            Rank::Context => (9, 22),
            Rank::Filler => (5, 18),
        };
        if is_detailed { detailed } else { brief }
    }
}

pub(super) struct Selector<'a, 'b> {
    index: &'b EventIndex<'a>,
    is_detailed: bool,
    focus: EventId,
    /// The focus and the witnesses.
    evidence: Vec<EventId>,
    /// The latest event that may be selected.
    last: EventId,
    /// The nodes that the evidence or the violation's message involves.
    nodes: VecSet<NodeId>,
    /// For each value that the evidence quotes, the events that mention it.
    mentions: Vec<Vec<EventId>>,
    proposals: Vec<(Rank, usize, EventId)>,
}

impl<'a, 'b> Selector<'a, 'b> {
    pub(super) fn new(index: &'b EventIndex<'a>, is_detailed: bool) -> Selector<'a, 'b> {
        let violation = index.violation;
        let mentions = find_mentions(index);
        let focus = find_focus(index, &mentions);
        let mut evidence = vec![focus];
        evidence.extend(index.witnesses().into_iter().rev().filter(|id| *id != focus));
        evidence.retain(|id| index.events.contains_key(id));
        let last = evidence.iter().copied().fold(violation.event, EventId::max);
        let words: VecSet<&str> = tokens(&violation.sentence).collect();
        let named = index.names.iter().filter(|(_, name)| words.contains(name.as_str()));
        let mut nodes: VecSet<NodeId> = named.map(|(id, _)| *id).collect();
        for event in evidence.iter().map(|id| index.get(index.handler(*id))) {
            nodes.extend(event.place);
            if let EventKind::Deliver { from, .. } = event.kind {
                nodes.insert(from);
            }
        }
        nodes.retain(|id| !id.is_client());
        let proposals = Vec::new();
        Selector { index, is_detailed, focus, evidence, last, nodes, mentions, proposals }
    }

    pub(super) fn select(mut self, required: &[EventId]) -> Selection {
        let evidence = self.evidence.clone();
        let handlers = evidence.iter().chain(required).map(|id| self.index.handler(*id));
        self.propose(Rank::Required, handlers.collect::<Vec<_>>());
        // Evidence keeps its own row, even if it is a packet that would be folded.
        self.proposals.extend(evidence.into_iter().map(|id| (Rank::Required, 0, id)));
        if self.last.0 <= SHORT_RUN_EVENTS {
            let events = self.index.events.iter().filter(|(_, event)| !event.is_idle);
            self.propose(Rank::Required, events.map(|(id, _)| *id));
        }
        self.propose_faults();
        self.propose_delays();
        self.propose_stall();
        self.propose_operations();
        self.propose_declared_operations();
        self.propose_operation_messages();
        self.propose_requests();
        self.propose_failed_requests();
        self.propose_stack_traces();
        self.propose_failed_attempts();
        self.propose_causes();
        self.propose_losses();
        self.propose_mentions();
        self.propose_rare_events();
        self.propose_state_changes();
        let events = self.take_best();
        let aftermath = events.last().and_then(|id| summarize_aftermath(self.index, *id));
        let remarks = events.iter().map(|id| (*id, format_remarks(self.index, *id)));
        let remarks = remarks.filter(|(_, remarks)| !remarks.is_empty()).collect();
        let mut filler: BTreeSet<EventId> = events.iter().copied().collect();
        for (.., id) in self.proposals.iter().filter(|(rank, ..)| *rank < Rank::Filler) {
            filler.remove(id);
        }
        let traces = events.iter().map(|id| (*id, format_stack_traces(self.index, *id)));
        let stack_traces = traces.filter(|(_, lines)| !lines.is_empty()).collect();
        let requests = |id: &EventId| Some((*id, self.index.folding.describe_requests(*id)?));
        let requests = events.iter().filter_map(requests).collect();
        let outline = events.iter().copied().filter(|id| self.is_in_outline(*id)).collect();
        let rows = events.iter().map(|id| (*id, build_row(self.index, *id))).collect();
        let notable_values =
            find_notable_values(self.index).into_iter().map(String::from).collect();
        Selection {
            rows,
            notable_values,
            events,
            focus: self.focus,
            aftermath,
            remarks,
            stack_traces,
            filler,
            requests,
            outline,
        }
    }

    /// Returns whether all requests that end at `id` are loopback, or `None` if none ends there.
    fn has_only_loopback(&self, id: EventId) -> Option<bool> {
        self.index.folding.requests(id).iter().map(|it| it.server == Some(it.client)).min()
    }

    fn is_in_outline(&self, id: EventId) -> bool {
        let event = self.index.get(id);
        let has_rank = |least| self.proposals.iter().any(|it| it.2 == id && it.0 <= least);
        match event.kind {
            _ if id == self.focus => true,
            // Omit loopback requests if there are requests between nodes to show.
            _ if self.has_only_loopback(id) == Some(true)
                && event.logs.is_empty()
                && self.proposals.iter().any(|it| self.has_only_loopback(it.2) == Some(false)) =>
            {
                false
            }
            // Omit an invocation if the row with its result is shown anyway.
            EventKind::Invoke => {
                let end = self.index.operation(id).and_then(|call| call.completed);
                let is_shown =
                    |end| self.proposals.iter().any(|it| it.2 == end && it.0 == Rank::Required);
                !end.is_some_and(is_shown) && has_rank(Rank::Essential)
            }
            EventKind::Deliver { from, .. } if from.is_client() && event.logs.is_empty() => false,
            EventKind::End { .. } | EventKind::Start { restarts: 1.. } => has_rank(Rank::Telling),
            _ if event.role_change.is_some() => has_rank(Rank::Telling),
            _ => has_rank(Rank::Essential),
        }
    }

    /// Proposes events, best first. Rules of one rank take turns, so that none crowds out the rest.
    fn propose(&mut self, rank: Rank, events: impl IntoIterator<Item = EventId>) {
        let (index, last) = (self.index, self.last);
        let known = events.into_iter().filter(|id| *id <= last && index.events.contains_key(id));
        let is_related = |id: &EventId| {
            self.evidence.contains(id)
                || !index.stall.as_ref().is_some_and(|stall| stall.is_unrelated(*id))
        };
        let rows = known.filter(is_related).filter_map(|id| index.row_of(id));
        self.proposals.extend(rows.enumerate().map(|(turn, id)| (rank, turn, id)));
    }

    /// Proposes the first `count` events with `rank`, and up to `count` more with `lower`.
    fn propose_split(&mut self, rank: Rank, lower: Rank, count: usize, events: &[EventId]) {
        let index = self.index;
        let is_folded = |id: &EventId| index.events.contains_key(id) && index.row_of(*id).is_none();
        let events = events.iter().copied().filter(|id| !is_folded(id));
        self.propose(rank, events.clone().take(count));
        self.propose(lower, events.skip(count).take(count.max(4)));
    }

    fn take_best(&mut self) -> Vec<EventId> {
        self.proposals.sort_by_key(|(rank, turn, _)| (*rank, *turn));
        let required = self.proposals.iter().filter(|(rank, ..)| *rank == Rank::Required);
        let mut chosen: BTreeSet<EventId> = required.map(|(.., id)| *id).collect();
        let least = chosen.len() + CONTEXT_MIN;
        for (rank, _, id) in &self.proposals {
            let limit = rank.length_limit(self.is_detailed);
            let limit = if *rank <= Rank::Telling { limit.max(least) } else { limit };
            let event = self.index.get(*id);
            let is_detail = self.index.folding.fold(*id) == Fold::Detail && event.logs.is_empty();
            if event.is_idle || is_detail && *rank >= Rank::Context {
                continue;
            }
            // One line stands for all repetitions of a timer or loss that changes nothing.
            let copies_max = match event.kind {
                EventKind::Timer | EventKind::Lost { .. } if !event.changes_state() => 1,
                _ if *rank >= Rank::Context && event.place.is_some() => 2,
                _ => usize::MAX,
            };
            let is_copy = |other: &&EventId| is_similar(self.index.get(**other), event);
            if chosen.len() < limit && chosen.iter().filter(is_copy).count() < copies_max {
                chosen.insert(*id);
            }
        }
        chosen.into_iter().collect()
    }

    /// Returns the matching events before the focus, latest first.
    fn before_focus(&self, is_match: impl Fn(&BufferedEvent) -> bool) -> Vec<EventId> {
        let before = self.index.handlers().rev().filter(|(id, _)| *id <= self.focus);
        before.filter(|(_, event)| is_match(event)).map(|(id, _)| id).collect()
    }

    fn involves_key_node(&self, event: &BufferedEvent) -> bool {
        event.place.is_some_and(|node| self.nodes.contains(&node))
    }

    fn propose_faults(&mut self) {
        let index = self.index;
        let is_start = |event: &BufferedEvent| matches!(event.kind, EventKind::Begin { .. });
        let all: Vec<EventId> =
            index.handlers().filter(|(_, event)| is_start(event)).map(|(id, _)| id).collect();
        let mut shown = all.clone();
        if self.is_detailed && all.len() <= DETAILED_EVENTS_MAX || all.len() <= FEW_FAULTS {
            self.propose(Rank::Required, all);
        } else {
            let before = self.before_focus(is_start);
            let names: Vec<&str> = self
                .nodes
                .iter()
                .filter_map(|id| index.names.get(id))
                .map(String::as_str)
                .collect();
            let hits_key_node =
                |id: &&EventId| tokens(&index.get(**id).text).any(|word| names.contains(&word));
            shown = before.iter().filter(hits_key_node).take(2).copied().collect();
            shown.extend(before.iter().take(2));
            let latest_before = |event: &EventId| all.iter().rev().find(|id| *id <= event);
            shown.extend(self.evidence.iter().filter_map(latest_before).take(3));
            self.propose(Rank::Essential, shown.clone());
        }
        shown.sort_by_key(|id| (*id > self.focus, Reverse(*id)));
        let follow_ups: Vec<EventId> =
            shown.iter().flat_map(|id| follow_fault(index, *id)).collect();
        self.propose_split(Rank::Telling, Rank::Context, 4, &follow_ups);
        let loses_data =
            |event: &BufferedEvent| event.kind == EventKind::Crash && notes(event).next().is_some();
        self.propose(Rank::Essential, self.before_focus(loses_data).into_iter().take(2));
        let forgotten = index.forgotten_sends.iter().filter(|id| **id <= self.focus);
        self.propose(Rank::Essential, forgotten.copied().take(2).collect::<Vec<_>>());
        // If a program's crash lost writes, they usually belong to the operation it interrupted.
        if index.has_programs
            && let Some(&crash) = self.before_focus(loses_data).first()
        {
            let earlier = index.history.iter().rev().filter(|call| call.invoked < crash).take(RARE);
            let open = earlier.filter(|call| call.completed.is_none_or(|end| crash < end));
            self.propose(Rank::Essential, open.map(|call| call.invoked).take(2));
        }
        // A node can also stop by itself, and then no fault explains its restart.
        let is_halt = |event: &BufferedEvent| {
            event.kind == EventKind::Crash
                && index.events.get(&event.cause).is_some_and(|cause| cause.place.is_some())
        };
        self.propose(Rank::Telling, self.before_focus(is_halt).into_iter().take(2));
    }

    /// Proposes the sends of delayed messages, which may not arrive before the violation.
    fn propose_delays(&mut self) {
        let events = self.index.events.iter().rev();
        let sends: Vec<EventId> = events
            .filter(|(_, event)| event.class.sends_delayed_message)
            .map(|(id, _)| *id)
            .collect();
        self.propose_split(Rank::Required, Rank::Context, RARE, &sends);
    }

    /// Proposes examples of the messages that repeat during a stall.
    fn propose_stall(&mut self) {
        let Some(stall) = &self.index.stall else { return };
        let rank = if stall.is_busy { Rank::Required } else { Rank::Useful };
        self.propose(rank, stall.examples(self.index));
    }

    fn propose_operations(&mut self) {
        let index = self.index;
        let calls: Vec<_> = self.evidence.iter().filter_map(|id| index.operation(*id)).collect();
        let ends = calls.iter().flat_map(|call| call.completed.into_iter().chain([call.invoked]));
        self.propose(Rank::Essential, ends.collect::<Vec<_>>());
        for call in &calls {
            let mut path = index.consequences(call.invoked);
            path.retain(|id| call.completed.is_none_or(|end| *id < end));
            // The path through busy nodes soon leads into the work of other operations.
            if index.stall.as_ref().is_some_and(|stall| stall.is_busy) {
                path.truncate(1);
            }
            if call.completed.is_none() && index.is_late {
                // The end of the path shows where a stuck operation stopped.
                path.reverse();
                self.propose_split(Rank::Telling, Rank::Context, 4, &path);
            }
            let changes = path.iter().copied().filter(|id| index.get(*id).changes_state());
            self.propose(Rank::Context, changes.take(3).collect::<Vec<_>>());
            self.propose(Rank::Filler, path);
        }
        // A response may conflict with the earlier responses as a whole, with no single witness.
        let is_unexplained =
            index.violation.witnesses.len() < 2 && !index.is_late && !calls.is_empty();
        if is_unexplained || (self.is_detailed && index.history.len() <= RARE) {
            let mut ends: Vec<EventId> =
                index.history.iter().map(|call| call.completed.unwrap_or(call.invoked)).collect();
            ends.sort_by_key(|id| (*id > self.focus, Reverse(*id)));
            self.propose(Rank::Useful, ends.into_iter().take(RARE));
        }
    }

    /// Proposes for the excerpt the latest call of each declared operation without a model, rarest
    /// operation first. Such a call can cause a violation that does not mention the call.
    fn propose_declared_operations(&mut self) {
        if !self.index.has_programs {
            return;
        }
        let (mut all, mut by_name) = (Vec::new(), VecMap::<String, (usize, EventId)>::new());
        for call in self.index.history.iter().filter(|call| call.invoked <= self.last) {
            let json = call.call.value();
            let Some(name) = declared_name(&json) else { return };
            all.push(call.invoked);
            let has_failed = call.completed.is_some() && call.told.is_none();
            if has_failed || !json["declared"]["model"].is_null() {
                continue;
            }
            let (count, latest) = by_name.entry(name.to_string()).or_default();
            (*count, *latest) = (*count + 1, call.invoked);
        }
        if all.len() <= FEW_OPERATIONS {
            return self.propose(Rank::Required, all);
        }
        let mut latest: Vec<(usize, EventId)> = by_name.values().copied().collect();
        latest.sort_unstable();
        let latest: Vec<EventId> = latest.into_iter().map(|(_, id)| id).collect();
        self.propose_split(Rank::Required, Rank::Telling, 3, &latest);
    }

    /// Proposes the messages that real programs exchanged for the offending operation, for the
    /// latest operations whose request arrived twice, and for the latest witness operations.
    fn propose_operation_messages(&mut self) {
        let index = self.index;
        let mut calls: Vec<_> =
            self.evidence.iter().filter_map(|id| index.operation(*id)).collect();
        calls.dedup_by_key(|call| call.invoked);
        let Some((offending, witnesses)) = calls.split_first() else { return };
        let has_repeat = |call: &&OperationRecord| {
            let mut messages = index.messages.get(&call.invoked).into_iter().flatten();
            let rows = index.folding.requests_of(call.invoked);
            let results = rows.flat_map(|id| index.folding.requests(id)).map(|it| it.has_succeeded);
            call.invoked != offending.invoked
                && messages.any(|it| is_retry(index, it) && it.event <= self.focus)
                && results.min() != Some(true)
        };
        // A repeated request can explain a wrong result, but not a missing one.
        let repeated = index.history.iter().rev().filter(|_| !index.is_late).filter(has_repeat);
        let (all, few) = OPERATION_MESSAGES_MAX;
        let mut shown = vec![(*offending, if index.is_late { few } else { all })];
        shown.extend(repeated.take(2).map(|call| (call, all)));
        shown.extend(witnesses.iter().take(2).map(|call| (*call, few)));
        // A pending witness has had no effect yet, so also show its client's previous call.
        let is_pending = |call: &&&OperationRecord| call.completed.is_none_or(|at| self.focus < at);
        if let Some(pending) = witnesses.iter().find(is_pending).filter(|_| !index.is_late) {
            let earlier = index.history.iter().filter(|call| call.invoked < pending.invoked);
            shown
                .extend(earlier.rev().find(|it| it.process == pending.process).map(|it| (it, few)));
        }
        for (call, limit) in shown {
            let requests: Vec<EventId> = index.folding.requests_of(call.invoked).collect();
            let messages = index.messages.get(&call.invoked).map_or(&[][..], Vec::as_slice);
            if requests.is_empty() && messages.is_empty() {
                continue;
            }
            let is_during = |id: &EventId| call.completed.is_none_or(|end| *id <= end);
            self.propose(Rank::Required, requests.into_iter().filter(is_during).rev().take(limit));
            self.propose(Rank::Required, call.completed.into_iter().chain([call.invoked]));
            self.propose(Rank::Required, choose_messages(index, messages, limit));
        }
        if index.has_programs && !index.is_late {
            let surplus = find_surplus_requests(index, self.focus);
            self.propose(Rank::Required, surplus.into_iter().take(2).flatten());
        }
    }

    /// Proposes the requests that a failed command or assertion mentions, and the last exchange of
    /// the failed node.
    fn propose_requests(&mut self) {
        let Some(requests) = Requests::new(self.index) else { return };
        self.propose(Rank::Essential, requests.last_exchange());
        let shares = [(Rank::Required, Rank::Telling, 8), (Rank::Telling, Rank::Filler, 2)];
        for (events, (rank, lower, count)) in requests.quoted_exchanges().iter().zip(shares) {
            self.propose_split(rank, lower, count, events);
        }
    }

    /// If the focus is not an operation, proposes the latest failed request of each kind since the
    /// first fault. Also proposes that request's other attempts, if there are few.
    fn propose_failed_requests(&mut self) {
        let (index, focus) = (self.index, self.focus);
        if index.operation(focus).is_some() {
            return;
        }
        let faults = self.before_focus(|event| matches!(event.kind, EventKind::Begin { .. }));
        let Some(start) = faults.last() else { return };
        let all =
            || index.folding.all_requests().rev().filter(|it| (*start..=focus).contains(&it.0));
        let mut kinds = VecSet::new();
        let failed =
            all().filter(|(_, it)| !it.has_succeeded && kinds.insert(normalize(&it.request)));
        for (id, failed) in failed.take(RARE / 2) {
            let equal = all()
                .filter(|(_, it)| (it.client, &it.request) == (failed.client, &failed.request));
            let attempts: Vec<EventId> = equal.map(|(id, _)| id).collect();
            self.propose(
                Rank::Essential,
                if attempts.len() <= RARE / 2 { attempts } else { vec![id] },
            );
        }
    }

    fn propose_stack_traces(&mut self) {
        let anchors = self.index.stack_traces.iter().rev().map(|trace| trace.anchor);
        let anchors: Vec<EventId> = anchors.filter(|id| *id <= self.last).collect();
        self.propose(Rank::Required, anchors.first().copied());
    }

    /// A client may miss a deadline because several operations in a row got no response. Proposes
    /// those operations, and the messages of theirs that were lost.
    fn propose_failed_attempts(&mut self) {
        let index = self.index;
        let is_invocation = |id: &&EventId| index.get(**id).kind == EventKind::Invoke;
        let stuck = self.evidence.iter().find(is_invocation).filter(|_| index.is_late);
        let Some(stuck) = stuck.copied() else { return };
        self.propose(Rank::Essential, find_outage(index, stuck).map(|outage| outage.first_failure));
        let client = index.get(stuck).place;
        let is_own = |call: &&OperationRecord| {
            call.invoked < stuck
                && index.events.get(&call.invoked).is_some_and(|it| it.place == client)
        };
        let earlier = index.history.iter().rev().filter(is_own);
        for call in earlier.take_while(|call| call.completed.is_none()).take(3) {
            let is_lost = |id: &EventId| matches!(index.get(*id).kind, EventKind::Lost { .. });
            let lost = index.consequences(call.invoked).into_iter().find(is_lost);
            self.propose(Rank::Essential, lost.into_iter().chain([call.invoked]));
        }
    }

    fn propose_causes(&mut self) {
        let mut causes = self.index.causes(self.focus);
        causes.retain(|id| !self.index.get(*id).delivers_retransmission());
        self.propose_split(Rank::Essential, Rank::Context, 2, &causes);
        for witness in self.evidence.clone().into_iter().skip(1) {
            self.propose_split(Rank::Useful, Rank::Filler, 1, &self.index.causes(witness));
        }
    }

    fn propose_losses(&mut self) {
        let index = self.index;
        let is_lost = |id: &EventId| matches!(index.get(*id).kind, EventKind::Lost { .. });
        let origins = self.evidence.iter().flat_map(|id| {
            let invoked = index.operation(*id).map(|call| call.invoked);
            invoked.into_iter().chain([*id])
        });
        let caused: Vec<EventId> =
            origins.flat_map(|id| index.consequences(id)).filter(is_lost).collect();
        self.propose_split(Rank::Telling, Rank::Context, 2, &caused);
        // A shrunk run keeps only the random losses that it needs.
        let is_dropped = |event: &BufferedEvent| {
            matches!(event.kind, EventKind::Lost { loss: Loss::Dropped, .. })
        };
        let dropped: Vec<EventId> =
            index.handlers().filter(|(_, event)| is_dropped(event)).map(|(id, _)| id).collect();
        if dropped.len() <= RARE {
            self.propose(Rank::Telling, dropped);
        }
        // The first loss of each kind of message; the kinds that are lost least often come first.
        let mut kinds: BTreeMap<&str, (usize, EventId)> = BTreeMap::new();
        for (id, event) in index.handlers().filter(|(id, _)| index.is_late || *id <= self.focus) {
            if let EventKind::Lost { from, to, .. } = event.kind
                && (self.nodes.is_empty() || self.nodes.contains(&from) || self.nodes.contains(&to))
            {
                kinds.entry(input_kind(event)).or_insert((0, id)).0 += 1;
            }
        }
        let mut kinds: Vec<(usize, EventId)> = kinds.into_values().collect();
        kinds.sort_unstable();
        let first: Vec<EventId> = kinds.into_iter().map(|(_, id)| id).collect();
        self.propose_split(Rank::Useful, Rank::Filler, 2, &first);
    }

    /// Follows each quoted value: where it first appeared, and the last state change that it made
    /// at each node.
    fn propose_mentions(&mut self) {
        let index = self.index;
        for events in std::mem::take(&mut self.mentions) {
            self.propose(Rank::Telling, events.first().copied());
            self.propose_exchanges(&events);
            let mut places = BTreeSet::new();
            let mut latest: Vec<EventId> = events.iter().rev().copied().collect();
            latest.sort_by_key(|id| (!index.get(*id).changes_state(), *id > self.focus));
            latest.retain(|id| {
                let event = index.get(*id);
                event.place.is_none_or(|id| !id.is_client())
                    && places.insert((event.place, matches!(event.kind, EventKind::Lost { .. })))
            });
            self.propose_split(Rank::Useful, Rank::Context, 2, &latest);
            self.propose(Rank::Filler, events.into_iter().rev());
        }
    }

    /// Proposes the latest messages between programs among `events`, each with its response. A
    /// program's state is opaque, so only these show what happened to a value.
    fn propose_exchanges(&mut self, events: &[EventId]) {
        let index = self.index;
        let mut seen = BTreeSet::new();
        let mut exchanges = Vec::new();
        for id in events.iter().copied().filter(|id| *id <= self.focus) {
            let event = index.get(id);
            let EventKind::Deliver { from, .. } = event.kind else { continue };
            if !event.has_programs || !seen.insert((&event.location, &event.text)) {
                continue;
            }
            let is_response = |id: &EventId| {
                let other = index.get(*id);
                !other.is_idle
                    && other.place == Some(from)
                    && matches!(other.kind, EventKind::Deliver { .. })
            };
            exchanges.extend(index.consequences(id).into_iter().find(is_response));
            exchanges.push(id);
        }
        exchanges.reverse();
        self.propose_split(Rank::Essential, Rank::Telling, 8, &exchanges);
    }

    /// Proposes the latest event of each mark and note, and of each other feature that is rare.
    fn propose_rare_events(&mut self) {
        let index = self.index;
        let first = |is_match: fn(EventKind) -> bool| {
            index.handlers().find(|(_, event)| is_match(event.kind)).map(|(id, _)| id)
        };
        // Whatever happens only while the cluster starts up is rare too, but seldom the cause.
        let start = first(|kind| matches!(kind, EventKind::Begin { .. }))
            .or_else(|| first(|kind| kind == EventKind::Invoke));
        let start = self.evidence.iter().copied().chain(start).min().unwrap_or_default();
        let mut found = Vec::new();
        for (feature, events) in &index.features {
            let before = &events[..events.partition_point(|id| *id <= self.focus)];
            let mut latest = before.iter().rev().take(RARE);
            let at_key_node = latest.find(|id| self.involves_key_node(index.get(**id)));
            let after = events.first().filter(|_| index.is_late);
            let Some(id) = at_key_node.or(before.last()).or(after).copied() else { continue };
            let is_rare = events.len() <= RARE;
            let rank = match feature {
                _ if id < start || index.is_transient_role(id) => Rank::Filler,
                Feature::Note(note) if is_rare && !note.contains(' ') => Rank::Telling,
                Feature::Role(_) | Feature::Decrease(_) if is_rare => Rank::Telling,
                Feature::Note(_) | Feature::Change(_) if is_rare => Rank::Useful,
                // What keeps happening after the damage may be what prevents recovery.
                Feature::Note(_) if index.is_late && before.len() * 2 < events.len() => {
                    Rank::Useful
                }
                Feature::Input(_) if is_rare => Rank::Context,
                Feature::Note(_) => Rank::Context,
                _ => continue,
            };
            let is_inert = !index.get(id).changes_state();
            found.push((rank, is_inert, events.len().min(RARE), id.0.abs_diff(self.focus.0), id));
        }
        found.sort_unstable();
        for group in found.chunk_by(|one, other| one.0 == other.0) {
            self.propose(group[0].0, group.iter().map(|(.., id)| *id));
        }
    }

    fn propose_state_changes(&mut self) {
        let index = self.index;
        let mut seen = BTreeSet::new();
        let mut roles = self.before_focus(|event| event.role_change.is_some());
        roles.retain(|id| {
            let event = index.get(*id);
            let is_rare =
                |role: &NodeRole| index.features[&Feature::Role(&role.role)].len() <= RARE;
            let is_telling =
                self.involves_key_node(event) || event.role_change.as_ref().is_some_and(is_rare);
            is_telling && !index.is_transient_role(*id) && seen.insert(event.place)
        });
        self.propose_split(Rank::Useful, Rank::Filler, 3, &roles);
        let mut changes = self.before_focus(BufferedEvent::changes_state);
        changes.sort_by_key(|id| !self.involves_key_node(index.get(*id)));
        // The latest change of each field at each node.
        let mut fields = BTreeSet::new();
        changes.retain(|id| {
            let event = index.get(*id);
            let new =
                event.changes.iter().filter(|change| fields.insert((event.place, &change.field)));
            new.count() > 0
        });
        self.propose_split(Rank::Context, Rank::Filler, 4, &changes);
        // Ignore programs' start-up banners and stack traces here. Other rules select them.
        let mut logged = self.before_focus(|event| !event.logs.is_empty());
        logged.retain(|id| !index.has_programs || has_own_output(index, *id));
        let is_warning = |log: &LogRecord| matches!(log.level, Level::Error | Level::Warn);
        let (warnings, others): (Vec<EventId>, Vec<EventId>) =
            logged.into_iter().partition(|id| index.get(*id).logs.iter().any(is_warning));
        self.propose_split(Rank::Telling, Rank::Context, 2, &warnings);
        self.propose_split(Rank::Context, Rank::Filler, 2, &others);
        let is_input = |event: &BufferedEvent| {
            !matches!(
                event.kind,
                EventKind::Start { restarts: 0 }
                    | EventKind::Crash
                    | EventKind::Pause
                    | EventKind::Resume
                    | EventKind::End { .. }
            )
        };
        let mut others = self.before_focus(is_input);
        others.retain(|id| index.repetitions(*id).len() <= RARE / 2);
        self.propose(Rank::Filler, others.into_iter().take(DETAILED_EVENTS_MAX));
    }
}

/// Returns true if `message` is a repeat, and the original is not known to have succeeded.
fn is_retry(index: &EventIndex<'_>, message: &OperationMessage) -> bool {
    message.repeats.is_some_and(|first| {
        matches!(index.folding.fold(first), Fold::Shown | Fold::Detail)
            && index.folding.requests(first).is_empty()
    })
}

/// Chooses up to `limit` messages of an operation. Prefers duplicates, then messages with a
/// payload, latest first. A message that was lost several times is included once.
fn choose_messages(
    index: &EventIndex<'_>,
    messages: &[OperationMessage],
    limit: usize,
) -> Vec<EventId> {
    let mut losses = BTreeSet::new();
    let mut chosen = messages.to_vec();
    chosen.retain(|message| {
        let event = index.get(message.event);
        if matches!(event.kind, EventKind::Lost { .. }) {
            return losses.insert(content(event));
        }
        // Skip decoded requests unless they are retries. Their operation is known exactly, so they
        // are proposed separately.
        let is_plain = |row| index.folding.requests(row).is_empty();
        index.message_row(message.event).is_some_and(is_plain) || is_retry(index, message)
    });
    let originals: BTreeSet<EventId> = messages.iter().filter_map(|it| it.repeats).collect();
    chosen.sort_by_key(|message| {
        let is_repeated = message.repeats.is_some() || originals.contains(&message.event);
        (
            !originals.contains(&message.event),
            !is_repeated,
            message.is_control,
            Reverse(message.event),
        )
    });
    chosen.into_iter().take(limit).map(|message| message.event).collect()
}

/// Returns what a reader needs to know about a fault besides its start: the data that it destroyed,
/// the state in which nodes restarted, and when it ended.
fn follow_fault(index: &EventIndex<'_>, begin: EventId) -> Vec<EventId> {
    let EventKind::Begin { fault } = index.get(begin).kind else { return Vec::new() };
    let mut found: Vec<EventId> = index.direct_effects(begin).to_vec();
    found.retain(|id| {
        let event = index.get(*id);
        event.kind == EventKind::Crash && notes(event).next().is_some()
    });
    found.truncate(2);
    let mut later = index.events.range(begin..);
    if let Some((end, _)) = later.find(|(_, event)| event.kind == EventKind::End { fault }) {
        let is_boot = |id: &&EventId| matches!(index.get(**id).kind, EventKind::Start { .. });
        let boots: Vec<EventId> =
            index.direct_effects(*end).iter().filter(is_boot).take(2).copied().collect();
        found.extend(if boots.is_empty() { vec![*end] } else { boots });
    }
    found
}

fn is_similar(one: &BufferedEvent, other: &BufferedEvent) -> bool {
    match (one.kind, other.kind) {
        (EventKind::Lost { from, .. }, EventKind::Lost { from: sender, .. }) => {
            from == sender && input_kind(one) == input_kind(other)
        }
        _ => pattern(one) == pattern(other),
    }
}
