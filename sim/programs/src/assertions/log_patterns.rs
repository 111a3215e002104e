//! Implements the property `logs`. It fails if a program prints a string from its `fail_on`
//! setting, or if it reports a data race or undefined behaviour.

use super::race_reports::{RaceReports, Report};
use super::{FirstFailure, is_property, sanitizers};
use crate::preview;
use squall::engine::run::Outcome;
use squall::engine::scenario::Roster;
use squall::logs::{self, Level};
use squall::prelude::*;
use squall_tracer::ipc::Output;
use std::cell::RefCell;
use std::rc::Rc;

pub(crate) const PROPERTY: &str = "logs";
/// A special `fail_on` entry that matches any panic or uncaught exception that a program survives.
pub(crate) const ANY_PANIC: &str = "{panic}";
const MAX_QUOTED_CHARS: usize = 400;

#[derive(Default)]
pub(crate) struct LogPatterns {
    failure: FirstFailure,
    races: RefCell<RaceReports>,
}

impl LogPatterns {
    pub(crate) fn add_property<P: Protocol>(
        self: Rc<Self>,
        properties: Properties<P>,
    ) -> Properties<P> {
        let about = "no program reports a data race, or prints a text from its `fail_on`";
        properties.always(PROPERTY, about, move |_, _| self.failure.check())
    }

    /// Records a failure if `line`, which the node `name` printed, contains one of `patterns`.
    pub(crate) fn check(&self, name: &str, patterns: &[String], line: &str) {
        let mut texts = patterns.iter().filter(|pattern| *pattern != ANY_PANIC);
        if let Some(pattern) = texts.find(|pattern| line.contains(*pattern)) {
            let line = preview::truncate(line, MAX_QUOTED_CHARS);
            let message = format!("{name} printed a line with `{pattern}`: {line}");
            self.failure.record(pattern, PropertyFailure::new("printed", message));
        } else if let Some(file) = sanitizers::undefined_behaviour_file(line) {
            let line = preview::truncate(line, MAX_QUOTED_CHARS);
            let message = format!("{name} reported undefined behaviour: {line}");
            let cause = format!("undefined behaviour in {file}");
            self.failure.record(&cause, PropertyFailure::new("undefined-behaviour", message));
        }
    }

    /// Records a failure for [`ANY_PANIC`]. `event` is the event in which the panic was printed.
    pub(crate) fn record_panic(&self, cause: &str, message: String, event: EventId) {
        self.failure.record(cause, PropertyFailure::new("panic", message).with_witnesses([event]));
    }

    /// Scans raw output for Go race reports. This covers all commands, including those whose output
    /// is not logged.
    pub(crate) fn read_output(&self, node: NodeId, output: &[Output]) {
        self.races.borrow_mut().read(node, output);
    }

    /// Records a failure if `node` has printed a complete race report. Call this after logging the
    /// node's output, so that the trace includes the report.
    pub(crate) fn check_races(&self, node: NodeId, name: &str) {
        let races = self.races.borrow();
        if let Some(report) = races.iter().find(|it| it.node == node && it.is_complete())
            && !self.failure.is_recorded()
        {
            for line in report.unlogged_lines() {
                logs::record(
                    Level::Info,
                    preview::OUTPUT_TARGET,
                    &format_args!("[redirected] {line}"),
                );
            }
            self.record_race(report, name);
        }
    }

    fn record_race(&self, report: &Report, name: &str) {
        if !self.failure.is_recorded() {
            let failure = PropertyFailure::new("data-race", report.message(name));
            self.failure.record(&report.cause(), failure);
        }
    }

    /// Adds the result of the property `logs` to `outcome`. The property is omitted if no program
    /// has `fail_on` and no race was reported.
    pub(crate) fn update_outcome(
        &self,
        outcome: &mut Outcome,
        has_patterns: bool,
        roster: &Roster,
    ) {
        // An incomplete race report counts too, since a crash or the end of the run may have
        // truncated it.
        if let Some(report) = self.races.borrow().iter().next() {
            self.record_race(report, &roster.name(report.node));
        }
        self.failure.update_outcome(PROPERTY, outcome);
        if !has_patterns && !self.failure.is_recorded() {
            outcome.standings.retain(|status| !is_property(status, PROPERTY));
        }
    }
}
