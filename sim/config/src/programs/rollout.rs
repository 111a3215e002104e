//! The settings of rollouts. `config.rollout` is shorthand for a `restart` fault with `rollout`.

use super::{Config, Program, is_default};
use crate::toml::{format_key, format_value};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use squall_engine::scenario::fault::Fault;
use squall_engine::scenario::{Document, Roster, ScenarioError};
use squall_engine::units::Span;

/// The phases by which requests are counted, in order.
pub const PHASES: [&str; 4] = ["jobs", "rollout", "rollback", "afterwards"];
const OVERRIDE_PREFIX: &str = "config.rollout+=";

/// How a rollout replaces the nodes of a kind, as in Compose's `deploy.update_config`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct UpdateConfig {
    /// How many nodes are replaced at once, or 0 for all. Default: 1.
    #[serde(skip_serializing_if = "is_default")]
    pub parallelism: Option<u32>,
    /// The pause after each batch. Default: 0s.
    #[serde(skip_serializing_if = "is_default")]
    pub delay: Span,
    /// Whether new replicas start after or before old ones stop.
    #[serde(skip_serializing_if = "is_default")]
    pub order: UpdateOrder,
}

/// The value of `update_config.order`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum UpdateOrder {
    /// The service runs with fewer replicas during a batch.
    #[default]
    StopFirst,
    /// Additional replicas, of the kind `KIND-surge`, serve during all batches.
    StartFirst,
}

impl UpdateConfig {
    pub fn batch_size(self, replicas: usize) -> usize {
        match self.parallelism.unwrap_or(1) {
            0 => replicas,
            count => replicas.min(count as usize),
        }
    }
}

/// Returns true for a rollout. The fault need not have been validated.
pub fn is_rollout(fault: &Fault) -> bool {
    fault.restart.is_some() && fault.spec().rollout.is_some()
}

/// Returns the `--set` for which a `--rollout` stands.
pub fn to_override(entry: &str) -> String {
    format!("{OVERRIDE_PREFIX}{}", json!(entry))
}

/// Returns the entries of `config.rollout` that `sets` add.
pub(crate) fn list_entries(sets: &[String]) -> Vec<String> {
    let entries = sets.iter().filter_map(|it| it.strip_prefix(OVERRIDE_PREFIX));
    entries.map(|it| it.trim_matches('"').to_string()).collect()
}

/// Splits an entry of `config.rollout` into the service and the rest.
pub(crate) fn split_entry(entry: &str) -> (&str, &str) {
    entry.split_at(entry.find(['.', '=', ':']).unwrap_or(entry.len()))
}

/// Turns `config.rollout` into a fault, and adds the nodes that rollouts start first. Returns
/// `None` if nothing is left to add.
pub fn expand(document: &Document) -> Result<Option<Document>, ScenarioError> {
    let (Ok(config), Ok(scenario)) = (Config::of_document(document), document.scenario()) else {
        return Ok(None);
    };
    let mut sets = to_fault(&config).map_err(|it| document.error_at(&["config", "rollout"], it))?;
    let rollouts = Vec::from_iter(scenario.faults.iter().filter(|it| is_rollout(it)));
    let roster = Roster::new(&scenario.cluster, &[]);
    for (kind, program) in &config.programs {
        let replicas = roster.members_of(kind).map_or(0, Iterator::count);
        if !config.rollout.is_empty()
            || rollouts.is_empty()
            || program.update_config.order != UpdateOrder::StartFirst
            || config.surge_kind(kind).is_some()
        {
            continue;
        }
        let surge = format!("{kind}-surge");
        if program.address.is_some()
            || program.sidecar_of.is_some()
            || replicas == 0
            || config.programs.contains_key(&surge)
        {
            let message = format!(
                "`start-first` needs a kind in `cluster.nodes` without `address` or `sidecar_of`, and no other kind may be named `{surge}`"
            );
            return Err(document.error_at(&["config", "programs", kind, "update_config"], message));
        }
        sets.push(format!("cluster.nodes.{surge}={}", program.update_config.batch_size(replicas)));
        sets.push(format!("config.programs.{surge}={}", format_value(&to_surge(kind, program))));
        sets.extend(config.target_kind().map(|it| format!("config.asks={}", json!(it))));
        for fault in &rollouts {
            let changes =
                fault.restart.as_ref().and_then(|it| it.config.get("programs")?.get(kind));
            let key = format!("faults.{}.restart.config.programs.{surge}", format_key(&fault.name));
            sets.extend(changes.map(|it| format!("{key}={}", format_value(it))));
        }
    }
    let mut expanded = document.clone();
    sets.iter().try_for_each(|set| expanded.set(set))?;
    Ok((!sets.is_empty()).then_some(expanded))
}

/// Returns the assignments that replace `config.rollout` with a fault.
fn to_fault(config: &Config) -> Result<Vec<String>, String> {
    let (mut kinds, mut sets) = (Vec::new(), Vec::new());
    for (service, change) in config.rollout.iter().map(|it| split_entry(it)) {
        let alias =
            || config.programs.iter().find(|it| it.1.aliases.iter().any(|it| it == service));
        let Some((kind, program)) = config.programs.get_key_value(service).or_else(alias) else {
            let known = Vec::from_iter(config.programs.keys().map(String::as_str)).join(", ");
            return Err(format!("there is no service `{service}`; the services are {known}"));
        };
        let path = format!("faults.rollout.restart.config.programs.{kind}");
        match change.split_once('=') {
            Some(("", _)) if !program.has_image() => {
                return Err(format!(
                    "`{service}` has no image; change another key, as in `{service}.command=[…]`"
                ));
            }
            Some(("", image)) => sets.push(format!("{path}.image={}", json!(image))),
            Some((key, value)) if key.starts_with(".environment.") => {
                sets.push(format!("{path}{key}={}", json!(value)))
            }
            Some(_) => sets.push(format!("{path}{change}")),
            None if change.is_empty() => {}
            None => return Err("expected SERVICE, SERVICE=IMAGE or SERVICE.KEY=VALUE".to_string()),
        }
        kinds.extend((!kinds.contains(&kind)).then_some(kind));
    }
    if !kinds.is_empty() {
        let fault = json!({
            "name": "rollout",
            "at": "1s..3s",
            "nodes": kinds,
            "restart": { "down": "100ms..1s" },
            "rollout": { "back": "50%" },
        });
        sets.insert(0, format!("faults+={}", format_value(&fault)));
        sets.push("config.rollout=[]".to_string());
    }
    Ok(sets)
}

fn to_surge(kind: &str, program: &Program) -> Value {
    let mut surge = Program { surge_of: Some(kind.to_string()), ..program.clone() };
    (surge.ports, surge.published, surge.update_config) = Default::default();
    surge.aliases.retain(|it| !it.contains("{index}"));
    surge.aliases.push(kind.to_string());
    json!(surge)
}

impl Config {
    /// Returns the kind of the additional replicas of `kind`.
    pub fn surge_kind(&self, kind: &str) -> Option<&str> {
        self.programs.iter().find(|it| it.1.surge_of.as_deref() == Some(kind)).map(|it| &**it.0)
    }
}
