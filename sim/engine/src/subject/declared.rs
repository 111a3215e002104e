//! What planning and shrinking need to know about the operations that a scenario declares.

use super::RunOptions;
use super::handles::RunHandles;
use crate::config::plan::Plan;
use crate::config::scenario::Document;
use crate::config::scenario::ScenarioError;
use crate::config::scenario::tables::Scenario;
use crate::run::Outcome;
use serde_json::Value;
use std::ops::ControlFlow;

/// Interprets the operations that a protocol's configuration declares, if any.
#[doc(hidden)]
pub trait DeclaredOperations {
    /// Returns the names of the operations, in the order of their statistics.
    fn names(&self, config: &Value) -> Vec<String>;

    /// Returns the names of the operations that read the model's data.
    fn reads(&self, _config: &Value) -> Vec<String> {
        Vec::new()
    }

    /// Randomises the workload settings that `document` omits. Returns their keys and values.
    fn vary(
        &self,
        document: &Document,
        config: &Value,
        seed: u64,
        scenario: &mut Scenario,
    ) -> Vec<(String, String)>;

    /// Returns variants of a listed operation with simpler arguments, the simplest first.
    fn simplify(&self, config: &Value, operation: &Value) -> Vec<Value>;

    /// Derives operations from the API descriptions that `document` names, and tests them in runs
    /// without faults. `_earlier` is the [`Derivation::state`] of an earlier call, or null.
    /// `on_progress` gets the number of steps that have ended, which is 0 before the boot, and that
    /// of all steps so far. If it breaks, the remaining ones are left out.
    fn derive(
        &self,
        document: &Document,
        _: RunOptions<'_>,
        _earlier: &Value,
        _on_progress: &mut dyn FnMut(usize, usize) -> ControlFlow<()>,
    ) -> Result<Derivation, ScenarioError> {
        Err(document.error_at(&["config"], "this protocol has no API descriptions".to_string()))
    }

    /// Calls `run` with every schedule of the requests in an experiment's plan, until it returns
    /// `None`. `field` is the one in which the experiment has failed. `handles` are those of
    /// the runs.
    fn vary_experiment(
        &self,
        _: &Plan,
        _field: Option<&str>,
        _handles: &RunHandles,
        _run: &mut dyn FnMut(Plan) -> Option<Outcome>,
    ) {
    }
}

/// The result of [`DeclaredOperations::derive`].
#[doc(hidden)]
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Derivation {
    /// The default values for keys of `[config]`.
    pub config: Value,
    /// The lines that tell the user which operations work.
    pub report: Vec<String>,
    /// The names of the operations of the descriptions, whether they work or not.
    pub described: Vec<String>,
    /// The operations that write and have never succeeded.
    pub failing_writes: Vec<String>,
    /// The crashes of programs during the trial, as `squall_experiments` serializes them.
    pub crashes: Vec<Value>,
    /// Whether the trial was stopped before it had tried every operation.
    pub was_stopped: bool,
    /// What a later trial reuses or continues, if its programs and settings are the same.
    pub state: Value,
}

/// Returns the name of a declared operation, given its JSON from a plan or a history.
#[doc(hidden)]
#[must_use]
pub fn declared_name(operation: &Value) -> Option<&str> {
    operation["declared"]["name"].as_str()
}
