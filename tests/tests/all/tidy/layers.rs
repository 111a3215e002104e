//! Checks the direction of imports between the layers of the engine, of `sim/programs`, of
//! `sim/experiments` and of the CLI.

use super::check_files;
use squall_tests::workspace::read;

/// The engine's layers, from the bottom up.
const ENGINE_LAYERS: &[&[&str]] = &[
    &["base"],
    &["config"],
    &["env"],
    &["api"],
    &["faults"],
    &["sim"],
    &["violation_class"],
    &["run"],
    &["trace"],
    &["subject"],
    &["planner"],
];

/// Exceptions to the layering rule. Each entry names an engine file and the higher layer that it
/// may import from.
const ENGINE_EXCEPTIONS: &[(&str, &str)] = &[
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

/// The layers of `sim/programs`, from the bottom up. The modules of a layer may import each other.
const PROGRAMS_LAYERS: &[&[&str]] = &[
    &["base"],
    &["files"],
    &["wire"],
    &["preview"],
    &["client"],
    &["assertions"],
    &["requests"],
    &["host", "process"],
    &["external"],
    &["rollout"],
    &["health"],
    &["validate"],
    &["server", "workloads"],
    &["maelstrom"],
    &["experiments"],
    &["subject"],
];

/// Like [`ENGINE_EXCEPTIONS`], for `sim/programs`.
const PROGRAMS_EXCEPTIONS: &[(&str, &str)] = &[
    // `Run` owns the state of every part of a run.
    ("host/run.rs", "experiments"),
    ("host/run.rs", "external"),
    ("host/run.rs", "health"),
    ("host/run.rs", "rollout"),
    // The tracker asks `Run` whose address a connection has.
    ("requests/mod.rs", "host"),
    // Drivers repeat until `checks.responds_within` has enough requests.
    ("host/progress/mod.rs", "health"),
    ("host/progress/repetition.rs", "health"),
    // A supervisor reports exits and panics as they happen.
    ("process/after_run.rs", "health"),
    ("process/mod.rs", "health"),
    ("process/report.rs", "health"),
    // These read the state of the declared operations.
    ("health/annex.rs", "workloads"),
    ("health/suspects.rs", "workloads"),
    ("host/progress/mod.rs", "workloads"),
    ("host/protocol.rs", "workloads"),
    // Each protocol offers its own `Subject`.
    ("maelstrom/mod.rs", "subject"),
    ("server/mod.rs", "subject"),
    ("workloads/protocol.rs", "subject"),
    // The operations of `config.api` are derived in a run.
    ("workloads/declared/variation.rs", "subject"),
];

/// The layers of `sim/experiments`, from the bottom up. They have no exceptions.
const EXPERIMENTS_LAYERS: &[&[&str]] = &[
    &["data"],
    &["run"],
    &["derive"],
    &["compare"],
    &["explain"],
    &["kinds"],
    &["search"],
    &["recipe"],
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

/// Returns the top-level modules that a path after `crate::` names. `{a, b}` names several.
fn imported_modules(path: &str) -> Vec<&str> {
    match path.strip_prefix('{') {
        Some(list) => list.split(',').map(|item| first_segment(item.trim_start())).collect(),
        None => vec![first_segment(path)],
    }
}

/// Asserts that the files under `root` import from no higher layer, apart from `exceptions`.
fn check_layers(root: &str, layers: &[&[&str]], exceptions: &[(&str, &str)]) {
    let rank = |module: &str| layers.iter().position(|layer| layer.contains(&module));
    check_files(".rs", |path, text| {
        let Some(file) = path.strip_prefix(root) else { return Vec::new() };
        let Some(own) = rank(first_segment(file)) else { return Vec::new() };
        crate_paths(text)
            .flat_map(imported_modules)
            .filter(|module| rank(module).is_some_and(|other| other > own))
            .filter(|module| !exceptions.contains(&(file, module)))
            .map(|module| format!("{path}: imports crate::{module}"))
            .collect()
    });
}

#[test]
fn engine_layers_import_only_from_lower_layers() {
    check_layers("sim/engine/src/", ENGINE_LAYERS, ENGINE_EXCEPTIONS);
}

#[test]
fn programs_layers_import_only_from_lower_layers() {
    check_layers("sim/programs/src/", PROGRAMS_LAYERS, PROGRAMS_EXCEPTIONS);
}

#[test]
fn experiments_layers_import_only_from_lower_layers() {
    let (root, layers) = ("sim/experiments/src/", EXPERIMENTS_LAYERS.concat());
    check_layers(root, EXPERIMENTS_LAYERS, &[]);
    // A module outside the layers, or a re-export of the crate's root, could hide an import.
    check_files(".rs", |path, text| {
        let Some(file) = path.strip_prefix(root) else { return Vec::new() };
        if file == "lib.rs" || file.starts_with("tests/") {
            return Vec::new();
        }
        let names = crate_paths(text).flat_map(imported_modules).chain([first_segment(file)]);
        let unknown = names.filter(|name| !layers.contains(name));
        unknown.map(|name| format!("{path}: `{name}` is no layer")).collect()
    });
}

#[test]
fn every_module_of_programs_has_a_layer() {
    check_files(".rs", |path, _| {
        let Some(file) = path.strip_prefix("sim/programs/src/") else { return Vec::new() };
        if file == "lib.rs" || PROGRAMS_LAYERS.concat().contains(&first_segment(file)) {
            return Vec::new();
        }
        vec![format!("{path}: is in no layer")]
    });
}

#[test]
fn every_exception_of_programs_is_needed() {
    for (file, module) in PROGRAMS_EXCEPTIONS {
        let text = read(&format!("sim/programs/src/{file}"));
        let is_needed = crate_paths(&text).flat_map(imported_modules).any(|other| other == *module);
        assert!(is_needed, "{file} no longer imports crate::{module}");
    }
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
