//! Checks the direction of imports between the layers of the engine and of the CLI.

use super::check_files;

/// The engine's top-level modules, from the bottom up.
const ENGINE_LAYERS: [&str; 11] = [
    "base",
    "config",
    "env",
    "api",
    "faults",
    "sim",
    "violation_class",
    "run",
    "trace",
    "subject",
    "planner",
];

/// Exceptions to the layering rule. Each entry names an engine file and the higher layer that it
/// may import from.
const UPWARD_IMPORTS: [(&str, &str); 11] = [
    // Each fault type defines its own section of the scenario and plan file formats.
    ("config/plan/mod.rs", "faults"),
    ("config/scenario/mod.rs", "faults"),
    ("config/scenario/tables/mod.rs", "faults"),
    ("config/scenario/validate/faults.rs", "faults"),
    ("config/scenario/validate/mod.rs", "faults"),
    // Disk operations are recorded as handler effects, which `api` defines.
    ("env/disk/access.rs", "api"),
    // `Stream` samples exponential delays.
    ("base/stream.rs", "env"),
    // These build or extend `Outcome`.
    ("faults/storm/no_effect.rs", "run"),
    ("sim/outcome.rs", "run"),
    // These re-export `Planner` under its public paths.
    ("config/plan/mod.rs", "planner"),
    ("subject/mod.rs", "planner"),
];

/// Returns the text after each `crate::` in a file, ignoring the file's unit tests.
fn crate_paths(text: &str) -> impl Iterator<Item = &str> {
    let code = text.split("#[cfg(test)]\nmod tests").next().unwrap_or(text);
    let lines = code.lines().filter(|line| !line.trim_start().starts_with("//"));
    lines.flat_map(|line| line.split("crate::").skip(1))
}

fn first_segment(path: &str) -> &str {
    path.split(|ch: char| !ch.is_alphanumeric() && ch != '_').next().unwrap_or(path)
}

#[test]
fn engine_layers_import_only_from_lower_layers() {
    let rank = |path: &str| ENGINE_LAYERS.iter().position(|layer| *layer == first_segment(path));
    check_files(".rs", |path, text| {
        let Some(file) = path.strip_prefix("sim/engine/src/") else { return Vec::new() };
        let Some(own) = rank(file) else { return Vec::new() };
        crate_paths(text)
            .filter(|import| rank(import).is_some_and(|other| other > own))
            .filter(|import| !UPWARD_IMPORTS.contains(&(file, first_segment(import))))
            .map(|import| format!("{path}: imports crate::{import}"))
            .collect()
    });
}

#[test]
fn cli_modules_do_not_import_other_commands() {
    check_files(".rs", |path, text| {
        let Some(file) = path.strip_prefix("sim/cli/src/") else { return Vec::new() };
        if !file.contains('/') || file.starts_with("args/") {
            return Vec::new();
        }
        let own = file.strip_prefix("commands/").map(first_segment);
        crate_paths(text)
            .filter_map(|import| import.strip_prefix("commands::"))
            .filter(|command| Some(first_segment(command)) != own)
            .map(|command| format!("{path}: imports crate::commands::{command}"))
            .collect()
    });
}

#[test]
fn only_the_fault_codec_uses_added_keys() {
    let codec = "sim/engine/src/faults/kinds/codec.rs";
    let patterns = ["added_keys(", "::added_keys"].map(str::to_string);
    check_files(".rs", |path, text| {
        if !path.starts_with("sim/") || path == codec {
            return Vec::new();
        }
        super::source_scan::find_occurrences(path, text, &patterns)
    });
}
