//! Schedules the tries with which a run tests that its declared operations have recovered.
//!
//! An operation that has failed since the faults gets a first round, which ends at its first
//! failure. It then gets a last round after `checks.recovers_within`. Only that one is judged.

use super::DeclaredWorkload;
use super::call::Call;
use crate::config::SetupRules;
use crate::requests::{Round, TRIES, Try};
use crate::workloads::generator::Draft;
use crate::workloads::judge::WorkloadHistory;
use squall::engine::processes::{REFUSABLE_CLASS, TryContext};
use squall::prelude::*;
use std::collections::VecDeque;

/// The pause before each call of a first round.
const FIRST_PAUSE: Span = Span::millis(20);
/// The pause before each try of a last round. It is that of the external client.
const LAST_PAUSE: Span = Span::millis(500);

/// The session in which operations are tried.
const SESSION: u32 = 1;

#[derive(Clone, Copy)]
enum Stage {
    /// The operation has recovered after this many successes.
    First(usize),
    /// The round begins no earlier than this time.
    Last(Time),
}

#[derive(Default)]
pub(super) struct Schedule {
    /// The rounds that remain, with the current one first. `None` until the tries begin.
    rounds: Option<VecDeque<(String, Stage)>>,
    tries: Vec<Try>,
    /// The operations that the current try has yet to invoke. All but the last create its data.
    steps: VecDeque<String>,
    /// When the current try began.
    began: Option<Time>,
    last_rounds: Vec<(String, Vec<Try>)>,
}

/// The last tries of a run, which its control repeats.
#[derive(Default, PartialEq, Eq)]
pub(crate) struct Rounds {
    /// Each of these operations gets a round of tries from the given time on.
    pub(crate) operations: Vec<(String, Time)>,
    /// When the read-backs ended, if they found a loss.
    pub(crate) read_backs: Option<Time>,
}

impl DeclaredWorkload {
    /// Makes a control repeat the last rounds of another run, and no others.
    pub(crate) fn schedule_rounds(&self, rounds: &Rounds) {
        self.read_backs.borrow_mut().time = rounds.read_backs.unwrap_or(Time::ZERO);
        let rounds =
            rounds.operations.iter().map(|(name, start)| (name.clone(), Stage::Last(*start)));
        self.schedule.borrow_mut().rounds = Some(rounds.collect());
    }

    pub(crate) fn take_rounds(&self) -> Vec<(String, Vec<Try>)> {
        std::mem::take(&mut self.schedule.borrow_mut().last_rounds)
    }

    pub(crate) fn next_try(
        &self,
        history: &WorkloadHistory,
        cx: TryContext,
    ) -> Option<(Time, Call)> {
        if let Some(read) = self.next_read_back(history, cx) {
            return Some(read);
        }
        let Schedule { rounds, tries, steps, began, last_rounds } =
            &mut *self.schedule.borrow_mut();
        let rounds = rounds.get_or_insert_with(|| self.first_rounds(history, cx));
        let index = history.operations.len();
        if steps.is_empty()
            && let Some(sent) = began.take()
        {
            let (event, error) =
                (EventId(history.operations[index - 1].invoked), self.error_of(history, index - 1));
            let has_failed = error.is_some();
            tries.push(Try { sent, ended: cx.now, event, error });
            match rounds.pop_front()? {
                (name, Stage::First(_)) if has_failed => {
                    rounds.push_back((name, Stage::Last(cx.deadline)));
                    tries.clear();
                }
                (_, Stage::First(needed)) if tries.len() == needed => tries.clear(),
                (name, Stage::Last(_)) if Round::first_of(tries).is_some() => {
                    last_rounds.push((name, std::mem::take(tries)));
                }
                unfinished => rounds.push_front(unfinished),
            }
        }
        let (name, stage) = rounds.front()?;
        let at = match stage {
            Stage::Last(start) if began.is_none() => (cx.now + LAST_PAUSE).max(*start),
            _ => cx.now + FIRST_PAUSE,
        };
        if began.is_none() {
            *began = Some(at);
            // A login before each try could exceed a rate limit, and costs a password hash.
            if self.is_step(name) || tries.is_empty() && matches!(stage, Stage::Last(_)) {
                self.log_out(SESSION);
            }
            steps.extend(self.remaining_steps(SESSION).cloned());
            if !self.is_step(name) {
                steps.extend(self.list_setup(name));
                steps.push_back(name.clone());
            }
        }
        let session = self.codec.session.as_ref().map(|_| SESSION);
        Some((at, Call { session, ..self.generate_try(&steps.pop_front()?, cx.client, index) }))
    }

    /// Returns a round for each operation of the workload that has failed since the faults, and a
    /// single try for each that has not been invoked since then.
    fn first_rounds(&self, history: &WorkloadHistory, cx: TryContext) -> VecDeque<(String, Stage)> {
        let login = self.codec.session.as_ref().and_then(|it| it.login.last());
        let mut rounds = VecDeque::from_iter(login.map(|name| (name.clone(), Stage::First(1))));
        for name in self.declarations.keys().filter(|name| !self.is_step(name)) {
            let is_own = |index: &usize| {
                history.operations[*index].operation.call().is_some_and(|it| it.name == *name)
            };
            let mut recent =
                (cx.first_after_faults..history.operations.len()).filter(is_own).peekable();
            if recent.peek().is_none() && (0..cx.first_after_faults).any(|index| is_own(&index)) {
                rounds.push_back((name.clone(), Stage::First(1)));
            } else if recent.any(|index| self.error_of(history, index).is_some()) {
                rounds.push_back((name.clone(), Stage::First(TRIES)));
            }
        }
        rounds
    }

    /// Returns why the call at a history index did not succeed. A 4xx that the operation lists is
    /// a success, except for the plain reads and writes of a model, which must take effect again.
    fn error_of(&self, history: &WorkloadHistory, index: usize) -> Option<String> {
        let (entry, journal) = (&history.operations[index], self.journal.borrow());
        if entry.answer().is_some() {
            return None;
        }
        let call = entry.operation.call()?;
        let record = journal.records.iter().rfind(|it| it.call.id == call.id);
        let declaration = &self.declarations[&call.name];
        // A derived link may lead to a list that is empty. Its source has a round of its own.
        if declaration.derived && record.is_some_and(|it| !it.was_sent && it.error.is_none()) {
            return None;
        }
        if record.is_some_and(|it| {
            (400..500).contains(&it.status) && declaration.fails.contains(&it.status)
        }) && entry.operation.class() == REFUSABLE_CLASS
        {
            return None;
        }
        Some(record.and_then(|it| it.error.clone()).unwrap_or_else(|| "no result".to_string()))
    }

    /// Returns the enabled operations whose results `name` needs, in the order of their calls.
    fn list_setup(&self, name: &str) -> Vec<String> {
        let is_callable = &|source: &str| self.enabled.contains(&self.kind_of(source));
        SetupRules { operations: &self.declarations, is_callable, shares_results: true }
            .list(&[name])
    }

    pub(crate) fn kind_of(&self, name: &str) -> usize {
        self.declarations.keys().position(|it| it == name).expect("the operation is declared")
    }

    pub(crate) fn generate_try(&self, name: &str, client: u32, index: usize) -> Call {
        self.generate_latest(Draft {
            kind: self.kind_of(name),
            ..self.final_draft(client, index).0
        })
    }
}
