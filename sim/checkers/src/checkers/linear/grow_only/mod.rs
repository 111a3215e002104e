//! Checks linearizability of grow-only sets and append-only logs in near-linear time.
//!
//! Each read reveals how far the state had grown, which is called its stage. Operations are sorted
//! by stage and then by invocation time. The history is linearizable if and only if no operation
//! completed before an earlier operation in that order was invoked.

mod unknown_offsets;

use super::partition::{NEVER, Partition};
use super::source::OperationTiming;
use crate::hashing::{FixedMap, sort_by_u64_key};
use crate::message::MessageTemplate;
use crate::model::Growth;
use crate::verdict::{Evidence, OperationIndex};
use std::collections::{BTreeSet, VecDeque};

/// A set of steps on a grow-only set or log that cannot be linearized.
pub(super) struct GrowthConflict {
    kind: ConflictKind,
    steps: Vec<u32>,
}

enum ConflictKind {
    /// The first step read this value, which was never added or was added only later.
    Unwritten(u64),
    /// Both steps returned this id or offset, which must be unique.
    DuplicateResult(u64),
    /// The second step missed this value, although the first step added it before the second began
    /// or before another value that the second step read.
    Missed(u64),
    /// The first step read this value before the second step began, but the second step missed it.
    Disappeared(u64),
    /// The first step read only the first of these two values, and the second step read only the
    /// second.
    Fork(u64, u64),
    /// The steps observed different entries at this offset.
    EntryMismatch(u64),
    /// The first step observed a longer log than the second step, but completed before the second
    /// began.
    LogShrank,
    /// The first step observed more log entries than were ever appended.
    LogTooLong,
    /// The first step read this entry more often than it was appended.
    DuplicateEntry(u64),
    /// The first step appended the first value before the second step began to append the second
    /// value. The third step read the second value without the first one before it.
    Reordered(u64, u64),
    /// No order of the appends explains the first step's read, and some of the appends have equal
    /// entries.
    NoOrder,
}

type GrowthResult<T> = Result<T, GrowthConflict>;

fn conflict_error<T>(kind: ConflictKind, steps: impl Into<Vec<u32>>) -> GrowthResult<T> {
    Err(GrowthConflict { kind, steps: steps.into() })
}

/// Returns a linearization of `partition` or a conflict. Returns `None` if this algorithm cannot
/// decide: it needs an initially empty, grow-only state and a model that describes every step.
pub(super) fn check_grow_only(partition: &Partition<'_>) -> Option<GrowthResult<Vec<u32>>> {
    if !partition.source.has_default_initial_state() {
        return None;
    }
    let growth = |id: u32| partition.source.growth(&partition.steps[id as usize]);
    let ids = 0..partition.steps.len() as u32;
    growth(ids.clone().next()?)?;
    match ids.clone().filter_map(growth).find(|growth| *growth != Growth::Nothing)? {
        Growth::Entry { .. } | Growth::Entries { .. } => check_log(partition, ids.map(growth)),
        Growth::Element(_) | Growth::NewElement(_) | Growth::Elements(_) => {
            check_set(partition, ids.map(growth))
        }
        Growth::Nothing | Growth::Amount(_) | Growth::Sum(_) => None,
    }
}

/// `(stage, step)` pairs, where the stage measures how far the state had grown when the step took
/// effect.
type Stages = Vec<(u64, u32)>;

/// Sorts the steps by stage. If that order violates real time, returns two steps of which the
/// second completed before the first was invoked.
fn sort_by_stage(partition: &Partition<'_>, mut stages: Stages) -> Result<Stages, [u32; 2]> {
    stages.sort_unstable();
    let mut last: Option<u32> = None;
    for &(_, id) in &stages {
        let step = &partition.steps[id as usize];
        match last {
            Some(last) if step.returned < partition.steps[last as usize].called => {
                return Err([last, id]);
            }
            Some(last) if step.called < partition.steps[last as usize].called => {}
            _ => last = Some(id),
        }
    }
    Ok(stages)
}

