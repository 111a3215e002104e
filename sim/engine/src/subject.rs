//! A protocol without its type: what a command line needs to plan, run and describe any of them.

use crate::decider::Decider;
use crate::digest::Digest;
use crate::event::Event;
use crate::host::Host;
use crate::ids::{EventId, NodeId};
use crate::misuse::blame_protocol;
use crate::monitor::Properties;
pub use crate::plan::Planner;
use crate::plan::{Override, Plan, PlannedOperation};
use crate::protocol::{ConfigError, Declared, Measure, Protocol};
use crate::pulse::Pulse;
use crate::run::{Ending, Observer, Outcome, Unwatched, run};
use crate::scenario::facts::{Facts, MeasureFact, PropertyFact};
use crate::scenario::fault::Fault;
use crate::scenario::roster::Roster;
use crate::scenario::tables::{Consistency, Scenario};
use crate::scenario::tree::{Step, steps};
use crate::scenario::{Document, ScenarioError, ranges};
use crate::sim::{Sent, Sim};
use crate::trace::{Plain, Reader, Recorded, Scene};
use crate::view::View;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use squall_check::{Completion, Model, Operation, model_name};
use std::fmt::Display;
use std::marker::PhantomData;
use std::rc::Rc;

/// A run's outcome with the history of its clients as text.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Report {
    /// What came of the run.
    pub outcome: Outcome,
    /// What the clients asked and were told.
    pub history: Vec<Recorded>,
    /// The faults that struck, as they did, for [`Plan::pinned`].
    pub faults: Vec<Fault>,
    /// What the plan says and the run had no use for, in a sentence each.
    pub unapplied: Vec<String>,
}

/// What a run decided as it went, for a plan that says it beforehand.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Decisions {
    /// The operations of each client that were issued.
    pub operations: Vec<Vec<PlannedOperation>>,
    /// Every message, and what became of it.
    pub sends: Vec<Sent>,
}

/// What to observe and record in a run. No option changes the run or its outcome.
#[non_exhaustive]
pub struct RunOptions<'a> {
    /// Sees every event.
    pub reader: Option<&'a mut dyn Reader>,
    /// Is notified of every handler, so that a watchdog can name one that never returns.
    pub pulse: Option<Rc<dyn Pulse>>,
    /// Whether the report of a run that passes has the history. That of any other run always does.
    pub history: bool,
    /// Whether to record the run's [`Decisions`].
    pub decisions: bool,
}

impl Default for RunOptions<'_> {
    /// The history, and nothing else.
    fn default() -> Self {
        RunOptions { reader: None, pulse: None, history: true, decisions: false }
    }
}

impl RunOptions<'_> {
    /// Sets the reader.
    #[must_use]
    pub fn with_reader<'a>(self, reader: Option<&'a mut (dyn Reader + '_)>) -> RunOptions<'a> {
        let reader = reader.map(|reader| reader as &mut dyn Reader);
        RunOptions { reader, pulse: self.pulse, history: self.history, decisions: self.decisions }
    }

    /// Sets the pulse.
    #[must_use]
    pub fn with_pulse(self, pulse: Option<Rc<dyn Pulse>>) -> Self {
        RunOptions { pulse, ..self }
    }

    /// Leaves out the history of a run that passes.
    #[must_use]
    pub fn without_history(self) -> Self {
        RunOptions { history: false, ..self }
    }

    /// Records the run's [`Decisions`].
    #[must_use]
    pub fn with_decisions(self) -> Self {
        RunOptions { decisions: true, ..self }
    }
}

/// The result of [`Subject::run_with`].
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RunOutput {
    /// The outcome and the history.
    pub report: Report,
    /// Present if [`RunOptions::decisions`] was set.
    pub decisions: Option<Decisions>,
}

impl RunOutput {
    /// A report, with the decisions if they were recorded.
    #[must_use]
    pub fn new(report: Report, decisions: Option<Decisions>) -> RunOutput {
        RunOutput { report, decisions }
    }
}

