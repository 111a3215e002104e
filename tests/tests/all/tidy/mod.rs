//! Automated style checks for every file in the project.
//!
//! Each test reports all offending locations, not just the first. `.ci/tidy` compiles this module
//! on its own, so it may use only `std` and `squall_tests`.

mod layers;
mod renames;
mod source_scan;

use squall_tests::workspace::{RELEASES, files, read};

/// Maximum line length, in characters.
const COLUMNS_MAX: usize = 100;
/// Maximum function length, in lines.
const FUNCTION_LINES_MAX: usize = 70;

/// Applies `rule` to every file whose name ends with `suffix`, and asserts that it reports nothing.
fn check_files(suffix: &str, rule: impl Fn(&str, &str) -> Vec<String>) {
    let files = files();
    let texts = files.iter().filter(|path| path.ends_with(suffix));
    let offenders: Vec<String> = texts.flat_map(|path| rule(path, &read(path))).collect();
    assert!(offenders.is_empty(), "{} offenders:\n{}", offenders.len(), offenders.join("\n"));
}

#[test]
fn lines_fit_column_limit() {
    check_files(".rs", |path, text| {
        let lines = source_scan::code_lines(text).into_iter();
        let long = lines.filter(|(_, line)| line.chars().count() > COLUMNS_MAX);
        long.map(|(number, _)| format!("{path}:{number}: over {COLUMNS_MAX} columns")).collect()
    });
}

#[test]
fn functions_fit_length_limit() {
    check_files(".rs", |path, text| {
        let functions = source_scan::find_functions(text).into_iter();
        let long = functions.filter(|function| function.lines > FUNCTION_LINES_MAX);
        let describe =
            |source_scan::FunctionInfo { name, line, lines }: source_scan::FunctionInfo| {
                format!(
                    "{path}:{line}: {name} has {lines} lines; the limit is {FUNCTION_LINES_MAX}"
                )
            };
        long.map(describe).collect()
    });
}

#[test]
fn every_file_starts_with_module_doc() {
    check_files(".rs", |path, text| {
        let is_undocumented = !text.starts_with("//!");
        is_undocumented.then(|| format!("{path}: does not begin with //!")).into_iter().collect()
    });
}

#[test]
fn no_placeholder_or_debug_markers_remain() {
    let patterns = ["todo!", "unimplemented!", "dbg!"].map(|name| format!("{name}("));
    check_files(".rs", |path, text| source_scan::find_occurrences(path, text, &patterns));
    let patterns = [concat!("#[", "ignore"), concat!("FIX", "ME"), concat!("TO", "DO")];
    // Two kinds of ignored tests are allowed, because another test or `.ci/long` runs them.
    let started_by_other_test = concat!("#[", "ignore = \"runs in a subprocess\"]");
    let slow = concat!("#[", "ignore = \"slow; `.ci/long slow` runs it\"]");
    check_files(".rs", |path, text| {
        let text = &text.replace(started_by_other_test, "").replace(slow, "");
        source_scan::find_occurrences(path, text, &patterns.map(str::to_string))
    });
}

#[test]
fn user_docs_name_releases_by_version() {
    let commits = RELEASES.map(str::to_string);
    check_files(".md", |path, text| {
        if path.starts_with("tests/") {
            return Vec::new();
        }
        source_scan::find_occurrences(path, text, &commits)
    });
}

#[test]
fn release_table_lists_every_release() {
    let page = read("tests/released/README.md");
    let rows = page.lines().filter(|line| line.starts_with("| 0."));
    let commits: Vec<&str> = rows.filter_map(|row| row.split('`').nth(1)).collect();
    assert_eq!(commits, RELEASES);
}

#[test]
fn every_file_ends_with_one_newline() {
    for suffix in [".rs", ".toml", ".md"] {
        check_files(suffix, |path, text| {
            let ends = text.ends_with('\n') && !text.ends_with("\n\n");
            (!ends).then(|| format!("{path}: does not end with one newline")).into_iter().collect()
        });
    }
}
