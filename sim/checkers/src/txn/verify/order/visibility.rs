//! Verifies the levels weaker than snapshot isolation by comparing each read with the writes that
//! must be visible to it.
//!
//! The commit order serves as the version order. Any write that a read did not return must either
//! precede the write that it returned or be invisible to it at the given level.

use super::{NOT_IN_ORDER, OrderFlaw, OrderVerifier, Writer};
use crate::hashing::FixedMap;
use crate::history::Process;
use crate::txn::verify::{accessed_versions, has_internal_anomaly, txn_writes};
use crate::txn::{Level, TxnOp};

/// A read of another transaction's write. A `version` of `None` is the initial version.
struct ExternalRead {
    op: usize,
    key: u32,
    version: Option<u32>,
    from: Option<u32>,
}

impl OrderVerifier<'_> {
    /// Checks every read against the writes that `level` requires it to observe.
    pub(super) fn verify_visibility(&self, level: Level) -> Result<(), OrderFlaw> {
        self.check_list_prefixes(level)?;
        if level == Level::ReadUncommitted {
            return self.check_writes_follow_reads();
        }
        let mut reads: Vec<Vec<ExternalRead>> = Vec::new();
        reads.resize_with(self.history.txns.len(), Vec::new);
        for id in self.committed_txns() {
            reads[id as usize] = self.collect_external_reads(id)?;
        }
        if level.covers(Level::CursorStability) {
            self.check_no_lost_update(&reads)?;
        }
        if level.requires_session_order() {
            self.check_session_order()?;
        }
        let mut internal = self.committed_txns().filter(|&id| has_internal_anomaly(self.txn(id)));
        if level.covers(Level::ReadAtomic)
            && let Some(id) = internal.next()
        {
            return Err(OrderFlaw::Misread(id));
        }
        match level {
            Level::MonotonicAtomicView
            | Level::StrongSessionMonotonicAtomicView
            | Level::ReadAtomic
            | Level::StrongSessionReadAtomic => self.check_atomic_visibility(level, &reads),
            Level::Causal | Level::ParallelSnapshot | Level::StrongSessionParallelSnapshot => {
                self.check_causal_visibility(level, &reads)
            }
            _ => Ok(()),
        }
    }

    /// Checks that every list read is a prefix of the appends in commit order. Under read
    /// uncommitted a read may return anything, so only the longest list of each key is checked.
    fn check_list_prefixes(&self, level: Level) -> Result<(), OrderFlaw> {
        let mut appended: Vec<Vec<u32>> = vec![Vec::new(); self.history.keys.len()];
        for op in self.commits.iter().flat_map(|&id| &self.txn(id).ops) {
            if let TxnOp::Append { key, value } = *op {
                appended[key as usize].push(value);
            }
        }
        let mut longest: FixedMap<u32, &[u32]> = FixedMap::default();
        let mut committed: Vec<u32> = self.committed_txns().collect();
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
                let ordered =
                    values.iter().filter(|&&value| self.writers.contains_key(&(*key, value)));
                if !appended[*key as usize].iter().zip(ordered).all(|(one, other)| one == other) {
                    return Err(OrderFlaw::Misread(id));
                }
            }
        }
        Ok(())
    }

    /// Checks that a transaction that reads and then writes a register is ordered after the writer
    /// of the value that it read.
    fn check_writes_follow_reads(&self) -> Result<(), OrderFlaw> {
        for id in self.committed_txns().filter(|_| self.assume.writes_follow_reads) {
            for (_, key, _) in txn_writes(self.txn(id)) {
                let first = accessed_versions(self.txn(id), key).first().copied().flatten();
                let source = first.and_then(|value| self.writers.get(&(key, value)));
                let late = |writer: &Writer| {
                    self.positions[writer.txn as usize] > self.positions[id as usize]
                };
                if source.is_some_and(late) {
                    return Err(OrderFlaw::Late(id));
                }
            }
        }
        Ok(())
    }

    /// Returns a transaction's external reads. Fails unless each read returns the final write of a
    /// transaction that committed earlier.
    fn collect_external_reads(&self, id: u32) -> Result<Vec<ExternalRead>, OrderFlaw> {
        let txn = self.txn(id);
        let misread = Err(OrderFlaw::Misread(id));
        let mut reads = Vec::new();
        for (op_index, op) in txn.ops.iter().enumerate() {
            let fresh =
                |key: u32| !txn_writes(txn).any(|write| write.0 < op_index && write.1 == key);
            let (key, version) = match *op {
                TxnOp::List { key, values: Some(ref values) } => {
                    let mut last = None;
                    for &value in values {
                        match self.writers.get(&(key, value)) {
                            Some(writer) if writer.txn != id => last = Some(value),
                            Some(writer) if writer.op < op_index => {}
                            _ => return misread,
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
                Some(None) if !self.is_checkable_read(key, version) => continue,
                Some(_) => return misread,
            };
            if from.is_some_and(|from| self.positions[from as usize] > self.positions[id as usize])
            {
                return misread;
            }
            reads.push(ExternalRead { op: op_index, key, version, from });
        }
        Ok(reads)
    }

    /// Checks that no two transactions read and then overwrite the same version.
    fn check_no_lost_update(&self, reads: &[Vec<ExternalRead>]) -> Result<(), OrderFlaw> {
        let mut updates: FixedMap<(u32, Option<u32>), u32> = FixedMap::default();
        for id in self.committed_txns() {
            for ExternalRead { op, key, version, .. } in &reads[id as usize] {
                let own = |&(_, other, _): &(usize, u32, u32)| other == *key;
                let later = txn_writes(self.txn(id)).filter(own).any(|write| write.0 > *op);
                let first = !txn_writes(self.txn(id)).filter(own).any(|write| write.0 < *op);
                if later && first && *updates.entry((*key, *version)).or_insert(id) != id {
                    return Err(OrderFlaw::Conflict(id));
                }
            }
        }
        Ok(())
    }

    /// Returns true if `read` is consistent with `other` being visible: `other` wrote no version of
    /// the key newer than the version that was read.
    fn is_not_superseded(&self, other: u32, read: &ExternalRead) -> bool {
        let wrote = txn_writes(self.txn(other)).any(|write| write.1 == read.key);
        let (at, from) = (self.positions[other as usize], read.from);
        !wrote || from == Some(other) || from.is_some_and(|from| at < self.positions[from as usize])
    }

    /// Checks atomic visibility: a transaction that reads one write of another transaction must
    /// observe all of that transaction's writes, either in later reads (monotonic atomic view) or
    /// in all reads (read atomic).
    fn check_atomic_visibility(
        &self,
        level: Level,
        reads: &[Vec<ExternalRead>],
    ) -> Result<(), OrderFlaw> {
        let sessions = Sessions::new(self, level.requires_session_order());
        for id in self.committed_txns() {
            let own = &reads[id as usize];
            for (index, read) in own.iter().enumerate() {
                let atomic = level.covers(Level::ReadAtomic);
                let sources = if atomic { &own[..] } else { &own[..index] };
                let mut visible = sources.iter().filter_map(|other| other.from);
                let session_writer = sessions.last_writer_before(id, read.key).filter(|_| atomic);
                if !visible.all(|other| self.is_not_superseded(other, read))
                    || session_writer.is_some_and(|other| !self.is_not_superseded(other, read))
                {
                    return Err(OrderFlaw::Misread(id));
                }
            }
        }
        Ok(())
    }

    /// Checks that each transaction observes all of its causal predecessors. Under parallel
    /// snapshot isolation, these include the transactions whose writes it overwrites.
    fn check_causal_visibility(
        &self,
        level: Level,
        reads: &[Vec<ExternalRead>],
    ) -> Result<(), OrderFlaw> {
        let sessions = Sessions::new(self, level.requires_session_order());
        let width = sessions.members.len();
        if width.saturating_mul(self.history.txns.len()) > CLOCKS_MAX {
            return Err(OrderFlaw::TooMany);
        }
        // A vector clock per transaction, with one entry per session.
        let mut clocks: Vec<u32> = vec![0; width * self.history.txns.len()];
        let mut overwritten: FixedMap<u32, u32> = FixedMap::default();
        for &id in self.commits {
            let mut before: Vec<u32> =
                reads[id as usize].iter().filter_map(|one| one.from).collect();
            before.extend(sessions.previous(id));
            for (_, key, _) in txn_writes(self.txn(id)) {
                let last = overwritten.insert(key, id).filter(|&last| last != id);
                before.extend(last.filter(|_| level.covers(Level::ParallelSnapshot)));
            }
            let start = id as usize * width;
            for other in before {
                for session in 0..width {
                    let theirs = clocks[other as usize * width + session];
                    clocks[start + session] = clocks[start + session].max(theirs);
                }
                let (session, position) = sessions.positions[other as usize];
                let clock = &mut clocks[start + session as usize];
                *clock = (*clock).max(position + 1);
            }
            for one in &reads[id as usize] {
                let visible = (0..width).filter_map(|session| {
                    sessions.last_writer(session as u32, one.key, clocks[start + session])
                });
                if !visible.into_iter().all(|other| self.is_not_superseded(other, one)) {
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
    positions: Vec<(u32, u32)>,
    /// For each (session, key), the positions of the transactions that wrote the key.
    writer_positions: FixedMap<(u32, u32), Vec<u32>>,
}

impl Sessions {
    fn new(verifier: &OrderVerifier<'_>, use_sessions: bool) -> Self {
        let mut sessions = Sessions {
            members: Vec::new(),
            positions: vec![(NOT_IN_ORDER, NOT_IN_ORDER); verifier.history.txns.len()],
            writer_positions: FixedMap::default(),
        };
        let mut session_ids: FixedMap<Process, u32> = FixedMap::default();
        let ordered = (0..verifier.history.txns.len() as u32)
            .filter(|&id| verifier.positions[id as usize] != NOT_IN_ORDER);
        for id in ordered {
            let fresh = sessions.members.len() as u32;
            let session = match use_sessions && verifier.is_committed(id) {
                true => *session_ids.entry(verifier.txn(id).process).or_insert(fresh),
                false => fresh,
            };
            if session == fresh {
                sessions.members.push(Vec::new());
            }
            let members = &mut sessions.members[session as usize];
            let position = members.len() as u32;
            members.push(id);
            sessions.positions[id as usize] = (session, position);
            for (_, key, _) in txn_writes(verifier.txn(id)) {
                sessions.writer_positions.entry((session, key)).or_default().push(position);
            }
        }
        sessions
    }

    fn previous(&self, id: u32) -> Option<u32> {
        let (session, position) = self.positions[id as usize];
        Some(self.members[session as usize][position.checked_sub(1)? as usize])
    }

    /// Returns the last transaction before `id` in its session that wrote `key`.
    fn last_writer_before(&self, id: u32, key: u32) -> Option<u32> {
        let (session, position) = self.positions[id as usize];
        self.last_writer(session, key, position)
    }

    /// Returns the last transaction among the first `count` of `session` that wrote `key`.
    fn last_writer(&self, session: u32, key: u32, count: u32) -> Option<u32> {
        let positions = self.writer_positions.get(&(session, key))?;
        let earlier = positions.partition_point(|&position| position < count);
        let position = *positions[..earlier].last()?;
        Some(self.members[session as usize][position as usize])
    }
}
