//! Checks linearizability of grow-only sets and append-only logs in near-linear time.
//!
//! Each read reveals how far the state had grown, which is called its stage. Operations are sorted
//! by stage and then by invocation time. The history is linearizable if and only if no operation
//! completed before an earlier operation in that order was invoked.

mod untold;

use super::part::{NEVER, Part};
use super::source::Record;
use crate::fixed::{FixedMap, sort_by_number};
use crate::model::Growth;
use crate::sentence::Sentence;
use crate::verdict::{Evidence, OperationIndex};
use std::collections::{BTreeSet, VecDeque};

/// A set of steps on a grow-only set or log that cannot be linearized.
pub(super) struct GrowthClash {
    fault: Fault,
    steps: Vec<u32>,
}

enum Fault {
    /// The first step read this value, which was never added or was added only later.
    Unwritten(u64),
    /// Both steps returned this id or offset, which must be unique.
    Twice(u64),
    /// The second step missed this value, although the first step added it before the second began
    /// or before another value that the second step read.
    Missed(u64),
    /// The first step read this value before the second step began, but the second step missed it.
    Gone(u64),
    /// The first step read only the first of these two values, and the second step read only the
    /// second.
    Fork(u64, u64),
    /// The steps observed different entries at this offset.
    Differs(u64),
    /// The first step observed a longer log than the second step, but completed before the second
    /// began.
    Shorter,
    /// The first step observed more log entries than were ever appended.
    Beyond,
    /// The first step read this entry more often than it was appended.
    Doubled(u64),
    /// The first step appended the first value before the second step began to append the second
    /// value. The third step read the second value without the first one before it.
    Overtaken(u64, u64),
    /// No order of the appends explains the first step's read, and some of the appends have equal
    /// entries.
    Misfit,
}

type Clash<T> = Result<T, GrowthClash>;

fn clash<T>(fault: Fault, steps: impl Into<Vec<u32>>) -> Clash<T> {
    Err(GrowthClash { fault, steps: steps.into() })
}

/// Returns a linearization of `partition` or a conflict. Returns `None` if this algorithm cannot
/// decide: it needs an initially empty, grow-only state and a model that describes every step.
pub(super) fn settle(part: &Part<'_>) -> Option<Clash<Vec<u32>>> {
    if !part.source.has_own_first() {
        return None;
    }
    let growth = |id: u32| part.source.growth(&part.steps[id as usize]);
    let ids = 0..part.steps.len() as u32;
    growth(ids.clone().next()?)?;
    match ids.clone().filter_map(growth).find(|growth| *growth != Growth::Nothing)? {
        Growth::Entry { .. } | Growth::Entries { .. } => log(part, ids.map(growth)),
        Growth::Element(_) | Growth::NewElement(_) | Growth::Elements(_) => {
            set(part, ids.map(growth))
        }
        Growth::Nothing | Growth::Amount(_) | Growth::Sum(_) => None,
    }
}

/// `(stage, step)` pairs, where the stage measures how far the state had grown when the step took
/// effect.
type Stages = Vec<(u64, u32)>;

/// Sorts the steps by stage. If that order violates real time, returns two steps of which the
/// second completed before the first was invoked.
fn row(part: &Part<'_>, mut stages: Stages) -> Result<Stages, [u32; 2]> {
    stages.sort_unstable();
    let mut last: Option<u32> = None;
    for &(_, id) in &stages {
        let step = &part.steps[id as usize];
        match last {
            Some(last) if step.returned < part.steps[last as usize].called => {
                return Err([last, id]);
            }
            Some(last) if step.called < part.steps[last as usize].called => {}
            _ => last = Some(id),
        }
    }
    Ok(stages)
}

/// Tracks how an element was added to a set.
struct Element {
    /// The first step that added the element.
    first: u32,
    /// Whether the add guarantees that the element was not already present.
    is_new: bool,
    /// The stage at which the element was added, or `UNSEEN` if no read returned it.
    stage: u64,
}

/// The stage of an addition that no read observed. It sorts after every read.
const UNSEEN: u64 = u64::MAX;

