//! Sets and logs to which is only added, in about linear time.
//!
//! What was seen of such a state says how far it had grown. So the operations stand in a row, first
//! by that and then by when they were invoked; there is an order exactly if none of them had ended
//! before one earlier in the row was invoked.

mod untold;

use super::part::{NEVER, Part};
use super::source::Record;
use crate::fixed::{FixedMap, sort_by_number};
use crate::model::Growth;
use crate::sentence::Sentence;
use crate::verdict::{Evidence, OperationIndex};
use std::collections::{BTreeSet, VecDeque};

/// Steps that contradict one another.
pub(super) struct GrowthClash {
    fault: Fault,
    steps: Vec<u32>,
}

/// What they show.
enum Fault {
    /// The first step saw this, and nothing added it, or only later.
    Unwritten(u64),
    /// Both steps were told this number, which comes only once.
    Twice(u64),
    /// The first step had added this when the second began, or the second saw what was added later;
    /// yet the second did not see it.
    Missed(u64),
    /// The first step had seen this when the second began, which did not.
    Gone(u64),
    /// The first step saw the first of these and not the second, the second step the reverse.
    Fork(u64, u64),
    /// The steps were told different entries at this offset.
    Differs(u64),
    /// The first step ended before the second began, and was told of a longer log.
    Shorter,
    /// The log cannot have been as long as the first step was told.
    Beyond,
    /// The first step saw this more often than it was appended.
    Doubled(u64),
    /// The first step had appended the first of these when the second began to append the second;
    /// the third step saw that one without the first before it.
    Overtaken(u64, u64),
    /// What the first step saw fits no order of the appends, some of which have the same entry.
    Misfit,
}

type Clash<T> = Result<T, GrowthClash>;

fn clash<T>(fault: Fault, steps: impl Into<Vec<u32>>) -> Clash<T> {
    Err(GrowthClash { fault, steps: steps.into() })
}

/// An order of the steps of `part`, or steps that contradict one another, if its state only grows
/// from nothing and every step says how.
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

/// Steps by how far the state had grown, each with the stage at which it stands.
type Stages = Vec<(u64, u32)>;

/// The steps in a row, or two of them of which the second had ended before the first was invoked.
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

/// What is known about an element of a set.
struct Element {
    /// Who added it first.
    first: u32,
    /// It was not there before.
    is_new: bool,
    /// The stage at which it was added, if somebody saw it.
    stage: u64,
}

/// A stage that is after every read.
const UNSEEN: u64 = u64::MAX;

fn set<'p>(
    part: &'p Part<'_>,
    growths: impl Iterator<Item = Option<Growth<'p>>>,
) -> Option<Clash<Vec<u32>>> {
    let mut elements: FixedMap<u64, Element> = FixedMap::default();
    let mut reads: Vec<(&BTreeSet<u64>, u32)> = Vec::new();
    // Of each element all but the first to add it.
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
    // One reader of each stage, with what it saw. Adds are at even stages, reads at odd ones.
    let mut seen: Vec<(&BTreeSet<u64>, u32)> = Vec::new();
    let nothing = BTreeSet::new();
    for &(members, reader) in &reads {
        let (before, other) = seen.last().copied().unwrap_or((&nothing, reader));
        if seen.is_empty() || members != before {
            if let Some(missed) = before.difference(members).next() {
                let found = members.difference(before).next().expect("it is no smaller");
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
        // What nobody saw and nobody was told of may never have been added.
        if element.stage != UNSEEN || part.steps[element.first as usize].returned != NEVER {
            stages.push((element.stage, element.first));
        }
    }
    match row(part, stages) {
        Ok(stages) => insert_again(part, &elements, &seen, stages, again),
        Err(pair) => Err(untangle(&elements, &reads, &seen, pair)),
    }
}

/// Why two steps contradict each other: `last` comes first, but began only when the other had
/// ended.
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
            // Somebody saw what was added later, and not this.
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

/// Puts in those who added an element once more: just before whatever began after they had ended.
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

/// The row with `others` put in, each before the place that it names.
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

/// What is known about an offset of a log.
#[derive(Clone, Copy)]
struct Place {
    /// The entry there, and who was told it.
    entry: Option<(u64, u32)>,
    /// Who appended it, or `NEVER`.
    by: u32,
}

/// What is known about a log.
struct Ledger {
    places: Vec<Place>,
    /// How many entries there can be at most.
    appends: u64,
}

impl Ledger {
    /// Notes that a step was told these entries, from an offset on, and says how long the log was.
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

/// Lets go of a clash, as the answer to the whole.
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
    // Entries by how many were appended by those who never heard back, who they were, and whether
    // anybody appended them.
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
    // Those who were told that there is nothing from an offset on.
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
    // What nobody was told to have appended came from those who never heard back.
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
        // Which of several who never heard back appended what is a guess.
        Err([last, _]) if part.steps[last as usize].returned == NEVER => return None,
        Err([last, ended]) => return Some(clash(Fault::Shorter, [ended, last])),
    };
    // Those who found nothing stand right after whatever had ended before they began.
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

/// The evidence that a clash is.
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
    let last = window.iter().copied().max_by_key(returned).expect("something shows it");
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

/// The code and the sentence.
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
            format!("{who} ({from}–{to}) and {other} ({began}–{ended}) were both told {value}."),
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
            format!("{who} ({from}–{to}) and {other} were told different entries at {offset}."),
        ),
        Fault::Shorter => (
            "shorter-log",
            format!(
                "{other}, which began at {began}, was told of a shorter log than {who} had been by \
                 {to}."
            ),
        ),
        Fault::Beyond => (
            "unwritten-value",
            format!("{who} was told of more entries than were ever appended ({to})."),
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
            ("no-order", format!("what {who} saw ({from}–{to}) fits no order of the appends."))
        }
    }
}
