//! [`Subject`], the type-erased interface that the command line uses to plan, run and describe any
//! protocol.

use crate::api::decider::Decider;
use crate::api::event::Event;
use crate::api::host::Host;
use crate::api::monitor::Properties;
use crate::base::digest::Digest;
use crate::base::ids::{EventId, NodeId};
use crate::base::misuse::blame_protocol;
pub use crate::config::plan::Planner;

use crate::api::protocol::{ConfigError, Measure, Protocol, ProtocolConstants};
use crate::base::handler_tracker::HandlerTracker;
use crate::base::view::View;
#[doc(hidden)]
pub use crate::compat::subject::*;
use crate::config::plan::{Override, Plan, PlannedOperation};
use crate::config::scenario::fault::Fault;
use crate::config::scenario::protocol_info::{MeasureInfo, PropertyInfo, ProtocolInfo};
use crate::config::scenario::roster::Roster;
use crate::config::scenario::tables::{Consistency, Scenario};
use crate::config::scenario::tree::{PathSegment, steps};
use crate::config::scenario::{Document, ScenarioError, ranges};
use crate::run::{Ending, NullObserver, Observer, Outcome, run};
use crate::sim::{SentMessage, Sim};
use crate::trace::{OperationRecord, RawJson, Reader, RunState};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use squall_check::{Completion, Model, Operation, model_name};
use std::fmt::Display;
use std::marker::PhantomData;
use std::rc::Rc;

/// A run's outcome, together with the client history in text form.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Report {
    /// The outcome of the run.
    pub outcome: Outcome,
    /// The clients' operations and their results.
    pub history: Vec<OperationRecord>,
    /// The injected faults, with their times and targets resolved, for use with [`Plan::pinned`].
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

/// Options that select what to observe and record in a run. No option changes the run or its
/// outcome.
#[non_exhaustive]
pub struct RunOptions<'a> {
    /// Observer that receives every event.
    pub reader: Option<&'a mut dyn Reader>,
    /// Tracker that is notified of every handler call, so that a watchdog can identify a handler
    /// that never returns.
    pub pulse: Option<Rc<dyn HandlerTracker>>,
    /// Whether to include the history in the report of a passing run. The reports of other runs
    /// always include the history.
    pub history: bool,
    /// Whether to record the run's [`Decisions`].
    pub decisions: bool,
}

impl Default for RunOptions<'_> {
    /// Returns options that record only the history.
    fn default() -> Self {
        RunOptions { reader: None, pulse: None, history: true, decisions: false }
    }
}

