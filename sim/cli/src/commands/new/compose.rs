//! `squall new --compose`: writes a scenario that runs local programs instead of images.

use super::scenario_file::{self, command_examples};
use crate::host::console::Console;
use crate::host::exit::{CliError, Exit};
use crate::output::formatting::shell_quote;
use squall_config::compose::{self, Kind, Remarks, Runtime, Translation, comment};
use squall_engine::scenario::Document;
use std::path::Path;

/// Writes the scenario beside the Compose file, so that relative paths keep their meaning.
pub(super) fn create_compose_scenario(
    file: &Path,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    let Translation { mut text, kinds, remarks, .. } =
        compose::translate(file, Runtime::LocalPrograms, console.environment)?;
    let remarks = format_remarks(remarks);
    if !Document::parse(&file.to_string_lossy(), &text)?.has_key(&["clocks"]) {
        text += &format!("\n{}", scenario_file::clocks_table());
    }
    text += &format!("\n{}", command_examples(&address_under_test(&kinds)));
    for line in &remarks {
        text += &format!("{}\n", if line.is_empty() { String::new() } else { comment(line) });
    }
    let path = file.with_extension("toml");
    scenario_file::create(&path, &text)?;

    let (squall, path) = (console.program.clone(), shell_quote(&path.to_string_lossy()));
    let nodes: Vec<String> = kinds.iter().map(|it| format!("{} {}", it.nodes, it.name)).collect();
    console.print_line(&format!("{path}: {}", nodes.join(", ")))?;
    console.print_line("\nThis scenario runs no images. Each service needs a local program:")?;
    let width = kinds.iter().map(|kind| kind.name.len()).max().unwrap_or_default();
    for Kind { name, needs, .. } in &kinds {
        console
            .print_line(&format!("  {name:width$}  {}", needs.as_deref().unwrap_or_default()))?;
    }
    remarks.iter().try_for_each(|line| console.print_line(line))?;
    console.print_line(&format!("\nrun     {squall} run {path} --seeds 10"))?;
    let edit = "edit    nothing sends requests until you add a driver:";
    console.print_line(&format!("{edit} `{squall} help guide setup`"))?;
    Ok(Exit::Fine)
}

fn address_under_test(kinds: &[Kind]) -> String {
    let built = kinds.iter().rev().filter(|kind| kind.is_built);
    let mut candidates = built.chain(kinds.iter().rev());
    let address = candidates.find_map(|kind| Some(format!("{}:{}", kind.name, kind.port?)));
    address.unwrap_or_else(|| kinds[0].name.clone())
}

fn format_remarks(
    Remarks { untranslated, mut notes, shell_variables, .. }: Remarks,
) -> Vec<String> {
    for (at, name) in shell_variables {
        let note = format!("`{name}` is from your shell; the scenario may contain its value");
        notes.push((at, note));
    }
    let mut lines = Vec::new();
    for (title, list) in [("Not translated:", untranslated), ("Notes:", notes)] {
        if !list.is_empty() {
            lines.extend([String::new(), title.to_string()]);
        }
        lines.extend(list.iter().map(|(at, remark)| format!("  {at}: {remark}")));
    }
    lines
}
