//! Describes why a partition is not linearizable.
//!
//! A named anomaly, such as `stale-read`, is reported only if it proves the violation on its own.
//! All other violations are reported as `no-order`.

use super::partition::{NEVER, Partition, Step};
use super::search::SearchFailure;
use super::source::OperationTiming;
use super::values::{NO_VALUE, ValueConflict, ValueTable, ValueZone};
use super::{SearchJob, containers, find_shortest_bad_prefix, grow_only};
use crate::hashing::sort_by_u64_key;
use crate::message::{MessageTemplate, escape_untrusted};
use crate::model::Growth;
use crate::verdict::{Budget, Evidence, OperationIndex};

/// A detected anomaly: its reason code, its description and the other operations involved.
struct Anomaly {
    reason: &'static str,
    description: String,
    others: Vec<u32>,
    contradicted_by: Option<u32>,
}

/// Extra details for a violation that matches no named anomaly.
#[derive(Default)]
struct NoOrderDetails {
    refusals: Vec<String>,
    is_truncated: bool,
}

struct Diagnoser<'d, 's> {
    partition: &'d Partition<'s>,
    values: &'d ValueTable<'s>,
    writers: WriterLists,
}

/// A linked list per value of the steps that write it, in invocation order.
struct WriterLists {
    /// The first writer of each value, or `NEVER`.
    first: Vec<u32>,
    /// The next writer of the same value for each step, or `NEVER`.
    next: Vec<u32>,
}

impl WriterLists {
    fn new(values: &ValueTable<'_>) -> Self {
        let first = vec![NEVER; values.interner.len()];
        let mut writers = WriterLists { first, next: vec![NEVER; values.written.len()] };
        for (step, &written) in values.written.iter().enumerate().rev() {
            if written != NO_VALUE {
                let first = &mut writers.first[written as usize];
                writers.next[step] = std::mem::replace(first, step as u32);
            }
        }
        writers
    }

    fn iter_writers(&self, value: u32) -> impl Iterator<Item = u32> {
        let if_present = |step: u32| Some(step).filter(|&step| step != NEVER);
        let first = if_present(self.first[value as usize]);
        std::iter::successors(first, move |&step| if_present(self.next[step as usize]))
    }
}

/// How many returns on each side of the failure point are checked for a named anomaly.
const MAX_CANDIDATES: u32 = 32;

/// The maximum number of counter increments to include in the evidence.
const MAX_INCREMENTS_SHOWN: usize = 12;

/// The search for the first stale read skips values with more writers than this.
const MAX_WRITERS: usize = 64;

/// Builds the evidence that the job's partition is not linearizable. Any further searching is
/// limited by `budget`.
pub(super) fn diagnose(
    job: &SearchJob<'_, '_>,
    failure: &SearchFailure,
    budget: Budget,
) -> Evidence {
    match failure {
        SearchFailure::DeadEnd(at) => diagnose_dead_end(job, *at, budget),
        SearchFailure::Value(conflict) => diagnose_value_conflict(job.partition, conflict),
        SearchFailure::Container(conflict) => containers::diagnose(job.partition, conflict),
        SearchFailure::Growth(conflict) => grow_only::diagnose(job.partition, conflict),
    }
}

/// Explains why the search could not get past the return with index `stuck_at`.
fn diagnose_dead_end(job: &SearchJob<'_, '_>, stuck_at: u32, budget: Budget) -> Evidence {
    let partition = job.partition;
    if let Some(Err(conflict)) = grow_only::check_grow_only(partition) {
        return grow_only::diagnose(partition, &conflict);
    }
    let diagnoser = Diagnoser::new(partition);
    let end = (partition.returns.len() as u32).min(stuck_at + MAX_CANDIDATES);
    let start = if diagnoser.values.all_accesses_known {
        stuck_at.saturating_sub(MAX_CANDIDATES)
    } else {
        end
    };
    let candidates = start..end;
    // Blame the earliest-returning step that matches a named anomaly.
    let mut candidates = candidates.map(|at| partition.returns[at as usize].step);
    let named = candidates.find_map(|step| Some((step, diagnoser.find_anomaly(step)?)));
    if let Some((step, anomaly)) = named {
        return diagnoser.build_evidence(step, anomaly, NoOrderDetails::default());
    }
    let (at, exact) = find_shortest_bad_prefix(partition, stuck_at, &mut { budget.0 });
    // If the search for the earliest violation ran out of budget, a definite stale read is more
    // informative.
    if !exact && let Some((step, anomaly)) = diagnoser.first_stale_read_anomaly() {
        return diagnoser.build_evidence(
            step,
            anomaly,
            NoOrderDetails { refusals: Vec::new(), is_truncated: true },
        );
    }
    let refusals = if at == stuck_at { job.rejection_reasons(stuck_at) } else { Vec::new() };
    let step = partition.returns[at as usize].step;
    let anomaly = diagnoser.no_order_anomaly(step, at, &refusals);
    diagnoser.build_evidence(step, anomaly, NoOrderDetails { refusals, is_truncated: !exact })
}

