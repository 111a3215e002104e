//! Checks the parts of a scenario or plan whose types belong to the protocol: its configuration and
//! its operations.

use super::PlanError;
use crate::api::protocol::{ConfigError, Protocol};
use crate::config::plan::{Override, Plan};
use crate::config::scenario::fault::{Fault, KindSpec};
use crate::config::scenario::roster::Roster;
use crate::config::scenario::schema::TableDoc;
use crate::config::scenario::tables::Scenario;
use crate::config::scenario::tree::{PathSegment, steps};
use crate::config::scenario::{Document, ScenarioError, ranges};
use serde::Deserialize;
use serde_json::Value;
use squall_check::{Access, Generate, Model, OperationSource};

/// Checks that the protocol's configuration contains every key that is declared as shrinkable.
pub(super) fn check_shrinkable(
    document: &Document,
    shrinkable: &[&str],
    config_keys: fn() -> TableDoc,
    config: &Value,
) -> Result<(), ScenarioError> {
    // Building the schema is slow, so consult it only for keys that are missing from the serialised
    // configuration.
    let exists = |key: &str| {
        config.get(key).is_some() || config_keys().keys.iter().any(|doc| doc.name == key)
    };
    let Some(key) = shrinkable.iter().find(|key| !exists(key)) else {
        return Ok(());
    };
    let message = format!("the protocol lists `{key}` in SHRINKABLE, but [config] has no such key");
    Err(document.error(&steps!["scenario", "protocol"], message))
}

pub(super) fn parse_config<P: Protocol>(plan: &Plan) -> Result<P::Config, PlanError> {
    let config = P::Config::deserialize(&plan.config);
    config.map_err(|error| PlanError(format!("plan.config: {error}")))
}

/// Rejects connection-related settings. Called for protocols that have no connections.
pub(super) fn check_connectionless(
    document: &Document,
    scenario: &Scenario,
) -> Result<(), ScenarioError> {
    let fault =
        scenario.faults.iter().position(|it| matches!(it.kind().spec(), KindSpec::Connection(_)));
    let (path, key) = if let Some(index) = fault {
        (steps!["faults", index, "connection"].to_vec(), "connection")
    } else if scenario.chaos.spec().connection.is_some() {
        (steps!["chaos", "connection"].to_vec(), "connection")
    } else if scenario.network.idle_timeout().is_some() {
        (steps!["network", "idle_timeout"].to_vec(), "idle_timeout")
    } else {
        return Ok(());
    };
    let protocol = &scenario.scenario.protocol;
    let message = format!("`{key}` needs TCP connections or streams; {protocol} has none");
    Err(document.key_error(&path, message))
}

/// Rejects faults that select a kind of message. Called for programs, whose packets have no kind.
pub(super) fn reject_message_kinds(
    document: &Document,
    faults: &[Fault],
) -> Result<(), ScenarioError> {
    let Some(index) = faults.iter().position(|fault| fault.spec().message.is_some()) else {
        return Ok(());
    };
    let message = "`message` selects a kind of message, but the packets of real programs have none";
    Err(document.key_error(&steps!["faults", index, "message"], message))
}

/// Rejects a `CONSISTENCY` whose checker could not interpret any operation. This tries the model's
/// hooks, because a model may implement them without setting `HOLDS_VALUES` or `ACCUMULATES`.
pub(super) fn check_default_consistency<P: Protocol>(
    document: &Document,
    scenario: &Scenario,
    model: &str,
) -> Result<(), ScenarioError> {
    let level = scenario.checks.consistency.unwrap_or(P::CONSISTENCY);
    let is_supported = |kind| {
        let source = &mut OperationSource { word: &mut || 0, client: 1, index: 1, keys: 1 };
        let operation = P::Model::generate(kind, source);
        let values = P::Model::access(&operation, None) != Access::Opaque;
        level.is_applicable(values, values || P::Model::growth(&operation, None).is_some())
    };
    let is_exempt = P::Model::HOLDS_VALUES || scenario.cluster.clients == 0;
    if level.is_applicable(is_exempt, is_exempt) || (0..P::Model::KINDS.len()).any(is_supported) {
        return Ok(());
    }
    let message = format!("the model `{model}` does not support `{}`", level.name());
    Err(document.error(&steps!["checks"], message + "; change it or `Protocol::CONSISTENCY`"))
}

/// Returns the JSON schema of a protocol's configuration, if the protocol enforces its ranges.
pub(super) fn enforced_schema<P: Protocol>() -> Option<Value> {
    P::ENFORCE_RANGES.then(|| schemars::schema_for!(P::Config).to_value())
}

/// Checks the integer ranges in a plan's configuration and in the configuration overrides of its
/// restart faults.
pub(super) fn check_ranges(plan: &Plan, schema: Option<Value>) -> Result<(), PlanError> {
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
pub(super) fn locate_config_error(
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
pub(super) fn restart_config_paths(scenario: &Scenario) -> Vec<Vec<PathSegment>> {
    let restarts = scenario.faults.iter().enumerate().filter(|(_, fault)| fault.restart.is_some());
    let faults = restarts.map(|(index, _)| steps!["faults", index, "restart", "config"].to_vec());
    let chaos =
        scenario.chaos.restart.iter().map(|_| steps!["chaos", "restart", "config"].to_vec());
    faults.chain(chaos).collect()
}

/// Checks that a JSON value is a valid client operation for the protocol.
pub(super) fn validate_operation<P: Protocol>(value: &Value) -> Result<(), serde_json::Error> {
    <P::Model as Model>::Operation::deserialize(value).map(drop)
}

pub(super) fn check_operations(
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
pub(super) fn check_names(plan: &Plan, kinds: &[&str]) -> Result<(), PlanError> {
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
