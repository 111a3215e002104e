//! Keeps the settings of real programs out of files that are meant to be shared, and says which
//! secrets the other files can have.
//!
//! A variable can be interpolated into any setting, so a report has none of them.

use crate::host::console::Console;
use crate::ops::repro_file::escape_newlines;
use squall_config::programs::Config;
use squall_engine::plan::Plan;
use squall_engine::subject::{PlanKey, ProgramPlan};
use squall_explore::sweep::Summary;
use squall_replay::{Findings, Recording};
use std::sync::Once;

const HIDDEN: &str = "(hidden)";
/// The keys whose values can be or contain variables, inline files, commands or headers.
const PRIVATE_KEYS: [&str; 15] = [
    "config.programs",
    "config.environment",
    "config.files",
    "config.command",
    "config.operations",
    "config.session",
    "config.compare.rows",
    "config.protos",
    "config.setup",
    "config.drivers",
    "config.final_checks",
    "checks.requests",
    "chaos.restart.config",
    "faults.restart.config",
    "vary.config",
];

/// Returns true if the setting is in one of [`PRIVATE_KEYS`], or is a table that has one.
fn is_private(key: &str, value: &str) -> bool {
    let parts = key.split('.').map(|it| it.trim_matches([' ', '"', '\'', '+']));
    let parts = parts.filter(|part| part.parse::<usize>().is_err());
    PRIVATE_KEYS.iter().any(|private| {
        let mut private = private.split('.');
        parts.clone().zip(&mut private).all(|(own, other)| own == other)
            && private.all(|inner| value.contains(inner))
    })
}

/// Hides the value of a `KEY=VALUE` override if it can have a secret.
pub(crate) fn hide_in_override(set: &str) -> String {
    match set.split_once('=') {
        Some((key, value)) if is_private(key, value) => format!("{key}={HIDDEN}"),
        _ => set.to_string(),
    }
}

fn hide_in_varied(varied: &mut [(String, String)]) {
    for (_, value) in varied.iter_mut().filter(|(key, value)| is_private(key, value)) {
        *value = HIDDEN.to_string();
    }
}

pub(crate) fn hide_in_summary(summary: &Summary) -> Summary {
    let mut summary = summary.clone();
    summary.swept.sets.iter_mut().for_each(|set| *set = hide_in_override(set));
    summary.groups.iter_mut().for_each(|group| hide_in_varied(&mut group.varied));
    summary
}

/// Hides what the logins of a run have captured, in its recording and its explanation.
pub(crate) fn hide_captured_values(recording: &mut Recording, findings: Option<&mut Findings>) {
    let captured = recording.hide_captured_values();
    if let Some(experiment) = recording.header.plan.config.get_mut(PlanKey::Experiment.name()) {
        captured.hide_in_json(experiment);
    }
    let Some(findings) = findings else { return };
    let sentences = findings.steps.iter_mut().map(|step| &mut step.sentence);
    let parts = findings.parts.iter_mut().flat_map(|part| [&mut part.what, &mut part.without]);
    for text in sentences.chain(parts) {
        *text = captured.hide(text);
    }
}

/// Removes the settings of real programs from a plan, which then cannot be run.
pub(crate) fn hide_in_plan(plan: &mut Plan) {
    if !ProgramPlan(&*plan).has(PlanKey::Checksums) && Config::of_plan(plan).is_none() {
        return;
    }
    let restarts = plan.faults.iter_mut().filter_map(|fault| fault.restart.as_mut());
    let overrides = restarts.flat_map(|restart| &mut restart.config);
    for (key, value) in plan.config.as_object_mut().into_iter().flatten().chain(overrides) {
        if is_private(&format!("config.{key}"), "") || key == PlanKey::Host.name() {
            *value = HIDDEN.into();
        }
    }
    if let Some(urls) = plan.config.pointer_mut("/compare/rows") {
        *urls = HIDDEN.into();
    }
    hide_in_varied(&mut plan.varied);
    plan.checks.set_requests(vec![HIDDEN.to_string(); plan.checks.requests().len()]);
}

/// Names what a plan has from the host, the first time that the process stores such a plan.
pub(crate) fn note_stored(plan: &Plan, console: &mut Console<'_>) {
    note_names(&Config::of_plan(plan).unwrap_or_default().from_host, console);
}

pub(crate) fn note_names(from_host: &[String], console: &mut Console<'_>) {
    static NOTE: Once = Once::new();
    if !from_host.is_empty() {
        let names = escape_newlines(&from_host.join(", "));
        let note =
            format!("squall: note: repros and traces can contain secrets of this host: {names}");
        NOTE.call_once(|| console.eprint_line(&note));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overrides_lose_only_values_that_can_be_secret() {
        for set in [
            "config.programs.web.environment.TOKEN=hunter2",
            "config = { programs.web.files.key = 'hunter2' }",
            "faults=[{ restart.config.programs.web.environment.A = 'hunter2' }]",
            "config.compare.rows=['postgres://ann:hunter2@db']",
            "checks.requests+=\"GET web/ -H 'Cookie: hunter2'\"",
        ] {
            assert!(!hide_in_override(set).contains("hunter2"), "{set}");
        }
        for set in ["config.bug=stale-read", "faults=[]", "chaos.restart.every=1s"] {
            assert_eq!(hide_in_override(set), set);
        }
    }
}