/// Builds the evidence for a conflict between reads and writes.
fn diagnose_value_conflict(partition: &Partition<'_>, conflict: &ValueConflict) -> Evidence {
    let diagnoser = Diagnoser::new(partition);
    let mut candidates = match conflict {
        ValueConflict::ReadBeforeWrite { step } => vec![*step],
        ValueConflict::OverlappingZones { held, other } => {
            vec![held.last, other.last, held.first, other.first]
        }
    };
    candidates.extend(diagnoser.find_first_stale_read());
    sort_by_u64_key(&mut candidates, &|step| u64::from(diagnoser.step(*step).returned));
    let named = candidates.iter().find_map(|&step| Some((step, diagnoser.find_anomaly(step)?)));
    let (step, anomaly) = match (named, conflict) {
        (Some(named), _) => named,
        (None, ValueConflict::OverlappingZones { held, other }) => {
            let completed =
                candidates.iter().rfind(|step| diagnoser.step(**step).returned != NEVER);
            (*completed.unwrap_or(&other.last), diagnoser.overlapping_values_anomaly(held, other))
        }
        (None, ValueConflict::ReadBeforeWrite { .. }) => {
            unreachable!("a read before any write always matches a named anomaly")
        }
    };
    diagnoser.build_evidence(step, anomaly, NoOrderDetails::default())
}

impl<'d, 's> Diagnoser<'d, 's> {
    fn new(partition: &'d Partition<'s>) -> Self {
        let values = partition.values.get_or_init(|| ValueTable::new(partition));
        Diagnoser { partition, values, writers: WriterLists::new(values) }
    }

    fn build_evidence(&self, step: u32, anomaly: Anomaly, details: NoOrderDetails) -> Evidence {
        let mut window = anomaly.others;
        window.push(step);
        window.sort_unstable();
        window.dedup();
        let index = |step: u32| OperationIndex(self.step(step).index);
        Evidence {
            reason: anomaly.reason,
            part: self.partition.name.clone(),
            window: self.partition.history_indices(&window),
            unexplained: index(step),
            contradicted_by: anomaly.contradicted_by.map(index),
            links: Vec::new(),
            refusals: details.refusals,
            cut_short: details.is_truncated,
            sentence: MessageTemplate::new(anomaly.description),
        }
    }

    /// Builds the anomaly for a value that was current throughout an interval in which another
    /// value was also observed.
    fn overlapping_values_anomaly(&self, held: &ValueZone, other: &ValueZone) -> Anomaly {
        let description = self.describe_reappearing_value(
            [held.first, held.last],
            held.value,
            [other.first, other.last],
            other.value,
        );
        let others = vec![held.first, held.last, other.first, other.last];
        Anomaly { reason: "two-values-at-once", description, others, contradicted_by: None }
    }

    /// Describes two steps that accessed the same value while other steps accessed a different
    /// value in between.
    fn describe_reappearing_value(
        &self,
        held: [u32; 2],
        value: u32,
        others: [u32; 2],
        other: u32,
    ) -> String {
        let (since, until) = (self.step(held[0]).returned, self.step(held[1]).called);
        let within =
            |step: &u32| since < self.step(*step).called && self.step(*step).returned < until;
        let (when, others) = match others.into_iter().find(within) {
            Some(alone) => ("between them", [alone, alone]),
            None => ("meanwhile", others),
        };
        format!(
            "{}, but {when} {}.",
            self.describe_accesses(held, value, true),
            self.describe_accesses(others, other, false)
        )
    }

