//! [`Subject`], the type-erased interface that the command line uses to plan, run and describe any
//! protocol.

mod adapter;
mod capabilities;
mod declared;
#[doc(hidden)]
pub mod handles;
mod options;
mod portability;
mod program_plan;
mod thread_delays;
mod validate;

pub use crate::planner::Planner;
pub use adapter::ProtocolSubject;
pub use capabilities::Capabilities;
pub use declared::{DeclaredOperations, Derivation, declared_name};
pub use options::{Decisions, OutputPaths, Report, RunOptions, RunOutput};
pub use portability::{Portability, RecordFn, ReproParts};
pub use program_plan::{PlanKey, ProgramPlan, Stalls};
pub use thread_delays::{DelayScript, ThreadDelay};

#[doc(hidden)]
pub use crate::compat::subject::*;

use crate::api::inspection::{Inspection, InspectionRequest};
use crate::base::handler_tracker::HandlerTracker;
use crate::config::plan::Plan;
use crate::config::scenario::protocol_info::ProtocolInfo;
use crate::config::scenario::schema::TableDoc;
use crate::config::scenario::tables::Scenario;
use crate::config::scenario::{Document, ScenarioError};
use crate::trace::Reader;
use serde_json::Value;
use std::fmt::Display;
use std::path::PathBuf;
use std::rc::Rc;

/// Implements the hidden required methods of [`Subject`] by forwarding them to
/// [`Subject::run_with`]. An implementation that uses this macro must override `run_with`.
#[doc(hidden)]
#[macro_export]
macro_rules! forward_to_run_with {
    () => {
        fn run_told(
            &self,
            plan: &$crate::plan::Plan,
            reader: Option<&mut dyn $crate::trace::Reader>,
            tracker: Option<::std::rc::Rc<dyn $crate::handler_tracker::HandlerTracker>>,
        ) -> Result<$crate::subject::Report, $crate::subject::PlanError> {
            let options = $crate::subject::RunOptions::default().with_reader(reader);
            Ok(self.run_with(plan, options.with_tracker(tracker))?.report)
        }

        fn judge(
            &self,
            plan: &$crate::plan::Plan,
            tracker: Option<::std::rc::Rc<dyn $crate::handler_tracker::HandlerTracker>>,
        ) -> Result<$crate::subject::Report, $crate::subject::PlanError> {
            let options = $crate::subject::RunOptions::default().without_history();
            Ok(self.run_with(plan, options.with_tracker(tracker))?.report)
        }

        fn record(
            &self,
            plan: &$crate::plan::Plan,
            reader: Option<&mut dyn $crate::trace::Reader>,
        ) -> Result<
            ($crate::subject::Report, $crate::subject::Decisions),
            $crate::subject::PlanError,
        > {
            let options = $crate::subject::RunOptions::default().with_reader(reader);
            let output = self.run_with(plan, options.with_decisions())?;
            Ok((output.report, output.decisions.unwrap_or_default()))
        }
    };
}

/// A type-erased protocol.
pub trait Subject: Send + Sync {
    /// Returns a one-sentence summary of the protocol.
    fn about(&self) -> &'static str;

    /// Returns a longer description of what is and is not modelled, or an empty string if the
    /// protocol provides none.
    fn page(&self) -> &'static str;

    /// Returns the names that a scenario may refer to, such as roles, properties and metrics.
    fn facts(&self) -> ProtocolInfo;

    /// Parses and validates the scenario and the protocol configuration in a document.
    ///
    /// # Errors
    /// Returns an error if the document contains an unknown, impossible or disallowed setting.
    fn typed(&self, document: &Document) -> Result<(Scenario, Value), ScenarioError>;

    /// Validates a user-supplied plan with the same rules as a scenario, and checks that its
    /// configuration and operations belong to this protocol. `name` identifies the plan in error
    /// messages.
    ///
    /// # Errors
    /// Returns the first validation error.
    fn check(&self, name: &str, plan: &Plan) -> Result<(), ScenarioError>;

