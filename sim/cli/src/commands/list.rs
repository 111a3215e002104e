//! `squall list`: prints the scenarios in the catalogue.

use crate::catalogue::Catalogue;
use crate::host::console::{Console, OutputStyle};
use crate::host::exit::{CliError, Exit};
use crate::ops::inputs::{match_scenario_names, parse_catalogue_scenario, unknown_protocol_error};
use crate::output::formatting::shell_quote;
use crate::output::json::VERSION;
use glob::Pattern;
use serde_json::json;
use squall_engine::scenario::tables::ScenarioHeader;

/// Arguments of `squall list`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct ListArgs {
    /// List only the scenarios of this protocol, with this prefix, or that match this pattern. On
    /// a terminal, the default is an overview of the protocols, and `all` lists every scenario.
    #[arg(value_name = "PROTOCOL|PREFIX|GLOB")]
    pattern: Option<String>,
    /// Print JSON: one object per line for each scenario.
    #[arg(long)]
    json: bool,
}

pub(crate) fn list(
    catalogue: &Catalogue,
    options: &ListArgs,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    if options.pattern.is_none()
        && console.out_is_terminal
        && !options.json
        && catalogue.subjects().count() > 1
    {
        return print_overview(catalogue, console);
    }
    let names = match options.pattern.as_deref() {
        None | Some("all") => match_scenario_names(catalogue, "all")?,
        Some(pattern) if pattern.contains(['*', '?', '[']) => {
            select_by_pattern(catalogue, pattern)?
        }
        Some(name) => select_by_name(catalogue, name)?,
    };
    let mut table = Vec::new();
    for (name, text) in catalogue.scenarios().filter(|(name, _)| names.contains(name)) {
        let ScenarioHeader { about, protocol, expect, .. } =
            parse_catalogue_scenario(name, text)?.scenario()?.scenario;
        if !options.json {
            table.push((name, about));
            continue;
        }
        let object = json!({
            "version": VERSION,
            "kind": "scenario",
            "name": name,
            "protocol": protocol,
            "about": about,
            "expected": expect.map(|expect| expect.violated),
        });
        console.print_line(&object.to_string())?;
    }
    for line in format_table(&table, console.paint) {
        console.print_line(&line)?;
    }
    if let Some(pattern) = options.pattern.as_deref().filter(|_| !options.json) {
        note_nested_scenarios(catalogue, pattern, names.len(), console)?;
    }
    Ok(Exit::Fine)
}

/// Prints one line for each protocol that has scenarios.
fn print_overview(catalogue: &Catalogue, console: &mut Console<'_>) -> Result<Exit, CliError> {
    let mut protocols = Vec::new();
    for (name, text) in catalogue.scenarios() {
        protocols.push(parse_catalogue_scenario(name, text)?.protocol()?.to_string());
    }
    let width = catalogue.subjects().map(|(name, _)| name.len()).max().unwrap_or(0);
    for (name, subject) in catalogue.subjects() {
        let count = protocols.iter().filter(|it| *it == name).count();
        if count > 0 {
            let name = console.paint.bold(&format!("{name:<width$}"));
            let about = console.paint.wrap_message(subject.about(), width + 6).join("\n");
            console.print_line(&format!("{name} {count:>3}  {}", about.trim_start()))?;
        }
    }
    let list = format!("{} list", console.program);
    let total = protocols.len();
    console.print_line(&format!("\n{total} scenarios: see `{list} PROTOCOL` or `{list} all`."))?;
    Ok(Exit::Fine)
}

/// Selects the scenarios with this name, directory or protocol. If there are none, selects those
/// that start with `name`, or else those that have it as a part, such as `bugs`.
fn select_by_name(catalogue: &Catalogue, name: &str) -> Result<Vec<&'static str>, CliError> {
    let dir = format!("{}/", name.trim_end_matches('/'));
    let has_protocol = |scenario: &str, text: &str| {
        let document = parse_catalogue_scenario(scenario, text);
        document.is_ok_and(|document| document.protocol().is_ok_and(|protocol| protocol == name))
    };
    let is_protocol = catalogue.subject(name).is_some();
    let select = |rule: &dyn Fn(&str, &str) -> bool| {
        let found = catalogue.scenarios().filter(|(scenario, text)| rule(scenario, text));
        let found: Vec<&'static str> = found.map(|(scenario, _)| scenario).collect();
        (!found.is_empty()).then_some(found)
    };
    let found = select(&|scenario, text| {
        format!("{scenario}/").starts_with(&dir) || (is_protocol && has_protocol(scenario, text))
    })
    .or_else(|| select(&|scenario, _| scenario.starts_with(name)))
    .or_else(|| select(&|scenario, _| format!("{scenario}/").contains(&format!("/{dir}"))));
    match found {
        Some(found) => Ok(found),
        None if is_protocol => {
            Err(CliError::Usage(format!("this program has no scenarios of the protocol `{name}`")))
        }
        None if name.contains('/') => match_scenario_names(catalogue, name),
        None => Err(CliError::Usage(unknown_protocol_error(catalogue, name))),
    }
}

/// Selects the scenarios that `run` would. If there are none, lets `*` match slashes too.
fn select_by_pattern(catalogue: &Catalogue, pattern: &str) -> Result<Vec<&'static str>, CliError> {
    match_scenario_names(catalogue, pattern).or_else(|error| {
        let found = match_across_directories(catalogue, pattern);
        if found.is_empty() { Err(error) } else { Ok(found) }
    })
}

fn match_across_directories(catalogue: &Catalogue, pattern: &str) -> Vec<&'static str> {
    let Ok(pattern) = Pattern::new(pattern) else { return Vec::new() };
    catalogue.scenarios().map(|(name, _)| name).filter(|name| pattern.matches(name)).collect()
}

/// Mentions the scenarios that a pattern such as `kafka/*` misses because they are in `bugs/`.
fn note_nested_scenarios(
    catalogue: &Catalogue,
    pattern: &str,
    listed: usize,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let nested = match_across_directories(catalogue, pattern).len().saturating_sub(listed);
    if nested > 0 && pattern.ends_with("/*") {
        console.flush()?;
        let command = format!("{} list {}", console.program, shell_quote(&format!("{pattern}*")));
        console.eprint_line(&format!("{nested} more in subdirectories: `{command}` lists all"));
    }
    Ok(())
}

/// Formats one row per scenario. On a narrow terminal, the description goes below the name.
fn format_table(table: &[(&str, String)], paint: OutputStyle) -> Vec<String> {
    let longest = |lengths: &mut dyn Iterator<Item = usize>| lengths.max().unwrap_or(0);
    let width = longest(&mut table.iter().map(|(name, _)| name.len()));
    let about_width = longest(&mut table.iter().map(|(_, about)| about.chars().count()));
    let mut lines = Vec::new();
    for (name, description) in table {
        if width + 2 + about_width > paint.max_width() {
            lines.push(paint.bold(name));
            lines.extend(paint.wrap_message(description, 4));
        } else {
            let name = paint.bold(&format!("{name:<width$}"));
            lines.push(format!("{name}  {description}").trim_end().to_string());
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn narrow_terminal_puts_description_below_name() {
        let about = "five nodes and three clients, and nothing goes wrong".to_string();
        let table = [("raft/steady", about.clone())];
        assert_eq!(format_table(&table, OutputStyle::default()), [format!("raft/steady  {about}")]);
        let narrow = format_table(&table, OutputStyle::with_width(40));
        assert_eq!(narrow.len(), 3);
        assert!(narrow.iter().all(|line| line.chars().count() <= 40), "{narrow:?}");
    }
}