/// Tracks how an element was added to a set.
struct ElementInfo {
    /// The first step that added the element.
    first: u32,
    /// Whether the add guarantees that the element was not already present.
    is_new: bool,
    /// The stage at which the element was added, or `UNSEEN` if no read returned it.
    stage: u64,
}

/// The stage of an addition that no read observed. It sorts after every read.
const UNSEEN: u64 = u64::MAX;

fn check_set<'p>(
    partition: &'p Partition<'_>,
    growths: impl Iterator<Item = Option<Growth<'p>>>,
) -> Option<GrowthResult<Vec<u32>>> {
    let mut elements: FixedMap<u64, ElementInfo> = FixedMap::default();
    let mut reads: Vec<(&BTreeSet<u64>, u32)> = Vec::new();
    // Every add of an element other than the first one.
    let mut duplicate_adds: Vec<(u64, u32)> = Vec::new();
    for (id, growth) in (0..).zip(growths) {
        let (element, is_new) = match growth? {
            Growth::Nothing => continue,
            Growth::Elements(seen) => {
                reads.push((seen, id));
                continue;
            }
            Growth::Element(element) => (element, false),
            Growth::NewElement(element) => (element, true),
            Growth::Entry { .. } | Growth::Entries { .. } | Growth::Amount(_) | Growth::Sum(_) => {
                return None;
            }
        };
        match elements.get(&element) {
            None => {
                elements.insert(element, ElementInfo { first: id, is_new, stage: UNSEEN });
            }
            Some(other) if other.is_new && is_new => {
                return Some(conflict_error(
                    ConflictKind::DuplicateResult(element),
                    [other.first, id],
                ));
            }
            Some(other) if other.is_new || is_new => return None,
            Some(_) => duplicate_adds.push((element, id)),
        }
    }
    Some(linearize_set(partition, elements, reads, &duplicate_adds))
}

fn linearize_set(
    partition: &Partition<'_>,
    mut elements: FixedMap<u64, ElementInfo>,
    mut reads: Vec<(&BTreeSet<u64>, u32)>,
    duplicate_adds: &[(u64, u32)],
) -> GrowthResult<Vec<u32>> {
    sort_by_u64_key(&mut reads, &|read| read.0.len() as u64);
    let mut stages: Stages = Vec::with_capacity(partition.steps.len());
    // One representative read per stage, with its result. Adds have even stages and reads have odd
    // stages.
    let mut seen: Vec<(&BTreeSet<u64>, u32)> = Vec::new();
    let empty = BTreeSet::new();
    for &(members, reader) in &reads {
        let (before, other) = seen.last().copied().unwrap_or((&empty, reader));
        if seen.is_empty() || members != before {
            if let Some(missed) = before.difference(members).next() {
                let found = members.difference(before).next().expect("reads are sorted by size");
                return conflict_error(ConflictKind::Fork(*missed, *found), [other, reader]);
            }
            seen.push((members, reader));
            for added in members.difference(before) {
                match elements.get_mut(added) {
                    Some(element) => element.stage = 2 * seen.len() as u64,
                    None => return conflict_error(ConflictKind::Unwritten(*added), [reader]),
                }
            }
        }
        stages.push((2 * seen.len() as u64 + 1, reader));
    }
    for element in elements.values() {
        // A pending add that no read observed may never have taken effect.
        if element.stage != UNSEEN || partition.steps[element.first as usize].returned != NEVER {
            stages.push((element.stage, element.first));
        }
    }
    match sort_by_stage(partition, stages) {
        Ok(stages) => insert_duplicate_adds(partition, &elements, &seen, stages, duplicate_adds),
        Err(pair) => Err(classify_set_conflict(&elements, &reads, &seen, pair)),
    }
}

