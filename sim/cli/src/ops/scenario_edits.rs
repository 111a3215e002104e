//! Updates a repro with a fix that was later made in the repro's scenario or Compose file.

use crate::catalogue::Catalogue;
use crate::host::console::Console;
use crate::ops::{api, inputs, repro_file};
use serde::Deserialize;
use serde_json::{Value, json};
use squall_config::programs::{Config, Start};
use squall_engine::plan::Plan;
use squall_engine::subject::{PlanKey, ProgramPlan, Subject};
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
    let loaded =
        inputs::load_scenarios(catalogue, &file, &repro.origin.sets, console).unwrap_or_default();
    let text = loaded.first().map_or("", |scenario| scenario.document.text());
    let text = format!("{text}{}", api::derived_part(&repro.origin.text));
    if text == repro.origin.text {
        return;
    }
    let edited = Origin { text, ..repro.origin.clone() };
    let Some(old) = repro_file::regenerate_plan(subject, &repro.origin) else { return };
    let kept = "so the repro keeps all of its recorded settings";
    let Some(new) = repro_file::regenerate_plan(subject, &edited) else {
        return repro.notes.push(format!("{file} is invalid, {kept}; `run` shows the error"));
    };
    let (old_test, new_test) = if subject.starts_programs() {
        (test_of(&without_former_jobs(&old, &new)), test_of(&new))
    } else {
        (old.clone(), new.clone())
    };
    if new_test != old_test {
        let changes = diff_settings(&old_test, &new_test);
        let first = changes.first().map_or("its faults or load", |change| &change.key);
        return repro.notes.push(format!("{file} has changed the test, in {first}, {kept}"));
    }
    let [Some(old), Some(new), Some(mut config)] = [&old, &new, &repro.plan].map(Config::of_plan)
    else {
        return;
    };
    if old.programs == new.programs {
        return;
    }
    if let Some(name) = find_edited_check(&old, &new) {
        return repro.notes.push(format!("{file} has changed the test, in {name}, {kept}"));
    }
    let (mut programs, mut keys) = (json!(config.programs), Vec::new());
    merge(&json!(old.programs), &json!(new.programs), &mut programs, "", &mut keys);
    let Ok(programs) = Deserialize::deserialize(&programs) else {
        return repro.notes.push(format!("the changes in {file} do not fit, {kept}"));
    };
    config.programs = programs;
    config.store_in(&mut repro.repro.plan);
    repro.repro.origin = edited;
    repro.notes.push(format!("using what has changed in {file}: {}", keys.join(", ")));
}

/// Returns an edited entry of `files` or `copy` that only a check or a driver names.
fn find_edited_check<'c>(old: &'c Config, new: &Config) -> Option<&'c String> {
    old.programs.iter().find_map(|(kind, program)| {
        let edited = new.programs.get(kind)?;
        let probe = program.ready.as_ref().and_then(|it| it.command.as_deref());
        let checks = Vec::from_iter(old.cluster_commands().into_iter().map(|it| it.3).chain(probe));
        program.files.keys().chain(program.copy.keys()).find(|name| {
            let is_named = |words: &[String]| words.iter().any(|word| word.contains(*name));
            let [before, after] =
                [program, edited].map(|it| (it.files.get(*name), it.copy.get(*name)));
            before != after && checks.iter().any(|it| is_named(it)) && !is_named(&program.command)
        })
    })
}

/// Returns `plan` without the settings that describe the system under test.
fn test_of(plan: &Plan) -> Plan {
    let mut plan = plan.clone();
    let keys = [PlanKey::Checksums, PlanKey::Host, PlanKey::SparesLoad, PlanKey::SplitsFirstBoot];
    ProgramPlan(&mut plan).remove(&keys);
    if let Some(mut config) = Config::of_plan(&plan) {
        // Release 0.1.4 translated the same Compose file to `ready`.
        if config.start == Start::Shared {
            config.start = Start::Ready;
        }
        config.test_part().store_in(&mut plan);
    }
    plan
}

/// Returns `old`, except that a program with a new restart policy need not be a possible job any
/// more. A Compose file derives that part of `ready` from the policy, and losing it hides nothing.
fn without_former_jobs(old: &Plan, new: &Plan) -> Plan {
    let mut plan = old.clone();
    let [Some(mut config), Some(edited)] = [old, new].map(Config::of_plan) else { return plan };
    for (kind, program) in &mut config.programs {
        if let Some(edited) = edited.programs.get(kind).filter(|it| it.restart != program.restart)
            && edited.ready.as_ref().is_some_and(|it| !it.completes)
            && let Some(ready) = &mut program.ready
            && ready.settles.is_some()
        {
            ready.completes = false;
            ready.settles.take_if(|_| ready.command.is_some());
        }
    }
    config.store_in(&mut plan);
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
