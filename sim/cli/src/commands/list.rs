//! `squall list`: prints the scenarios in the catalogue.

use crate::catalogue::Catalogue;
use crate::host::console::{Console, OutputStyle};
use crate::host::exit::{CliError, Exit};
use crate::ops::inputs::{match_scenario_names, parse_catalogue_scenario};
use crate::output::json::VERSION;
use serde_json::json;
use squall_engine::scenario::tables::ScenarioHeader;

/// Arguments of `squall list`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct ListArgs {
    /// List only scenarios whose names match this pattern.
    #[arg(value_name = "GLOB")]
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
    let names = match options.pattern.as_deref() {
        Some(name) if catalogue.scenario_text(name).is_some() => vec![name],
        Some(pattern) => match_scenario_names(catalogue, pattern)?,
        None => match_scenario_names(catalogue, "all")?,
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
    Ok(Exit::Fine)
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
