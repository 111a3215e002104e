//! Checks consistency models weaker than linearizability: causal consistency, PRAM, the four
//! session guarantees and convergence. Each partition of the model must hold a single value.
//!
//! Invariant: the verdict is `Undecided` if a value is written twice, or if a write was observed
//! but never acknowledged. All other verdicts are exact.

mod closure;
mod convergence;
mod evidence;
mod grow_only;
pub(crate) mod unconfirmed;

pub use convergence::{check_convergence, check_convergence_since};

use crate::checkers::erased_history::{CallInfo, ErasedHistory, ModelHistory};
use crate::hashing::FixedMap;
use crate::history::History;
use crate::model::{Access, Content, Model};
use crate::verdict::{Link, OperationIndex, Order, OrderReason, PartitionOrder, Verdict};
use closure::{TransitiveClosure, new_link, shortest_path};
use std::collections::{BTreeMap, BTreeSet};

/// A session guarantee (Terry et al. 1994).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Guarantee {
    /// A read observes all earlier writes of its process.
    ReadYourWrites,
    /// A read observes all writes that earlier reads of its process observed.
    MonotonicReads,
    /// A process that observes a write also observes all earlier writes of the writing process.
    MonotonicWrites,
    /// A process that observes a write also observes all writes that the writing process had read
    /// before.
    WritesFollowReads,
}

/// An operation reduced to its read and write effects.
#[derive(Clone, Debug)]
struct Event {
    index: u32,
    part: u64,
    session: u32,
    /// The event that this event read from: `None` if it is not a read, `Some(None)` for the
    /// initial value.
    read: Option<Option<u32>>,
    wrote: bool,
}

/// The events of a history, in invocation order.
struct EventHistory {
    events: Vec<Event>,
    sessions: Vec<Vec<u32>>,
    /// Whether the history contains an opaque operation or an ambiguous value, which these checkers
    /// cannot handle.
    ambiguous: bool,
    /// Whether some write was observed by a read but has no known completion time.
    has_pending_write: bool,
    /// The first event that read a value that was never written.
    unwritten: Option<u32>,
}

type PartitionValue<'h> = (u64, Option<Content<'h>>);

/// Checks causal consistency: there is a single order of writes, and every read observes all writes
/// that causally precede it.
#[must_use]
pub fn check_causal<M: Model>(history: &History<M::Operation, M::Answer>) -> Verdict {
    check_causal_erased(&ModelHistory::<M>(history))
}

fn check_causal_erased(history: &dyn ErasedHistory<'_>) -> Verdict {
    let events = EventHistory::new(history);
    let mut edges = events.base_links(true);
    let count = events.events.len();
    let happens_before = TransitiveClosure::new(count, &edges);
    if happens_before.cycle.is_some() {
        let found =
            happens_before.into_order_or_cycle(&edges).map(|order| events.to_total_order(&order));
        return events.to_verdict(history, found, "causal-cycle");
    }
    for reader in 0..count as u32 {
        events.add_visibility_links(
            reader,
            |other| happens_before.precedes(other, reader),
            &mut edges,
        );
    }
    let found = TransitiveClosure::new(count, &edges)
        .into_order_or_cycle(&edges)
        .map(|order| events.to_total_order(&order));
    events.to_verdict(history, found, "causal-violation")
}

/// Checks PRAM consistency: every process observes the writes of each other process in the order in
/// which they were issued.
#[must_use]
pub fn check_pram<M: Model>(history: &History<M::Operation, M::Answer>) -> Verdict {
    check_pram_erased(&ModelHistory::<M>(history))
}

fn check_pram_erased(history: &dyn ErasedHistory<'_>) -> Verdict {
    let events = EventHistory::new(history);
    let views = (0..events.sessions.len() as u32).map(|session| {
        let order = events.find_pram_view(session)?;
        let first = events.sessions[session as usize][0];
        let process = history.call_info(events.events[first as usize].index as usize).process;
        Ok(events.to_partition_order(Some(process.to_string()), &order))
    });
    let found = views.collect::<Result<_, _>>().map(|parts| Order { parts });
    events.to_verdict(history, found, "pram-violation")
}

