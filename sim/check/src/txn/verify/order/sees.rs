//! Verifies the levels weaker than snapshot isolation by comparing each read with the writes that
//! must be visible to it.
//!
//! The commit order serves as the version order. Any write that a read did not return must either
//! precede the write that it returned or be invisible to it at the given level.

use super::{NOWHERE, OrderFlaw, Run, Writer};
use crate::fixed::FixedMap;
use crate::history::Process;
use crate::txn::verify::{contradicts_itself, touched, writes};
use crate::txn::{Level, TxnOp};

/// A read of another transaction's write. A `version` of `None` is the initial version.
struct Seen {
    op: usize,
    key: u32,
    version: Option<u32>,
    from: Option<u32>,
}

impl Run<'_> {
    /// Checks every read against the writes that `level` requires it to observe.
    pub(super) fn sees(&self, level: Level) -> Result<(), OrderFlaw> {
        self.reads_versions_in_order(level)?;
        if level == Level::ReadUncommitted {
            return self.replaces_what_was_read();
        }
        let mut seen: Vec<Vec<Seen>> = Vec::new();
        seen.resize_with(self.history.txns.len(), Vec::new);
        for id in self.committed() {
            seen[id as usize] = self.seen(id)?;
        }
        if level.covers(Level::CursorStability) {
            self.loses_no_update(&seen)?;
        }
        if level.has_sessions() {
            self.follows_sessions()?;
        }
        let mut internal = self.committed().filter(|&id| contradicts_itself(self.txn(id)));
        if level.covers(Level::ReadAtomic)
            && let Some(id) = internal.next()
        {
            return Err(OrderFlaw::Misread(id));
        }
        match level {
            Level::MonotonicAtomicView
            | Level::StrongSessionMonotonicAtomicView
            | Level::ReadAtomic
            | Level::StrongSessionReadAtomic => self.sees_own_sources(level, &seen),
            Level::Causal | Level::ParallelSnapshot | Level::StrongSessionParallelSnapshot => {
                self.sees_its_past(level, &seen)
            }
            _ => Ok(()),
        }
    }

    /// Checks that every list read is a prefix of the appends in commit order. Under read
    /// uncommitted a read may return anything, so only the longest list of each key is checked.
    fn reads_versions_in_order(&self, level: Level) -> Result<(), OrderFlaw> {
        let mut appended: Vec<Vec<u32>> = vec![Vec::new(); self.history.keys.len()];
        for op in self.commits.iter().flat_map(|&id| &self.txn(id).ops) {
            if let TxnOp::Append { key, value } = *op {
                appended[key as usize].push(value);
            }
        }
        let mut longest: FixedMap<u32, &[u32]> = FixedMap::default();
        let mut committed: Vec<u32> = self.committed().collect();
        committed.sort_unstable();
        for op in committed.iter().flat_map(|&id| &self.txn(id).ops) {
            let TxnOp::List { key, values: Some(values) } = op else { continue };
            let longest = longest.entry(*key).or_insert(values);
            if values.len() > longest.len() {
                *longest = values;
            }
        }
        for id in committed {
            for op in &self.txn(id).ops {
                let TxnOp::List { key, values: Some(values) } = op else { continue };
                if level == Level::ReadUncommitted && longest[key] != values.as_slice() {
                    continue;
                }
                let placed =
                    values.iter().filter(|&&value| self.writers.contains_key(&(*key, value)));
                if !appended[*key as usize].iter().zip(placed).all(|(one, other)| one == other) {
                    return Err(OrderFlaw::Misread(id));
                }
            }
        }
        Ok(())
    }

    /// Checks that a transaction that reads and then writes a register is ordered after the writer
    /// of the value that it read.
    fn replaces_what_was_read(&self) -> Result<(), OrderFlaw> {
        for id in self.committed().filter(|_| self.assume.writes_follow_reads) {
            for (_, key, _) in writes(self.txn(id)) {
                let first = touched(self.txn(id), key).first().copied().flatten();
                let source = first.and_then(|value| self.writers.get(&(key, value)));
                let late = |writer: &Writer| self.at[writer.txn as usize] > self.at[id as usize];
                if source.is_some_and(late) {
                    return Err(OrderFlaw::Late(id));
                }
            }
        }
        Ok(())
    }

    /// Returns a transaction's external reads. Fails unless each read returns the final write of a
    /// transaction that committed earlier.
    fn seen(&self, id: u32) -> Result<Vec<Seen>, OrderFlaw> {
        let txn = self.txn(id);
        let wrong = Err(OrderFlaw::Misread(id));
        let mut seen = Vec::new();
        for (place, op) in txn.ops.iter().enumerate() {
            let fresh = |key: u32| !writes(txn).any(|write| write.0 < place && write.1 == key);
            let (key, version) = match *op {
                TxnOp::List { key, values: Some(ref values) } => {
                    let mut last = None;
                    for &value in values {
                        match self.writers.get(&(key, value)) {
                            Some(writer) if writer.txn != id => last = Some(value),
                            Some(writer) if writer.op < place => {}
                            _ => return wrong,
                        }
                    }
                    (key, last)
                }
                TxnOp::Read { key, value: Some(value) } if fresh(key) => (key, value),
                _ => continue,
            };
            let from = match version.map(|value| self.writers.get(&(key, value))) {
                None => None,
                Some(Some(writer)) if writer.last && writer.txn != id => Some(writer.txn),
                Some(None) if !self.counts(key, version) => continue,
                Some(_) => return wrong,
            };
            if from.is_some_and(|from| self.at[from as usize] > self.at[id as usize]) {
                return wrong;
            }
            seen.push(Seen { op: place, key, version, from });
        }
        Ok(seen)
    }

    /// Checks that no two transactions read and then overwrite the same version.
    fn loses_no_update(&self, seen: &[Vec<Seen>]) -> Result<(), OrderFlaw> {
        let mut updates: FixedMap<(u32, Option<u32>), u32> = FixedMap::default();
        for id in self.committed() {
            for Seen { op, key, version, .. } in &seen[id as usize] {
                let own = |&(_, other, _): &(usize, u32, u32)| other == *key;
                let later = writes(self.txn(id)).filter(own).any(|write| write.0 > *op);
                let first = !writes(self.txn(id)).filter(own).any(|write| write.0 < *op);
                if later && first && *updates.entry((*key, *version)).or_insert(id) != id {
                    return Err(OrderFlaw::Conflict(id));
                }
            }
        }
        Ok(())
    }

    /// Returns true if `read` is consistent with `other` being visible: `other` wrote no version of
    /// the key newer than the version that was read.
    fn comes_before(&self, other: u32, seen: &Seen) -> bool {
        let wrote = writes(self.txn(other)).any(|write| write.1 == seen.key);
        let (at, from) = (self.at[other as usize], seen.from);
        !wrote || from == Some(other) || from.is_some_and(|from| at < self.at[from as usize])
    }

    /// Checks atomic visibility: a transaction that reads one write of another transaction must
    /// observe all of that transaction's writes, either in later reads (monotonic atomic view) or
    /// in all reads (read atomic).
    fn sees_own_sources(&self, level: Level, seen: &[Vec<Seen>]) -> Result<(), OrderFlaw> {
        let sessions = Sessions::new(self, level.has_sessions());
        for id in self.committed() {
            let own = &seen[id as usize];
            for (place, one) in own.iter().enumerate() {
                let atomic = level.covers(Level::ReadAtomic);
                let sources = if atomic { &own[..] } else { &own[..place] };
                let mut visible = sources.iter().filter_map(|other| other.from);
                let past = sessions.last_before(id, one.key).filter(|_| atomic);
                if !visible.all(|other| self.comes_before(other, one))
                    || past.is_some_and(|other| !self.comes_before(other, one))
                {
                    return Err(OrderFlaw::Misread(id));
                }
            }
        }
        Ok(())
    }

    /// Checks that each transaction observes all of its causal predecessors. Under parallel
    /// snapshot isolation, these include the transactions whose writes it overwrites.
    fn sees_its_past(&self, level: Level, seen: &[Vec<Seen>]) -> Result<(), OrderFlaw> {
        let sessions = Sessions::new(self, level.has_sessions());
        let width = sessions.members.len();
        if width.saturating_mul(self.history.txns.len()) > CLOCKS_MAX {
            return Err(OrderFlaw::TooMany);
        }
        // A vector clock per transaction, with one entry per session.
        let mut clocks: Vec<u32> = vec![0; width * self.history.txns.len()];
        let mut overwritten: FixedMap<u32, u32> = FixedMap::default();
        for &id in self.commits {
            let mut before: Vec<u32> =
                seen[id as usize].iter().filter_map(|one| one.from).collect();
            before.extend(sessions.previous(id));
            for (_, key, _) in writes(self.txn(id)) {
                let last = overwritten.insert(key, id).filter(|&last| last != id);
                before.extend(last.filter(|_| level.covers(Level::ParallelSnapshot)));
            }
            let start = id as usize * width;
            for other in before {
                for session in 0..width {
                    let theirs = clocks[other as usize * width + session];
                    clocks[start + session] = clocks[start + session].max(theirs);
                }
                let (session, place) = sessions.places[other as usize];
                let clock = &mut clocks[start + session as usize];
                *clock = (*clock).max(place + 1);
            }
            for one in &seen[id as usize] {
                let visible = (0..width).filter_map(|session| {
                    sessions.last_writer(session as u32, one.key, clocks[start + session])
                });
                if !visible.into_iter().all(|other| self.comes_before(other, one)) {
                    return Err(OrderFlaw::Misread(id));
                }
            }
        }
        Ok(())
    }
}