fn set<'p>(
    part: &'p Part<'_>,
    growths: impl Iterator<Item = Option<Growth<'p>>>,
) -> Option<Clash<Vec<u32>>> {
    let mut elements: FixedMap<u64, Element> = FixedMap::default();
    let mut reads: Vec<(&BTreeSet<u64>, u32)> = Vec::new();
    // Every add of an element other than the first one.
    let mut again: Vec<(u64, u32)> = Vec::new();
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
                elements.insert(element, Element { first: id, is_new, stage: UNSEEN });
            }
            Some(other) if other.is_new && is_new => {
                return Some(clash(Fault::Twice(element), [other.first, id]));
            }
            Some(other) if other.is_new || is_new => return None,
            Some(_) => again.push((element, id)),
        }
    }
    Some(set_in_stages(part, elements, reads, &again))
}

fn set_in_stages(
    part: &Part<'_>,
    mut elements: FixedMap<u64, Element>,
    mut reads: Vec<(&BTreeSet<u64>, u32)>,
    again: &[(u64, u32)],
) -> Clash<Vec<u32>> {
    sort_by_number(&mut reads, &|read| read.0.len() as u64);
    let mut stages: Stages = Vec::with_capacity(part.steps.len());
    // One representative read per stage, with its result. Adds have even stages and reads have odd
    // stages.
    let mut seen: Vec<(&BTreeSet<u64>, u32)> = Vec::new();
    let nothing = BTreeSet::new();
    for &(members, reader) in &reads {
        let (before, other) = seen.last().copied().unwrap_or((&nothing, reader));
        if seen.is_empty() || members != before {
            if let Some(missed) = before.difference(members).next() {
                let found = members.difference(before).next().expect("reads are sorted by size");
                return clash(Fault::Fork(*missed, *found), [other, reader]);
            }
            seen.push((members, reader));
            for added in members.difference(before) {
                match elements.get_mut(added) {
                    Some(element) => element.stage = 2 * seen.len() as u64,
                    None => return clash(Fault::Unwritten(*added), [reader]),
                }
            }
        }
        stages.push((2 * seen.len() as u64 + 1, reader));
    }
    for element in elements.values() {
        // A pending add that no read observed may never have taken effect.
        if element.stage != UNSEEN || part.steps[element.first as usize].returned != NEVER {
            stages.push((element.stage, element.first));
        }
    }
    match row(part, stages) {
        Ok(stages) => insert_again(part, &elements, &seen, stages, again),
        Err(pair) => Err(untangle(&elements, &reads, &seen, pair)),
    }
}

/// Classifies the conflict between two set operations, where `last` must take effect first but was
/// invoked after `ended` completed.
fn untangle(
    elements: &FixedMap<u64, Element>,
    reads: &[(&BTreeSet<u64>, u32)],
    seen: &[(&BTreeSet<u64>, u32)],
    [last, ended]: [u32; 2],
) -> GrowthClash {
    let added = |id: u32| elements.iter().find(|one| one.1.first == id).map(|one| *one.0);
    let sight = |id: u32| reads.iter().find(|read| read.1 == id).map(|read| read.0);
    let (fault, steps) = match (added(ended), added(last)) {
        (Some(missed), None) => (Fault::Missed(missed), vec![ended, last]),
        (Some(missed), Some(later)) => {
            // A read returned the later element but missed the earlier one.
            let stage = elements[&later].stage as usize / 2;
            (Fault::Missed(missed), vec![ended, seen[stage - 1].1])
        }
        (None, Some(later)) => (Fault::Unwritten(later), vec![ended, last]),
        (None, None) => {
            let gone = sight(ended).zip(sight(last));
            let gone = gone.and_then(|(more, less)| more.difference(less).next().copied());
            (Fault::Gone(gone.unwrap_or_default()), vec![ended, last])
        }
    };
    GrowthClash { fault, steps }
}

/// Inserts each duplicate add just before the first step that was invoked after the add completed.
fn insert_again(
    part: &Part<'_>,
    elements: &FixedMap<u64, Element>,
    seen: &[(&BTreeSet<u64>, u32)],
    stages: Stages,
    again: &[(u64, u32)],
) -> Clash<Vec<u32>> {
    let mut latest = 0;
    let called: Vec<u32> = stages
        .iter()
        .map(|stage| {
            latest = part.steps[stage.1 as usize].called.max(latest);
            latest
        })
        .collect();
    let mut others: Vec<(u64, u32)> = Vec::new();
    for &(element, id) in again.iter().filter(|one| part.steps[one.1 as usize].returned != NEVER) {
        let returned = part.steps[id as usize].returned;
        let place = called.partition_point(|&called| called <= returned);
        let stage = elements[&element].stage;
        if let Some(&(early, _)) = stages.get(place).filter(|other| other.0 < stage) {
            let reader = seen[early as usize / 2 - 1].1;
            return clash(Fault::Missed(element), [id, reader]);
        }
        others.push((place as u64, id));
    }
    Ok(merge(stages, others))
}

