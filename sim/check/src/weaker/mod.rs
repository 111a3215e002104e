//! Checks consistency models weaker than linearizability: causal consistency, PRAM, the four
//! session guarantees and convergence. Each partition of the model must hold a single value.
//!
//! Invariant: the verdict is `Undecided` if a value is written twice, or if a write was observed
//! but never acknowledged. All other verdicts are exact.

mod closure;
mod convergence;
mod gathered;
mod tell;

pub use convergence::{converged, converged_since};

use crate::fixed::FixedMap;
use crate::history::History;
use crate::model::{Access, Content, Model};
use crate::said::{Call, Of, Said};
use crate::verdict::{Link, OperationIndex, Order, PartOrder, Verdict, Why};
use closure::{Closure, link, path};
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
    line: u32,
    /// The event that this event read from: `None` if it is not a read, `Some(None)` for the
    /// initial value.
    read: Option<Option<u32>>,
    wrote: bool,
}

/// The events of a history, in invocation order.
struct Events {
    events: Vec<Event>,
    lines: Vec<Vec<u32>>,
    /// Whether the history contains an opaque operation or an ambiguous value, which these checkers
    /// cannot handle.
    vague: bool,
    /// Whether some write was observed by a read but has no known completion time.
    open: bool,
    /// The first event that read a value that was never written.
    unwritten: Option<u32>,
}

type Value<'h> = (u64, Option<Content<'h>>);

/// Checks causal consistency: there is a single order of writes, and every read observes all writes
/// that causally precede it.
#[must_use]
pub fn causal<M: Model>(history: &History<M::Operation, M::Answer>) -> Verdict {
    judge_causal(&Of::<M>(history))
}

fn judge_causal(said: &dyn Said<'_>) -> Verdict {
    let events = Events::new(said);
    let mut edges = events.base(true);
    let count = events.events.len();
    let past = Closure::new(count, &edges);
    if past.cycle.is_some() {
        let found = past.settle(&edges).map(|order| events.whole(&order));
        return events.verdict(said, found, "causal-cycle");
    }
    for reader in 0..count as u32 {
        events.force(reader, |other| past.has(other, reader), &mut edges);
    }
    let found = Closure::new(count, &edges).settle(&edges).map(|order| events.whole(&order));
    events.verdict(said, found, "causal-violation")
}

/// Checks PRAM consistency: every process observes the writes of each other process in the order in
/// which they were issued.
#[must_use]
pub fn pram<M: Model>(history: &History<M::Operation, M::Answer>) -> Verdict {
    judge_pram(&Of::<M>(history))
}

fn judge_pram(said: &dyn Said<'_>) -> Verdict {
    let events = Events::new(said);
    let seen = (0..events.lines.len() as u32).map(|line| {
        let order = events.pram_of(line)?;
        let first = events.lines[line as usize][0];
        let process = said.call(events.events[first as usize].index as usize).process;
        Ok(events.part(Some(process.to_string()), &order))
    });
    let found = seen.collect::<Result<_, _>>().map(|parts| Order { parts });
    events.verdict(said, found, "pram-violation")
}

/// Checks a single session guarantee.
#[must_use]
pub fn keeps<M: Model>(
    history: &History<M::Operation, M::Answer>,
    guarantee: Guarantee,
) -> Verdict {
    judge_session(&Of::<M>(history), guarantee)
}

fn judge_session(said: &dyn Said<'_>, guarantee: Guarantee) -> Verdict {
    let events = Events::new(said);
    let mut edges = match guarantee {
        Guarantee::ReadYourWrites | Guarantee::MonotonicReads => events.base(false),
        Guarantee::MonotonicWrites => events.base_of_writes(false),
        Guarantee::WritesFollowReads => events.base_of_writes(true),
    };
    for reader in 0..events.events.len() as u32 {
        let seen = events.seen(reader, guarantee);
        events.force(reader, |other| seen[other as usize], &mut edges);
    }
    let reason = match guarantee {
        Guarantee::ReadYourWrites => "read-your-writes",
        Guarantee::MonotonicReads => "monotonic-reads",
        Guarantee::MonotonicWrites => "monotonic-writes",
        Guarantee::WritesFollowReads => "writes-follow-reads",
    };
    let count = events.events.len();
    let found = Closure::new(count, &edges).settle(&edges).map(|order| events.whole(&order));
    events.verdict(said, found, reason)
}