    /// Runs [`Subject::check`] and also the protocol's own scenario rules, such as
    /// [`check_config`](crate::protocol::Protocol::check_config). Shrinking obeys these rules, but
    /// a stored repro does not have to.
    ///
    /// # Errors
    /// Returns the first validation error.
    fn check_as_scenario(&self, name: &str, plan: &Plan) -> Result<(), ScenarioError> {
        self.check(name, plan)
    }

    /// Returns the `[config]` keys that shrinking may change. See
    /// [`SHRINKABLE`](crate::protocol::Protocol::SHRINKABLE).
    fn shrinkable_keys(&self) -> &'static [&'static str] {
        &[]
    }

    /// Runs a plan.
    ///
    /// # Errors
    /// Returns an error, without running anything, if the plan's configuration or operations do not
    /// belong to this protocol.
    fn run_with(&self, plan: &Plan, options: RunOptions<'_>) -> Result<RunOutput, PlanError> {
        // Fallback for implementations that only provide the hidden methods.
        let RunOptions { reader, tracker, history, decisions, .. } = options;
        if decisions {
            let (report, decisions) = self.record(plan, reader)?;
            return Ok(RunOutput::new(report, Some(decisions)));
        }
        let report = if history || reader.is_some() {
            self.run_told(plan, reader, tracker)?
        } else {
            self.judge(plan, tracker)?
        };
        Ok(RunOutput::new(report, None))
    }

    /// Equivalent to [`Subject::run_with`] with a reader.
    #[doc(hidden)]
    fn run(&self, plan: &Plan, reader: Option<&mut dyn Reader>) -> Result<Report, PlanError> {
        self.run_told(plan, reader, None)
    }

    /// Equivalent to [`Subject::run_with`] with a reader and a handler tracker.
    #[doc(hidden)]
    fn run_told(
        &self,
        plan: &Plan,
        reader: Option<&mut dyn Reader>,
        tracker: Option<Rc<dyn HandlerTracker>>,
    ) -> Result<Report, PlanError>;

    /// Equivalent to [`Subject::run_with`] with a handler tracker and no history.
    #[doc(hidden)]
    fn judge(
        &self,
        plan: &Plan,
        tracker: Option<Rc<dyn HandlerTracker>>,
    ) -> Result<Report, PlanError> {
        self.run_told(plan, None, tracker)
    }

    /// Equivalent to [`Subject::run_with`] with a reader and with decision recording enabled.
    #[doc(hidden)]
    fn record(
        &self,
        plan: &Plan,
        reader: Option<&mut dyn Reader>,
    ) -> Result<(Report, Decisions), PlanError>;

    /// Returns how this protocol's runs differ from those of Rust nodes. A subject that wraps
    /// another must forward this method.
    fn capabilities(&self) -> Capabilities {
        if self.starts_programs() {
            Capabilities { output_paths_in_config: true, ..Capabilities::PROGRAMS }
        } else {
            Capabilities::default()
        }
    }

    /// Returns true if a run starts real programs. Superseded by [`Subject::capabilities`], whose
    /// default implementation calls this method.
    #[doc(hidden)]
    fn starts_programs(&self) -> bool {
        false
    }

    /// Runs a plan up to an event, then dumps its real programs or runs a command in the
    /// simulation. A subject that wraps another must forward this method.
    ///
    /// # Errors
    /// Returns an error if the nodes are not real programs, or if the request cannot be met.
    fn inspect(
        &self,
        plan: &Plan,
        request: &InspectionRequest,
        tracker: Option<Rc<dyn HandlerTracker>>,
    ) -> Result<Inspection, PlanError> {
        let _ = (request, tracker);
        Err(no_programs_error(plan))
    }

    /// Like [`Subject::inspect`], with the tracker and the handles of `options`.
    #[doc(hidden)]
    fn inspect_with(
        &self,
        plan: &Plan,
        request: &InspectionRequest,
        options: RunOptions<'_>,
    ) -> Result<Inspection, PlanError> {
        self.inspect(plan, request, options.tracker)
    }

    /// Edits `plan` so that each file change is a separate step, as it always is for Rust nodes.
    #[doc(hidden)]
    fn enable_change_steps(&self, plan: &mut Plan) {
        if self.capabilities().external_processes {
            ProgramPlan(plan).enable_change_steps();
        }
    }

    /// Enables thread stalls on nodes of `kind`, and records the setting in `plan.varied`. Never
    /// overrides the scenario's value. Returns false if the nodes cannot or must not stall.
    #[doc(hidden)]
    fn enable_stalls(&self, plan: &mut Plan, kind: &str, stalls: Stalls) -> bool {
        self.capabilities().external_processes && ProgramPlan(plan).enable_stalls(kind, stalls)
    }

    /// Returns the interpreter of declared operations, if the protocol's scenarios can have them.
    #[doc(hidden)]
    fn declared_operations(&self) -> Option<&dyn DeclaredOperations> {
        None
    }

    /// Returns the interface for moving plans to another host, if plans depend on the host's files.
    #[doc(hidden)]
    fn portability(&self) -> Option<&dyn Portability> {
        None
    }

    /// Returns the commands that a run of `plan` starts. Most protocols start none.
    fn commands(&self, plan: &Plan) -> Vec<ProgramCommand> {
        let _ = plan;
        Vec::new()
    }

    /// Returns the configuration used when a scenario has no `[config]` table.
    fn default_config(&self) -> Value;

    /// Returns the JSON schema of this protocol's scenario files.
    fn schema(&self) -> Value;

    /// Returns the documentation of the `[config]` keys.
    fn config_keys(&self) -> TableDoc;

    /// Returns the cost of a run that has `events` events. One unit of cost equals one event of an
    /// in-process protocol. Callers that try many runs use this to limit their work.
    fn cost(&self, events: u64) -> u64 {
        events
    }

    /// Checks the host for the prerequisites of a run. Most protocols have none and return an empty
    /// list.
    fn findings(&self) -> Vec<Finding> {
        Vec::new()
    }

    /// Checks the host for the software that `plan` declares. A remedy is a shell command.
    fn needs(&self, plan: &Plan) -> Vec<Finding> {
        let _ = plan;
        Vec::new()
    }

    /// Checks the host for the other prerequisites of `plan`, such as programs that it does not
    /// declare.
    fn check_host(&self, plan: &Plan) -> Vec<Finding> {
        let _ = plan;
        Vec::new()
    }

    /// Returns true if a run of `plan` takes so long that `all` leaves its scenario out.
    fn is_slow(&self, plan: &Plan) -> bool {
        let _ = plan;
        false
    }
}

