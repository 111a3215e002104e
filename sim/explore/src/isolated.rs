//! Runs each plan in a separate process, for protocols that keep state outside their nodes or may
//! exit the process.
//!
//! Callers get the same results as from an in-process run, and no state carries over from one run
//! to the next.

use crate::capture::Capture;
use crate::panics::{self, InternalError};
use crate::watch::Watchdog;
use crate::worker::{Lost, ask};
use crate::{Executor, Ran};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use squall_engine::plan::Plan;
use squall_engine::run::Ending;
use squall_engine::scenario::schema::TableDoc;
use squall_engine::scenario::{Document, Facts, Roster, Scenario, ScenarioError};
use squall_engine::subject::{Finding, PlanError, RunOptions, RunOutput, Subject};
use squall_engine::trace::Reader;
use std::process::Command;
use std::time::Duration;

/// The cost of starting a worker process, expressed as an equivalent number of events.
const PROCESS: u64 = 10_000;

/// Builds the command that starts a worker process.
type Start = dyn Fn() -> Result<Command, Lost> + Send + Sync;

/// Wraps a protocol so that each run executes in a separate process.
pub struct Isolated {
    subject: &'static dyn Subject,
    start: Box<Start>,
    patience: Duration,
}

/// A request for a worker process to run a plan.
#[derive(Debug, Serialize, Deserialize)]
pub struct Asked {
    /// The plan to run.
    pub plan: Plan,
    /// Maximum wall-clock time that a handler may take.
    pub patience: Duration,
    /// Whether to capture the events for a reader.
    capture: bool,
    history: bool,
    decisions: bool,
}

/// A worker process's reply to a [`RunRequest`].
#[derive(Debug, Serialize, Deserialize)]
pub struct Answer(Result<Response, Failure>);

#[derive(Debug, Serialize, Deserialize)]
enum Failure {
    Plan(String),
    Internal(InternalError),
}

#[derive(Debug, Serialize, Deserialize)]
struct Response {
    output: RunOutput,
    panicked_at: Option<String>,
    capture: Option<Capture>,
}

impl Isolated {
    /// Wraps `subject` so that each run executes in a process built by `make_command`. A handler
    /// may run for at most `handler_timeout`.
    #[must_use]
    pub fn new(
        subject: &'static dyn Subject,
        patience: Duration,
        start: impl Fn() -> Result<Command, Lost> + Send + Sync + 'static,
    ) -> Isolated {
        Isolated { subject, start: Box::new(start), patience }
    }
}

/// Handles a run request inside a worker process.
#[must_use]
pub fn answered(subject: &dyn Subject, asked: Asked, watchdog: &mut Watchdog) -> Answer {
    Answer(match panics::catch_internal(|| respond(subject, asked, watchdog)) {
        Ok(response) => response.map_err(|error| Failure::Plan(error.0)),
        Err(error) => Err(Failure::Internal(error)),
    })
}

fn respond(
    subject: &dyn Subject,
    asked: Asked,
    watchdog: &mut Watchdog,
) -> Result<Response, PlanError> {
    let mut capture = asked.capture.then(Capture::new);
    let mut options = RunOptions::default();
    options.reader = capture.as_mut().map(|capture| capture as &mut dyn Reader);
    options.history = asked.history;
    options.decisions = asked.decisions;
    let (ran, decisions) = Executor::untimed(subject, watchdog).run_with(asked.plan, options)?;
    let output = RunOutput::new(ran.report, decisions);
    Ok(Response { output, panicked_at: ran.panicked_at, capture })
}

impl Subject for Isolated {
    fn about(&self) -> &'static str {
        self.subject.about()
    }

    fn page(&self) -> &'static str {
        self.subject.page()
    }

    fn facts(&self) -> Facts {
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
        if let Some(pulse) = &options.pulse {
            pulse.leaves();
        }
        let asked = Asked {
            plan: plan.clone(),
            patience: self.patience,
            capture: options.reader.is_some(),
            history: options.history,
            decisions: options.decisions,
        };
        let lost =
            |ran: Ran| Ok(RunOutput::new(ran.report, asked.decisions.then(Default::default)));
        let response = match (self.start)().and_then(|mut command| ask(&asked, &mut command)) {
            Ok(Answer(Ok(response))) => response,
            Ok(Answer(Err(Failure::Plan(message)))) => return Err(PlanError(message)),
            Ok(Answer(Err(Failure::Internal(error)))) => panics::forward(error),
            Err(Lost::Stuck(why)) => return lost(Ran::lost(plan.clone(), Ending::Undecided(why))),
            Err(Lost::Ended(why)) => {
                return lost(Ran::broken_off(plan.clone(), "process", "ended", why));
            }
        };
        if let Some(location) = response.panicked_at {
            panics::note(location);
        }
        if let (Some(reader), Some(capture)) = (options.reader, response.capture) {
            capture.replay(Roster::new(&plan.cluster, &self.subject.facts().kinds), reader);
        }
        Ok(response.output)
    }

    squall_engine::forward_to_run_with!();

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
        self.subject.cost(events) + PROCESS
    }

    fn findings(&self) -> Vec<Finding> {
        self.subject.findings()
    }
}
