//! Entries made into calls: each invocation with what came of it.

use super::event::Event;
use super::instant::Instant;
use super::{Datum, Entry, EntryKind, FormatError};
use crate::fixed::FixedMap;
use crate::history::Process;
use std::fmt;

/// What came of a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It was answered with this value.
    Ok {
        /// Position of the completion.
        at: u64,
        /// The value.
        value: Datum,
    },
    /// It was refused.
    Fail {
        /// Position of the completion.
        at: u64,
        /// What the refusal said.
        value: Datum,
    },
    /// Nobody knows.
    Unknown,
}

impl Outcome {
    /// Position of the completion, if there is one.
    pub(crate) fn at(&mut self) -> Option<&mut u64> {
        match self {
            Outcome::Ok { at, .. } | Outcome::Fail { at, .. } => Some(at),
            Outcome::Unknown => None,
        }
    }
}

/// An invocation and what came of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call {
    /// The line of the invocation.
    pub line: u64,
    /// Who asked.
    pub process: Process,
    /// Position of the invocation.
    pub invoked: u64,
    /// The name of the operation.
    pub function: String,
    /// The key, if it is apart from the value.
    pub key: Option<Datum>,
    /// The argument.
    pub value: Datum,
    /// What came of it.
    pub outcome: Outcome,
}

/// The calls of a file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recording {
    /// In order of invocation.
    pub calls: Vec<Call>,
}

impl Recording {
    /// How many were never answered.
    #[must_use]
    pub fn pending(&self) -> usize {
        self.calls.iter().filter(|call| call.outcome == Outcome::Unknown).count()
    }
}

/// Pairs every invocation with its completion. Positions are the places of the entries, from 1.
///
/// # Errors
/// If an entry is an error, a process asks while it waits, or is answered without having asked.
pub fn pair(
    entries: impl IntoIterator<Item = Result<Entry, FormatError>>,
) -> Result<Recording, FormatError> {
    let events = entries.into_iter().map(|entry| entry.map(Event::from));
    Transcript::new(events, Pairing::Strict, 0.0).map(|transcript| transcript.recording)
}

/// How completions find what they complete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pairing {
    /// Each answers an invocation, and a process does one thing after another.
    Strict,
    /// As Elle has it: a completion without an invocation stands for both, and an invocation by a
    /// process that waits leaves what it waited for unknown.
    Lenient,
}

/// The calls of a file and where they stand in it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Transcript {
    /// The calls. Positions count entries in the order in which they happened, from 1.
    pub(crate) recording: Recording,
    /// Of each call, where its invocation stands and where its completion.
    places: Vec<[Place; 2]>,
    /// The field whose instants order the entries; if there is none, their lines do.
    pub(crate) clock: Option<&'static str>,
    /// Some reads are marked as the last ones, from which everything can be seen.
    pub(crate) has_final_reads: bool,
}

/// Where an entry stands in a file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Place {
    pub(crate) line: u64,
    /// The number that the file gives it.
    pub(crate) index: Option<i64>,
}

/// `line 4, index 3`.
impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}", self.line)?;
        self.index.map_or(Ok(()), |index| write!(f, ", index {index}"))
    }
}

/// What there is to know about an entry once it is part of a call.
struct Mark {
    place: Place,
    instant: Option<Instant>,
    is_invocation: bool,
}

/// Calls that are being put together.
struct Pairs {
    pairing: Pairing,
    calls: Vec<Call>,
    /// Of each call, the numbers of its entries, from 1; 0 if there is none.
    entries: Vec<[usize; 2]>,
    marks: Vec<Mark>,
    waiting: FixedMap<Process, usize>,
    /// The last completion of each process.
    returned: FixedMap<Process, usize>,
    /// The first instant of the file, and its line.
    first_instant: Option<(Instant, u64)>,
    has_final_reads: bool,
}

impl Transcript {
    /// The calls that these entries are. Each clock that gave their instants may be off by
    /// `clock_error`: what may have overlapped does.
    pub(crate) fn new(
        events: impl Iterator<Item = Result<Event, FormatError>>,
        pairing: Pairing,
        clock_error: f64,
    ) -> Result<Transcript, FormatError> {
        let mut pairs = Pairs {
            pairing,
            calls: Vec::new(),
            entries: Vec::new(),
            marks: Vec::new(),
            waiting: FixedMap::default(),
            returned: FixedMap::default(),
            first_instant: None,
            has_final_reads: false,
        };
        for event in events {
            pairs.add(event?)?;
        }
        Ok(pairs.finish(clock_error))
    }