    /// Describes how one or two steps accessed `value`. Includes the partition name if `with_name`
    /// is true.
    fn describe_accesses(&self, [first, last]: [u32; 2], value: u32, with_name: bool) -> String {
        // Mention the writer first, even if an overlapping read returned earlier.
        let wrote = self.values.written[last as usize] == value;
        let (first, last) = if wrote { (last, first) } else { (first, last) };
        let process_and_verb =
            |step: u32| (self.timing(step).process, self.access_verb(step, value));
        let format_interval = |step: u32| {
            let record = self.timing(step);
            let end =
                record.completed.map_or_else(String::new, |_| format!("–{}", record.format_end()));
            format!("({}{end})", record.format_start())
        };
        let shown =
            if with_name { self.format_assignment(value) } else { self.format_value(value) };
        let ((process, verb), (other, then)) = (process_and_verb(first), process_and_verb(last));
        let once = format!("{process} {verb} {shown} {}", format_interval(first));
        if first == last {
            return once;
        }
        let second_action = if then == "read" { "read it" } else { "swapped it out" };
        let again = match (process == other, verb == then) {
            (true, true) => "again".to_string(),
            (true, false) => second_action.to_string(),
            (false, true) => format!("so did {other}"),
            (false, false) => format!("{other} {second_action}"),
        };
        format!("{once} and {again} {}", format_interval(last))
    }

