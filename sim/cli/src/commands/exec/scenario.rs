//! Generates the scenario that runs a command as the driver of one node.

use super::ExecArgs;
use crate::host::console::Console;
use crate::host::exit::CliError;
use crate::ops::inputs::parse_duration;
use crate::ops::test_harness::EXEC_SCENARIO;
use squall_config::toml::{quote, quote_all};
use squall_engine::scenario::Document;
use squall_engine::subject::{Planner, Subject};
use squall_explore::repro::Origin;
use std::collections::BTreeMap;
use std::path::Path;

/// Variables that a run does not get: they vary between shell commands, or name a host directory.
const DROPPED_VARIABLES: [&str; 6] = ["_", "OLDPWD", "SHLVL", "TMPDIR", "GOTMPDIR", "GOCOVERDIR"];
/// The variables that `go test` and cargo set. A replay from a shell needs their values.
const STORED_VARIABLES: [&str; 4] = ["PATH", "LD_LIBRARY_PATH", "CARGO", "OUT_DIR"];
const STORED_PREFIXES: [&str; 3] = ["CARGO_MANIFEST_", "CARGO_PKG_", "CARGO_BIN_EXE_"];
/// The date of every run. It is later than the default, so that recent certificates are valid.
const START_DATE: &str = "2027-01-01";

/// A scenario without the driver's name and command.
pub(super) struct Template<'a> {
    subject: &'a dyn Subject,
    text: String,
    sets: Vec<String>,
}

/// Escapes braces, so that no part of `text` is expanded as a scenario placeholder.
fn escape(text: &str) -> String {
    text.replace('{', "{brace}")
}

impl<'a> Template<'a> {
    pub(super) fn new(
        subject: &'a dyn Subject,
        options: &ExecArgs,
        directory: &Path,
        console: &Console<'_>,
    ) -> Result<Template<'a>, CliError> {
        let directory = directory.to_string_lossy();
        let from_host = Vec::from_iter(
            options.variables.iter().filter_map(|it| it.split('=').next().map(String::from)),
        );
        let mut lines = vec![
            "format = 1".to_string(),
            r#"scenario = { protocol = "programs", duration = "1ms", calm = "0s" }"#.to_string(),
            "cluster = { nodes = 1, clients = 0 }".to_string(),
            format!("clocks.start = \"{START_DATE}\""),
            // Check only the exit code. Otherwise a data race report would end the run mid-output.
            r#"checks.always = ["drivers"]"#.to_string(),
            format!("config.from_host = {}", quote_all(&from_host)),
            "\n[config.programs.node]".to_string(),
            format!("working_dir = {}", quote(&directory)),
        ];
        lines.extend(format_environment(options, &directory, console)?);
        let duration = |flag, text: &str| parse_duration(flag, text).map(|_| quote(text));
        if options.no_stalls {
            lines.push("limits.cpus = 2".to_string());
        } else {
            let longest = duration("--max-stall", &options.max_stall)?;
            lines.push(format!("limits.stall_sync = {longest}"));
        }
        if !options.yield_at.is_empty() {
            lines.push(format!("limits.yield_at = {}", quote_all(&options.yield_at)));
        }
        if let Some(latency) = &options.loopback_latency {
            lines.push(format!("loopback_latency = {}", duration("--loopback-latency", latency)?));
        }
        lines.push("\n[[config.drivers]]\non = \"n1\"".to_string());
        lines.push(format!("within = {}", duration("--timeout", &options.timeout)?));
        Ok(Template { subject, text: lines.join("\n"), sets: options.sets.clone() })
    }

    /// Returns the planner for a command, and the `Origin` for its repros with `seed` left empty.
    pub(super) fn instantiate(
        &self,
        name: &str,
        command: &[String],
    ) -> Result<(Planner<'a>, Origin), CliError> {
        let words: Vec<String> = command.iter().map(|word| escape(word)).collect();
        let text =
            format!("{}\nname = {}\ncommand = {}\n", self.text, quote(name), quote_all(&words));
        let sets = self.sets.clone();
        let mut document = Document::parse(EXEC_SCENARIO, &text)?;
        sets.iter().try_for_each(|set| document.set(set))?;
        let origin =
            Origin { scenario: EXEC_SCENARIO.to_string(), seed: String::new(), sets, text };
        Ok((Planner::new(self.subject, document)?, origin))
    }
}

/// Returns the lines that set `environment` and `inherit`.
fn format_environment(
    options: &ExecArgs,
    directory: &str,
    console: &Console<'_>,
) -> Result<Vec<String>, CliError> {
    let mut names: Vec<String> =
        std::env::vars_os().filter_map(|(name, _)| name.into_string().ok()).collect();
    names.sort();
    let mut stored = BTreeMap::from([("PWD".to_string(), directory.to_string())]);
    for name in &names {
        if STORED_VARIABLES.contains(&&**name)
            || STORED_PREFIXES.iter().any(|it| name.starts_with(it))
        {
            stored.extend((console.environment)(name).map(|value| (name.clone(), value)));
        }
    }
    for setting in &options.variables {
        let unset = || CliError::Usage(format!("--env {setting}: no such variable is set"));
        match setting.split_once('=') {
            Some((name, value)) => stored.insert(name.to_string(), value.to_string()),
            None => {
                stored.insert(setting.clone(), (console.environment)(setting).ok_or_else(unset)?)
            }
        };
    }
    names.retain(|name| !stored.contains_key(name) && !DROPPED_VARIABLES.contains(&&**name));
    // In place of each value, store padding of the same length, so that a replay's environment has
    // the same size. That size shifts a program's stack and heap, which changes when its GC runs.
    let with_padding =
        |name: &String| Some(format!("{name}={}", "x".repeat((console.environment)(name)?.len())));
    let inherited: Vec<String> = names.iter().filter_map(with_padding).collect();
    let mut lines = vec![format!("inherit = {}", quote_all(&inherited))];
    for (name, value) in &stored {
        lines.push(format!("environment.{} = {}", quote(name), quote(&escape(value))));
    }
    Ok(lines)
}
