//! Pairs each invocation in a history file with its completion to form a call.

use super::entries::Entries;
use super::event::Event;
use super::instant::Instant;
use super::{Datum, Entry, EntryKind, FormatError};
use crate::hashing::FixedMap;
use crate::history::Process;
use std::fmt;

/// The outcome of a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The call succeeded.
    Ok {
        /// The position of the completion in the history.
        at: u64,
        /// The value that the call returned.
        value: Datum,
    },
    /// The call failed.
    Fail {
        /// The position of the completion in the history.
        at: u64,
        /// The value recorded with the failure.
        value: Datum,
    },
    /// The outcome of the call is unknown.
    Unknown,
}

impl Outcome {
    #[doc(hidden)]
    pub fn completion_position_mut(&mut self) -> Option<&mut u64> {
        match self {
            Outcome::Ok { at, .. } | Outcome::Fail { at, .. } => Some(at),
            Outcome::Unknown => None,
        }
    }
}

/// An invocation paired with its outcome.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call {
    /// The line number of the invocation.
    pub line: u64,
    /// The process that invoked the operation.
    pub process: Process,
    /// The position of the invocation in the history.
    pub invoked: u64,
    /// The name of the operation.
    pub function: String,
    /// The operation's key, if the file stores the key separately from the value.
    pub key: Option<Datum>,
    /// The argument of the operation.
    pub value: Datum,
    /// The outcome of the call.
    pub outcome: Outcome,
}

/// All calls in a history file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recording {
    /// The calls, in invocation order.
    pub calls: Vec<Call>,
}

impl Recording {
    /// Returns the number of calls whose outcome is unknown.
    #[must_use]
    pub fn pending(&self) -> usize {
        self.calls.iter().filter(|call| call.outcome == Outcome::Unknown).count()
    }
}

/// Pairs every invocation with its completion. The position of an entry is its 1-based index in
/// `entries`.
///
/// # Errors
/// Returns an error if an entry is an error, if a process invokes an operation while another is
/// pending, or if a completion has no invocation with its function and key.
pub fn pair(
    entries: impl IntoIterator<Item = Result<Entry, FormatError>>,
) -> Result<Recording, FormatError> {
    let events = entries.into_iter().map(|entry| entry.map(Event::from));
    Transcript::new(events, PairingMode::Strict, 0.0).map(|transcript| transcript.recording)
}

/// How completions are matched with invocations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PairingMode {
    /// Every completion must match an invocation, and a process has at most one pending operation.
    Strict,
    /// Follows Elle: a completion without an invocation counts as both. If a process invokes an
    /// operation while another is pending, the earlier outcome is unknown.
    Lenient,
}

/// The calls in a history file, with their source locations.
#[derive(Clone, Debug, Default)]
pub struct Transcript {
    /// The calls. Positions number the entries in chronological order, starting at 1.
    pub recording: Recording,
    /// The source locations of each call's invocation and completion.
    locations: Vec<[SourceLocation; 2]>,
    /// The name of the timestamp field that orders the entries, or `None` if line order is used.
    pub clock: Option<&'static str>,
    /// Whether some reads are marked as final reads, which must observe every write.
    pub has_final_reads: bool,
    /// Whether the format lets a completion repeat the argument of its invocation.
    pub may_repeat_arguments: bool,
    /// The line of the first invocation at which an unused field such as `timestamp` decreases.
    pub unused_time_reversal: Option<u64>,
    /// The call, value and line of each `info` entry whose value differs from the call's argument.
    unknown_completions: Vec<(Call, Datum, u64)>,
}

/// A call, with the value and the line number of the entry that ended it.
#[derive(Clone, Copy, Debug)]
pub struct CompletedCall<'t> {
    /// The call, whose `value` is that of the invocation.
    pub call: &'t Call,
    /// The value of the completion.
    pub value: &'t Datum,
    /// The line number of the completion.
    pub line: u64,
}