/// Classifies the conflict between two set operations, where `last` must take effect first but was
/// invoked after `ended` completed.
fn classify_set_conflict(
    elements: &FixedMap<u64, ElementInfo>,
    reads: &[(&BTreeSet<u64>, u32)],
    seen: &[(&BTreeSet<u64>, u32)],
    [last, ended]: [u32; 2],
) -> GrowthConflict {
    let added = |id: u32| elements.iter().find(|one| one.1.first == id).map(|one| *one.0);
    let read_result = |id: u32| reads.iter().find(|read| read.1 == id).map(|read| read.0);
    let (kind, steps) = match (added(ended), added(last)) {
        (Some(missed), None) => (ConflictKind::Missed(missed), vec![ended, last]),
        (Some(missed), Some(later)) => {
            // A read returned the later element but missed the earlier one.
            let stage = elements[&later].stage as usize / 2;
            (ConflictKind::Missed(missed), vec![ended, seen[stage - 1].1])
        }
        (None, Some(later)) => (ConflictKind::Unwritten(later), vec![ended, last]),
        (None, None) => {
            let gone = read_result(ended).zip(read_result(last));
            let gone = gone.and_then(|(more, less)| more.difference(less).next().copied());
            (ConflictKind::Disappeared(gone.unwrap_or_default()), vec![ended, last])
        }
    };
    GrowthConflict { kind, steps }
}

/// Inserts each duplicate add just before the first step that was invoked after the add completed.
fn insert_duplicate_adds(
    partition: &Partition<'_>,
    elements: &FixedMap<u64, ElementInfo>,
    seen: &[(&BTreeSet<u64>, u32)],
    stages: Stages,
    duplicate_adds: &[(u64, u32)],
) -> GrowthResult<Vec<u32>> {
    let mut latest = 0;
    let called: Vec<u32> = stages
        .iter()
        .map(|stage| {
            latest = partition.steps[stage.1 as usize].called.max(latest);
            latest
        })
        .collect();
    let mut others: Vec<(u64, u32)> = Vec::new();
    for &(element, id) in
        duplicate_adds.iter().filter(|one| partition.steps[one.1 as usize].returned != NEVER)
    {
        let returned = partition.steps[id as usize].returned;
        let position = called.partition_point(|&called| called <= returned);
        let stage = elements[&element].stage;
        if let Some(&(early, _)) = stages.get(position).filter(|other| other.0 < stage) {
            let reader = seen[early as usize / 2 - 1].1;
            return conflict_error(ConflictKind::Missed(element), [id, reader]);
        }
        others.push((position as u64, id));
    }
    Ok(merge_steps(stages, others))
}

/// Merges `others` into the sorted steps. Each `(position, step)` pair is inserted before that
/// position.
fn merge_steps(stages: Stages, mut others: Vec<(u64, u32)>) -> Vec<u32> {
    others.sort_unstable();
    let mut others = others.into_iter().peekable();
    let mut order = Vec::with_capacity(stages.len() + others.len());
    for (position, (_, id)) in (0..).zip(stages) {
        while let Some(other) = others.next_if(|other| other.0 <= position) {
            order.push(other.1);
        }
        order.push(id);
    }
    order.extend(others.map(|other| other.1));
    order
}

/// The observed contents of one log offset.
#[derive(Clone, Copy)]
struct LogSlot {
    /// The entry at this offset, and the first step that observed it.
    entry: Option<(u64, u32)>,
    /// The step that appended the entry, or `NEVER` if unknown.
    appender: u32,
}

/// A log as reconstructed from the results of all steps.
struct ObservedLog {
    slots: Vec<LogSlot>,
    /// The total number of appends, which bounds the length of the log.
    appends: u64,
}

impl ObservedLog {
    /// Records that step `id` observed `entries` starting at offset `from`. Returns the implied
    /// length of the log.
    fn record_entries(&mut self, from: u64, entries: &[u64], id: u32) -> GrowthResult<u64> {
        let length = from.saturating_add(entries.len() as u64);
        if length > self.appends {
            return conflict_error(ConflictKind::LogTooLong, [id]);
        }
        if self.slots.len() < length as usize {
            self.slots.resize(length as usize, LogSlot { entry: None, appender: NEVER });
        }
        for (offset, &entry) in (from..).zip(entries) {
            match &mut self.slots[offset as usize].entry {
                Some((known, other)) if *known != entry => {
                    return conflict_error(ConflictKind::EntryMismatch(offset), [*other, id]);
                }
                Some(_) => {}
                unknown => *unknown = Some((entry, id)),
            }
        }
        Ok(length)
    }
}

