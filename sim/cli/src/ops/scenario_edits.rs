//! Updates a repro with a fix that was later made in the repro's scenario or Compose file.

use crate::catalogue::Catalogue;
use crate::host::console::Console;
use crate::ops::{inputs, repro_file};
use serde_json::Value;
use squall_engine::plan::Plan;
use squall_engine::subject::Subject;
use squall_explore::repro::{Origin, StoredRepro};
use squall_explore::shrink::diff_settings;
use std::path::Path;

/// Copies changed program settings from the scenario file into the repro, and adds a note. If the
/// test (faults, load or checks) has changed too, only adds a note, because the stored failure rate
/// would not apply.
pub(crate) fn apply(
    catalogue: &Catalogue,
    subject: &dyn Subject,
    repro: &mut StoredRepro,
    console: &mut Console<'_>,
) {
    let file = repro.origin.scenario.clone();
    if !inputs::is_file_path(&file) || !Path::new(&file).is_file() {
        return;
    }
    let loaded = inputs::load_scenarios(catalogue, &file, console).unwrap_or_default();
    let text = loaded.first().map_or("", |scenario| scenario.document.text());
    if text == repro.origin.text {
        return;
    }
    let edited = Origin { text: text.to_string(), ..repro.origin.clone() };
    let Some(old) = repro_file::regenerate_plan(subject, &repro.origin) else { return };
    let test = |plan: &Plan| if subject.starts_programs() { test_of(plan) } else { plan.clone() };
    let kept = "so the repro keeps all of its recorded settings";
    let Some(new) = repro_file::regenerate_plan(subject, &edited) else {
        return repro.notes.push(format!("{file} is invalid, {kept}"));
    };
    if test(&new) != test(&old) {
        let changes = diff_settings(&test(&old), &test(&new));
        let first = changes.first().map_or("its faults or load", |change| &change.key);
        return repro.notes.push(format!("{file} has changed the test, in {first}, {kept}"));
    }
    let (old, new, mut keys) = (&old.config["programs"], &new.config["programs"], Vec::new());
    if old != new {
        merge(old, new, &mut repro.repro.plan.config["programs"], "", &mut keys);
        repro.repro.origin = edited;
        repro.notes.push(format!("using what has changed in {file}: {}", keys.join(", ")));
    }
}

/// Returns `plan` without the settings that describe the system under test. Keeps each program's
/// `limits` and `fail_on`, which are part of the test because they select delays and checks.
fn test_of(plan: &Plan) -> Plan {
    let mut plan = plan.clone();
    plan.config["checksums"] = Value::Null;
    plan.config["host"] = Value::Null;
    let programs = plan.config["programs"].as_object_mut().into_iter();
    for program in programs.flat_map(|all| all.values_mut()).filter_map(Value::as_object_mut) {
        program.retain(|key, _| key == "limits" || key == "fail_on");
    }
    plan
}

/// Applies the diff between `old` and `new` to `target`. Appends the changed key paths to `keys`.
fn merge(old: &Value, new: &Value, target: &mut Value, path: &str, keys: &mut Vec<String>) {
    let (Value::Object(before), Value::Object(after), Value::Object(table)) =
        (old, new, &mut *target)
    else {
        target.clone_from(new);
        return keys.push(path.trim_start_matches('.').to_string());
    };
    let removed = before.keys().filter(|key| !after.contains_key(*key));
    for key in after.keys().chain(removed).filter(|key| old[key] != new[key]) {
        let value = table.entry(key).or_insert(Value::Null);
        merge(&old[key], &new[key], value, &format!("{path}.{key}"), keys);
        if value.is_null() {
            table.remove(key);
        }
    }
}
