//! Schedules ordinary tests. Each must pass once before the faults. During the faults it repeats,
//! and may fail. After them it repeats until it passes or `checks.recovers_within` expires.

use super::{AssignedCommand, ClusterProgress, CommandPurpose, DEFAULT_COMMAND_TIMEOUT};
use crate::config::{Config, initial_nodes_of, select_nodes};
use squall::engine::scenario::Roster;
use squall::prelude::*;

const DEFAULT_PAUSE: Span = Span::secs(1);
const FIRST_TIMEOUT: Span = Span::secs(600);

#[derive(Default)]
pub(crate) struct Suite {
    /// The event and description of the failure, if the test's latest execution failed.
    pub(crate) failure: Option<(EventId, String)>,
    pub(crate) has_ever_failed: bool,
    /// The start time of the latest execution that has finished.
    began: Option<Span>,
}

/// Returns the setup commands that run each test once before the faults, followed by the drivers
/// that repeat the tests.
pub(super) fn assign(config: &Config, roster: &Roster) -> Vec<AssignedCommand> {
    let mut assignments = Vec::new();
    for purpose in [CommandPurpose::Setup, CommandPurpose::Driver] {
        let mut add =
            |name: &str, node, words: &[String], every: Option<Span>, within: Option<Span>| {
                let title = format!("the test `{name}`");
                let mut new = AssignedCommand::new(purpose, name, title, node, words);
                new.suite = Some(Suite::default());
                if purpose == CommandPurpose::Setup {
                    new.within = within.or(Some(FIRST_TIMEOUT));
                } else {
                    (new.every, new.within) = (every.or(Some(DEFAULT_PAUSE)), within);
                }
                assignments.push(new);
            };
        for it in config.drivers.iter().filter(|it| it.test) {
            for node in select_nodes(&it.on, roster) {
                add(
                    &it.name,
                    node,
                    &it.command,
                    it.every.map(Span::from),
                    it.within.map(Span::from),
                );
            }
        }
        for (kind, program) in config.programs.iter().filter(|(_, it)| it.test) {
            let within = program.ready.as_ref().and_then(|it| it.within).map(Span::from);
            for node in initial_nodes_of(kind, roster) {
                add(kind, node, &program.command, None, within);
            }
        }
    }
    assignments
}

impl ClusterProgress {
    /// Returns the repeated tests, each with its state.
    pub(crate) fn suites(&self) -> impl Iterator<Item = (&AssignedCommand, &Suite)> {
        let drivers = self.assignments.iter().filter(|it| it.purpose == CommandPurpose::Driver);
        drivers.filter_map(|it| Some((it, it.suite.as_ref()?)))
    }

    /// Records the result of the command at `index` if it is a test. `problem` is a verb phrase.
    pub(crate) fn record_test_result(&mut self, index: usize, problem: Option<&str>) {
        let command = &mut self.assignments[index];
        let Some(suite) = &mut command.suite else { return };
        let event = squall::current().map_or(EventId::BEGINNING, |it| it.event);
        suite.failure = problem.map(|problem| (event, problem.to_string()));
        suite.has_ever_failed |= problem.is_some();
        suite.began = Some(command.last_start);
        // Derive a timeout for the repetitions from this execution's duration. A test without
        // timeouts of its own can hang on a connection that a fault has dropped.
        let (title, took) = (command.title.clone(), self.now.saturating_sub(command.last_start));
        let limit =
            Span::secs(2 * took.as_nanos().div_ceil(1_000_000_000)) + DEFAULT_COMMAND_TIMEOUT;
        for repetition in self.assignments.iter_mut().filter(|it| it.title == title) {
            repetition.within.get_or_insert(limit);
        }
    }

    /// Returns true if the test passed after the faults, or was still failing when its time to
    /// recover ran out.
    pub(crate) fn has_verdict(&self, suite: &Suite) -> bool {
        let allowance = if suite.failure.is_some() { self.test_recovery } else { None };
        let due = self.quiet_since() + allowance.unwrap_or_default();
        suite.began.is_some_and(|began| due <= self.time_at(began))
    }

    /// Returns when to restart a test that ended at `exited_at`. After the faults, the pause
    /// doubles each time, because each run of a test is costly.
    pub(super) fn next_test_start(&self, exited_at: Span, pause: Span) -> Option<Span> {
        let quiet = self.origin? + self.quiet_since().since(Time::ZERO);
        let next = exited_at + pause.max(exited_at.saturating_sub(quiet));
        Some(next.min(exited_at.max(quiet + self.test_recovery.unwrap_or_default())))
    }
}