/// Like `?`, but returns the conflict as `Some(Err(..))`.
macro_rules! settled {
    ($result:expr) => {
        match $result {
            Ok(value) => value,
            Err(clash) => return Some(Err(clash)),
        }
    };
}

fn check_log<'p>(
    partition: &'p Partition<'_>,
    growths: impl Iterator<Item = Option<Growth<'p>>> + Clone,
) -> Option<GrowthResult<Vec<u32>>> {
    // The appends that reported no offset, grouped by entry. Every appended entry has a key in this
    // map, even if its list is empty.
    let mut unassigned: FixedMap<u64, VecDeque<u32>> = FixedMap::default();
    let mut log = ObservedLog { slots: Vec::new(), appends: 0 };
    for (id, growth) in (0..).zip(growths.clone()) {
        if let Some(Growth::Entry { entry, offset }) = growth {
            let unassigned = unassigned.entry(entry).or_default();
            unassigned.extend(offset.is_none().then_some(id));
            log.appends += 1;
        }
    }
    let mut stages: Stages = Vec::with_capacity(partition.steps.len());
    // Reads that found no entries at or after their start offset.
    let mut empty_reads: Vec<(u64, u32)> = Vec::new();
    for (id, growth) in (0..).zip(growths) {
        match growth? {
            Growth::Nothing | Growth::Entry { offset: None, .. } => {}
            Growth::Entry { entry, offset: Some(offset) } => {
                settled!(log.record_entries(offset, &[entry], id));
                let appender = std::mem::replace(&mut log.slots[offset as usize].appender, id);
                if appender != NEVER {
                    return Some(conflict_error(
                        ConflictKind::DuplicateResult(offset),
                        [appender, id],
                    ));
                }
                stages.push((2 * offset + 1, id));
            }
            Growth::Entries { from, entries: [] } if from > 0 => empty_reads.push((from, id)),
            Growth::Entries { from, entries } => {
                stages.push((2 * settled!(log.record_entries(from, entries, id)), id));
            }
            _ => return None,
        }
    }
    if unassigned.values().flatten().any(|id| partition.steps[*id as usize].returned != NEVER) {
        let [] = empty_reads[..] else { return None };
        return unknown_offsets::assign_offsets(partition, &log.slots, unassigned, stages);
    }
    // Entries without an acknowledged append must come from pending appends.
    for (offset, slot) in (0..).zip(&mut log.slots).filter(|(_, slot)| slot.appender == NEVER) {
        let (entry, reader) = slot.entry?;
        let Some(unassigned) = unassigned.get_mut(&entry) else {
            return Some(conflict_error(ConflictKind::Unwritten(entry), [reader]));
        };
        slot.appender = unassigned.pop_front()?;
        stages.push((2 * offset + 1, slot.appender));
    }
    linearize_log(partition, stages, &empty_reads)
}

fn linearize_log(
    partition: &Partition<'_>,
    stages: Stages,
    empty_reads: &[(u64, u32)],
) -> Option<GrowthResult<Vec<u32>>> {
    let stages = match sort_by_stage(partition, stages) {
        Ok(stages) => stages,
        // The assignment of pending appends to offsets was a guess, so this conflict proves
        // nothing.
        Err([last, _]) if partition.steps[last as usize].returned == NEVER => return None,
        Err([last, ended]) => return Some(conflict_error(ConflictKind::LogShrank, [ended, last])),
    };
    // Each empty read goes right after the last step that completed before the read was invoked.
    let mut soonest = NEVER;
    let soonest = stages.iter().rev().map(|stage| {
        soonest = partition.steps[stage.1 as usize].returned.min(soonest);
        soonest
    });
    let mut returned: Vec<u32> = soonest.collect();
    returned.reverse();
    let mut others: Vec<(u64, u32)> = Vec::new();
    for &(from, id) in empty_reads {
        let called = partition.steps[id as usize].called;
        let position = returned.partition_point(|&returned| returned < called);
        match stages[..position].last() {
            Some(&(stage, longer)) if stage > 2 * from => {
                return Some(conflict_error(ConflictKind::LogShrank, [longer, id]));
            }
            _ => others.push((position as u64, id)),
        }
    }
    Some(Ok(merge_steps(stages, others)))
}