/// Checks a single session guarantee.
#[must_use]
pub fn check_session_guarantee<M: Model>(
    history: &History<M::Operation, M::Answer>,
    guarantee: Guarantee,
) -> Verdict {
    check_session_guarantee_erased(&ModelHistory::<M>(history), guarantee)
}

fn check_session_guarantee_erased(
    history: &dyn ErasedHistory<'_>,
    guarantee: Guarantee,
) -> Verdict {
    let events = EventHistory::new(history);
    let mut edges = match guarantee {
        Guarantee::ReadYourWrites | Guarantee::MonotonicReads => events.base_links(false),
        Guarantee::MonotonicWrites => events.write_order_links(false),
        Guarantee::WritesFollowReads => events.write_order_links(true),
    };
    for reader in 0..events.events.len() as u32 {
        let visible = events.visible_writes(reader, guarantee);
        events.add_visibility_links(reader, |other| visible[other as usize], &mut edges);
    }
    let reason = match guarantee {
        Guarantee::ReadYourWrites => "read-your-writes",
        Guarantee::MonotonicReads => "monotonic-reads",
        Guarantee::MonotonicWrites => "monotonic-writes",
        Guarantee::WritesFollowReads => "writes-follow-reads",
    };
    let count = events.events.len();
    let found = TransitiveClosure::new(count, &edges)
        .into_order_or_cycle(&edges)
        .map(|order| events.to_total_order(&order));
    events.to_verdict(history, found, reason)
}

/// Returns the (partition, value) pairs that completed operations observed.
fn observed_values<'h>(history: &dyn ErasedHistory<'h>) -> FixedMap<PartitionValue<'h>, ()> {
    let observed = (0..history.len()).filter_map(|index| {
        history.call_info(index).completed?;
        let part = history.partition(index);
        match history.access(index) {
            Access::Read(value) => Some(((part, value), ())),
            Access::Swap { expected, .. } => Some(((part, expected), ())),
            Access::Opaque | Access::Look | Access::Write(_) => None,
        }
    });
    observed.collect()
}

