//! Reads writes back one at a time, in the session that made them, and waits for expected values.
//!
//! This applies to an operation that is derived or has `expect`, and to all with `config.session`.
//! The others use the engine's final reads, and come here only if such a read is rate-limited.

use super::DeclaredWorkload;
use super::attempts::{Journal, Record};
use super::call::{Arg, Call};
use super::codec::Invocation;
use super::rate_limit::Backoff;
use super::results::describe;
use crate::config::{is_same_value, plain_text, select_in_any_item};
use crate::workloads::judge::WorkloadHistory;
use squall::engine::processes::TryContext;
use squall::prelude::*;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

const RETRY_PAUSE: Span = Span::secs(1);
/// The fewest failed calls after which a write counts as lost.
const FAILURES_MIN: u32 = 3;
const ACCEPTED: u16 = 202;

/// An acknowledged write that no later call can have deleted.
#[derive(Clone, Copy)]
pub(super) struct Due {
    pub(super) record: usize,
    /// Whether no other call can have changed its fields either.
    is_unchanged: bool,
}

/// The first write of an operation that was not read back as it was written.
#[derive(Clone)]
pub(crate) struct Loss {
    pub(crate) operation: String,
    /// The pointer of the field that differs, or an empty string if the resource is missing.
    pub(crate) field: String,
    /// When the write was sent.
    pub(super) written: Time,
    /// Whether the loss counts only if the control has none of its kind.
    pub(crate) needs_control: bool,
    pub(crate) reason: &'static str,
    pub(crate) message: String,
    pub(crate) witnesses: Vec<EventId>,
}

#[derive(Default)]
pub(crate) struct ReadBacks {
    /// The writes that remain, with the current one first. `None` until the reads begin.
    queue: Option<VecDeque<Due>>,
    is_waiting: bool,
    /// When the current write first failed to be read, and how often it has.
    failures: Option<(Time, u32)>,
    backoff: Backoff,
    /// How many writes were given up, because a rate limit did not end.
    abandoned: usize,
    /// Before the reads, the earliest time for them. Afterwards, the time of the last one.
    pub(crate) time: Time,
    pub(crate) count: u64,
    /// The operations and fields that have been read back, with the start of the first such write.
    pub(crate) checked: BTreeMap<(String, String), Time>,
    pub(crate) losses: Vec<Loss>,
}

/// How many acknowledged writes a run has read back, and how many it could not.
pub(crate) struct ReadBackCounts {
    pub(crate) checked: u64,
    /// The writes that were never tried, because nodes were down.
    pub(crate) untried: usize,
    pub(crate) rate_limited: usize,
}

impl Record {
    /// Returns true for one of the engine's final reads that has found a write, or found nothing.
    pub(super) fn is_plain_read_back(&self) -> bool {
        let is_plain = self.call.reads_back.is_some() && self.call.session.is_none();
        is_plain && self.result.is_some() && !self.is_rate_limited()
    }
}

impl DeclaredWorkload {
    pub(super) fn is_awaited(&self, name: &str) -> bool {
        self.declarations[name].awaits_read_back(self.codec.session.is_some())
    }

    /// Returns true for one of the engine's final reads that must be repeated after a rate limit.
    pub(super) fn is_postponed(&self, read: &Record) -> bool {
        let is_plain = read.call.reads_back.is_some() && read.call.session.is_none();
        is_plain && read.is_rate_limited() && self.has_tries
    }

    /// Returns `None` unless an operation is derived or has `read_back`.
    pub(crate) fn count_read_backs(&self) -> Option<ReadBackCounts> {
        let (journal, state) = (self.journal.borrow(), self.read_backs.borrow());
        let reads = journal.records.iter().filter(|record| record.is_plain_read_back());
        let plain = BTreeSet::from_iter(reads.map(|read| read.call.reads_back)).len() as u64;
        let applies = self.declarations.values().any(|it| it.derived || it.read_back.is_some());
        applies.then(|| ReadBackCounts {
            checked: state.count + plain,
            untried: state
                .queue
                .as_ref()
                .map_or_else(|| self.list_queue(&journal).len(), VecDeque::len),
            rate_limited: state.abandoned,
        })
    }