impl RunOptions<'_> {
    /// Sets the reader that receives every event.
    #[must_use]
    pub fn with_reader<'a>(self, reader: Option<&'a mut (dyn Reader + '_)>) -> RunOptions<'a> {
        let reader = reader.map(|reader| reader as &mut dyn Reader);
        RunOptions { reader, pulse: self.pulse, history: self.history, decisions: self.decisions }
    }

    /// Sets the tracker that is notified of every handler call.
    #[must_use]
    pub fn with_pulse(self, pulse: Option<Rc<dyn HandlerTracker>>) -> Self {
        RunOptions { pulse, ..self }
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

/// The result of [`Subject::run_with`].
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RunOutput {
    /// The run's outcome and client history.
    pub report: Report,
    /// The run's decisions. Present if [`RunOptions::decisions`] was set.
    pub decisions: Option<Decisions>,
}

impl RunOutput {
    /// Creates a run output from a report and, if they were recorded, the decisions.
    #[must_use]
    pub fn new(report: Report, decisions: Option<Decisions>) -> RunOutput {
        RunOutput { report, decisions }
    }
}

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
            pulse: Option<::std::rc::Rc<dyn $crate::handler_tracker::HandlerTracker>>,
        ) -> Result<$crate::subject::Report, $crate::subject::PlanError> {
            let options = $crate::subject::RunOptions::default().with_reader(reader);
            Ok(self.run_with(plan, options.with_pulse(pulse))?.report)
        }

        fn judge(
            &self,
            plan: &$crate::plan::Plan,
            pulse: Option<::std::rc::Rc<dyn $crate::handler_tracker::HandlerTracker>>,
        ) -> Result<$crate::subject::Report, $crate::subject::PlanError> {
            let options = $crate::subject::RunOptions::default().without_history();
            Ok(self.run_with(plan, options.with_pulse(pulse))?.report)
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

    /// Returns the names that a scenario may refer to, such as roles, properties and measures.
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
    /// [`Protocol::check_config`]. Shrinking obeys these rules, but a stored repro does not have
    /// to.
    ///
    /// # Errors
    /// Returns the first validation error.
    fn check_as_scenario(&self, name: &str, plan: &Plan) -> Result<(), ScenarioError> {
        self.check(name, plan)
    }

    /// Returns the `[config]` keys that shrinking may change. See [`Protocol::SHRINKABLE`].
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
        let RunOptions { reader, pulse, history, decisions } = options;
        if decisions {
            let (report, decisions) = self.record(plan, reader)?;
            return Ok(RunOutput::new(report, Some(decisions)));
        }
        let report = if history || reader.is_some() {
            self.run_told(plan, reader, pulse)?
        } else {
            self.judge(plan, pulse)?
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
        pulse: Option<Rc<dyn HandlerTracker>>,
    ) -> Result<Report, PlanError>;

    /// Equivalent to [`Subject::run_with`] with a handler tracker and no history.
    #[doc(hidden)]
    fn judge(
        &self,
        plan: &Plan,
        pulse: Option<Rc<dyn HandlerTracker>>,
    ) -> Result<Report, PlanError> {
        self.run_told(plan, None, pulse)
    }

    /// Equivalent to [`Subject::run_with`] with a reader and with decision recording enabled.
    #[doc(hidden)]
    fn record(
        &self,
        plan: &Plan,
        reader: Option<&mut dyn Reader>,
    ) -> Result<(Report, Decisions), PlanError>;

    /// Returns true if a run starts real programs. Such a run takes seconds and may write files, so
    /// squall only repeats it at the user's request.
    fn starts_programs(&self) -> bool {
        false
    }

    /// Returns the configuration used when a scenario has no `[config]` table.
    fn default_config(&self) -> Value;

    /// Returns the JSON schema of this protocol's scenario files.
    fn schema(&self) -> Value;

    /// Returns the documentation of the `[config]` keys.
    fn config_keys(&self) -> crate::config::scenario::schema::TableDoc;

    /// Returns the cost of a run with `events` events, measured in events of an in-process
    /// protocol. Callers that try many runs use this to limit their work.
    fn cost(&self, events: u64) -> u64 {
        events
    }

    /// Checks the host for the prerequisites of a run. Most protocols have none and return an empty
    /// list.
    fn findings(&self) -> Vec<Finding> {
        Vec::new()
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

/// Adapter that implements [`Subject`] for the protocol `P`.
#[derive(Debug)]
pub struct ProtocolSubject<P>(PhantomData<fn() -> P>);

impl<P: Protocol> ProtocolSubject<P> {
    /// Creates the [`Subject`] adapter for `P`.
    #[must_use]
    pub const fn new() -> ProtocolSubject<P> {
        ProtocolSubject(PhantomData)
    }
}

impl<P: Protocol> Default for ProtocolSubject<P> {
    fn default() -> Self {
        ProtocolSubject::new()
    }
}

impl<P: Protocol> Subject for ProtocolSubject<P> {
    fn about(&self) -> &'static str {
        P::ABOUT
    }

    fn page(&self) -> &'static str {
        P::PAGE
    }

    fn facts(&self) -> ProtocolInfo {
        let properties: Properties<P> = P::properties(&P::Config::default());
        let properties = properties.list.into_iter().map(|property| property.info).collect();
        build_protocol_info(
            &ProtocolConstants::for_protocol::<P>(),
            model_name::<P::Model>(),
            properties,
        )
    }

    fn typed(&self, document: &Document) -> Result<(Scenario, Value), ScenarioError> {
        let scenario = document.scenario()?;
        let config: P::Config = document.config()?;
        crate::config::scenario::validate(document, &scenario, &self.facts())?;
        let roster = Roster::new(&scenario.cluster, P::KINDS);
        let schema = enforced_schema::<P>();
        let check = |config: &P::Config, steps: &[PathSegment]| {
            if let Some(schema) = &schema {
                let value = config_value(config);
                ranges::check_ranges(schema, &value).map_err(|error| {
                    document.error(&[steps, &error.steps].concat(), error.message)
                })?;
            }
            let checked = P::check_config(config).and_then(|()| P::check_cluster(config, &roster));
            locate_config_error(document, steps, checked)
        };
        check(&config, &["config".into()])?;
        for steps in restart_config_paths(&scenario) {
            check(&document.config_with_overrides(&steps)?, &steps)?;
        }
        let config = config_value(&config);
        check_shrinkable(document, self, &config)?;
        Ok((scenario, config))
    }

    fn check(&self, name: &str, plan: &Plan) -> Result<(), ScenarioError> {
        crate::config::scenario::validate_plan(name, plan, &self.facts())?;
        let result =
            parse_config::<P>(plan).and_then(|_| check_operations(plan, &validate_operation::<P>));
        let result = result.and_then(|()| check_names(plan, P::KINDS));
        // Skip `check_cluster`, because a stored repro may have been shrunk to a cluster that it
        // would reject.
        let result = result.and_then(|()| check_ranges(plan, enforced_schema::<P>()));
        result.map_err(|PlanError(message)| ScenarioError {
            name: name.to_string(),
            position: None,
            message,
            help: None,
        })
    }

    fn check_as_scenario(&self, name: &str, plan: &Plan) -> Result<(), ScenarioError> {
        self.check(name, plan)?;
        let (document, roster) =
            (Document::without_text(name), Roster::new(&plan.cluster, P::KINDS));
        let steps = steps!["config"];
        let config = parse_config::<P>(plan).map_err(|error| document.error(&steps, error.0))?;
        let checked = P::check_config(&config).and_then(|()| P::check_cluster(&config, &roster));
        locate_config_error(&document, &steps, checked)
    }

    fn shrinkable_keys(&self) -> &'static [&'static str] {
        P::SHRINKABLE
    }

    fn run_with(&self, plan: &Plan, options: RunOptions<'_>) -> Result<RunOutput, PlanError> {
        let mut sim = create_sim::<P>(plan)?;
        if let Some(pulse) = options.pulse {
            sim.set_handler_tracker(pulse);
        }
        if options.decisions {
            sim.record_sends();
        }
        let outcome = run_to_end(&mut sim, options.reader);
        let decisions = options
            .decisions
            .then(|| Decisions { operations: sim.issued_operations(), sends: sim.take_sends() });
        let (faults, unapplied) = (clone_faults(sim.pinned_faults()), sim.unapplied_plan_entries());
        let mut history = Vec::new();
        if options.history || outcome.ending != Ending::Passed {
            // Drop the rest of the simulator first to reduce peak memory use.
            let operations = sim.into_history().operations;
            history = operations.iter().map(to_operation_record::<P>).collect();
        }
        Ok(RunOutput { report: Report { outcome, history, faults, unapplied }, decisions })
    }

    forward_to_run_with!();

    fn default_config(&self) -> Value {
        config_value(&P::Config::default())
    }

    fn schema(&self) -> Value {
        crate::config::scenario::schema::schema::<P::Config>().into()
    }

    fn config_keys(&self) -> crate::config::scenario::schema::TableDoc {
        crate::config::scenario::schema::config_key_docs::<P::Config>()
    }
}