impl EventHistory {
    fn new(history: &dyn ErasedHistory<'_>) -> Self {
        let mut writers: FixedMap<PartitionValue<'_>, u32> = FixedMap::default();
        let mut session_ids = FixedMap::default();
        let mut events = EventHistory {
            events: Vec::new(),
            sessions: Vec::new(),
            ambiguous: false,
            has_pending_write: false,
            unwritten: None,
        };
        let observed = observed_values(history);
        let mut reads: Vec<Option<(PartitionValue<'_>, bool)>> = Vec::new();
        for index in 0..history.len() {
            let CallInfo { process, completed, failed, .. } = history.call_info(index);
            if failed {
                continue;
            }
            let part = history.partition(index);
            let (read, write) = match history.access(index) {
                Access::Read(value) => (Some(value), None),
                Access::Write(value) => (None, Some(value)),
                Access::Swap { expected, new } => (completed.map(|_| expected), Some(new)),
                Access::Look => continue,
                Access::Opaque => {
                    events.ambiguous = true;
                    continue;
                }
            };
            if let (Some(value), None) = (write, completed) {
                // An incomplete write that was never observed may not have taken effect, so it can
                // be ignored.
                if !observed.contains_key(&(part, value)) {
                    continue;
                }
                events.has_pending_write = true;
            }
            let id = events.events.len() as u32;
            let fresh = session_ids.len() as u32;
            let session = *session_ids.entry(process).or_insert(fresh);
            if session as usize == events.sessions.len() {
                events.sessions.push(Vec::new());
            }
            events.sessions[session as usize].push(id);
            if let Some(value) = write {
                events.ambiguous |= writers.insert((part, value), id).is_some();
            }
            reads.push(read.map(|value| ((part, value), history.is_valid_in_initial_state(index))));
            let wrote = write.is_some();
            events.events.push(Event { index: index as u32, part, session, read: None, wrote });
        }
        for (id, read) in (0..).zip(reads) {
            let Some((value, initially)) = read else { continue };
            let writer = writers.get(&value).copied();
            events.ambiguous |= writer.is_some() && initially;
            if writer.is_none() && !initially {
                events.unwritten.get_or_insert(id);
            }
            events.events[id as usize].read = Some(writer);
        }
        events
    }

    /// Returns the reads-from links, plus the session-order links if `sessions` is set.
    fn base_links(&self, sessions: bool) -> Vec<Link> {
        let mut edges = Vec::new();
        for (id, event) in (0..).zip(&self.events) {
            if let Some(Some(writer)) = event.read {
                edges.push(new_link(writer, id, OrderReason::ReadsFrom));
            }
        }
        if sessions {
            for session in &self.sessions {
                edges.extend(
                    session.windows(2).map(|pair| new_link(pair[0], pair[1], OrderReason::Session)),
                );
            }
        }
        edges
    }

    /// Returns the reads-from links, plus links to each write from the earlier writes of its
    /// process. If `after_reads` is set, the links come from the writes that the process had read
    /// instead.
    fn write_order_links(&self, after_reads: bool) -> Vec<Link> {
        let mut edges = self.base_links(false);
        for session in &self.sessions {
            for (position, &later) in session.iter().enumerate() {
                if !self.events[later as usize].wrote {
                    continue;
                }
                for &earlier in &session[..position] {
                    let event = &self.events[earlier as usize];
                    match (after_reads, event.read) {
                        (true, Some(Some(writer))) => {
                            let reason = OrderReason::Follows(OperationIndex(earlier));
                            edges.push(new_link(writer, later, reason));
                        }
                        (false, _) if event.wrote => {
                            edges.push(new_link(earlier, later, OrderReason::Session))
                        }
                        _ => {}
                    }
                }
            }
        }
        edges
    }

    /// Returns, for each event, whether `guarantee` requires that write to be visible to `reader`.
    fn visible_writes(&self, reader: u32, guarantee: Guarantee) -> Vec<bool> {
        let event = &self.events[reader as usize];
        let before = |id: u32| {
            let session = &self.sessions[self.events[id as usize].session as usize];
            session.iter().copied().take_while(move |&other| other < id)
        };
        let is_write = |id: &u32| self.events[*id as usize].wrote;
        let source = |id: u32| self.events[id as usize].read.flatten();
        let mut visible = vec![false; self.events.len()];
        let mut mark = |id: u32| visible[id as usize] = true;
        match (guarantee, event.read) {
            (Guarantee::ReadYourWrites, _) => before(reader).filter(is_write).for_each(mark),
            (Guarantee::MonotonicReads, _) => before(reader).filter_map(source).for_each(mark),
            (Guarantee::MonotonicWrites, _) => {
                let last = self.last_write_per_process(
                    before(reader).filter_map(source).chain(source(reader)),
                );
                last.into_iter().flat_map(before).filter(is_write).for_each(&mut mark);
            }
            (Guarantee::WritesFollowReads, _) => {
                let last = self.last_write_per_process(
                    before(reader).filter_map(source).chain(source(reader)),
                );
                last.into_iter().flat_map(before).filter_map(source).for_each(&mut mark);
            }
        }
        visible
    }

    /// Returns the last of `writers` in each process.
    fn last_write_per_process(&self, writers: impl Iterator<Item = u32>) -> Vec<u32> {
        let mut last: BTreeMap<u32, u32> = BTreeMap::new();
        for writer in writers {
            let latest = last.entry(self.events[writer as usize].session).or_insert(writer);
            *latest = writer.max(*latest);
        }
        last.into_values().collect()
    }

    /// Adds links that order every visible write to the reader's partition before the write that it
    /// read.
    fn add_visibility_links(
        &self,
        reader: u32,
        is_visible: impl Fn(u32) -> bool,
        edges: &mut Vec<Link>,
    ) {
        let event = &self.events[reader as usize];
        let Some(read) = event.read else { return };
        for (other, candidate) in (0..).zip(&self.events) {
            let conflicts = candidate.wrote && candidate.part == event.part && other != reader;
            if !conflicts || Some(other) == read || !is_visible(other) {
                continue;
            }
            match read {
                Some(writer) => {
                    edges.push(new_link(
                        other,
                        writer,
                        OrderReason::Visible(OperationIndex(reader)),
                    ));
                }
                // The initial value precedes every write, so a visible write creates a cycle.
                None => {
                    let (seen, initial) = (OrderReason::Seen, OrderReason::Initial);
                    edges.extend([new_link(other, reader, seen), new_link(reader, other, initial)]);
                }
            }
        }
    }

    /// Returns a valid PRAM view for one process. On failure, returns the links of a cycle and the
    /// links from which they are derived.
    fn find_pram_view(&self, session: u32) -> Result<Vec<u32>, Vec<Link>> {
        let own = |id: u32| self.events[id as usize].session == session;
        let count = self.events.len();
        let mut edges = Vec::new();
        for (other, members) in (0..).zip(&self.sessions) {
            let members: Vec<u32> = members
                .iter()
                .copied()
                .filter(|&id| other == session || self.events[id as usize].wrote)
                .collect();
            edges.extend(
                members.windows(2).map(|pair| new_link(pair[0], pair[1], OrderReason::Session)),
            );
        }
        for (id, event) in (0..).zip(&self.events).filter(|&(id, _)| own(id)) {
            if let Some(Some(writer)) = event.read {
                edges.push(new_link(writer, id, OrderReason::ReadsFrom));
            }
        }
        // The number of edges at the start of each inference round.
        let mut rounds = vec![0];
        loop {
            let closure = TransitiveClosure::new(count, &edges);
            if let Some(cycle) = &closure.cycle {
                return Err(self.cycle_with_premises(&edges, &rounds, cycle));
            }
            let before = edges.len();
            rounds.push(before);
            for (reader, _) in (0..).zip(&self.events).filter(|&(id, _)| own(id)) {
                self.infer_links(reader, &closure, &mut edges);
            }
            if edges.len() == before {
                return Ok(self.build_process_view(session, &closure));
            }
        }
    }

    /// Builds a process's view. Each of its operations is preceded only by the writes that must
    /// precede it, and the remaining writes go at the end.
    fn build_process_view(&self, session: u32, closure: &TransitiveClosure) -> Vec<u32> {
        let own = |id: u32| self.events[id as usize].session == session;
        let mut remaining: Vec<u32> = closure.order.clone();
        remaining.retain(|&id| own(id) || self.events[id as usize].wrote);
        let mut order = Vec::with_capacity(remaining.len());
        for &next in &self.sessions[session as usize] {
            let due = |&mut id: &mut u32| id == next || closure.precedes(id, next);
            order.extend(remaining.extract_if(.., due));
        }
        order.extend(remaining);
        order
    }

    /// Converts a total order of events into an order of history indices.
    fn to_total_order(&self, order: &[u32]) -> Order {
        Order { parts: vec![self.to_partition_order(None, order)] }
    }

    fn to_partition_order(&self, part: Option<String>, order: &[u32]) -> PartitionOrder {
        let index = |&id: &u32| OperationIndex(self.events[id as usize].index);
        PartitionOrder { part, operations: order.iter().map(index).collect() }
    }

    /// Adds the links that follow for one read from the ordering known so far.
    fn infer_links(&self, reader: u32, closure: &TransitiveClosure, edges: &mut Vec<Link>) {
        let event = &self.events[reader as usize];
        let Some(read) = event.read else { return };
        for (other, candidate) in (0..).zip(&self.events) {
            let conflicts = candidate.wrote && candidate.part == event.part && other != reader;
            if !conflicts || Some(other) == read {
                continue;
            }
            match read {
                Some(writer)
                    if closure.precedes(other, reader) && !closure.precedes(other, writer) =>
                {
                    edges.push(new_link(
                        other,
                        writer,
                        OrderReason::Visible(OperationIndex(reader)),
                    ));
                }
                Some(writer)
                    if closure.precedes(writer, other) && !closure.precedes(reader, other) =>
                {
                    edges.push(new_link(reader, other, OrderReason::Later));
                }
                None if !closure.precedes(reader, other) => {
                    edges.push(new_link(reader, other, OrderReason::Initial));
                }
                Some(_) | None => {}
            }
        }
    }

    /// Returns the links of `cycle` and all links from which they are derived, in derivation order.
    fn cycle_with_premises(&self, edges: &[Link], rounds: &[usize], cycle: &[u32]) -> Vec<Link> {
        let mut needed: BTreeSet<u32> = BTreeSet::new();
        let mut pending = cycle.to_vec();
        while let Some(at) = pending.pop() {
            if !needed.insert(at) {
                continue;
            }
            let edge = &edges[at as usize];
            let source = |id: OperationIndex| self.events[id.get()].read.flatten();
            let premise = match edge.why {
                OrderReason::Visible(reader) => Some((edge.from.0, reader.0)),
                OrderReason::Later => source(edge.from).map(|writer| (writer, edge.to.0)),
                OrderReason::Session
                | OrderReason::ReadsFrom
                | OrderReason::Follows(_)
                | OrderReason::Seen
                | OrderReason::Initial => None,
            };
            let known = rounds[rounds.partition_point(|&round| round <= at as usize) - 1];
            if let Some((from, to)) = premise {
                pending.extend(shortest_path(self.events.len(), &edges[..known], from, to));
            }
        }
        needed.into_iter().map(|at| edges[at as usize]).collect()
    }

    fn to_verdict(
        &self,
        history: &dyn ErasedHistory<'_>,
        found: Result<Order, Vec<Link>>,
        reason: &'static str,
    ) -> Verdict {
        match (found, self.unwritten) {
            (_, Some(event)) => {
                self.violation_verdict(history, &[event], Vec::new(), "unwritten-value")
            }
            (Err(links), None) => self.violation_verdict(history, &[], links, reason),
            (Ok(_), None) if self.ambiguous || self.has_pending_write => Verdict::Undecided,
            (Ok(order), None) => Verdict::Ok(order),
        }
    }

    /// Builds a violation from the `involved` events and `links`. Returns `Undecided` if the
    /// history is ambiguous or has a pending write.
    fn violation_verdict(
        &self,
        history: &dyn ErasedHistory<'_>,
        involved: &[u32],
        links: Vec<Link>,
        reason: &'static str,
    ) -> Verdict {
        if self.ambiguous || self.has_pending_write {
            return Verdict::Undecided;
        }
        let index = |id: u32| OperationIndex(self.events[id as usize].index);
        let history_index = |id: OperationIndex| index(id.0);
        let links: Vec<Link> = links
            .into_iter()
            .map(|Link { from, to, why }| {
                let why = match why {
                    OrderReason::Follows(reader) => OrderReason::Follows(history_index(reader)),
                    OrderReason::Visible(reader) => OrderReason::Visible(history_index(reader)),
                    OrderReason::Session
                    | OrderReason::ReadsFrom
                    | OrderReason::Seen
                    | OrderReason::Initial
                    | OrderReason::Later => why,
                };
                Link { from: history_index(from), to: history_index(to), why }
            })
            .collect();
        let involved: Vec<OperationIndex> = involved.iter().map(|&id| index(id)).collect();
        Verdict::Violated(evidence::build_evidence(history, &involved, links, reason))
    }
}
