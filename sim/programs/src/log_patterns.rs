//! The property `logs`: no program prints a line with a text from its `fail_on`, or a report of
//! Go's race detector.

use crate::assertions::{FirstFailure, is_property};
use crate::preview;
use crate::race_reports::{RaceReports, Report};
use squall::engine::run::Outcome;
use squall::engine::scenario::Roster;
use squall::prelude::*;
use squall_tracer::ipc::Output;
use std::cell::RefCell;
use std::rc::Rc;

const PROPERTY: &str = "logs";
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

    /// Checks a line that the node `name` has printed.
    pub(crate) fn check(&self, name: &str, patterns: &[String], line: &str) {
        if let Some(pattern) = patterns.iter().find(|pattern| line.contains(*pattern)) {
            let line = preview::truncate(line, MAX_QUOTED_CHARS);
            let message = format!("{name} printed a line with `{pattern}`: {line}");
            self.failure.record(pattern, PropertyFailure::new("printed", message));
        }
    }

    /// Collects race reports from the output of any command, even one whose lines are not logged.
    pub(crate) fn read_output(&self, node: NodeId, output: &[Output]) {
        self.races.borrow_mut().read(node, output);
    }

    /// Fails the property if the node has completed a race report. Its lines must be logged first.
    pub(crate) fn check_races(&self, node: NodeId, name: &str) {
        let races = self.races.borrow();
        if let Some(report) = races.iter().find(|it| it.node == node && it.is_complete()) {
            self.record_race(report, name);
        }
    }

    fn record_race(&self, report: &Report, name: &str) {
        if !self.failure.is_recorded() {
            let failure = PropertyFailure::new("data-race", report.message(name));
            self.failure.record(&report.cause(), failure);
        }
    }

    /// Adds the cause of a violation to the outcome, or omits the property if it is not used.
    pub(crate) fn complete(&self, outcome: &mut Outcome, has_patterns: bool, roster: &Roster) {
        // A crash or the end of the run may have cut a report short.
        if let Some(report) = self.races.borrow().iter().next() {
            self.record_race(report, &roster.name(report.node));
        }
        self.failure.complete(PROPERTY, outcome);
        if !has_patterns && !self.failure.is_recorded() {
            outcome.standings.retain(|status| !is_property(status, PROPERTY));
        }
    }
}
