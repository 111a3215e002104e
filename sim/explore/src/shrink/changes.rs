//! The settings in which a shrunk plan differs from its input.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use squall_engine::plan::Plan;
use std::collections::BTreeSet;
use std::fmt;

/// A setting that shrinking changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct SettingChange {
    /// The key as `--set` takes it, such as `config.snapshot_every`.
    pub key: String,
    /// The value in the input; null if it was not set.
    pub before: Value,
    /// The value in the shrunk plan; null if it is not set.
    pub after: Value,
}

impl fmt::Display for SettingChange {
    /// `scenario.calm 2s -> 0s`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = |value: &Value| match value {
            Value::Null => "unset".to_string(),
            Value::String(text) => text.clone(),
            other => other.to_string(),
        };
        write!(f, "{} {} -> {}", self.key, text(&self.before), text(&self.after))
    }
}

/// Every setting that differs, sorted by key.
pub(super) fn between(before: &Plan, after: &Plan) -> Vec<SettingChange> {
    let mut changes = Vec::new();
    compare("", &settings(before), &settings(after), &mut changes);
    changes
}

/// All of a plan but its seeds and its lists of faults, operations and messages. Phases are left
/// out too: they only follow the length of the run.
fn settings(plan: &Plan) -> Value {
    let mut workload = plan.workload.clone();
    workload.phases.clear();
    json!({
        "budget": plan.budget,
        "checks": plan.checks,
        "clocks": plan.clocks,
        "cluster": plan.cluster,
        "config": plan.config,
        "disk": plan.disk,
        "limits": plan.limits,
        "measures": plan.measures,
        "network": plan.network,
        "scenario": plan.scenario,
        "workload": workload,
    })
}

fn compare(key: &str, before: &Value, after: &Value, changes: &mut Vec<SettingChange>) {
    if let (Value::Object(old), Value::Object(new)) = (before, after) {
        let names: BTreeSet<&String> = old.keys().chain(new.keys()).collect();
        for name in names {
            let inner = if key.is_empty() { name.clone() } else { format!("{key}.{name}") };
            compare(&inner, &before[name], &after[name], changes);
        }
    } else if before != after {
        let (before, after) = (before.clone(), after.clone());
        changes.push(SettingChange { key: key.to_string(), before, after });
    }
}
