//! Validates the start order of programs, and their `init` commands, setup commands, drivers and
//! final checks.

use crate::base::{InvalidSetting, invalid};
use crate::config::{Config, Program, Restart, Start, kind_of, select_nodes};
use crate::process::placeholders;
use squall::engine::scenario::{Roster, Scenario};
use squall::sorted::VecSet;

/// Returns why `config.start` does not fit the scenario's tests.
pub(crate) fn check_start(config: &Config) -> Option<&'static str> {
    (config.has_tests() && config.start == Start::Boot)
        .then_some("a `test` must pass before the faults, so it needs `start = \"ready\"`")
}

pub(crate) fn validate(
    scenario: &Scenario,
    config: &Config,
    roster: &Roster,
) -> Result<(), InvalidSetting> {
    crate::base::address::validate(config, roster)?;
    if let Some(message) = check_start(config) {
        return invalid(&["config", "start"], message);
    }
    let mut used_kinds = VecSet::new();
    for (key, index, on, words) in config.cluster_commands() {
        let invalid = |problem| {
            invalid(&["config", key], format!("`[[config.{key}]]` entry {}: {problem}", index + 1))
        };
        let Some(node) = select_nodes(on, roster).first().copied() else {
            let nodes = roster.node_names().join(", ");
            return invalid(format!(
                "in `on`, `{on}` is neither a kind with nodes nor one of {nodes}"
            ));
        };
        used_kinds.insert(kind_of(node, roster));
        check_words(words, roster).or_else(invalid)?;
        if scenario.checks.wait_for_ready == Some(false) {
            return invalid("the run cannot wait for it with `wait_for_ready = false`".to_string());
        }
    }
    validate_names("drivers", config.drivers.iter().map(|driver| &driver.name))?;
    validate_names("final_checks", config.final_checks.iter().map(|check| &check.name))?;
    for (kind, program) in &config.programs {
        let is_asked = scenario.cluster.clients > 0 && config.target_kind() == Some(kind);
        let is_unused = program.init.is_empty()
            && !used_kinds.contains(kind.as_str())
            && program.test_templates.as_ref().map_or(!program.has_image(), String::is_empty);
        if !program.may_have_command() && (is_asked || is_unused) {
            let message = format!("`{kind}` has no `command`: which program does it run?");
            return invalid(&["config", "programs", kind], message);
        }
        validate_startup(kind, program, roster)?;
        validate_order(&mut vec![kind], config, &mut VecSet::new())?;
    }
    Ok(())
}

fn check_words(words: &[String], roster: &Roster) -> Result<(), String> {
    if words.first().is_none_or(String::is_empty) {
        return Err("the command names no program".to_string());
    }
    match words.iter().find_map(|word| placeholders::find_unknown_name(word, roster)) {
        Some(name) => Err(format!("`{{ip.{name}}}` is the address of nobody in this cluster")),
        None => Ok(()),
    }
}

fn validate_names<'c>(
    key: &str,
    names: impl Iterator<Item = &'c String>,
) -> Result<(), InvalidSetting> {
    let mut seen = VecSet::new();
    for name in names {
        if name.is_empty() {
            return invalid(&["config", key], "a `name` is empty");
        }
        if !seen.insert(name) {
            return invalid(&["config", key], format!("two entries have the name `{name}`"));
        }
    }
    Ok(())
}

fn validate_startup(kind: &str, program: &Program, roster: &Roster) -> Result<(), InvalidSetting> {
    let invalid = |key: &str, message: String| invalid(&["config", "programs", kind, key], message);
    for words in &program.init {
        check_words(words, roster).or_else(|message| invalid("init", message))?;
    }
    if let Some(words) = program.ready.as_ref().and_then(|ready| ready.command.as_ref()) {
        check_words(words, roster).or_else(|message| invalid("ready", message))?;
    }
    let needs_program = [
        ("ready", program.ready.is_some()),
        ("restart", program.restart != Restart::Never),
        ("ports", !program.ports.is_empty()),
        ("test", program.test),
        ("roles", !program.roles.is_empty()),
        ("stop_timeout", program.stop_timeout.is_some()),
    ];
    match needs_program.iter().find(|(_, is_set)| *is_set && !program.may_have_command()) {
        Some((key, _)) => invalid(key, format!("`{key}` needs a `command`, and `{kind}` has none")),
        None => Ok(()),
    }
}

/// Follows the `after` dependencies depth first, starting at the last node kind in `path`. Returns
/// an error if a dependency is an unknown kind, or leads back to `path[0]`.
fn validate_order<'c>(
    path: &mut Vec<&'c str>,
    config: &'c Config,
    visited: &mut VecSet<&'c str>,
) -> Result<(), InvalidSetting> {
    let kind = path[path.len() - 1];
    let key = ["config", "programs", kind, "after"];
    let program = &config.programs[kind];
    for next in program.after.iter().chain(&program.after_start) {
        if !config.programs.contains_key(next) {
            let kinds = config.programs.keys().cloned().collect::<Vec<_>>().join(", ");
            return invalid(&key, format!("`{next}` is not a kind; there are {kinds}"));
        }
        if next == path[0] {
            return invalid(&key, format!("`after` has a cycle: {} -> {next}", path.join(" -> ")));
        }
        if visited.insert(next) {
            path.push(next);
            validate_order(path, config, visited)?;
            path.pop();
        }
    }
    Ok(())
}
