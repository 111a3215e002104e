//! Runs each plan in a separate process, for protocols that keep state outside their nodes or may
//! exit the process.
//!
//! Callers get the same results as from an in-process run, and no state carries over from one run
//! to the next.

use crate::RunHandles;
use crate::code_coverage::{CodeCoverage, Collector};
use crate::exec::capture::Capture;
use crate::exec::panics::{self, InternalError};
use crate::exec::watchdog::Watchdog;
use crate::exec::worker::{WorkerFailure, call_worker};
use crate::{Executor, FinishedRun};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use squall_engine::crash_points::CrashSurvey;
use squall_engine::handler_tracker::HandlerTracker;
use squall_engine::inspection::{Inspection, InspectionRequest};
use squall_engine::logs::LogFilter;
use squall_engine::plan::Plan;
use squall_engine::run::Ending;
use squall_engine::scenario::schema::TableDoc;
use squall_engine::scenario::{Document, ProtocolInfo, Roster, Scenario, ScenarioError};
use squall_engine::subject::{
    Capabilities, Finding, OutputPaths, PlanError, RunOptions, RunOutput, Stalls, Subject,
};
use squall_engine::trace::Reader;
use std::process::Command;
use std::rc::Rc;
use std::time::Duration;

#[doc(hidden)]
pub use crate::compat::isolated::*;

/// The cost of starting a worker process, expressed as an equivalent number of events.
const PROCESS_COST: u64 = 10_000;

/// Builds the command that starts a worker process.
type CommandFactory = dyn Fn() -> Result<Command, WorkerFailure> + Send + Sync;

/// Wraps a protocol so that each run executes in a separate process.
pub struct Isolated {
    subject: &'static dyn Subject,
    make_command: Box<CommandFactory>,
    handler_timeout: Duration,
}

/// A request for a worker process to run a plan.
#[derive(Debug, Serialize, Deserialize)]
pub struct RunRequest {
    /// The plan to run.
    pub plan: Plan,
    /// Maximum wall-clock time that a handler may take.
    pub patience: Duration,
    /// Whether to capture the events for a reader.
    capture: bool,
    /// Whether that reader wants event text.
    wants_text: bool,
    log_filter: Option<LogFilter>,
    history: bool,
    decisions: bool,
    choice_points: bool,
    #[serde(default)]
    crash_survey: Option<CrashSurvey>,
    #[serde(default)]
    output_paths: OutputPaths,
    #[serde(default)]
    measures_coverage: bool,
}

/// A worker process's reply to a [`RunRequest`].
#[derive(Debug, Serialize, Deserialize)]
pub struct RunReply(Result<WorkerOutput, WorkerError>);

#[derive(Debug, Serialize, Deserialize)]
enum WorkerError {
    Plan(String),
    Internal(InternalError),
}

#[derive(Debug, Serialize, Deserialize)]
struct WorkerOutput {
    output: RunOutput,
    panicked_at: Option<String>,
    capture: Option<Capture>,
    coverage: Option<CodeCoverage>,
}

impl Isolated {
    /// Wraps `subject` so that each run executes in a process built by `make_command`. A handler
    /// may run for at most `handler_timeout`.
    #[must_use]
    pub fn new(
        subject: &'static dyn Subject,
        handler_timeout: Duration,
        make_command: impl Fn() -> Result<Command, WorkerFailure> + Send + Sync + 'static,
    ) -> Isolated {
        Isolated { subject, make_command: Box::new(make_command), handler_timeout }
    }
}

/// Handles a run request inside a worker process.
#[must_use]
pub fn handle_request(
    subject: &dyn Subject,
    request: RunRequest,
    watchdog: &mut Watchdog,
) -> RunReply {
    RunReply(match panics::catch_internal(|| run_requested_plan(subject, request, watchdog)) {
        Ok(response) => response.map_err(|error| WorkerError::Plan(error.0)),
        Err(error) => Err(WorkerError::Internal(error)),
    })
}

/// Runs the request on standard input, and returns the response to print. This is not generic, so
/// that the deserializer of plans is compiled in this crate, which tests build unoptimised.
///
/// # Panics
/// Panics if the request is invalid.
#[must_use]
pub fn answer_request_from_stdin(subject: &dyn Subject) -> String {
    let request: RunRequest =
        super::worker::read_request().expect("the parent process sends a valid request");
    let mut watchdog = super::worker::exit_on_hang_watchdog(request.patience);
    super::worker::format_response(&handle_request(subject, request, &mut watchdog))
}

fn run_requested_plan(
    subject: &dyn Subject,
    request: RunRequest,
    watchdog: &mut Watchdog,
) -> Result<WorkerOutput, PlanError> {
    let mut capture = request.capture.then(|| Capture::for_reader(request.wants_text));
    let mut options = RunOptions::default();
    options.reader = capture.as_mut().map(|capture| capture as &mut dyn Reader);
    options.log_filter = request.log_filter;
    options.history = request.history;
    options.decisions = request.decisions;
    options.choice_points = request.choice_points;
    options.crash_survey = request.crash_survey;
    options.output_paths = request.output_paths;
    let collector = request.measures_coverage.then(Collector::default);
    let handles = RunHandles::default().with_coverage(collector.as_ref());
    let mut executor = Executor::untimed(subject, watchdog).with_handles(&handles);
    let (run, recording) = executor.run_with(request.plan, options)?;
    let mut output = RunOutput::new(run.report, recording.decisions);
    output.choice_points = recording.choice_points;
    output.thread_delays = recording.thread_delays;
    output.core_notes = executor.take_core_notes();
    let coverage = collector.as_ref().map(Collector::take);
    Ok(WorkerOutput { output, panicked_at: run.panicked_at, capture, coverage })
}