    /// Returns the past-tense verb for the step's access to `value`, such as "read" or "wrote".
    fn access_verb(&self, step: u32, value: u32) -> &'static str {
        let (read, written) = (self.values.read[step as usize], self.values.written[step as usize]);
        match (read, written) {
            (_, NO_VALUE) => "read",
            (NO_VALUE, _) => "wrote",
            _ if read == value => "swapped out",
            _ => "swapped in",
        }
    }

    fn timing(&self, step: u32) -> OperationTiming {
        self.partition.source.timing(self.step(step).index)
    }

    fn step(&self, step: u32) -> &'d Step {
        &self.partition.steps[step as usize]
    }

    /// Checks the value that `reader` observed for a named anomaly, such as a stale read.
    fn find_anomaly(&self, reader: u32) -> Option<Anomaly> {
        let read_value = self.values.read[reader as usize];
        if read_value == NO_VALUE || self.step(reader).returned == NEVER {
            return None;
        }
        let step = self.step(reader);
        // Steps are sorted by invocation, so the first writer in the list began earliest.
        let first = self.other_writers(read_value, reader).next();
        match first {
            Some(first) if self.step(first).called <= step.returned => {
                self.find_stale_read_anomaly(reader, read_value)
            }
            _ if self.partition.source.is_valid_in_initial_state(step) => {
                self.find_stale_read_anomaly(reader, read_value)
            }
            Some(first) => Some(self.read_before_write_anomaly(reader, read_value, first)),
            None => {
                let (read_text, value) =
                    (self.describe_read(reader), self.format_value(read_value));
                let description = format!("{read_text}, but nothing ever wrote {value}.");
                let (reason, others) = ("unwritten-value", Vec::new());
                Some(Anomaly { reason, description, others, contradicted_by: None })
            }
        }
    }

    fn other_writers(&self, value: u32, reader: u32) -> impl Iterator<Item = u32> {
        self.writers.iter_writers(value).filter(move |&writer| writer != reader)
    }

    fn read_before_write_anomaly(&self, reader: u32, read_value: u32, first: u32) -> Anomaly {
        let description = format!(
            "{} by {}, but the first write of {} began only at {}.",
            self.describe_read(reader),
            self.timing(reader).format_end(),
            self.format_value(read_value),
            self.timing(first).format_start()
        );
        let (reason, others) = ("read-before-write", vec![first]);
        Anomaly { reason, description, others, contradicted_by: Some(first) }
    }

    /// Returns a stale-read anomaly if the value was permanently overwritten before `reader` was
    /// invoked.
    fn find_stale_read_anomaly(&self, reader: u32, read_value: u32) -> Option<Anomaly> {
        let (called, returned) = (self.step(reader).called, self.step(reader).returned);
        // The number of returns by which every possible writer of the value had completed.
        let mut writers_done = 0;
        for writer in self.other_writers(read_value, reader) {
            let writer = self.step(writer);
            if writer.called <= returned {
                writers_done = writers_done.max(writer.returned.checked_add(1)?);
            }
        }
        let newer = (writers_done..called).rev().map(|at| self.partition.returns[at as usize].step);
        let newer = newer.into_iter().find(|&step| {
            self.step(step).called >= writers_done
                && ![read_value, NO_VALUE].contains(&self.value_after(step))
        })?;
        let other = self.timing(newer);
        let done = other.format_end();
        let process = other.process;
        let during = self.format_value(self.value_after(newer));
        let newer_access = match self.values.written[newer as usize] {
            NO_VALUE => format!("{process} had read {during} by {done}"),
            _ => format!("{process}'s write of {during} had completed at {done}"),
        };
        let began = self.timing(reader).format_start();
        let description = format!(
            "{}, but {newer_access}, before that read began at {began}.",
            self.describe_read(reader)
        );
        let mut others: Vec<u32> = self.other_writers(read_value, reader).collect();
        others.push(newer);
        Some(Anomaly { reason: "stale-read", description, others, contradicted_by: Some(newer) })
    }

    /// Returns the first stale read and its anomaly, provided that the model describes the access
    /// of every step.
    fn first_stale_read_anomaly(&self) -> Option<(u32, Anomaly)> {
        let stale = self.find_first_stale_read().filter(|_| self.values.all_accesses_known)?;
        Some((stale, self.find_anomaly(stale)?))
    }

    /// Finds the earliest-returning read of a value that was permanently overwritten before the
    /// read began. Values with many writers are skipped, so this takes linear time.
    fn find_first_stale_read(&self) -> Option<u32> {
        // For each prefix of the returns, record the latest invocation and the latest invocation
        // with a different value.
        let mut newest: Vec<[(u32, u32); 2]> = vec![[(0, NO_VALUE); 2]];
        for due in &self.partition.returns {
            let (called, value) = (self.step(due.step).called, self.value_after(due.step));
            let [first, second] = newest[newest.len() - 1];
            newest.push(match (called, value) {
                (_, NO_VALUE) => [first, second],
                (called, value) if value == first.1 => [(called.max(first.0), value), second],
                one if called >= first.0 || first.1 == NO_VALUE => [one, first],
                one if called >= second.0 || second.1 == NO_VALUE => [first, one],
                _ => [first, second],
            });
        }
        let is_stale = |reader: &u32| {
            let (step, read_value) = (self.step(*reader), self.values.read[*reader as usize]);
            let before = newest[step.called as usize];
            let other =
                before.into_iter().find(|(_, value)| ![NO_VALUE, read_value].contains(value));
            let has_few_writers =
                || self.other_writers(read_value, *reader).nth(MAX_WRITERS).is_none();
            read_value != NO_VALUE
                && has_few_writers()
                && other.is_some_and(|(called, _)| {
                    let mut writers =
                        self.other_writers(read_value, *reader).map(|writer| self.step(writer));
                    writers.all(|one| one.called > step.returned || one.returned < called)
                })
        };
        self.partition.returns.iter().map(|due| due.step).find(is_stale)
    }

    fn no_order_anomaly(&self, step: u32, stuck_at: u32, refusals: &[String]) -> Anomaly {
        let due = &self.partition.returns[stuck_at as usize];
        let mut others = self.partition.open_at(stuck_at).to_vec();
        others.extend_from_slice(&self.partition.pending[..due.pending as usize]);
        if let Some(description) = self.describe_replaced_value(step) {
            return Anomaly { reason: "no-order", description, others, contradicted_by: None };
        }
        let record = self.timing(step);
        let at = record.format_end();
        let index = self.step(step).index;
        let operation_text = || self.partition.source.format_operation(index);
        let summary =
            match (self.values.read[step as usize], self.partition.source.format_result(index)) {
                (NO_VALUE, Some(result)) => {
                    format!("{}'s `{}` returned {result}", record.process, operation_text())
                }
                (NO_VALUE, None) => format!("{}'s `{}` ended", record.process, operation_text()),
                _ => self.describe_read(step),
            };
        let why = if refusals.is_empty() {
            String::new()
        } else {
            format!(": {}", join_rejection_reasons(refusals))
        };
        let description = match others.len() {
            1 => format!(
                "{summary} at {at}, which no order of the earlier operations explains{why}."
            ),
            open => format!(
                "{summary} at {at}, which no order of the {open} concurrent operations \
                 explains{why}."
            ),
        };
        others.extend(self.recent_increments(stuck_at));
        Anomaly { reason: "no-order", description, others, contradicted_by: None }
    }

    /// Returns the most recent counter increments that completed before the return with index
    /// `stuck_at`.
    fn recent_increments(&self, stuck_at: u32) -> impl Iterator<Item = u32> {
        let ended = self.partition.returns[..stuck_at as usize].iter().rev().map(|due| due.step);
        let growth = |step: u32| self.partition.source.growth(self.step(step));
        ended
            .filter(move |&step| matches!(growth(step), Some(Growth::Amount(_))))
            .take(MAX_INCREMENTS_SHOWN)
    }

    /// Describes how a value with a single writer had already been replaced when `reader` read it,
    /// if a few steps suffice to show this.
    fn describe_replaced_value(&self, reader: u32) -> Option<String> {
        let (read_value, called) = (self.values.read[reader as usize], self.step(reader).called);
        if !self.values.is_unique(read_value) {
            return None;
        }
        let swaps = |step: u32| {
            let written = self.values.written[step as usize];
            self.values.read[step as usize] == read_value
                && ![read_value, NO_VALUE].contains(&written)
        };
        let returned =
            || self.partition.returns.iter().map(|due| due.step).filter(|&step| step != reader);
        let until = if swaps(reader) { self.step(reader).returned } else { called };
        if let Some(swapper) = returned().take(until as usize).find(|&step| swaps(step)) {
            let both = self.describe_accesses([swapper, reader], read_value, true);
            return Some(format!("{both}, but it was written only once."));
        }
        let accessed_values = |step: u32| [self.values.read[step as usize], self.value_after(step)];
        let first = returned().find(|&step| accessed_values(step).contains(&read_value))?;
        let since = self.step(first).returned;
        let between = (since..called).rev().map(|at| self.partition.returns[at as usize].step);
        let newer = between.into_iter().find(|&step| {
            self.step(step).called > since
                && ![read_value, NO_VALUE].contains(&self.value_after(step))
        })?;
        Some(self.describe_reappearing_value(
            [first, reader],
            read_value,
            [newer, newer],
            self.value_after(newer),
        ))
    }

    /// Returns the id of the value that was current just after `step` took effect.
    fn value_after(&self, step: u32) -> u32 {
        // Callers pass only completed steps, so the value was actually read.
        match self.values.written[step as usize] {
            NO_VALUE => self.values.read[step as usize],
            written => written,
        }
    }

    fn format_value(&self, format_value: u32) -> String {
        self.values.interner.get(format_value).map_or_else(|| String::from("nil"), escape_untrusted)
    }

    /// Formats a value with its partition name, if there is one, as in `x = 5`.
    fn format_assignment(&self, value: u32) -> String {
        let name =
            self.partition.name.as_ref().map(|name| format!("{} = ", escape_untrusted(name)));
        name.unwrap_or_default() + &self.format_value(value)
    }

    /// Describes the value that a step read, as in `c1 read x = 5`.
    fn describe_read(&self, step: u32) -> String {
        let (process, read_value) = (self.timing(step).process, self.values.read[step as usize]);
        format!(
            "{process} {} {}",
            self.access_verb(step, read_value),
            self.format_assignment(read_value)
        )
    }
}

/// Joins the model's rejection reasons with "or", printing their common prefix only once, as in
/// `it had to be 14 or 17`.
fn join_rejection_reasons(refusals: &[String]) -> String {
    let is_common_prefix =
        |prefix: &str| refusals.iter().all(|refusal| refusal.starts_with(prefix));
    let first = refusals.first().map_or("", String::as_str);
    let prefixes = first.match_indices(' ').map(|(index, _)| &first[..=index]);
    let common = prefixes.take_while(|prefix| is_common_prefix(prefix)).last().unwrap_or_default();
    let rest: Vec<&str> = refusals.iter().map(|refusal| &refusal[common.len()..]).collect();
    format!("{common}{}", rest.join(" or "))
}
