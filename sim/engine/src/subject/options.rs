//! The options and the output of [`Subject::run_with`](super::Subject::run_with).

use super::handles::RunHandles;
use super::{Subject, ThreadDelay};
use crate::api::crash_points::CrashSurvey;
use crate::api::inspection::DumpTarget;
use crate::api::logs::LogFilter;
use crate::base::handler_tracker::HandlerTracker;
use crate::config::plan::{Plan, PlannedOperation};
use crate::config::scenario::fault::Fault;
use crate::run::Outcome;
use crate::sim::{ChoicePoint, SentMessage};
use crate::trace::{OperationRecord, Reader};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::rc::Rc;

/// A run's outcome, together with the client history in text form.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Report {
    /// The outcome of the run.
    pub outcome: Outcome,
    /// The clients' operations and their results.
    pub history: Vec<OperationRecord>,
    /// The injected faults, with their times and targets resolved, for use with
    /// [`Plan::pinned`](crate::plan::Plan::pinned).
    pub faults: Vec<Fault>,
    /// One message for each part of the plan that the run never applied.
    pub unapplied: Vec<String>,
}

/// The decisions made during a run, recorded so that a plan can specify them in advance.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Decisions {
    /// The operations that each client issued.
    pub operations: Vec<Vec<PlannedOperation>>,
    /// Every message that was sent, with its delivery outcome.
    pub sends: Vec<SentMessage>,
}

/// Where a run of real programs saves its output. A subject without
/// [`saves_files`](super::Capabilities::saves_files) ignores these paths.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct OutputPaths {
    /// The directory that receives each node's files and output.
    pub keep: Option<String>,
    /// The file that receives the syscall log.
    pub strace: Option<String>,
    /// Where to write a core dump if the run hangs, or fails because a signal killed a process.
    #[serde(default)]
    pub cores: Option<DumpTarget>,
}

impl OutputPaths {
    /// Removes `config.keep` and `config.strace` from a plan, and returns their values. Does
    /// nothing if the subject saves no files, since it may then use these keys for other purposes.
    pub fn take_from_plan(subject: &dyn Subject, plan: &mut Plan) -> OutputPaths {
        let mut paths = OutputPaths::default();
        if subject.capabilities().saves_files
            && let Some(config) = plan.config.as_object_mut()
        {
            let mut take = |key: &str| config.remove(key)?.as_str().map(str::to_string);
            paths = OutputPaths { keep: take("keep"), strace: take("strace"), cores: None };
        }
        paths
    }

    /// Stores the paths as keys of `plan.config`, for a subject that reads them only there.
    #[doc(hidden)]
    pub fn add_to_plan(&self, plan: &mut Plan) {
        let Some(config) = plan.config.as_object_mut() else { return };
        for (key, path) in [("keep", &self.keep), ("strace", &self.strace)] {
            config.extend(path.as_deref().map(|path| (key.to_string(), Value::from(path))));
        }
    }

    /// Returns these paths, with each missing one taken from `fallback`.
    #[must_use]
    pub fn or(self, fallback: OutputPaths) -> OutputPaths {
        OutputPaths {
            keep: self.keep.or(fallback.keep),
            strace: self.strace.or(fallback.strace),
            cores: self.cores.or(fallback.cores),
        }
    }
}

/// Options that select what to observe and record in a run. No option changes the run or its
/// outcome.
#[non_exhaustive]
pub struct RunOptions<'a> {
    /// Observer that receives every event.
    pub reader: Option<&'a mut dyn Reader>,
    /// Tracker that is notified of every handler call, so that a watchdog can identify a handler
    /// that never returns.
    pub tracker: Option<Rc<dyn HandlerTracker>>,
    /// Whether to include the history in the report of a passing run. The reports of other runs
    /// always include the history.
    pub history: bool,
    /// Whether to record the run's [`Decisions`].
    pub decisions: bool,
    /// Whether to record the run's [`ChoicePoint`]s.
    pub choice_points: bool,
    /// Selects which crash points of real programs are recorded as choice points.
    #[doc(hidden)]
    pub crash_survey: Option<CrashSurvey>,
    /// Selects the log records that the reader receives. `None` selects the protocol's
    /// [`LOG_FILTER`](crate::protocol::Protocol::LOG_FILTER).
    pub log_filter: Option<LogFilter>,
    /// Where real programs save their output. Each path overrides the key of the same name in
    /// `plan.config`.
    pub output_paths: OutputPaths,
    /// The objects that the caller shares with a run of real programs.
    #[doc(hidden)]
    pub handles: RunHandles,
}

impl Default for RunOptions<'_> {
    /// Returns options that record only the history.
    fn default() -> Self {
        RunOptions {
            reader: None,
            tracker: None,
            history: true,
            decisions: false,
            choice_points: false,
            crash_survey: None,
            log_filter: None,
            output_paths: OutputPaths::default(),
            handles: RunHandles::default(),
        }
    }
}

impl RunOptions<'_> {
    /// Sets the reader that receives every event.
    #[must_use]
    pub fn with_reader<'a>(self, reader: Option<&'a mut (dyn Reader + '_)>) -> RunOptions<'a> {
        let reader = reader.map(|reader| reader as &mut dyn Reader);
        RunOptions {
            reader,
            tracker: self.tracker,
            history: self.history,
            decisions: self.decisions,
            choice_points: self.choice_points,
            crash_survey: self.crash_survey,
            log_filter: self.log_filter,
            output_paths: self.output_paths,
            handles: self.handles,
        }
    }

    /// Sets the tracker that is notified of every handler call.
    #[must_use]
    pub fn with_tracker(self, tracker: Option<Rc<dyn HandlerTracker>>) -> Self {
        RunOptions { tracker, ..self }
    }

    /// Sets the filter for the log records that the reader receives.
    #[must_use]
    pub fn with_log_filter(self, log_filter: Option<LogFilter>) -> Self {
        RunOptions { log_filter, ..self }
    }

    /// Omits the history from the report of a passing run.
    #[must_use]
    pub fn without_history(self) -> Self {
        RunOptions { history: false, ..self }
    }

    /// Enables recording of the run's [`Decisions`].
    #[must_use]
    pub fn with_decisions(self) -> Self {
        RunOptions { decisions: true, ..self }
    }
}

/// The result of [`Subject::run_with`](super::Subject::run_with).
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RunOutput {
    /// The run's outcome and client history.
    pub report: Report,
    /// The run's decisions. Present if [`RunOptions::decisions`] was set.
    pub decisions: Option<Decisions>,
    /// The run's choice points, in order. Present if [`RunOptions::choice_points`] was set.
    pub choice_points: Option<Vec<ChoicePoint>>,
    /// The preemptions and stalls of threads, if the plan has a
    /// [`DelayScript`](super::DelayScript).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub thread_delays: Vec<ThreadDelay>,
    /// Notes for the user: the commands that open the core dumps in [`OutputPaths::cores`], or the
    /// reason why a crash produced no dump.
    #[serde(default)]
    pub core_notes: Vec<String>,
}

impl RunOutput {
    /// Creates a run output from a report and, if they were recorded, the decisions.
    #[must_use]
    pub fn new(report: Report, decisions: Option<Decisions>) -> RunOutput {
        let (thread_delays, core_notes) = Default::default();
        RunOutput { report, decisions, choice_points: None, thread_delays, core_notes }
    }
}