    /// Returns the operations that have written something, unless a loss has been found, or a model
    /// or a final check with the history may have seen their effect.
    pub(crate) fn list_unchecked_writes(&self) -> Vec<&str> {
        let has_model = self.declarations.values().any(|declared| declared.model.is_some());
        if has_model || self.keeps_history || !self.read_backs.borrow().losses.is_empty() {
            return Vec::new();
        }
        let names = self.declarations.keys().map(String::as_str);
        let writes = names.filter(|name| !self.is_read(name) && !self.is_step(name));
        writes.filter(|name| self.has_success(name)).collect()
    }

    /// Returns the awaited writes, and those whose final read has been postponed.
    fn list_queue(&self, journal: &Journal) -> VecDeque<Due> {
        let mut queue = self.list_due(journal);
        for read in journal.records.iter().filter(|record| self.is_postponed(record)) {
            let mut records = journal.records.iter();
            let write = records.position(|write| Some(write.call.id) == read.call.reads_back);
            queue.extend(write.map(|record| Due { record, is_unchanged: false }));
        }
        queue
    }

    /// Returns the values by which a write's reader addresses it, and whether the write chose them.
    pub(super) fn address_of(&self, write: &Record) -> (Vec<String>, bool) {
        let reader = &self.declarations
            [self.declarations[&write.call.name].read_back.as_deref().unwrap_or_default()];
        let sources =
            reader.args.values().filter_map(|it| it.source()).filter(|it| it.0 == write.call.name);
        let ids =
            Vec::from_iter(sources.filter_map(|it| write.select(it.1)).map(|it| plain_text(&it)));
        if reader.sources().any(|it| it == write.call.name) {
            return (ids, true);
        }
        (
            write
                .args()
                .iter()
                .filter(|it| reader.args.contains_key(it.0))
                .map(|it| plain_text(it.1))
                .collect(),
            false,
        )
    }

