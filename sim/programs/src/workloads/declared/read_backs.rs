//! Reads writes back one at a time, in the session that made them, and waits for expected values.
//!
//! This applies to an operation that is derived or has `expect`, and to all with `config.session`.
//! The others use the engine's final reads.

use super::DeclaredWorkload;
use super::attempts::{Journal, Record};
use super::call::{Arg, Call};
use super::codec::Invocation;
use super::results::describe;
use crate::config::{is_same_value, plain_text};
use crate::workloads::judge::WorkloadHistory;
use squall::engine::processes::TryContext;
use squall::prelude::*;
use std::collections::{BTreeSet, VecDeque};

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
    /// Before the reads, the earliest time for them. Afterwards, the time of the last one.
    pub(crate) time: Time,
    pub(crate) count: u64,
    /// The operations and fields that have been read back.
    pub(crate) checked: BTreeSet<(String, String)>,
    pub(crate) losses: Vec<Loss>,
}

impl DeclaredWorkload {
    pub(super) fn is_awaited(&self, name: &str) -> bool {
        self.declarations[name].awaits_read_back(self.codec.session.is_some())
    }

    /// Returns how many writes have been read back, and how many were never tried.
    pub(crate) fn count_read_backs(&self) -> Option<(u64, usize)> {
        let (journal, state) = (self.journal.borrow(), self.read_backs.borrow());
        let reads =
            journal.records.iter().filter(|it| it.result.is_some() && it.call.session.is_none());
        let plain = BTreeSet::from_iter(reads.filter_map(|it| it.call.reads_back)).len() as u64;
        let applies = self.declarations.values().any(|it| it.derived || it.read_back.is_some());
        applies.then(|| {
            (
                state.count + plain,
                state.queue.as_ref().map_or_else(|| self.list_due(&journal).len(), VecDeque::len),
            )
        })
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
        let current = *state.queue.get_or_insert_with(|| self.list_due(journal)).front()?;
        let mut at = state.time.max(cx.now);
        if std::mem::replace(&mut state.is_waiting, true)
            && !self.judge_read(state, current, history, cx.now)
        {
            at = at + RETRY_PAUSE;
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

    /// Updates `state` with the last call of the history. Returns false if that must be repeated.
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
                state
                    .checked
                    .extend(fields.into_iter().chain([String::new()]).map(|it| (name.clone(), it)));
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
            let is_missing = read
                .is_some_and(|it| it.call.reads_back.is_some() && matches!(it.status, 404 | 410));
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
            let (found, expected) = (
                result.value.pointer(field),
                invocation.fill(&declaration.expect[field], plain_text),
            );
            let actual = found.map_or("nothing".to_string(), describe);
            let problem = format!(
                "has {actual} in `{field}`, and not `{}`",
                crate::preview::shorten(&expected)
            );
            (!found.is_some_and(|it| is_same_value(it, &expected)))
                .then(|| ("wrong-value", field.clone(), problem))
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