/// Validates a plan's configuration and operations, and creates a simulator for it.
fn create_sim<P: Protocol>(plan: &Plan) -> Result<Sim<P>, PlanError> {
    let config = parse_config::<P>(plan)?;
    check_operations(plan, &validate_operation::<P>)?;
    Ok(Sim::new(clone_plan(plan), config))
}

/// Clones a plan. This function is not generic, so the cloning code is not compiled into every
/// protocol crate.
fn clone_plan(plan: &Plan) -> Plan {
    plan.clone()
}

fn config_value(config: &impl Serialize) -> Value {
    let value = serde_json::to_value(config);
    blame_protocol(|| value.expect("a configuration must be serializable as JSON"))
}

/// Checks that every key that the protocol declares as shrinkable exists.
fn check_shrinkable(
    document: &Document,
    subject: &dyn Subject,
    config: &Value,
) -> Result<(), ScenarioError> {
    // Building the schema is slow, so it is only consulted for keys that are not serialised.
    let exists = |key: &str| {
        config.get(key).is_some() || subject.config_keys().keys.iter().any(|doc| doc.name == key)
    };
    let Some(key) = subject.shrinkable_keys().iter().find(|key| !exists(key)) else {
        return Ok(());
    };
    let message = format!("the protocol lists `{key}` in SHRINKABLE, but [config] has no such key");
    Err(document.error(&steps!["scenario", "protocol"], message))
}