fn no_programs_error(plan: &Plan) -> PlanError {
    let advice = "`squall replay` shows their state, and `squall run --break` stops in a debugger";
    PlanError(format!("the nodes of {} are not real programs; {advice}", plan.name))
}

/// A command that a run starts.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ProgramCommand {
    /// The kind of node that runs the command.
    pub kind: String,
    /// The program and its arguments.
    pub words: Vec<String>,
    /// Its executable and scripts, as far as they have changed since the plan was made.
    pub changed_files: Vec<PathBuf>,
}

impl ProgramCommand {
    /// Creates a command from its parts.
    #[must_use]
    pub fn new(kind: String, words: Vec<String>, changed_files: Vec<PathBuf>) -> ProgramCommand {
        ProgramCommand { kind, words, changed_files }
    }
}

/// The result of checking one prerequisite on the host, with a remedy if it is missing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// Description of the check's result.
    pub what: String,
    /// Instructions for satisfying the prerequisite, or `None` if it is already satisfied.
    pub remedy: Option<String>,
}

impl Finding {
    /// Creates a finding for a prerequisite that is satisfied.
    #[must_use]
    pub fn satisfied(description: &str) -> Finding {
        Finding { what: description.to_string(), remedy: None }
    }

    /// Creates a finding for a missing prerequisite, with its remedy.
    #[must_use]
    pub fn missing(description: &str, remedy: &str) -> Finding {
        Finding { what: description.to_string(), remedy: Some(remedy.to_string()) }
    }
}

/// The error returned when a plan is not valid for its protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlanError(pub String);

impl Display for PlanError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for PlanError {}