/// The location of an entry in a history file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SourceLocation {
    /// The line number, starting at 1.
    pub line: u64,
    /// The value of the entry's `index` field, if present.
    pub index: Option<i64>,
}

/// Formats the location as `line 4, index 3`.
impl fmt::Display for SourceLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}", self.line)?;
        self.index.map_or(Ok(()), |index| write!(f, ", index {index}"))
    }
}

/// The data that is retained about an entry after it has been added to a call.
struct EntryInfo {
    location: SourceLocation,
    instant: Option<Instant>,
    is_invocation: bool,
}

struct TranscriptBuilder {
    pairing: PairingMode,
    calls: Vec<Call>,
    /// The 1-based entry numbers of each call's invocation and completion, or 0 for a missing
    /// entry.
    entries: Vec<[usize; 2]>,
    entry_infos: Vec<EntryInfo>,
    pending_calls: FixedMap<Process, usize>,
    /// The entry number of each process's most recent completion.
    last_completions: FixedMap<Process, usize>,
    /// The first timestamp in the file, and its line number.
    first_instant: Option<(Instant, u64)>,
    /// The line number of the first entry that needs a timestamp and has none.
    first_untimed_line: Option<u64>,
    last_other_instant: Option<Instant>,
    unused_time_reversal: Option<u64>,
    unknown_completions: Vec<(Call, Datum, u64)>,
    has_final_reads: bool,
}

impl Transcript {
    /// Pairs the entries into calls. Each timestamp may be off by up to `clock_error`, so
    /// operations that might have overlapped are treated as concurrent.
    pub fn read(
        entries: &mut Entries<'_>,
        pairing: PairingMode,
        clock_error: f64,
    ) -> Result<Transcript, FormatError> {
        let events = std::iter::from_fn(|| entries.next_event());
        let transcript = Transcript::new(events, pairing, clock_error)?;
        Ok(Transcript { may_repeat_arguments: !entries.is_porcupine(), ..transcript })
    }

    fn new(
        events: impl Iterator<Item = Result<Event, FormatError>>,
        pairing: PairingMode,
        clock_error: f64,
    ) -> Result<Transcript, FormatError> {
        let mut builder = TranscriptBuilder {
            pairing,
            calls: Vec::new(),
            entries: Vec::new(),
            entry_infos: Vec::new(),
            pending_calls: FixedMap::default(),
            last_completions: FixedMap::default(),
            first_instant: None,
            first_untimed_line: None,
            last_other_instant: None,
            unused_time_reversal: None,
            unknown_completions: Vec::new(),
            has_final_reads: false,
        };
        for event in events {
            let event = event?;
            let before = std::mem::replace(&mut builder.last_other_instant, event.other_instant);
            if event.instant.is_none()
                && event.entry.kind == EntryKind::Invoke
                && event.other_instant.zip(before).is_some_and(|(now, before)| now < before)
            {
                builder.unused_time_reversal.get_or_insert(event.entry.line);
            }
            builder.add_event(event)?;
        }
        builder.check_all_timed()?;
        Ok(builder.finish(clock_error))
    }

