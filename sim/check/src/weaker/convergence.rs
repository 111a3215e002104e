//! Checks convergence: once writes stop, all reads agree. Only reads invoked after the last write
//! to their partition completed are checked.

use super::Events;
use super::gathered::last_reads;
use crate::fixed::FixedMap;
use crate::history::History;
use crate::model::Model;
use crate::said::{Of, Said};
use crate::verdict::{Order, Verdict};

/// Checks convergence: for each partition, all reads invoked after every write completed must
/// return the same written value. A write with no response is treated as never completing.
///
/// For a set or counter ([`Model::growth`]), checks each process's last read if it was invoked
/// after all acknowledged updates. The read must include every acknowledged update, and may include
/// updates whose outcome is unknown.
#[must_use]
pub fn converged<M: Model>(history: &History<M::Operation, M::Answer>) -> Verdict {
    judge(&Of::<M>(history), None)
}

/// Like [`check_convergence`], but checks only reads invoked at or after position `settled`.
/// Operations with no response are assumed to have finished by then.
#[must_use]
pub fn converged_since<M: Model>(
    history: &History<M::Operation, M::Answer>,
    settled: u64,
) -> Verdict {
    judge(&Of::<M>(history), Some(settled))
}

fn judge(said: &dyn Said<'_>, settled: Option<u64>) -> Verdict {
    if let Some(verdict) = last_reads(said, settled) {
        return verdict;
    }
    let mut events = Events::new(said);
    events.open &= settled.is_none();
    let place = |id: u32| events.events[id as usize].index as usize;
    let operation = |id: u32| said.call(place(id));
    // For each partition, the time at which its last write ended and whether any write was
    // acknowledged.
    let mut quiet: FixedMap<u64, (u64, bool)> = FixedMap::default();
    for (id, event) in (0..).zip(&events.events).filter(|(_, event)| event.wrote) {
        let (end, acknowledged) = match (operation(id).completed, settled) {
            (Some(end), _) => (end, true),
            (None, settled) => (settled.map_or(u64::MAX, |at| at.saturating_sub(1)), false),
        };
        let quiet = quiet.entry(event.part).or_default();
        *quiet = (quiet.0.max(end), quiet.1 || acknowledged);
    }
    let mut places: FixedMap<u64, usize> = FixedMap::default();
    // For each partition, the write of the agreed value, if any, followed by the reads that
    // returned it.
    let mut agreed: Vec<Vec<u32>> = Vec::new();
    for (id, event) in (0..).zip(&events.events) {
        let began = operation(id).invoked;
        let (end, acknowledged) = quiet.get(&event.part).copied().unwrap_or_default();
        let late = began > end || !quiet.contains_key(&event.part);
        let late = late && settled.is_none_or(|settled| began >= settled);
        if !late || event.wrote || event.read.is_none() {
            continue;
        }
        let place = *places.entry(event.part).or_insert_with(|| {
            agreed.push(event.read.flatten().into_iter().collect());
            agreed.len() - 1
        });
        let members = &mut agreed[place];
        members.push(id);
        let first = *members.iter().find(|&&one| !events.events[one as usize].wrote).unwrap_or(&id);
        if events.events[first as usize].read != event.read {
            return events.violated(said, &[first, id], Vec::new(), "diverged");
        }
        if event.read == Some(None) && acknowledged {
            return events.violated(said, &[id], Vec::new(), "write-lost");
        }
    }
    let part = |members: &Vec<u32>| {
        let name = said.partition_name(place(members[members.len() - 1]));
        events.part(name, members)
    };
    let parts = agreed.iter().map(part).collect();
    events.verdict(said, Ok(Order { parts }), "diverged")
}