/// The maximum total number of vector clock entries.
const CLOCKS_MAX: usize = 1 << 28;

/// The committed transactions of each process, in order. A transaction with an unknown outcome gets
/// its own session, as does every transaction if the level ignores sessions.
struct Sessions {
    members: Vec<Vec<u32>>,
    /// For each transaction in the order, its session and its position within that session.
    places: Vec<(u32, u32)>,
    /// For each (session, key), the positions of the transactions that wrote the key.
    wrote: FixedMap<(u32, u32), Vec<u32>>,
}

impl Sessions {
    fn new(run: &Run<'_>, count: bool) -> Self {
        let mut sessions = Sessions {
            members: Vec::new(),
            places: vec![(NOWHERE, NOWHERE); run.history.txns.len()],
            wrote: FixedMap::default(),
        };
        let mut numbers: FixedMap<Process, u32> = FixedMap::default();
        let ordered =
            (0..run.history.txns.len() as u32).filter(|&id| run.at[id as usize] != NOWHERE);
        for id in ordered {
            let fresh = sessions.members.len() as u32;
            let session = match count && run.is_committed(id) {
                true => *numbers.entry(run.txn(id).process).or_insert(fresh),
                false => fresh,
            };
            if session == fresh {
                sessions.members.push(Vec::new());
            }
            let members = &mut sessions.members[session as usize];
            let place = members.len() as u32;
            members.push(id);
            sessions.places[id as usize] = (session, place);
            for (_, key, _) in writes(run.txn(id)) {
                sessions.wrote.entry((session, key)).or_default().push(place);
            }
        }
        sessions
    }

    fn previous(&self, id: u32) -> Option<u32> {
        let (session, place) = self.places[id as usize];
        Some(self.members[session as usize][place.checked_sub(1)? as usize])
    }

    /// Returns the last transaction before `id` in its session that wrote `key`.
    fn last_before(&self, id: u32, key: u32) -> Option<u32> {
        let (session, place) = self.places[id as usize];
        self.last_writer(session, key, place)
    }

    /// Returns the last transaction among the first `count` of `session` that wrote `key`.
    fn last_writer(&self, session: u32, key: u32, count: u32) -> Option<u32> {
        let places = self.wrote.get(&(session, key))?;
        let earlier = places.partition_point(|&place| place < count);
        let place = *places[..earlier].last()?;
        Some(self.members[session as usize][place as usize])
    }
}