/// Implements the hidden, required methods of [`Subject`] by calling [`Subject::run_with`], which
/// the implementation must then override.
#[doc(hidden)]
#[macro_export]
macro_rules! forward_to_run_with {
    () => {
        fn run_told(
            &self,
            plan: &$crate::plan::Plan,
            reader: Option<&mut dyn $crate::trace::Reader>,
            pulse: Option<::std::rc::Rc<dyn $crate::pulse::Pulse>>,
        ) -> Result<$crate::subject::Report, $crate::subject::PlanError> {
            let options = $crate::subject::RunOptions::default().with_reader(reader);
            Ok(self.run_with(plan, options.with_pulse(pulse))?.report)
        }

        fn judge(
            &self,
            plan: &$crate::plan::Plan,
            pulse: Option<::std::rc::Rc<dyn $crate::pulse::Pulse>>,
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

/// A protocol, whatever its type.
pub trait Subject: Send + Sync {
    /// What it is about, in one sentence.
    fn about(&self) -> &'static str;

    /// What the model has and what it leaves out, in paragraphs; empty if it does not say.
    fn page(&self) -> &'static str;

    /// The names that a scenario may use.
    fn facts(&self) -> Facts;

    /// The scenario and configuration that a document says, checked.
    ///
    /// # Errors
    /// The document says something that is not known, not possible or not allowed.
    fn typed(&self, document: &Document) -> Result<(Scenario, Value), ScenarioError>;

    /// Checks a plan that somebody wrote: what it says, as what a scenario says, and that its
    /// configuration and operations are of this protocol. `name` is what errors call it.
    ///
    /// # Errors
    /// The first thing that is wrong.
    fn check(&self, name: &str, plan: &Plan) -> Result<(), ScenarioError>;

    /// [`Subject::check`], and the protocol's own rules for a scenario, such as
    /// [`Protocol::check_config`]. Shrinking keeps to them, but a stored repro need not.
    ///
    /// # Errors
    /// The first thing that is wrong.
    fn check_as_scenario(&self, name: &str, plan: &Plan) -> Result<(), ScenarioError> {
        self.check(name, plan)
    }

    /// The keys of `[config]` that shrinking may change: see [`Protocol::SHRINKABLE`].
    fn shrinkable_keys(&self) -> &'static [&'static str] {
        &[]
    }

    /// Runs a plan.
    ///
    /// # Errors
    /// The plan's configuration or operations are not of this protocol. Nothing was run.
    fn run_with(&self, plan: &Plan, options: RunOptions<'_>) -> Result<RunOutput, PlanError> {
        // For implementations that have only the hidden methods.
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

    /// [`Subject::run_with`] with a reader.
    #[doc(hidden)]
    fn run(&self, plan: &Plan, reader: Option<&mut dyn Reader>) -> Result<Report, PlanError> {
        self.run_told(plan, reader, None)
    }

    /// [`Subject::run_with`] with a reader and a pulse.
    #[doc(hidden)]
    fn run_told(
        &self,
        plan: &Plan,
        reader: Option<&mut dyn Reader>,
        pulse: Option<Rc<dyn Pulse>>,
    ) -> Result<Report, PlanError>;

    /// [`Subject::run_with`] with a pulse and without the history.
    #[doc(hidden)]
    fn judge(&self, plan: &Plan, pulse: Option<Rc<dyn Pulse>>) -> Result<Report, PlanError> {
        self.run_told(plan, None, pulse)
    }

    /// [`Subject::run_with`] with a reader and the decisions.
    #[doc(hidden)]
    fn record(
        &self,
        plan: &Plan,
        reader: Option<&mut dyn Reader>,
    ) -> Result<(Report, Decisions), PlanError>;

    /// Whether a run starts real programs. Such a run takes seconds and may write files, so squall
    /// repeats it only when the user asks for that.
    fn starts_programs(&self) -> bool {
        false
    }

    /// The configuration of a scenario that says nothing of it.
    fn default_config(&self) -> Value;

    /// The JSON schema of a scenario for this protocol.
    fn schema(&self) -> Value;

    /// The keys of `[config]`, with what they mean.
    fn config_keys(&self) -> crate::scenario::schema::TableDoc;

    /// What a run of so many events costs, in events of a protocol that runs within this process:
    /// whoever tries many runs counts by that.
    fn cost(&self, events: u64) -> u64 {
        events
    }

    /// What a look at this machine finds that runs depend on; nothing for most protocols.
    fn findings(&self) -> Vec<Finding> {
        Vec::new()
    }
}

/// Something that runs depend on, and what to do if it is not there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// What was found, in words.
    pub what: String,
    /// What gives what is missing; `None` if nothing is.
    pub remedy: Option<String>,
}

impl Finding {
    /// Something is there.
    #[must_use]
    pub fn good(what: &str) -> Finding {
        Finding { what: what.to_string(), remedy: None }
    }

    /// Something is missing, and this gives it.
    #[must_use]
    pub fn lacks(what: &str, remedy: &str) -> Finding {
        Finding { what: what.to_string(), remedy: Some(remedy.to_string()) }
    }
}

/// A plan does not fit its protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlanError(pub String);

impl Display for PlanError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for PlanError {}

/// The protocol `P` as a subject.
#[derive(Debug)]
pub struct Of<P>(PhantomData<fn() -> P>);

impl<P: Protocol> Of<P> {
    /// The protocol as a subject.
    #[must_use]
    pub const fn new() -> Of<P> {
        Of(PhantomData)
    }
}

impl<P: Protocol> Default for Of<P> {
    fn default() -> Self {
        Of::new()
    }
}

impl<P: Protocol> Subject for Of<P> {
    fn about(&self) -> &'static str {
        P::ABOUT
    }

    fn page(&self) -> &'static str {
        P::PAGE
    }

    fn facts(&self) -> Facts {
        let properties: Properties<P> = P::properties(&P::Config::default());
        let properties = properties.list.into_iter().map(|property| property.fact).collect();
        facts(&Declared::of::<P>(), model_name::<P::Model>(), properties)
    }

    fn typed(&self, document: &Document) -> Result<(Scenario, Value), ScenarioError> {
        let scenario = document.scenario()?;
        let config: P::Config = document.config()?;
        crate::scenario::validate(document, &scenario, &self.facts())?;
        let roster = Roster::new(&scenario.cluster, P::KINDS);
        let schema = enforced_schema::<P>();
        let check = |config: &P::Config, steps: &[Step]| {
            if let Some(schema) = &schema {
                let value = config_value(config);
                ranges::check(schema, &value).map_err(|error| {
                    document.error(&[steps, &error.steps].concat(), error.message)
                })?;
            }
            let checked = P::check_config(config).and_then(|()| P::check_cluster(config, &roster));
            check_config(document, steps, checked)
        };
        check(&config, &["config".into()])?;
        for steps in overrides(&scenario) {
            check(&document.config_with(&steps)?, &steps)?;
        }
        let config = config_value(&config);
        check_shrinkable(document, self, &config)?;
        Ok((scenario, config))
    }

    fn check(&self, name: &str, plan: &Plan) -> Result<(), ScenarioError> {
        crate::scenario::validate_plan(name, plan, &self.facts())?;
        let fits = config_of::<P>(plan).and_then(|_| check_operations(plan, &is_operation::<P>));
        let fits = fits.and_then(|()| check_names(plan, P::KINDS));
        // `check_cluster` is left out: a stored repro may be shrunk to a cluster that it refuses.
        let fits = fits.and_then(|()| check_ranges(plan, enforced_schema::<P>()));
        fits.map_err(|PlanError(message)| ScenarioError {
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
        let config = config_of::<P>(plan).map_err(|error| document.error(&steps, error.0))?;
        let checked = P::check_config(&config).and_then(|()| P::check_cluster(&config, &roster));
        check_config(&document, &steps, checked)
    }

    fn shrinkable_keys(&self) -> &'static [&'static str] {
        P::SHRINKABLE
    }

    fn run_with(&self, plan: &Plan, options: RunOptions<'_>) -> Result<RunOutput, PlanError> {
        let mut sim = begun::<P>(plan)?;
        if let Some(pulse) = options.pulse {
            sim.tell(pulse);
        }
        if options.decisions {
            sim.record_sends();
        }
        let outcome = finished(&mut sim, options.reader);
        let decisions = options
            .decisions
            .then(|| Decisions { operations: sim.issued_operations(), sends: sim.take_sends() });
        let (faults, unapplied) = (listed(sim.pinned_faults()), sim.unapplied());
        let mut history = Vec::new();
        if options.history || outcome.ending != Ending::Passed {
            // Frees the rest of the run first, which lowers the peak memory.
            let operations = sim.into_history().operations;
            history = operations.iter().map(recorded::<P>).collect();
        }
        Ok(RunOutput { report: Report { outcome, history, faults, unapplied }, decisions })
    }

    forward_to_run_with!();

    fn default_config(&self) -> Value {
        config_value(&P::Config::default())
    }

    fn schema(&self) -> Value {
        crate::scenario::schema::schema::<P::Config>().into()
    }

    fn config_keys(&self) -> crate::scenario::schema::TableDoc {
        crate::scenario::schema::config_keys::<P::Config>()
    }
}

/// A run of a plan at its beginning.
fn begun<P: Protocol>(plan: &Plan) -> Result<Sim<P>, PlanError> {
    let config = config_of::<P>(plan)?;
    check_operations(plan, &is_operation::<P>)?;
    Ok(Sim::new(copied(plan), config))
}

/// The same plan: copied here, it is not in each protocol's crate.
fn copied(plan: &Plan) -> Plan {
    plan.clone()
}

fn config_value(config: &impl Serialize) -> Value {
    let value = serde_json::to_value(config);
    blame_protocol(|| value.expect("a configuration is plain data"))
}

/// That the keys which a protocol declares shrinkable exist.
fn check_shrinkable(
    document: &Document,
    subject: &dyn Subject,
    config: &Value,
) -> Result<(), ScenarioError> {
    // The schema takes long to make, and is needed only for a key that is not serialised.
    let exists = |key: &str| {
        config.get(key).is_some() || subject.config_keys().keys.iter().any(|doc| doc.name == key)
    };
    let Some(key) = subject.shrinkable_keys().iter().find(|key| !exists(key)) else {
        return Ok(());
    };
    let message = format!("the protocol lists `{key}` in SHRINKABLE, but [config] has no such key");
    Err(document.error(&steps!["scenario", "protocol"], message))
}

fn config_of<P: Protocol>(plan: &Plan) -> Result<P::Config, PlanError> {
    let config = P::Config::deserialize(&plan.config);
    config.map_err(|error| PlanError(format!("plan.config: {error}")))
}

fn listed(faults: &[Fault]) -> Vec<Fault> {
    faults.to_vec()
}

/// Runs to the end.
fn finished<P: Protocol>(sim: &mut Sim<P>, reader: Option<&mut dyn Reader>) -> Outcome {
    match reader {
        None => run(sim, &mut Unwatched),
        Some(reader) => run(sim, &mut Reading(reader)),
    }
}

/// The names that a scenario may use.
fn facts(declared: &Declared, model: &'static str, properties: Vec<PropertyFact>) -> Facts {
    let measure = |measure: &Measure| MeasureFact {
        name: measure.name,
        about: measure.about,
        unit: Some(measure.unit),
        derived: false,
    };
    let derived = declared.derived.iter().copied().map(MeasureFact::from);
    Facts {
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
        consistencies: consistencies(declared),
        isolation: declared.transactions.then_some(declared.isolation),
        final_reads: declared.final_reads,
        readiness: declared.readiness,
        recovery: declared.recovery,
    }
}

/// The JSON schema of a protocol's configuration, if its ranges are enforced.
fn enforced_schema<P: Protocol>() -> Option<Value> {
    P::ENFORCE_RANGES.then(|| schemars::schema_for!(P::Config).to_value())
}

/// Checks the integers of a plan's configuration, and of those that its restarts bring.
fn check_ranges(plan: &Plan, schema: Option<Value>) -> Result<(), PlanError> {
    let Some(schema) = schema else { return Ok(()) };
    let check = |config: &Value, path: &str| {
        ranges::check(&schema, config)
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

/// Points to the key of a configuration that makes no sense; `steps` lead to its table.
fn check_config(
    document: &Document,
    steps: &[Step],
    checked: Result<(), ConfigError>,
) -> Result<(), ScenarioError> {
    checked.map_err(|error| {
        let keys = error.key.split('.').map(Step::from);
        let steps: Vec<Step> = steps.iter().cloned().chain(keys).collect();
        document.error(&steps, error.message)
    })
}

/// Where a scenario says with which configuration nodes restart.
fn overrides(scenario: &Scenario) -> Vec<Vec<Step>> {
    let restarts = scenario.faults.iter().enumerate().filter(|(_, fault)| fault.restart.is_some());
    let faults = restarts.map(|(index, _)| steps!["faults", index, "restart", "config"].to_vec());
    let chaos =
        scenario.chaos.restart.iter().map(|_| steps!["chaos", "restart", "config"].to_vec());
    faults.chain(chaos).collect()
}

/// What a protocol's histories can be judged by, its own first; nothing if it has no clients.
fn consistencies(declared: &Declared) -> Vec<Consistency> {
    let own = declared.consistency;
    if declared.operations.is_empty() {
        return Vec::new();
    }
    if own == Consistency::None {
        return vec![own];
    }
    let (values, reads) = (declared.holds_values, !declared.reads.is_empty());
    let others = Consistency::ALL.into_iter().chain([Consistency::None]);
    let others = others.filter(|one| *one != own && one.fits(values, reads));
    std::iter::once(own).chain(others).collect()
}

/// Whether a value is an operation of a protocol's clients.
fn is_operation<P: Protocol>(value: &Value) -> Result<(), serde_json::Error> {
    <P::Model as Model>::Operation::deserialize(value).map(drop)
}

fn check_operations(
    plan: &Plan,
    is_operation: &dyn Fn(&Value) -> Result<(), serde_json::Error>,
) -> Result<(), PlanError> {
    for (client, list) in plan.operations.iter().flatten().enumerate() {
        for (index, planned) in list.iter().enumerate() {
            is_operation(&planned.operation).map_err(|error| {
                PlanError(format!("plan.operations[{client}][{index}]: {error}"))
            })?;
        }
    }
    Ok(())
}

/// That the clients and messages that a plan names may exist.
fn check_names(plan: &Plan, kinds: &[&str]) -> Result<(), PlanError> {
    let roster = Roster::new(&plan.cluster, kinds);
    let (lists, clients) = (plan.operations.as_ref().map_or(0, Vec::len), roster.client_count());
    if lists > clients as usize {
        let there = match clients {
            0 => "there are none".to_string(),
            _ => format!("there are c1..c{clients}"),
        };
        let message = format!("plan.operations: no client is called `c{lists}`; {there}");
        return Err(PlanError(message));
    }
    for (index, one) in plan.overrides.iter().enumerate() {
        for (key, name) in [("from", &one.from), ("to", &one.to)] {
            if roster.find(name).is_none() {
                let message = format!("plan.overrides[{index}].{key}: nobody is called `{name}`");
                return Err(PlanError(message));
            }
        }
        if one.nth == 0 {
            return Err(PlanError(format!("plan.overrides[{index}].nth: must be at least 1")));
        }
        let same = |other: &Override| {
            (&other.from, &other.to, &other.kind, other.nth)
                == (&one.from, &one.to, &one.kind, one.nth)
        };
        if plan.overrides[..index].iter().any(same) {
            let message = format!("plan.overrides[{index}]: {} is named twice", one.describe());
            return Err(PlanError(message));
        }
    }
    Ok(())
}

/// An operation of a history as a trace has it.
fn recorded<P: Protocol>(
    operation: &Operation<<P::Model as Model>::Operation, <P::Model as Model>::Answer>,
) -> Recorded {
    let (completed, ended) = match &operation.completion {
        Completion::Ok { at, .. } => (Some(*at), "ok"),
        Completion::Failed { at } => (Some(*at), "failed"),
        Completion::Unknown => (None, "unknown"),
    };
    let answer = operation.answer();
    Recorded {
        process: operation.process.to_string(),
        operation: operation.operation.to_string(),
        invoked: EventId(operation.invoked),
        completed: completed.map(EventId),
        ended: ended.to_string(),
        answer: answer.map(ToString::to_string),
        call: Plain::of(&operation.operation),
        told: answer.map(Plain::of),
        transaction: P::Model::transaction(&operation.operation, answer),
    }
}

/// Lets a reader observe.
struct Reading<'a>(&'a mut dyn Reader);

impl<P: Protocol, D: Decider, H: Host<P>> Observer<P, D, H> for Reading<'_> {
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

impl<P: Protocol, D: Decider, H: Host<P>> Scene for Sim<P, D, H> {
    fn name(&self, id: NodeId) -> String {
        self.roster().name(id)
    }

    fn show(&self, node: NodeId, view: &mut View) -> bool {
        Sim::show(self, node, view)
    }

    fn digest(&self) -> Digest {
        Sim::digest(self)
    }

    fn sides(&self, id: NodeId) -> String {
        let place = self.network().place(id);
        self.network().cuts().map(|cut| cut.letters(place)).collect()
    }

    fn everybody(&self) -> Vec<NodeId> {
        self.roster().everybody().collect()
    }
}