impl Subject for Isolated {
    fn about(&self) -> &'static str {
        self.subject.about()
    }

    fn page(&self) -> &'static str {
        self.subject.page()
    }

    fn facts(&self) -> ProtocolInfo {
        self.subject.facts()
    }

    fn typed(&self, document: &Document) -> Result<(Scenario, Value), ScenarioError> {
        self.subject.typed(document)
    }

    fn check(&self, name: &str, plan: &Plan) -> Result<(), ScenarioError> {
        self.subject.check(name, plan)
    }

    fn check_as_scenario(&self, name: &str, plan: &Plan) -> Result<(), ScenarioError> {
        self.subject.check_as_scenario(name, plan)
    }

    fn shrinkable_keys(&self) -> &'static [&'static str] {
        self.subject.shrinkable_keys()
    }

    /// Runs the plan in a worker process. If the worker exits mid-run, the result is a violation.
    /// If a handler hangs, the run is undecided.
    fn run_with(&self, plan: &Plan, options: RunOptions<'_>) -> Result<RunOutput, PlanError> {
        if let Some(tracker) = &options.tracker {
            tracker.leaves();
        }
        let wants_logs = options.reader.as_ref().is_some_and(|reader| reader.wants_logs());
        let request = RunRequest {
            plan: plan.clone(),
            patience: self.handler_timeout,
            capture: options.reader.is_some(),
            wants_text: options.reader.as_ref().is_some_and(|reader| reader.wants_text()),
            log_filter: if wants_logs { options.log_filter } else { Some(LogFilter::OFF) },
            history: options.history,
            decisions: options.decisions,
            choice_points: options.choice_points,
            crash_survey: options.crash_survey,
            output_paths: options.output_paths,
            measures_coverage: options.handles.coverage.is_some(),
        };
        let incomplete_output = |run: FinishedRun| {
            Ok(RunOutput::new(run.report, request.decisions.then(Default::default)))
        };
        let response = match (self.make_command)()
            .and_then(|mut command| call_worker(&request, &mut command))
        {
            Ok(RunReply(Ok(response))) => response,
            Ok(RunReply(Err(WorkerError::Plan(message)))) => return Err(PlanError(message)),
            Ok(RunReply(Err(WorkerError::Internal(error)))) => panics::rethrow_worker_error(error),
            Err(WorkerFailure::Stuck(why)) => {
                return incomplete_output(FinishedRun::from_ending(
                    plan.clone(),
                    Ending::Undecided(why),
                ));
            }
            Err(WorkerFailure::Ended(why)) => {
                return incomplete_output(FinishedRun::aborted(
                    plan.clone(),
                    "process",
                    "ended",
                    why,
                ));
            }
        };
        if let (Some(collector), Some(coverage)) = (options.handles.coverage, response.coverage) {
            collector.add(coverage);
        }
        if let Some(location) = response.panicked_at {
            panics::record_worker_panic(location);
        }
        if let (Some(reader), Some(capture)) = (options.reader, response.capture) {
            capture.replay(Roster::new(&plan.cluster, &self.subject.facts().kinds), reader);
        }
        Ok(response.output)
    }

    squall_engine::forward_to_run_with!();

    fn portability(&self) -> Option<&dyn squall_engine::subject::Portability> {
        self.subject.portability()
    }

    fn declared_operations(&self) -> Option<&dyn squall_engine::subject::DeclaredOperations> {
        self.subject.declared_operations()
    }

    fn commands(&self, plan: &Plan) -> Vec<squall_engine::subject::ProgramCommand> {
        self.subject.commands(plan)
    }

    // An inspection of real programs runs no code of a user's protocol, so it needs no worker.
    fn inspect(
        &self,
        plan: &Plan,
        request: &InspectionRequest,
        tracker: Option<Rc<dyn HandlerTracker>>,
    ) -> Result<Inspection, PlanError> {
        self.subject.inspect(plan, request, tracker)
    }

    fn inspect_with(
        &self,
        plan: &Plan,
        request: &InspectionRequest,
        options: RunOptions<'_>,
    ) -> Result<Inspection, PlanError> {
        self.subject.inspect_with(plan, request, options)
    }

    fn capabilities(&self) -> Capabilities {
        self.subject.capabilities()
    }

    fn enable_change_steps(&self, plan: &mut Plan) {
        self.subject.enable_change_steps(plan);
    }

    fn enable_stalls(&self, plan: &mut Plan, kind: &str, stalls: Stalls) -> bool {
        self.subject.enable_stalls(plan, kind, stalls)
    }

    fn starts_programs(&self) -> bool {
        self.subject.starts_programs()
    }

    fn default_config(&self) -> Value {
        self.subject.default_config()
    }

    fn schema(&self) -> Value {
        self.subject.schema()
    }

    fn config_keys(&self) -> TableDoc {
        self.subject.config_keys()
    }

    fn cost(&self, events: u64) -> u64 {
        self.subject.cost(events) + PROCESS_COST
    }

    fn findings(&self) -> Vec<Finding> {
        self.subject.findings()
    }

    fn needs(&self, plan: &Plan) -> Vec<Finding> {
        self.subject.needs(plan)
    }

    fn check_host(&self, plan: &Plan) -> Vec<Finding> {
        self.subject.check_host(plan)
    }

    fn is_slow(&self, plan: &Plan) -> bool {
        self.subject.is_slow(plan)
    }
}
