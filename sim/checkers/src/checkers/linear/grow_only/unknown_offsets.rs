//! Checks logs whose appends do not return an offset. The reads determine the entry at each offset,
//! so only the append that wrote each entry remains to be found.
//!
//! Among the appends of an entry that could take effect next, the algorithm picks the one that
//! returns first. This greedy choice is exact, because swapping that append with the one chosen in
//! any valid order gives another valid order.

use super::{
    ConflictKind, GrowthResult, LogSlot, Stages, UNSEEN, conflict_error, merge_steps, sort_by_stage,
};
use crate::checkers::linear::partition::{NEVER, Partition};
use crate::hashing::FixedMap;
use crate::model::Growth;
use std::collections::VecDeque;

/// Linearizes all steps. `stages` holds the steps whose position in the log is known. `unassigned`
/// holds the other appends, grouped by entry in invocation order. Returns `None` if some slot was
/// never read.
pub(super) fn assign_offsets(
    partition: &Partition<'_>,
    slots: &[LogSlot],
    mut unassigned: FixedMap<u64, VecDeque<u32>>,
    mut stages: Stages,
) -> Option<GrowthResult<Vec<u32>>> {
    let step = |id: u32| &partition.steps[id as usize];
    let mut stage_of = vec![UNSEEN; partition.steps.len()];
    stages.iter().for_each(|&(stage, id)| stage_of[id as usize] = stage);
    // The earliest return of a step that has not taken effect. A step invoked after that return
    // cannot be next.
    let mut due = 0;
    for (offset, slot) in (0..).zip(slots).filter(|(_, slot)| slot.appender == NEVER) {
        let ((entry, reader), stage) = (slot.entry?, 2 * offset + 1);
        let Some(unassigned) = unassigned.get_mut(&entry) else {
            return Some(conflict_error(ConflictKind::Unwritten(entry), [reader]));
        };
        while partition.returns.get(due).is_some_and(|it| stage_of[it.step as usize] < stage) {
            due += 1;
        }
        let called = unassigned.partition_point(|id| step(*id).called as usize <= due);
        let first = (0..called).min_by_key(|at| step(unassigned[*at]).returned);
        let Some(id) = unassigned.remove(first.unwrap_or(0)) else {
            return Some(conflict_error(ConflictKind::DuplicateEntry(entry), [reader]));
        };
        stage_of[id as usize] = stage;
        stages.push((stage, id));
    }
    let unseen = partition.returns.iter().filter(|it| stage_of[it.step as usize] == UNSEEN);
    stages.extend(unseen.map(|it| (UNSEEN, it.step)));
    Some(match sort_by_stage(partition, stages) {
        Ok(stages) => Ok(merge_steps(stages, Vec::new())),
        Err([last, ended]) => {
            let slot = slots.get(stage_of[last as usize] as usize / 2);
            let reader = slot.and_then(|slot| slot.entry).map_or(last, |(_, reader)| reader);
            classify_log_conflict(partition, [last, ended], reader)
        }
    })
}

/// Classifies the conflict between two log operations, where `last` must take effect first but was
/// invoked after `ended` completed. If `last` is an append, `reader` is a step that read its entry.
fn classify_log_conflict<T>(
    partition: &Partition<'_>,
    [last, ended]: [u32; 2],
    reader: u32,
) -> GrowthResult<T> {
    let appended = |id: u32| match partition.source.growth(&partition.steps[id as usize]) {
        Some(Growth::Entry { entry, .. }) => Some(entry),
        _ => None,
    };
    let all = || (0..partition.steps.len() as u32).filter_map(appended);
    let repeats = |entry: u64| all().filter(|other| *other == entry).count() > 1;
    match (appended(ended), appended(last)) {
        (None, None) => conflict_error(ConflictKind::LogShrank, [ended, last]),
        (Some(missed), None) if repeats(missed) => {
            conflict_error(ConflictKind::NoOrder, [last, ended])
        }
        (Some(missed), None) => conflict_error(ConflictKind::Missed(missed), [ended, last]),
        (None, Some(later)) if repeats(later) => {
            conflict_error(ConflictKind::NoOrder, [ended, last])
        }
        (None, Some(later)) => conflict_error(ConflictKind::Unwritten(later), [ended, last]),
        (Some(first), Some(later)) if repeats(first) || repeats(later) => {
            conflict_error(ConflictKind::NoOrder, [reader, ended, last])
        }
        (Some(first), Some(later)) => {
            conflict_error(ConflictKind::Reordered(first, later), [ended, last, reader])
        }
    }
}
