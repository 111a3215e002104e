//! Checks logs whose appends do not return an offset. The reads determine the entry at each offset,
//! so only the append that wrote each entry remains to be found.
//!
//! Among the appends of an entry that could take effect next, the algorithm picks the one that
//! returns first. This greedy choice is exact, because swapping that append with the one chosen in
//! any valid order gives another valid order.

use super::{Clash, Fault, Place, Stages, UNSEEN, clash, merge, row};
use crate::fixed::FixedMap;
use crate::linear::part::{NEVER, Part};
use crate::model::Growth;
use std::collections::VecDeque;

/// Linearizes all steps. `stages` holds the steps whose position in the log is known. `unassigned`
/// holds the other appends, grouped by entry in invocation order. Returns `None` if some slot was
/// never read.
pub(super) fn settle(
    part: &Part<'_>,
    places: &[Place],
    mut waiting: FixedMap<u64, VecDeque<u32>>,
    mut stages: Stages,
) -> Option<Clash<Vec<u32>>> {
    let step = |id: u32| &part.steps[id as usize];
    let mut stage_of = vec![UNSEEN; part.steps.len()];
    stages.iter().for_each(|&(stage, id)| stage_of[id as usize] = stage);
    // The earliest return of a step that has not taken effect. A step invoked after that return
    // cannot be next.
    let mut due = 0;
    for (offset, place) in (0..).zip(places).filter(|(_, place)| place.by == NEVER) {
        let ((entry, reader), stage) = (place.entry?, 2 * offset + 1);
        let Some(waiting) = waiting.get_mut(&entry) else {
            return Some(clash(Fault::Unwritten(entry), [reader]));
        };
        while part.returns.get(due).is_some_and(|it| stage_of[it.step as usize] < stage) {
            due += 1;
        }
        let called = waiting.partition_point(|id| step(*id).called as usize <= due);
        let first = (0..called).min_by_key(|at| step(waiting[*at]).returned);
        let Some(id) = waiting.remove(first.unwrap_or(0)) else {
            return Some(clash(Fault::Doubled(entry), [reader]));
        };
        stage_of[id as usize] = stage;
        stages.push((stage, id));
    }
    let unseen = part.returns.iter().filter(|it| stage_of[it.step as usize] == UNSEEN);
    stages.extend(unseen.map(|it| (UNSEEN, it.step)));
    Some(match row(part, stages) {
        Ok(stages) => Ok(merge(stages, Vec::new())),
        Err([last, ended]) => {
            let place = places.get(stage_of[last as usize] as usize / 2);
            let reader = place.and_then(|place| place.entry).map_or(last, |(_, reader)| reader);
            untangle(part, [last, ended], reader)
        }
    })
}

/// Classifies the conflict between two log operations, where `last` must take effect first but was
/// invoked after `ended` completed. If `last` is an append, `reader` is a step that read its entry.
fn untangle<T>(part: &Part<'_>, [last, ended]: [u32; 2], reader: u32) -> Clash<T> {
    let appended = |id: u32| match part.source.growth(&part.steps[id as usize]) {
        Some(Growth::Entry { entry, .. }) => Some(entry),
        _ => None,
    };
    let all = || (0..part.steps.len() as u32).filter_map(appended);
    let repeats = |entry: u64| all().filter(|other| *other == entry).count() > 1;
    match (appended(ended), appended(last)) {
        (None, None) => clash(Fault::Shorter, [ended, last]),
        (Some(missed), None) if repeats(missed) => clash(Fault::Misfit, [last, ended]),
        (Some(missed), None) => clash(Fault::Missed(missed), [ended, last]),
        (None, Some(later)) if repeats(later) => clash(Fault::Misfit, [ended, last]),
        (None, Some(later)) => clash(Fault::Unwritten(later), [ended, last]),
        (Some(first), Some(later)) if repeats(first) || repeats(later) => {
            clash(Fault::Misfit, [reader, ended, last])
        }
        (Some(first), Some(later)) => clash(Fault::Overtaken(first, later), [ended, last, reader]),
    }
}