    /// Returns the `ok` and `fail` completions, and then the `info` entries that differ from their
    /// invocation.
    #[doc(hidden)]
    pub fn completions(&self) -> impl Iterator<Item = CompletedCall<'_>> {
        let calls = self.recording.calls.iter().zip(&self.locations);
        let known = calls.filter_map(|(call, [_, completion])| match &call.outcome {
            Outcome::Ok { value, .. } | Outcome::Fail { value, .. } => {
                Some(CompletedCall { call, value, line: completion.line })
            }
            Outcome::Unknown => None,
        });
        let unknown = self.unknown_completions.iter();
        known.chain(unknown.map(|(call, value, line)| CompletedCall { call, value, line: *line }))
    }

    /// Returns the source locations of a call's invocation and completion.
    #[doc(hidden)]
    pub fn locations(&self, call: usize) -> [SourceLocation; 2] {
        self.locations[call]
    }

    /// Returns the position of the first call whose `index` field is at least `index`, or
    /// `u64::MAX` if there is no such call.
    #[doc(hidden)]
    pub fn position_of_index(&self, index: u64) -> u64 {
        let is_reached = |location: &SourceLocation| {
            location.index.is_some_and(|own| own.unsigned_abs() >= index)
        };
        let first = self.locations.iter().position(|[began, _]| is_reached(began));
        first.map_or(u64::MAX, |call| self.recording.calls[call].invoked)
    }

    /// Groups the calls by key, in order of each key's first appearance. Calls without a key are
    /// omitted.
    #[doc(hidden)]
    pub fn group_by_key(&self) -> Vec<(String, Transcript)> {
        let mut numbers: FixedMap<&Datum, usize> = FixedMap::default();
        let mut parts: Vec<(String, Transcript)> = Vec::new();
        for (call, locations) in self.recording.calls.iter().zip(&self.locations) {
            let Some(key) = &call.key else { continue };
            let number = *numbers.entry(key).or_insert_with(|| {
                parts.push((key.to_register_value().unwrap_or_default(), Transcript::default()));
                parts.len() - 1
            });
            let part = &mut parts[number].1;
            part.recording.calls.push(call.clone());
            part.locations.push(*locations);
        }
        parts
    }

    /// Retains only the calls for which `keep` returns true.
    #[doc(hidden)]
    pub fn retain(&mut self, mut keep: impl FnMut(&Call) -> bool) {
        let wanted: Vec<bool> = self.recording.calls.iter().map(&mut keep).collect();
        let mut calls = wanted.iter();
        self.recording.calls.retain(|_| calls.next() == Some(&true));
        let mut locations = wanted.iter();
        self.locations.retain(|_| locations.next() == Some(&true));
    }

    /// Replaces each call with the calls that `change` returns for it.
    #[doc(hidden)]
    pub fn flat_map(&mut self, mut change: impl FnMut(Call) -> Vec<Call>) {
        let calls = std::mem::take(&mut self.recording.calls);
        let locations = std::mem::take(&mut self.locations);
        for (call, locations) in calls.into_iter().zip(locations) {
            let calls = change(call);
            self.locations.extend(calls.iter().map(|_| locations));
            self.recording.calls.extend(calls);
        }
    }
}

impl TranscriptBuilder {
    fn add_event(&mut self, event: Event) -> Result<(), FormatError> {
        let Event { entry, index, instant, is_final, .. } = event;
        self.has_final_reads |= is_final;
        let Entry { line, process, kind, function, key, value } = entry;
        let number = self.entry_infos.len() + 1;
        let is_invocation = kind == EntryKind::Invoke;
        let open = self.pending_calls.get(&process).copied();
        let call = match (is_invocation, open, self.pairing) {
            (true, Some(before), PairingMode::Strict) => {
                let before = self.calls[before].line;
                let problem = format!(
                    "{process} invokes an operation while line {before} is still pending; if \
                     that call never completed, write an `info` for it first"
                );
                return Err(FormatError::in_field(line, "process", problem));
            }
            (false, None, PairingMode::Strict) if kind == EntryKind::Info => return Ok(()),
            (false, None, PairingMode::Strict) => {
                let problem = format!("{process} has a completion without an invocation");
                return Err(FormatError::in_field(line, "process", problem));
            }
            (false, Some(call), _) => call,
            (true, ..) | (false, None, PairingMode::Lenient) => self.calls.len(),
        };
        if let Some(invoked) = self.calls.get(call) {
            check_same_operation(invoked, &function, key.as_ref(), line)?;
        }
        // An `info` entry does not constrain the order of operations, so it may lack a time.
        let instant = match self.entries.get(call) {
            Some([invoked, _]) if kind == EntryKind::Info => {
                instant.or(self.entry_infos[invoked - 1].instant)
            }
            _ => instant,
        };
        self.check_time_notation(instant, line)?;
        self.check_timestamp_order(instant, is_invocation, process, call, line)?;
        self.entry_infos.push(EntryInfo {
            location: SourceLocation { line, index },
            instant,
            is_invocation,
        });
        let begin = |function, value| {
            let (invoked, outcome) = (number as u64, Outcome::Unknown);
            Call { line, process, invoked, function, key, value, outcome }
        };
        if is_invocation {
            self.calls.push(begin(function, value));
            self.entries.push([number, 0]);
            self.pending_calls.insert(process, call);
            return Ok(());
        }
        if call == self.calls.len() {
            self.calls.push(begin(function.clone(), value.clone()));
            self.entries.push([number, 0]);
        }
        self.pending_calls.remove(&process);
        self.last_completions.insert(process, number);
        self.entries[call][1] = number;
        self.record_outcome(call, kind, value, line);
        Ok(())
    }