/// Merges `others` into the sorted steps. Each `(position, step)` pair is inserted before that
/// position.
fn merge(stages: Stages, mut others: Vec<(u64, u32)>) -> Vec<u32> {
    others.sort_unstable();
    let mut others = others.into_iter().peekable();
    let mut order = Vec::with_capacity(stages.len() + others.len());
    for (place, (_, id)) in (0..).zip(stages) {
        while let Some(other) = others.next_if(|other| other.0 <= place) {
            order.push(other.1);
        }
        order.push(id);
    }
    order.extend(others.map(|other| other.1));
    order
}

/// The observed contents of one log offset.
#[derive(Clone, Copy)]
struct Place {
    /// The entry at this offset, and the first step that observed it.
    entry: Option<(u64, u32)>,
    /// The step that appended the entry, or `NEVER` if unknown.
    by: u32,
}

/// A log as reconstructed from the results of all steps.
struct Ledger {
    places: Vec<Place>,
    /// The total number of appends, which bounds the length of the log.
    appends: u64,
}

impl Ledger {
    /// Records that step `id` observed `entries` starting at offset `from`. Returns the implied
    /// length of the log.
    fn note(&mut self, from: u64, entries: &[u64], id: u32) -> Clash<u64> {
        let length = from.saturating_add(entries.len() as u64);
        if length > self.appends {
            return clash(Fault::Beyond, [id]);
        }
        if self.places.len() < length as usize {
            self.places.resize(length as usize, Place { entry: None, by: NEVER });
        }
        for (offset, &entry) in (from..).zip(entries) {
            match &mut self.places[offset as usize].entry {
                Some((known, other)) if *known != entry => {
                    return clash(Fault::Differs(offset), [*other, id]);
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

fn log<'p>(
    part: &'p Part<'_>,
    growths: impl Iterator<Item = Option<Growth<'p>>> + Clone,
) -> Option<Clash<Vec<u32>>> {
    // The appends that reported no offset, grouped by entry. Every appended entry has a key in this
    // map, even if its list is empty.
    let mut waiting: FixedMap<u64, VecDeque<u32>> = FixedMap::default();
    let mut ledger = Ledger { places: Vec::new(), appends: 0 };
    for (id, growth) in (0..).zip(growths.clone()) {
        if let Some(Growth::Entry { entry, offset }) = growth {
            let waiting = waiting.entry(entry).or_default();
            waiting.extend(offset.is_none().then_some(id));
            ledger.appends += 1;
        }
    }
    let mut stages: Stages = Vec::with_capacity(part.steps.len());
    // Reads that found no entries at or after their start offset.
    let mut misses: Vec<(u64, u32)> = Vec::new();
    for (id, growth) in (0..).zip(growths) {
        match growth? {
            Growth::Nothing | Growth::Entry { offset: None, .. } => {}
            Growth::Entry { entry, offset: Some(offset) } => {
                settled!(ledger.note(offset, &[entry], id));
                let by = std::mem::replace(&mut ledger.places[offset as usize].by, id);
                if by != NEVER {
                    return Some(clash(Fault::Twice(offset), [by, id]));
                }
                stages.push((2 * offset + 1, id));
            }
            Growth::Entries { from, entries: [] } if from > 0 => misses.push((from, id)),
            Growth::Entries { from, entries } => {
                stages.push((2 * settled!(ledger.note(from, entries, id)), id));
            }
            _ => return None,
        }
    }
    if waiting.values().flatten().any(|id| part.steps[*id as usize].returned != NEVER) {
        let [] = misses[..] else { return None };
        return untold::settle(part, &ledger.places, waiting, stages);
    }
    // Entries without an acknowledged append must come from pending appends.
    for (offset, place) in (0..).zip(&mut ledger.places).filter(|(_, place)| place.by == NEVER) {
        let (entry, reader) = place.entry?;
        let Some(waiting) = waiting.get_mut(&entry) else {
            return Some(clash(Fault::Unwritten(entry), [reader]));
        };
        place.by = waiting.pop_front()?;
        stages.push((2 * offset + 1, place.by));
    }
    log_in_stages(part, stages, &misses)
}

fn log_in_stages(
    part: &Part<'_>,
    stages: Stages,
    misses: &[(u64, u32)],
) -> Option<Clash<Vec<u32>>> {
    let stages = match row(part, stages) {
        Ok(stages) => stages,
        // The assignment of pending appends to offsets was a guess, so this conflict proves
        // nothing.
        Err([last, _]) if part.steps[last as usize].returned == NEVER => return None,
        Err([last, ended]) => return Some(clash(Fault::Shorter, [ended, last])),
    };
    // Each empty read goes right after the last step that completed before the read was invoked.
    let mut soonest = NEVER;
    let soonest = stages.iter().rev().map(|stage| {
        soonest = part.steps[stage.1 as usize].returned.min(soonest);
        soonest
    });
    let mut returned: Vec<u32> = soonest.collect();
    returned.reverse();
    let mut others: Vec<(u64, u32)> = Vec::new();
    for &(from, id) in misses {
        let called = part.steps[id as usize].called;
        let place = returned.partition_point(|&returned| returned < called);
        match stages[..place].last() {
            Some(&(stage, longer)) if stage > 2 * from => {
                return Some(clash(Fault::Shorter, [longer, id]));
            }
            _ => others.push((place as u64, id)),
        }
    }
    Some(Ok(merge(stages, others)))
}

/// Builds the evidence for a conflict.
pub(super) fn diagnose(part: &Part<'_>, clash: &GrowthClash) -> Evidence {
    let step = |place: usize| clash.steps[place.min(clash.steps.len() - 1)];
    let record = |place: usize| part.source.record(part.steps[step(place) as usize].index);
    let mut window = clash.steps.clone();
    window.sort_unstable();
    window.dedup();
    let returned = |step: &u32| {
        let returned = part.steps[*step as usize].returned;
        (returned != NEVER).then_some(returned)
    };
    let last = window.iter().copied().max_by_key(returned).expect("a conflict has at least one step");
    let (reason, sentence) = tell(&clash.fault, &record);
    Evidence {
        reason,
        part: part.name.clone(),
        window: part.indices(&window),
        unexplained: OperationIndex(part.steps[last as usize].index),
        contradicted_by: None,
        links: Vec::new(),
        refusals: Vec::new(),
        cut_short: false,
        sentence: Sentence::new(sentence),
    }
}

/// Returns the reason code and the description of a conflict.
fn tell(fault: &Fault, record: &dyn Fn(usize) -> Record) -> (&'static str, String) {
    let (one, two) = (record(0), record(1));
    let (who, from, to) = (one.process, one.began(), one.ended());
    let (other, began, ended) = (two.process, two.began(), two.ended());
    match *fault {
        Fault::Unwritten(value) => (
            "unwritten-value",
            format!("{who} had seen {value} by {to}, before anything added it."),
        ),
        Fault::Twice(value) => (
            "told-twice",
            format!("{who} ({from}–{to}) and {other} ({began}–{ended}) both received {value}."),
        ),
        Fault::Missed(value) => (
            "missed-value",
            format!(
                "{who} had added {value} by {to}, but {other} did not see it ({began}–{ended})."
            ),
        ),
        Fault::Gone(value) => (
            "missed-value",
            format!(
                "{who} had seen {value} by {to}, but {other}, which began at {began}, did not."
            ),
        ),
        Fault::Fork(first, second) => (
            "fork",
            format!(
                "{who} ({from}–{to}) saw {first} and not {second}; {other} saw {second} and not \
                 {first}."
            ),
        ),
        Fault::Differs(offset) => (
            "two-entries",
            format!("{who} ({from}–{to}) and {other} saw different entries at offset {offset}."),
        ),
        Fault::Shorter => (
            "shorter-log",
            format!(
                "{other}, which began at {began}, saw a shorter log than {who} had seen by {to}."
            ),
        ),
        Fault::Beyond => (
            "unwritten-value",
            format!("{who} saw more entries than were ever appended ({to})."),
        ),
        Fault::Doubled(value) => (
            "doubled-value",
            format!("{who} ({from}–{to}) saw {value} more often than it was appended."),
        ),
        Fault::Overtaken(first, later) => (
            "out-of-turn",
            format!(
                "{who} had appended {first} by {to}, before {other} began to append {later} at \
                 {began}, but {} saw {later} without {first} before it ({}).",
                record(2).process,
                record(2).ended()
            ),
        ),
        Fault::Misfit => {
            ("no-order", format!("no order of the appends explains what {who} saw ({from}–{to})."))
        }
    }
}