    /// Where the invocation of a call stands, and where its completion.
    pub(crate) fn places(&self, call: usize) -> [Place; 2] {
        self.places[call]
    }

    /// The position of the first call that the file numbers `index` or higher; beyond all
    /// positions if there is none.
    pub(crate) fn position_of_index(&self, index: u64) -> u64 {
        let is_reached = |place: &Place| place.index.is_some_and(|own| own.unsigned_abs() >= index);
        let first = self.places.iter().position(|[began, _]| is_reached(began));
        first.map_or(u64::MAX, |call| self.recording.calls[call].invoked)
    }

    /// The calls on each key, if there are keys, by the order in which these appear.
    pub(crate) fn by_key(&self) -> Vec<(String, Transcript)> {
        let mut numbers: FixedMap<&Datum, usize> = FixedMap::default();
        let mut parts: Vec<(String, Transcript)> = Vec::new();
        for (call, places) in self.recording.calls.iter().zip(&self.places) {
            let Some(key) = &call.key else { continue };
            let number = *numbers.entry(key).or_insert_with(|| {
                parts.push((key.held().unwrap_or_default(), Transcript::default()));
                parts.len() - 1
            });
            let part = &mut parts[number].1;
            part.recording.calls.push(call.clone());
            part.places.push(*places);
        }
        parts
    }

    /// Keeps the calls that `keep` wants.
    pub(crate) fn retain(&mut self, mut keep: impl FnMut(&Call) -> bool) {
        let wanted: Vec<bool> = self.recording.calls.iter().map(&mut keep).collect();
        let mut calls = wanted.iter();
        self.recording.calls.retain(|_| calls.next() == Some(&true));
        let mut places = wanted.iter();
        self.places.retain(|_| places.next() == Some(&true));
    }

    /// Replaces every call by those that `change` makes of it.
    pub(crate) fn flat_map(&mut self, mut change: impl FnMut(Call) -> Vec<Call>) {
        let calls = std::mem::take(&mut self.recording.calls);
        let places = std::mem::take(&mut self.places);
        for (call, places) in calls.into_iter().zip(places) {
            let calls = change(call);
            self.places.extend(calls.iter().map(|_| places));
            self.recording.calls.extend(calls);
        }
    }
}

impl Pairs {
    fn add(&mut self, event: Event) -> Result<(), FormatError> {
        let Event { entry, index, instant, is_final } = event;
        self.has_final_reads |= is_final;
        let Entry { line, process, kind, function, key, value } = entry;
        let number = self.marks.len() + 1;
        let is_invocation = kind == EntryKind::Invoke;
        let open = self.waiting.get(&process).copied();
        let call = match (is_invocation, open, self.pairing) {
            (true, Some(before), Pairing::Strict) => {
                let before = self.calls[before].line;
                let problem = format!(
                    "{process} asks while it waits for an answer to line {before}; if that never \
                     came, write an `info` for it first"
                );
                return Err(FormatError::field(line, "process", problem));
            }
            (false, None, Pairing::Strict) if kind == EntryKind::Info => return Ok(()),
            (false, None, Pairing::Strict) => {
                let problem = format!("{process} is answered without having asked");
                return Err(FormatError::field(line, "process", problem));
            }
            (false, Some(call), _) => call,
            (true, ..) | (false, None, Pairing::Lenient) => self.calls.len(),
        };
        self.check_notation(instant, line)?;
        self.check_instant(instant, is_invocation, process, call, line)?;
        self.marks.push(Mark { place: Place { line, index }, instant, is_invocation });
        let begin = |function, value| {
            let (invoked, outcome) = (number as u64, Outcome::Unknown);
            Call { line, process, invoked, function, key, value, outcome }
        };
        if is_invocation {
            self.calls.push(begin(function, value));
            self.entries.push([number, 0]);
            self.waiting.insert(process, call);
            return Ok(());
        }
        if call == self.calls.len() {
            self.calls.push(begin(function.clone(), value.clone()));
            self.entries.push([number, 0]);
        }
        self.waiting.remove(&process);
        self.returned.insert(process, number);
        self.entries[call][1] = number;
        if self.calls[call].function != function && self.pairing == Pairing::Strict {
            let problem = format!("`{function}` answers a `{}`", self.calls[call].function);
            return Err(FormatError::field(line, "f", problem));
        }
        let at = number as u64;
        self.calls[call].outcome = match kind {
            EntryKind::Ok => Outcome::Ok { at, value },
            EntryKind::Fail => Outcome::Fail { at, value },
            EntryKind::Invoke | EntryKind::Info => Outcome::Unknown,
        };
        Ok(())
    }