/// Builds the evidence for a conflict.
pub(super) fn diagnose(partition: &Partition<'_>, conflict: &GrowthConflict) -> Evidence {
    let step = |index: usize| conflict.steps[index.min(conflict.steps.len() - 1)];
    let record =
        |index: usize| partition.source.timing(partition.steps[step(index) as usize].index);
    let mut window = conflict.steps.clone();
    window.sort_unstable();
    window.dedup();
    let returned = |step: &u32| {
        let returned = partition.steps[*step as usize].returned;
        (returned != NEVER).then_some(returned)
    };
    let last =
        window.iter().copied().max_by_key(returned).expect("a conflict has at least one step");
    let (reason, description) = describe_conflict(&conflict.kind, &record);
    Evidence {
        reason,
        part: partition.name.clone(),
        window: partition.history_indices(&window),
        unexplained: OperationIndex(partition.steps[last as usize].index),
        contradicted_by: None,
        links: Vec::new(),
        refusals: Vec::new(),
        cut_short: false,
        sentence: MessageTemplate::new(description),
    }
}

/// Returns the reason code and the description of a conflict.
fn describe_conflict(
    kind: &ConflictKind,
    record: &dyn Fn(usize) -> OperationTiming,
) -> (&'static str, String) {
    let timing = |op: OperationTiming| (op.process, op.format_start(), op.format_end());
    let ((process, from, to), (other, began, ended)) = (timing(record(0)), timing(record(1)));
    match *kind {
        ConflictKind::Unwritten(value) => (
            "unwritten-value",
            format!("{process} had seen {value} by {to}, before anything added it."),
        ),
        ConflictKind::DuplicateResult(value) => (
            "told-twice",
            format!("{process} ({from}–{to}) and {other} ({began}–{ended}) both received {value}."),
        ),
        ConflictKind::Missed(value) => (
            "missed-value",
            format!(
                "{process} had added {value} by {to}, but {other} did not see it ({began}–{ended})."
            ),
        ),
        ConflictKind::Disappeared(value) => (
            "missed-value",
            format!(
                "{process} had seen {value} by {to}, but {other}, which began at {began}, did not."
            ),
        ),
        ConflictKind::Fork(first, second) => (
            "fork",
            format!(
                "{process} ({from}–{to}) saw {first} and not {second}; {other} saw {second} and \
                 not {first}."
            ),
        ),
        ConflictKind::EntryMismatch(offset) => (
            "two-entries",
            format!(
                "{process} ({from}–{to}) and {other} saw different entries at offset {offset}."
            ),
        ),
        ConflictKind::LogShrank => (
            "shorter-log",
            format!(
                "{other}, which began at {began}, saw a shorter log than {process} had seen by \
                 {to}."
            ),
        ),
        ConflictKind::LogTooLong => (
            "unwritten-value",
            format!("{process} saw more entries than were ever appended ({to})."),
        ),
        ConflictKind::DuplicateEntry(value) => (
            "doubled-value",
            format!("{process} ({from}–{to}) saw {value} more often than it was appended."),
        ),
        ConflictKind::Reordered(first, later) => (
            "out-of-turn",
            format!(
                "{process} had appended {first} by {to}, before {other} began to append {later} at \
                 {began}, but {} saw {later} without {first} before it ({}).",
                record(2).process,
                record(2).format_end()
            ),
        ),
        ConflictKind::NoOrder => (
            "no-order",
            format!("no order of the appends explains what {process} saw ({from}–{to})."),
        ),
    }
}
