//! `squall list`: prints the scenarios in the catalogue.

use crate::catalogue::Catalogue;
use crate::console::{Console, Paint};
use crate::exit::{Exit, Stop};
use crate::inputs::{catalogued, matching};
use crate::json::VERSION;
use serde_json::json;
use squall_engine::scenario::tables::Heading;

pub(crate) fn list(
    catalogue: &Catalogue,
    pattern: Option<&str>,
    json: bool,
    console: &mut Console<'_>,
) -> Result<Exit, Stop> {
    let names = match pattern {
        Some(name) if catalogue.text(name).is_some() => vec![name],
        Some(pattern) => matching(catalogue, pattern)?,
        None => matching(catalogue, "all")?,
    };
    let mut table = Vec::new();
    for (name, text) in catalogue.scenarios().filter(|(name, _)| names.contains(name)) {
        let Heading { about, protocol, expect, .. } = catalogued(name, text)?.scenario()?.scenario;
        if !json {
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
        console.line(&object.to_string())?;
    }
    for line in lines(&table, console.paint) {
        console.line(&line)?;
    }
    Ok(Exit::Fine)
}

/// Formats one row per scenario. On a narrow terminal, the description goes below the name.
fn lines(table: &[(&str, String)], paint: Paint) -> Vec<String> {
    let longest = |lengths: &mut dyn Iterator<Item = usize>| lengths.max().unwrap_or(0);
    let width = longest(&mut table.iter().map(|(name, _)| name.len()));
    let about = longest(&mut table.iter().map(|(_, about)| about.chars().count()));
    let mut lines = Vec::new();
    for (name, about_it) in table {
        if width + 2 + about > paint.room() {
            lines.push(paint.name(name));
            lines.extend(paint.sentence(about_it, 4));
        } else {
            let name = paint.name(&format!("{name:<width$}"));
            lines.push(format!("{name}  {about_it}").trim_end().to_string());
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn on_a_narrow_terminal_names_stand_alone() {
        let about = "five nodes and three clients, and nothing goes wrong".to_string();
        let table = [("raft/steady", about.clone())];
        assert_eq!(lines(&table, Paint::default()), [format!("raft/steady  {about}")]);
        let narrow = lines(&table, Paint::of_width(40));
        assert_eq!(narrow.len(), 3);
        assert!(narrow.iter().all(|line| line.chars().count() <= 40), "{narrow:?}");
    }
}