    pub(super) fn list_due(&self, journal: &Journal) -> VecDeque<Due> {
        if !self.declarations.keys().any(|name| self.is_awaited(name)) {
            return VecDeque::new();
        }
        let is_write =
            |it: &&Record| it.was_sent && !self.is_read(&it.call.name) && !it.call.is_final();
        let writes = Vec::from_iter(
            journal
                .records
                .iter()
                .filter(is_write)
                .map(|it| (it, Vec::from_iter(it.args().values().map(plain_text)))),
        );
        let (mut deleted, mut changed, mut unlinked) =
            (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
        for (write, values) in &writes {
            changed.extend(write.ancestors.iter().copied());
            if self.may_delete(&write.call.name) {
                for target in write.targets.iter().map(|index| &journal.records[*index]) {
                    // The row that a lookup has found is the resource of another call.
                    if self.declarations[&target.call.name].lookup().is_some() {
                        deleted.extend(target.targets.iter().copied());
                    }
                }
                deleted.extend(write.targets.iter().copied());
                // An id from a list or from the scenario can be that of any resource.
                if write.targets.iter().all(|it| self.is_read(&journal.records[*it].call.name)) {
                    unlinked.extend(values);
                }
            }
        }
        let mut all = VecDeque::new();
        for (index, write) in journal.records.iter().enumerate().filter(|it| is_write(&it.1)) {
            let is_promised = write.result.is_some()
                && (write.status != ACCEPTED || !self.declarations[&write.call.name].derived);
            if !is_promised || !self.is_awaited(&write.call.name) {
                continue;
            }
            let (address, is_new) = self.address_of(write);
            let mut is_kept =
                !write.ancestors.iter().chain([&index]).any(|it| deleted.contains(it))
                    && !address.is_empty();
            let mut is_unchanged = !changed.contains(&index);
            if is_new {
                is_kept &= !address.iter().any(|it| unlinked.contains(it));
            } else {
                let later = writes.iter().filter(|(it, _)| {
                    it.call.id != write.call.id && it.end.is_none_or(|end| write.start <= end)
                });
                for (other, _) in
                    later.filter(|(_, values)| address.iter().any(|it| values.contains(it)))
                {
                    (is_kept, is_unchanged) =
                        (is_kept && !self.may_delete(&other.call.name), false);
                }
            }
            all.extend(is_kept.then_some(Due { record: index, is_unchanged }));
        }
        all
    }

    /// Judges the latest call, and returns the next one until all writes have been read back.
    pub(super) fn next_read_back(
        &self,
        history: &WorkloadHistory,
        cx: TryContext,
    ) -> Option<(Time, Call)> {
        let (state, journal) = (&mut *self.read_backs.borrow_mut(), &*self.journal.borrow());
        let current = *state.queue.get_or_insert_with(|| self.list_queue(journal)).front()?;
        let mut at = state.time.max(cx.now);
        if std::mem::replace(&mut state.is_waiting, true) {
            at = at + self.process_read(state, current, history, cx.now);
        }
        state.time = at;
        let (write, index) =
            (&journal.records[state.queue.as_ref()?.front()?.record], history.operations.len());
        let call = match self.remaining_steps(write.session).next() {
            Some(step) => self.generate_try(step, cx.client, index),
            None => {
                Call { id: self.final_draft(cx.client, index).0.value, ..self.read_back(write)? }
            }
        };
        Some((at, Call { session: Some(write.session), ..call }))
    }

    /// Updates `state` with the last call of the history. Returns the pause before the next one.
    fn process_read(
        &self,
        state: &mut ReadBacks,
        due: Due,
        history: &WorkloadHistory,
        now: Time,
    ) -> Span {
        let journal = self.journal.borrow();
        let call = history.operations.last().and_then(|entry| entry.operation.call());
        let read = call.and_then(|call| journal.find(call.id));
        if let Some(read) = read.filter(|read| read.is_rate_limited()) {
            let pause = state.backoff.next_pause(read, now);
            if pause.is_none() {
                state.abandoned = state.queue.replace(VecDeque::new()).unwrap_or_default().len();
            }
            return pause.unwrap_or_default();
        }
        if call.is_some_and(|call| call.reads_back.is_some()) {
            state.backoff.reset();
        }
        if self.judge_read(state, due, history, now) {
            return Span::ZERO;
        }
        read.and_then(Record::requested_pause).unwrap_or_default().max(RETRY_PAUSE)
    }

    /// Judges the last call of the history. Returns false if that must be repeated.
    fn judge_read(
        &self,
        state: &mut ReadBacks,
        due: Due,
        history: &WorkloadHistory,
        now: Time,
    ) -> bool {
        let (journal, entry) =
            (self.journal.borrow(), &history.operations[history.operations.len() - 1]);
        let (write, Some(call)) = (&journal.records[due.record], entry.operation.call()) else {
            return true;
        };
        let (name, read) =
            (&write.call.name, journal.records.iter().rfind(|it| it.call.id == call.id));
        let declaration = &self.declarations[name];
        let is_known = |field: &String| {
            state.losses.iter().any(|it| it.operation == *name && it.field == *field)
        };
        let fields = Vec::from_iter(
            declaration.expect.keys().filter(|it| due.is_unchanged && !is_known(it)).cloned(),
        );
        let Some((reason, field, problem)) = self.find_problem(write, read, &fields) else {
            if call.reads_back.is_some() {
                for field in fields.into_iter().chain([String::new()]) {
                    state.checked.entry((name.clone(), field)).or_insert(write.start);
                }
                (state.count, state.failures) = (state.count + 1, None);
                state.queue.as_mut().and_then(VecDeque::pop_front);
            }
            return true;
        };
        let (since, count) = state.failures.get_or_insert((now, 0));
        *count += 1;
        if *count == 1 && field.is_empty() {
            self.log_out(write.session);
        }
        // After one loss, all writes have had their time.
        if *count < FAILURES_MIN || state.losses.is_empty() && now < *since + self.recovery_limit {
            return false;
        }
        let written = history
            .operations
            .iter()
            .find(|it| it.operation.call().is_some_and(|it| it.id == write.call.id));
        let witnesses =
            written.into_iter().chain([entry]).flat_map(|it| [Some(it.invoked), it.completed()]);
        let result = write.result.as_ref().map(ToString::to_string).unwrap_or_default();
        let message = format!(
            "{}'s {} returned {result}, but at the end `{}` {problem}",
            write.process, write.call, call.name
        );
        state.queue.iter_mut().for_each(|queue| {
            queue.retain(|it| !field.is_empty() || journal.records[it.record].call.name != *name)
        });
        let needs_control = declaration.derived || reason == "unreadable";
        let witnesses = witnesses.flatten().map(EventId).collect();
        state.losses.push(Loss {
            operation: name.clone(),
            field,
            written: write.start,
            needs_control,
            reason,
            message,
            witnesses,
        });
        state.failures = None;
        true
    }

    /// Returns the reason, the field and the description of what is wrong with a read of `write`.
    fn find_problem(
        &self,
        write: &Record,
        read: Option<&Record>,
        fields: &[String],
    ) -> Option<(&'static str, String, String)> {
        let Some((read, result)) = read.and_then(|it| Some((it, it.result.as_ref()?))) else {
            let is_missing = read.is_some_and(|it| {
                it.call.reads_back.is_some()
                    && (matches!(it.status, 404 | 410) || it.error_in_body.is_some())
            });
            let error = read.and_then(|it| it.error.as_deref()).unwrap_or("no response");
            return Some((
                if is_missing { "write-lost" } else { "unreadable" },
                String::new(),
                format!("gets {error}"),
            ));
        };
        read.call.reads_back?;
        if result.is_empty() {
            return Some(("write-lost", String::new(), "finds nothing".to_string()));
        }
        let (declaration, session) =
            (&self.declarations[&write.call.name], self.session(write.session));
        let invocation = Invocation { declaration, args: &write.args(), session: Some(&session) };
        fields.iter().find_map(|field| {
            let expected = invocation.fill(&declaration.expect[field], plain_text);
            // Nothing in a description says that a list keeps its order.
            let found = if declaration.derived {
                select_in_any_item(&result.value, field)
            } else {
                Vec::from_iter(result.value.pointer(field))
            };
            if found.iter().any(|value| is_same_value(value, &expected)) {
                return None;
            }
            let actual = result.value.pointer(field).map_or("nothing".to_string(), describe);
            let expected = crate::preview::shorten(&expected);
            let problem = format!("has {actual} in `{field}`, and not `{expected}`");
            Some(("wrong-value", field.clone(), problem))
        })
    }

    /// Returns the call that reads a write back.
    pub(super) fn read_back(&self, record: &Record) -> Option<Call> {
        let (write, declaration) = (&record.call, &self.declarations[&record.call.name]);
        let mut random =
            Stream::named(write.id, squall::engine::stream::StreamKind::Workload, "read back");
        let id = super::generator::FIRST_FINAL_ID + write.id;
        let mut read = self.draw_arguments(declaration.read_back.as_ref()?, id, &mut random);
        let model_args = write.model_args();
        for (name, arg) in &mut read.args {
            match arg {
                Arg::Result { of, id } if *of == write.name => *id = write.id,
                Arg::Result { .. } if declaration.derived => {}
                _ => {
                    let input =
                        record.inputs.get(name).or(model_args.get(name)).cloned().map(Arg::Value);
                    *arg = input.or_else(|| write.args.get(name).cloned()).unwrap_or(arg.clone());
                }
            }
        }
        Some(Call { reads_back: Some(write.id), ..read })
    }
}