fn parse_config<P: Protocol>(plan: &Plan) -> Result<P::Config, PlanError> {
    let config = P::Config::deserialize(&plan.config);
    config.map_err(|error| PlanError(format!("plan.config: {error}")))
}

fn clone_faults(faults: &[Fault]) -> Vec<Fault> {
    faults.to_vec()
}

/// Runs the simulation to completion.
fn run_to_end<P: Protocol>(sim: &mut Sim<P>, reader: Option<&mut dyn Reader>) -> Outcome {
    match reader {
        None => run(sim, &mut NullObserver),
        Some(reader) => run(sim, &mut ReaderObserver(reader)),
    }
}

/// Collects the names that a scenario may refer to.
fn build_protocol_info(
    declared: &ProtocolConstants,
    model: &'static str,
    properties: Vec<PropertyInfo>,
) -> ProtocolInfo {
    let measure = |measure: &Measure| MeasureInfo {
        name: measure.name,
        about: measure.about,
        unit: Some(measure.unit),
        derived: false,
    };
    let derived = declared.derived.iter().copied().map(MeasureInfo::from);
    ProtocolInfo {
        protocol: declared.name,
        kinds: declared.kinds.to_vec(),
        kinds_optional: declared.kinds_optional.to_vec(),
        kinds_free: declared.kinds_free,
        roles: declared.roles.to_vec(),
        properties,
        chances: declared.chances.to_vec(),
        membership: declared.membership,
        marks: declared.marks.to_vec(),
        model: if declared.operations.is_empty() { "" } else { model },
        operations: declared.operations.to_vec(),
        reads: declared.reads.to_vec(),
        measures: declared.measures.iter().map(measure).chain(derived).collect(),
        consistencies: supported_consistency_models(declared),
        isolation: declared.transactions.then_some(declared.isolation),
        final_reads: declared.final_reads,
        readiness: declared.readiness,
        recovery: declared.recovery,
    }
}

/// Returns the JSON schema of a protocol's configuration, if the protocol enforces its ranges.
fn enforced_schema<P: Protocol>() -> Option<Value> {
    P::ENFORCE_RANGES.then(|| schemars::schema_for!(P::Config).to_value())
}

/// Checks the integer ranges in a plan's configuration and in the configuration overrides of its
/// restart faults.
fn check_ranges(plan: &Plan, schema: Option<Value>) -> Result<(), PlanError> {
    let Some(schema) = schema else { return Ok(()) };
    let check = |config: &Value, path: &str| {
        ranges::check_ranges(&schema, config)
            .map_err(|error| PlanError(format!("{path}: {}", error.message)))
    };
    check(&plan.config, "plan.config")?;
    for (index, fault) in plan.faults.iter().enumerate() {
        if let Some(restart) = &fault.restart {
            let config = Value::from_iter(restart.config.clone());
            check(&config, &format!("plan.faults[{index}].restart.config"))?;
        }
    }
    Ok(())
}

/// Converts a configuration error to a scenario error that points at the invalid key. `steps` is
/// the path to the configuration table.
fn locate_config_error(
    document: &Document,
    steps: &[PathSegment],
    checked: Result<(), ConfigError>,
) -> Result<(), ScenarioError> {
    checked.map_err(|error| {
        let keys = error.key.split('.').map(PathSegment::from);
        let steps: Vec<PathSegment> = steps.iter().cloned().chain(keys).collect();
        document.error(&steps, error.message)
    })
}

/// Returns the paths of the scenario's tables that override the configuration on restart.
fn restart_config_paths(scenario: &Scenario) -> Vec<Vec<PathSegment>> {
    let restarts = scenario.faults.iter().enumerate().filter(|(_, fault)| fault.restart.is_some());
    let faults = restarts.map(|(index, _)| steps!["faults", index, "restart", "config"].to_vec());
    let chaos =
        scenario.chaos.restart.iter().map(|_| steps!["chaos", "restart", "config"].to_vec());
    faults.chain(chaos).collect()
}

/// Returns the consistency models that a protocol's histories can be checked against, starting with
/// its default. The list is empty if the protocol has no clients.
fn supported_consistency_models(declared: &ProtocolConstants) -> Vec<Consistency> {
    let own = declared.consistency;
    if declared.operations.is_empty() {
        return Vec::new();
    }
    if own == Consistency::None {
        return vec![own];
    }
    let (values, reads) = (declared.holds_values, !declared.reads.is_empty());
    let others = Consistency::ALL.into_iter().chain([Consistency::None]);
    let others = others.filter(|model| *model != own && model.is_applicable(values, reads));
    std::iter::once(own).chain(others).collect()
}