    /// Records the most recent entry as the completion of `call`.
    fn record_outcome(&mut self, call: usize, kind: EntryKind, value: Datum, line: u64) {
        let (call, at) = (&mut self.calls[call], self.entry_infos.len() as u64);
        match kind {
            EntryKind::Ok => call.outcome = Outcome::Ok { at, value },
            EntryKind::Fail => call.outcome = Outcome::Fail { at, value },
            EntryKind::Info if value != call.value => {
                self.unknown_completions.push((call.clone(), value, line));
            }
            EntryKind::Invoke | EntryKind::Info => {}
        }
    }

    /// Rejects a file in which only some entries have a time. Such a file cannot be ordered
    /// reliably, either by time or by line.
    fn check_all_timed(&self) -> Result<(), FormatError> {
        let (Some((instant, timed)), Some(line)) = (self.first_instant, self.first_untimed_line)
        else {
            return Ok(());
        };
        let problem =
            format!("is missing, but line {timed} has a time; give every entry a time, or none");
        Err(FormatError::in_field(line, instant.field, problem))
    }

    fn check_time_notation(
        &mut self,
        instant: Option<Instant>,
        line: u64,
    ) -> Result<(), FormatError> {
        let Some(now) = instant else {
            self.first_untimed_line.get_or_insert(line);
            return Ok(());
        };
        let (first, first_line) = *self.first_instant.get_or_insert((now, line));
        if now.notation == first.notation {
            return Ok(());
        }
        let problem = format!(
            "found {}, but line {first_line} has {}; use the same format for all times",
            now.notation, first.notation
        );
        Err(FormatError::in_field(line, now.field, problem))
    }

    /// Checks that a completion is not earlier than its invocation, and that an invocation is not
    /// earlier than the same process's previous completion.
    fn check_timestamp_order(
        &self,
        instant: Option<Instant>,
        is_invocation: bool,
        process: Process,
        call: usize,
        line: u64,
    ) -> Result<(), FormatError> {
        let before = match is_invocation {
            true => self.last_completions.get(&process).copied().unwrap_or_default(),
            false => self.entries.get(call).map_or(0, |entries| entries[0]),
        };
        let Some(now) = instant else { return Ok(()) };
        // In Porcupine histories, one client may have several concurrent operations.
        let may_overlap = is_invocation && now.field == "Call";
        let Some(info) = before.checked_sub(1).and_then(|before| self.entry_infos.get(before))
        else {
            return Ok(());
        };
        match info.instant {
            Some(then) if now < then && !may_overlap => {
                let action = if is_invocation { "completed a call" } else { "invoked the call" };
                let before = info.location.line;
                let problem = format!(
                    "{} when {process} {action} (line {before})",
                    now.describe_before(then)
                );
                Err(FormatError::in_field(line, now.field, problem))
            }
            _ => Ok(()),
        }
    }