    fn check_notation(&mut self, instant: Option<Instant>, line: u64) -> Result<(), FormatError> {
        let Some(now) = instant else { return Ok(()) };
        let (first, first_line) = *self.first_instant.get_or_insert((now, line));
        if now.notation == first.notation {
            return Ok(());
        }
        let problem = format!(
            "it is {}, but line {first_line} has {}; write all times in the same way",
            now.notation, first.notation
        );
        Err(FormatError::field(line, now.field, problem))
    }

    /// A process is answered no earlier than it asks, and asks no earlier than it was answered.
    fn check_instant(
        &self,
        instant: Option<Instant>,
        is_invocation: bool,
        process: Process,
        call: usize,
        line: u64,
    ) -> Result<(), FormatError> {
        let before = match is_invocation {
            true => self.returned.get(&process).copied().unwrap_or_default(),
            false => self.entries.get(call).map_or(0, |entries| entries[0]),
        };
        let Some(now) = instant else { return Ok(()) };
        // Porcupine's clients may do several things at once.
        let is_apart = is_invocation && now.field == "Call";
        let Some(mark) = before.checked_sub(1).and_then(|before| self.marks.get(before)) else {
            return Ok(());
        };
        match mark.instant {
            Some(then) if now < then && !is_apart => {
                let did = if is_invocation { "was answered" } else { "asked" };
                let before = mark.place.line;
                let problem =
                    format!("{} when {process} {did} (line {before})", now.describe_before(then));
                Err(FormatError::field(line, now.field, problem))
            }
            _ => Ok(()),
        }
    }

    fn finish(self, clock_error: f64) -> Transcript {
        let Pairs { mut calls, entries, marks, has_final_reads, .. } = self;
        let clock = clock(&marks);
        if clock.is_some()
            && let Some(positions) = positions(&marks, clock_error)
        {
            for call in &mut calls {
                call.invoked = positions[call.invoked as usize - 1];
                if let Some(at) = call.outcome.at() {
                    *at = positions[*at as usize - 1];
                }
            }
        }
        let place = |number: usize| match number.checked_sub(1) {
            Some(number) => marks[number].place,
            None => Place::default(),
        };
        let mut places: Vec<_> = entries.into_iter().map(|entries| entries.map(place)).collect();
        if !calls.is_sorted_by_key(|call| call.invoked) {
            let mut both: Vec<(Call, [Place; 2])> = calls.into_iter().zip(places).collect();
            both.sort_by_key(|(call, _)| call.invoked);
            (calls, places) = both.into_iter().unzip();
        }
        Transcript { recording: Recording { calls }, places, clock, has_final_reads }
    }
}

/// The field whose instants order the entries, if all have one and not all the same.
fn clock(marks: &[Mark]) -> Option<&'static str> {
    let first = marks.first()?.instant?;
    let is_known = marks.iter().all(|mark| mark.instant.is_some());
    let is_running = marks.iter().any(|mark| mark.instant.is_some_and(|instant| instant != first));
    (is_known && is_running).then_some(first.field)
}

/// The place of each entry in the order of instants, from 1; nothing if that is how they stand.
///
/// What ends at the instant at which something else begins overlaps it, as in Porcupine, unless the
/// file numbers its entries: then somebody has seen one come before the other.
fn positions(marks: &[Mark], clock_error: f64) -> Option<Vec<u64>> {
    let is_exact = clock_error <= 0.0;
    if is_exact && marks.is_sorted_by(|one, two| one.instant < two.instant) {
        return None;
    }
    let mut order: Vec<usize> = (0..marks.len()).collect();
    let index = |place: usize| marks[place].place.index;
    order.sort_by_key(|&place| (marks[place].instant, index(place)));
    let is_numbered =
        order.is_sorted_by(|&one, &two| index(one).is_some() && index(one) < index(two));
    if !is_exact || !is_numbered {
        // An end may have come later by one clock, and what began after it sooner by another.
        let instant = |mark: &Mark| match mark.is_invocation {
            true => mark.instant,
            false => mark.instant.map(|instant| instant.after(2.0 * clock_error)),
        };
        order.sort_by_key(|&place| (instant(&marks[place]), !marks[place].is_invocation, place));
    }
    let mut positions = vec![0; marks.len()];
    for (position, place) in (1..).zip(order) {
        positions[place] = position;
    }
    Some(positions)
}