/// Checks that a JSON value is a valid client operation for the protocol.
fn validate_operation<P: Protocol>(value: &Value) -> Result<(), serde_json::Error> {
    <P::Model as Model>::Operation::deserialize(value).map(drop)
}

fn check_operations(
    plan: &Plan,
    validate_operation: &dyn Fn(&Value) -> Result<(), serde_json::Error>,
) -> Result<(), PlanError> {
    for (client, list) in plan.operations.iter().flatten().enumerate() {
        for (index, planned) in list.iter().enumerate() {
            validate_operation(&planned.operation).map_err(|error| {
                PlanError(format!("plan.operations[{client}][{index}]: {error}"))
            })?;
        }
    }
    Ok(())
}

/// Checks that the clients and messages that a plan refers to can exist.
fn check_names(plan: &Plan, kinds: &[&str]) -> Result<(), PlanError> {
    let roster = Roster::new(&plan.cluster, kinds);
    let (lists, clients) = (plan.operations.as_ref().map_or(0, Vec::len), roster.client_count());
    if lists > clients as usize {
        let available = match clients {
            0 => "there are none".to_string(),
            _ => format!("there are c1..c{clients}"),
        };
        let message = format!("plan.operations: no client is called `c{lists}`; {available}");
        return Err(PlanError(message));
    }
    for (index, entry) in plan.overrides.iter().enumerate() {
        for (key, name) in [("from", &entry.from), ("to", &entry.to)] {
            if roster.find(name).is_none() {
                let message =
                    format!("plan.overrides[{index}].{key}: no node or client is called `{name}`");
                return Err(PlanError(message));
            }
        }
        if entry.nth == 0 {
            return Err(PlanError(format!("plan.overrides[{index}].nth: must be at least 1")));
        }
        let same = |other: &Override| {
            (&other.from, &other.to, &other.kind, other.nth)
                == (&entry.from, &entry.to, &entry.kind, entry.nth)
        };
        if plan.overrides[..index].iter().any(same) {
            let message = format!("plan.overrides[{index}]: {} is named twice", entry.describe());
            return Err(PlanError(message));
        }
    }
    Ok(())
}

/// Converts an operation from the history to its trace record.
fn to_operation_record<P: Protocol>(
    operation: &Operation<<P::Model as Model>::Operation, <P::Model as Model>::Answer>,
) -> OperationRecord {
    let (completed, ended) = match &operation.completion {
        Completion::Ok { at, .. } => (Some(*at), "ok"),
        Completion::Failed { at } => (Some(*at), "failed"),
        Completion::Unknown => (None, "unknown"),
    };
    let result = operation.answer();
    OperationRecord {
        process: operation.process.to_string(),
        operation: operation.operation.to_string(),
        invoked: EventId(operation.invoked),
        completed: completed.map(EventId),
        ended: ended.to_string(),
        answer: result.map(ToString::to_string),
        call: RawJson::serialize_from(&operation.operation),
        told: result.map(RawJson::serialize_from),
        transaction: P::Model::transaction(&operation.operation, result),
    }
}

/// Adapts a [`Reader`] to the [`Observer`] trait.
struct ReaderObserver<'a>(&'a mut dyn Reader);

impl<P: Protocol, D: Decider, H: Host<P>> Observer<P, D, H> for ReaderObserver<'_> {
    fn reads(&self) -> bool {
        true
    }

    fn wants_text(&self) -> bool {
        self.0.wants_text()
    }

    fn event(&mut self, sim: &Sim<P, D, H>, event: &Event) {
        self.0.event(event, sim);
    }
}

impl<P: Protocol, D: Decider, H: Host<P>> RunState for Sim<P, D, H> {
    fn name(&self, id: NodeId) -> String {
        self.roster().name(id)
    }

    fn show(&self, node: NodeId, view: &mut View) -> bool {
        Sim::write_view(self, node, view)
    }

    fn digest(&self) -> Digest {
        Sim::digest(self)
    }

    fn sides(&self, id: NodeId) -> String {
        let index = self.network().participant_index(id);
        self.network().cuts().map(|cut| cut.side_labels(index)).collect()
    }

    fn everybody(&self) -> Vec<NodeId> {
        self.roster().participants().collect()
    }
}
