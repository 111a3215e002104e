//! Checks convergence: once writes stop, all reads agree. Only reads invoked after the last write
//! to their partition completed are checked.

use super::EventHistory;
use super::grow_only::check_final_reads;
use crate::checkers::erased_history::{ErasedHistory, ModelHistory};
use crate::hashing::FixedMap;
use crate::history::History;
use crate::model::Model;
use crate::verdict::{Order, Verdict};

/// Checks convergence: for each partition, all reads invoked after every write completed must
/// return the same written value. A write with no response is treated as never completing.
///
/// For a set or counter ([`Model::growth`]), checks each process's last read if it was invoked
/// after all acknowledged updates. The read must include every acknowledged update, and may include
/// updates whose outcome is unknown.
#[must_use]
pub fn check_convergence<M: Model>(history: &History<M::Operation, M::Answer>) -> Verdict {
    check_convergence_erased(&ModelHistory::<M>(history), None)
}

/// Like [`check_convergence`], but checks only reads invoked at or after position `settled`.
/// Operations with no response are assumed to have finished by then.
#[must_use]
pub fn check_convergence_since<M: Model>(
    history: &History<M::Operation, M::Answer>,
    settled: u64,
) -> Verdict {
    check_convergence_erased(&ModelHistory::<M>(history), Some(settled))
}

fn check_convergence_erased(history: &dyn ErasedHistory<'_>, settled: Option<u64>) -> Verdict {
    if let Some(verdict) = check_final_reads(history, settled) {
        return verdict;
    }
    let mut events = EventHistory::new(history);
    events.has_pending_write &= settled.is_none();
    let history_index = |id: u32| events.events[id as usize].index as usize;
    let operation = |id: u32| history.call_info(history_index(id));
    // For each partition, the time at which its last write ended and whether any write was
    // acknowledged.
    let mut last_writes: FixedMap<u64, (u64, bool)> = FixedMap::default();
    for (id, event) in (0..).zip(&events.events).filter(|(_, event)| event.wrote) {
        let (end, acknowledged) = match (operation(id).completed, settled) {
            (Some(end), _) => (end, true),
            (None, settled) => (settled.map_or(u64::MAX, |at| at.saturating_sub(1)), false),
        };
        let last_write = last_writes.entry(event.part).or_default();
        *last_write = (last_write.0.max(end), last_write.1 || acknowledged);
    }
    let mut group_indices: FixedMap<u64, usize> = FixedMap::default();
    // For each partition, the write of the agreed value, if any, followed by the reads that
    // returned it.
    let mut agreed: Vec<Vec<u32>> = Vec::new();
    for (id, event) in (0..).zip(&events.events) {
        let began = operation(id).invoked;
        let (end, acknowledged) = last_writes.get(&event.part).copied().unwrap_or_default();
        let late = began > end || !last_writes.contains_key(&event.part);
        let late = late && settled.is_none_or(|settled| began >= settled);
        if !late || event.wrote || event.read.is_none() {
            continue;
        }
        let group_index = *group_indices.entry(event.part).or_insert_with(|| {
            agreed.push(event.read.flatten().into_iter().collect());
            agreed.len() - 1
        });
        let members = &mut agreed[group_index];
        members.push(id);
        let first = *members.iter().find(|&&one| !events.events[one as usize].wrote).unwrap_or(&id);
        if events.events[first as usize].read != event.read {
            return events.violation_verdict(history, &[first, id], Vec::new(), "diverged");
        }
        if event.read == Some(None) && acknowledged {
            return events.violation_verdict(history, &[id], Vec::new(), "write-lost");
        }
    }
    let part = |members: &Vec<u32>| {
        let name = history.partition_name(history_index(members[members.len() - 1]));
        events.to_partition_order(name, members)
    };
    let parts = agreed.iter().map(part).collect();
    events.to_verdict(history, Ok(Order { parts }), "diverged")
}
