//! Lists the settings that differ between a shrunk plan and the original plan.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use squall_engine::plan::Plan;
use squall_engine::sorted::VecSet;
use squall_engine::subject::{PlanKey, ProgramPlan};
use std::fmt;

/// A setting that shrinking changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct SettingChange {
    /// The setting's key in `--set` syntax, such as `config.snapshot_every`.
    pub key: String,
    /// The value in the original plan, or null if it was not set.
    pub before: Value,
    /// The value in the shrunk plan, or null if it is not set.
    pub after: Value,
}

impl fmt::Display for SettingChange {
    /// Formats the change like `scenario.calm 2s -> 0s`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} -> {}", self.key, format_value(&self.before), format_value(&self.after))
    }
}

fn format_value(value: &Value) -> String {
    match value {
        Value::Null => "unset".to_string(),
        Value::String(text) => text.clone(),
        Value::Object(table) => {
            let pairs = table.iter().map(|(key, value)| format!("{key} {}", format_value(value)));
            pairs.collect::<Vec<_>>().join(" ")
        }
        other => other.to_string(),
    }
}

/// Returns every setting that differs between the two plans, sorted by key.
#[must_use]
pub fn diff_settings(before: &Plan, after: &Plan) -> Vec<SettingChange> {
    let mut changes = Vec::new();
    collect_changes("", &settings_as_json(before), &settings_as_json(after), &mut changes);
    changes
}

/// Returns the plan's settings as JSON, without its seeds, faults, operations, test commands,
/// checksums and message overrides. Workload phases and the original duration are also omitted,
/// because they change only with the run's duration.
fn settings_as_json(plan: &Plan) -> Value {
    let mut plan = plan.clone();
    plan.workload.phases.clear();
    ProgramPlan(&mut plan).remove(&[
        PlanKey::OriginalDuration,
        PlanKey::TestCommands,
        PlanKey::Checksums,
        PlanKey::ComparesRecovery,
        PlanKey::ContinuesAfterAssertions,
    ]);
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
        "workload": plan.workload,
    })
}

fn collect_changes(key: &str, before: &Value, after: &Value, changes: &mut Vec<SettingChange>) {
    // Two tables with no key in common are alternative forms of one setting, such as a uniform and
    // a constant latency, and are reported as a single change.
    if let (Value::Object(old), Value::Object(new)) = (before, after)
        && (old.is_empty() || new.is_empty() || old.keys().any(|name| new.contains_key(name)))
    {
        let names: VecSet<&String> = old.keys().chain(new.keys()).collect();
        for name in names {
            let inner = if key.is_empty() { name.clone() } else { format!("{key}.{name}") };
            collect_changes(&inner, &before[name], &after[name], changes);
        }
    } else if before != after {
        let (before, after) = (before.clone(), after.clone());
        changes.push(SettingChange { key: key.to_string(), before, after });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn diff_lists_each_changed_setting_once() {
        let before = json!({
            "config": { "same": 1, "size": 8 },
            "measures": { "goodput": { "min": "5/s" } },
            "network": { "latency": { "uniform": "1ms..5ms" } },
        });
        let after = json!({
            "config": { "same": 1, "size": 2 },
            "measures": {},
            "network": { "latency": { "constant": "3ms" } },
        });
        let mut changes = Vec::new();
        collect_changes("", &before, &after, &mut changes);
        let want = [
            "config.size 8 -> 2",
            "measures.goodput min 5/s -> unset",
            "network.latency uniform 1ms..5ms -> constant 3ms",
        ];
        assert_eq!(changes.iter().map(ToString::to_string).collect::<Vec<_>>(), want);
    }
}