    fn finish(self, clock_error: f64) -> Transcript {
        let TranscriptBuilder {
            mut calls,
            entries,
            entry_infos,
            has_final_reads,
            unknown_completions,
            ..
        } = self;
        let clock = find_timestamp_field(&entry_infos);
        if clock.is_some()
            && let Some(positions) = chronological_positions(&entry_infos, clock_error)
        {
            for call in &mut calls {
                call.invoked = positions[call.invoked as usize - 1];
                if let Some(at) = call.outcome.completion_position_mut() {
                    *at = positions[*at as usize - 1];
                }
            }
        }
        let location_of = |number: usize| match number.checked_sub(1) {
            Some(number) => entry_infos[number].location,
            None => SourceLocation::default(),
        };
        let mut locations: Vec<_> =
            entries.into_iter().map(|entries| entries.map(location_of)).collect();
        if !calls.is_sorted_by_key(|call| call.invoked) {
            let mut both: Vec<(Call, [SourceLocation; 2])> =
                calls.into_iter().zip(locations).collect();
            both.sort_by_key(|(call, _)| call.invoked);
            (calls, locations) = both.into_iter().unzip();
        }
        Transcript {
            recording: Recording { calls },
            locations,
            clock,
            has_final_reads,
            unused_time_reversal: self.unused_time_reversal,
            may_repeat_arguments: true,
            unknown_completions,
        }
    }
}

/// Checks that the completion on `line` has the same function as `call`, and the same key if any.
pub(crate) fn check_same_operation(
    call: &Call,
    function: &str,
    key: Option<&Datum>,
    line: u64,
) -> Result<(), FormatError> {
    // A missing `f` defaults to `txn`, so let `txn` match any function in the paired entry.
    let is_unnamed =
        [function, &call.function].contains(&"txn") && call.value.first_step().is_some();
    if function != call.function && !is_unnamed {
        let problem = format!("`{function}` does not match the invoked `{}`", call.function);
        return Err(FormatError::in_field(line, "f", problem));
    }
    match key {
        None | Some(Datum::Nil) => Ok(()),
        Some(key) if call.key.as_ref() == Some(key) => Ok(()),
        Some(key) => {
            let own = call.key.as_ref().map_or(String::from("none"), Datum::to_string);
            let problem =
                format!("found {key}, but the invocation on line {} has {own}", call.line);
            Err(FormatError::in_field(line, "key", problem))
        }
    }
}

/// Returns the name of the timestamp field, if every entry has a timestamp and the timestamps are
/// not all equal.
fn find_timestamp_field(entry_infos: &[EntryInfo]) -> Option<&'static str> {
    let first = entry_infos.first()?.instant?;
    let is_known = entry_infos.iter().all(|info| info.instant.is_some());
    let is_running =
        entry_infos.iter().any(|info| info.instant.is_some_and(|instant| instant != first));
    (is_known && is_running).then_some(first.field)
}

/// Returns the 1-based position of each entry in timestamp order, or `None` if the entries are
/// already in that order.
///
/// As in Porcupine, an operation that ends at the same time as another begins overlaps it. The
/// exception is a file with numbered entries, where the numbers give the observed order.
fn chronological_positions(entry_infos: &[EntryInfo], clock_error: f64) -> Option<Vec<u64>> {
    let is_exact = clock_error <= 0.0;
    if is_exact && entry_infos.is_sorted_by(|one, two| one.instant < two.instant) {
        return None;
    }
    let mut order: Vec<usize> = (0..entry_infos.len()).collect();
    let index = |entry: usize| entry_infos[entry].location.index;
    order.sort_by_key(|&entry| (entry_infos[entry].instant, index(entry)));
    let is_numbered =
        order.is_sorted_by(|&one, &two| index(one).is_some() && index(one) < index(two));
    if !is_exact || !is_numbered {
        // Both clocks may be off, in opposite directions, so delay each completion by twice the
        // clock error.
        let instant = |info: &EntryInfo| match info.is_invocation {
            true => info.instant,
            false => info.instant.map(|instant| instant.add_units(2.0 * clock_error)),
        };
        order.sort_by_key(|&entry| {
            (instant(&entry_infos[entry]), !entry_infos[entry].is_invocation, entry)
        });
    }
    let mut positions = vec![0; entry_infos.len()];
    for (position, entry) in (1..).zip(order) {
        positions[entry] = position;
    }
    Some(positions)
}