/// Returns the (partition, value) pairs that completed operations observed.
fn values_told<'h>(said: &dyn Said<'h>) -> FixedMap<Value<'h>, ()> {
    let told = (0..said.len()).filter_map(|index| {
        said.call(index).completed?;
        let part = said.partition(index);
        match said.access(index) {
            Access::Read(value) => Some(((part, value), ())),
            Access::Swap { expected, .. } => Some(((part, expected), ())),
            Access::Opaque | Access::Look | Access::Write(_) => None,
        }
    });
    told.collect()
}

impl Events {
    fn new(said: &dyn Said<'_>) -> Self {
        let mut writers: FixedMap<Value<'_>, u32> = FixedMap::default();
        let mut lines = FixedMap::default();
        let mut events = Events {
            events: Vec::new(),
            lines: Vec::new(),
            vague: false,
            open: false,
            unwritten: None,
        };
        let told = values_told(said);
        let mut reads: Vec<Option<(Value<'_>, bool)>> = Vec::new();
        for index in 0..said.len() {
            let Call { process, completed, failed, .. } = said.call(index);
            if failed {
                continue;
            }
            let part = said.partition(index);
            let (read, write) = match said.access(index) {
                Access::Read(value) => (Some(value), None),
                Access::Write(value) => (None, Some(value)),
                Access::Swap { expected, new } => (completed.map(|_| expected), Some(new)),
                Access::Look => continue,
                Access::Opaque => {
                    events.vague = true;
                    continue;
                }
            };
            if let (Some(value), None) = (write, completed) {
                // An incomplete write that was never observed may not have taken effect, so it can
                // be ignored.
                if !told.contains_key(&(part, value)) {
                    continue;
                }
                events.open = true;
            }
            let id = events.events.len() as u32;
            let fresh = lines.len() as u32;
            let line = *lines.entry(process).or_insert(fresh);
            if line as usize == events.lines.len() {
                events.lines.push(Vec::new());
            }
            events.lines[line as usize].push(id);
            if let Some(value) = write {
                events.vague |= writers.insert((part, value), id).is_some();
            }
            reads.push(read.map(|value| ((part, value), said.fits_first(index))));
            let wrote = write.is_some();
            events.events.push(Event { index: index as u32, part, line, read: None, wrote });
        }
        for (id, read) in (0..).zip(reads) {
            let Some((value, initially)) = read else { continue };
            let writer = writers.get(&value).copied();
            events.vague |= writer.is_some() && initially;
            if writer.is_none() && !initially {
                events.unwritten.get_or_insert(id);
            }
            events.events[id as usize].read = Some(writer);
        }
        events
    }

    /// Returns the reads-from links, plus the session-order links if `sessions` is set.
    fn base(&self, sessions: bool) -> Vec<Link> {
        let mut edges = Vec::new();
        for (id, event) in (0..).zip(&self.events) {
            if let Some(Some(writer)) = event.read {
                edges.push(link(writer, id, Why::ReadsFrom));
            }
        }
        if sessions {
            for line in &self.lines {
                edges.extend(line.windows(2).map(|pair| link(pair[0], pair[1], Why::Session)));
            }
        }
        edges
    }

    /// Returns the reads-from links, plus links to each write from the earlier writes of its
    /// process. If `after_reads` is set, the links come from the writes that the process had read
    /// instead.
    fn base_of_writes(&self, after_reads: bool) -> Vec<Link> {
        let mut edges = self.base(false);
        for line in &self.lines {
            for (place, &later) in line.iter().enumerate() {
                if !self.events[later as usize].wrote {
                    continue;
                }
                for &earlier in &line[..place] {
                    let event = &self.events[earlier as usize];
                    match (after_reads, event.read) {
                        (true, Some(Some(writer))) => {
                            let why = Why::Follows(OperationIndex(earlier));
                            edges.push(link(writer, later, why));
                        }
                        (false, _) if event.wrote => edges.push(link(earlier, later, Why::Session)),
                        _ => {}
                    }
                }
            }
        }
        edges
    }

    /// Returns, for each event, whether `guarantee` requires that write to be visible to `reader`.
    fn seen(&self, reader: u32, guarantee: Guarantee) -> Vec<bool> {
        let event = &self.events[reader as usize];
        let before = |id: u32| {
            let line = &self.lines[self.events[id as usize].line as usize];
            line.iter().copied().take_while(move |&other| other < id)
        };
        let is_write = |id: &u32| self.events[*id as usize].wrote;
        let source = |id: u32| self.events[id as usize].read.flatten();
        let mut seen = vec![false; self.events.len()];
        let mut mark = |id: u32| seen[id as usize] = true;
        match (guarantee, event.read) {
            (Guarantee::ReadYourWrites, _) => before(reader).filter(is_write).for_each(mark),
            (Guarantee::MonotonicReads, _) => before(reader).filter_map(source).for_each(mark),
            (Guarantee::MonotonicWrites, _) => {
                let last = self.last_seen(before(reader).filter_map(source).chain(source(reader)));
                last.into_iter().flat_map(before).filter(is_write).for_each(&mut mark);
            }
            (Guarantee::WritesFollowReads, _) => {
                let last = self.last_seen(before(reader).filter_map(source).chain(source(reader)));
                last.into_iter().flat_map(before).filter_map(source).for_each(&mut mark);
            }
        }
        seen
    }

    /// Returns the last of `writers` in each process.
    fn last_seen(&self, writers: impl Iterator<Item = u32>) -> Vec<u32> {
        let mut last: BTreeMap<u32, u32> = BTreeMap::new();
        for writer in writers {
            let latest = last.entry(self.events[writer as usize].line).or_insert(writer);
            *latest = writer.max(*latest);
        }
        last.into_values().collect()
    }

    /// Adds links that order every visible write to the reader's partition before the write that it
    /// read.
    fn force(&self, reader: u32, sees: impl Fn(u32) -> bool, edges: &mut Vec<Link>) {
        let event = &self.events[reader as usize];
        let Some(read) = event.read else { return };
        for (other, rival) in (0..).zip(&self.events) {
            let rivals = rival.wrote && rival.part == event.part && other != reader;
            if !rivals || Some(other) == read || !sees(other) {
                continue;
            }
            match read {
                Some(writer) => {
                    edges.push(link(other, writer, Why::Visible(OperationIndex(reader))));
                }
                // The initial value precedes every write, so a visible write creates a cycle.
                None => {
                    let (seen, initial) = (Why::Seen, Why::Initial);
                    edges.extend([link(other, reader, seen), link(reader, other, initial)]);
                }
            }
        }
    }

    /// Returns a valid PRAM view for one process. On failure, returns the links of a cycle and the
    /// links from which they are derived.
    fn pram_of(&self, line: u32) -> Result<Vec<u32>, Vec<Link>> {
        let own = |id: u32| self.events[id as usize].line == line;
        let count = self.events.len();
        let mut edges = Vec::new();
        for (other, members) in (0..).zip(&self.lines) {
            let members: Vec<u32> = members
                .iter()
                .copied()
                .filter(|&id| other == line || self.events[id as usize].wrote)
                .collect();
            edges.extend(members.windows(2).map(|pair| link(pair[0], pair[1], Why::Session)));
        }
        for (id, event) in (0..).zip(&self.events).filter(|&(id, _)| own(id)) {
            if let Some(Some(writer)) = event.read {
                edges.push(link(writer, id, Why::ReadsFrom));
            }
        }
        // The number of edges at the start of each inference round.
        let mut rounds = vec![0];
        loop {
            let seen = Closure::new(count, &edges);
            if let Some(cycle) = &seen.cycle {
                return Err(self.grounds(&edges, &rounds, cycle));
            }
            let before = edges.len();
            rounds.push(before);
            for (reader, _) in (0..).zip(&self.events).filter(|&(id, _)| own(id)) {
                self.reason(reader, &seen, &mut edges);
            }
            if edges.len() == before {
                return Ok(self.seen_by(line, &seen));
            }
        }
    }

    /// Builds a process's view. Each of its operations is preceded only by the writes that must
    /// precede it, and the remaining writes go at the end.
    fn seen_by(&self, line: u32, seen: &Closure) -> Vec<u32> {
        let own = |id: u32| self.events[id as usize].line == line;
        let mut left: Vec<u32> = seen.order.clone();
        left.retain(|&id| own(id) || self.events[id as usize].wrote);
        let mut order = Vec::with_capacity(left.len());
        for &next in &self.lines[line as usize] {
            let due = |&mut id: &mut u32| id == next || seen.has(id, next);
            order.extend(left.extract_if(.., due));
        }
        order.extend(left);
        order
    }

    /// Converts a total order of events into an order of history indices.
    fn whole(&self, order: &[u32]) -> Order {
        Order { parts: vec![self.part(None, order)] }
    }

    fn part(&self, part: Option<String>, order: &[u32]) -> PartOrder {
        let index = |&id: &u32| OperationIndex(self.events[id as usize].index);
        PartOrder { part, operations: order.iter().map(index).collect() }
    }

    /// Adds the links that follow for one read from the ordering known so far.
    fn reason(&self, reader: u32, seen: &Closure, edges: &mut Vec<Link>) {
        let event = &self.events[reader as usize];
        let Some(read) = event.read else { return };
        for (other, rival) in (0..).zip(&self.events) {
            let rivals = rival.wrote && rival.part == event.part && other != reader;
            if !rivals || Some(other) == read {
                continue;
            }
            match read {
                Some(writer) if seen.has(other, reader) && !seen.has(other, writer) => {
                    edges.push(link(other, writer, Why::Visible(OperationIndex(reader))));
                }
                Some(writer) if seen.has(writer, other) && !seen.has(reader, other) => {
                    edges.push(link(reader, other, Why::Later));
                }
                None if !seen.has(reader, other) => {
                    edges.push(link(reader, other, Why::Initial));
                }
                Some(_) | None => {}
            }
        }
    }

    /// Returns the links of `cycle` and all links from which they are derived, in derivation order.
    fn grounds(&self, edges: &[Link], rounds: &[usize], cycle: &[u32]) -> Vec<Link> {
        let mut needed: BTreeSet<u32> = BTreeSet::new();
        let mut left = cycle.to_vec();
        while let Some(at) = left.pop() {
            if !needed.insert(at) {
                continue;
            }
            let edge = &edges[at as usize];
            let source = |id: OperationIndex| self.events[id.get()].read.flatten();
            let rests_on = match edge.why {
                Why::Visible(reader) => Some((edge.from.0, reader.0)),
                Why::Later => source(edge.from).map(|writer| (writer, edge.to.0)),
                Why::Session | Why::ReadsFrom | Why::Follows(_) | Why::Seen | Why::Initial => None,
            };
            let known = rounds[rounds.partition_point(|&round| round <= at as usize) - 1];
            if let Some((from, to)) = rests_on {
                left.extend(path(self.events.len(), &edges[..known], from, to));
            }
        }
        needed.into_iter().map(|at| edges[at as usize]).collect()
    }

    fn verdict(
        &self,
        said: &dyn Said<'_>,
        found: Result<Order, Vec<Link>>,
        reason: &'static str,
    ) -> Verdict {
        match (found, self.unwritten) {
            (_, Some(event)) => self.violated(said, &[event], Vec::new(), "unwritten-value"),
            (Err(links), None) => self.violated(said, &[], links, reason),
            (Ok(_), None) if self.vague || self.open => Verdict::Undecided,
            (Ok(order), None) => Verdict::Ok(order),
        }
    }

    /// Builds a violation from the `involved` events and `links`. Returns `Undecided` if the
    /// history is ambiguous or has a pending write.
    fn violated(
        &self,
        said: &dyn Said<'_>,
        shown: &[u32],
        links: Vec<Link>,
        reason: &'static str,
    ) -> Verdict {
        if self.vague || self.open {
            return Verdict::Undecided;
        }
        let index = |id: u32| OperationIndex(self.events[id as usize].index);
        let place = |id: OperationIndex| index(id.0);
        let links: Vec<Link> = links
            .into_iter()
            .map(|Link { from, to, why }| {
                let why = match why {
                    Why::Follows(reader) => Why::Follows(place(reader)),
                    Why::Visible(reader) => Why::Visible(place(reader)),
                    Why::Session | Why::ReadsFrom | Why::Seen | Why::Initial | Why::Later => why,
                };
                Link { from: place(from), to: place(to), why }
            })
            .collect();
        let shown: Vec<OperationIndex> = shown.iter().map(|&id| index(id)).collect();
        Verdict::Violated(tell::evidence(said, &shown, links, reason))
    }
}
