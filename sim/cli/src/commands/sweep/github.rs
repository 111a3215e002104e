//! Reports a sweep to GitHub Actions, with an annotation for each failure group and a step summary.

use super::exhaustive::describe_coverage;
use super::output::lacks_expected_violation;
use super::report::{
    Report, ReportOptions, baseline_warnings, format_rerun_command, plan_file_path,
};
use crate::host::console::Console;
use crate::host::exit::CliError;
use crate::host::paths::HostPaths;
use crate::ops::inputs::is_file_path;
use crate::ops::secrets;
use crate::output::formatting::format_count;
use squall_explore::sweep::{Finding, Summary, VariantSummary};
use squall_explore::text::to_single_line;
use std::fs::OpenOptions;
use std::io::Write;
use std::path::{Path, PathBuf};

/// Emits annotations for new failures, missing expected violations and coverage gaps, and appends
/// to the step summary. Does nothing outside GitHub Actions.
pub(super) fn report_to_github(
    summary: &Summary,
    report: &dyn Report,
    options: &ReportOptions<'_>,
    paths: &HostPaths,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    if (console.environment)("GITHUB_ACTIONS").as_deref() != Some("true") {
        return Ok(());
    }
    console.flush()?;
    let summary = &secrets::hide_in_summary(summary);
    let root = (console.environment)("GITHUB_WORKSPACE").map(PathBuf::from);
    for group in new_groups(summary) {
        console.eprint_line(&paths.redact(&failure_annotation(
            group,
            options.out,
            root.as_deref(),
        )));
    }
    for variant in missing(summary) {
        console.eprint_line(&paths.redact(&missing_violation_annotation(variant, root.as_deref())));
    }
    for Problem { scenario, is_failure, heading, message, .. } in report.list_problems(summary) {
        let (level, title) =
            if is_failure { ("error", heading) } else { ("warning", "not tested") };
        let message = escape_data(&paths.redact(&format!("{scenario}: {message}")));
        console.eprint_line(&format!("::{level} title={title}::{message}"));
    }
    for warning in report.warnings().iter().filter(|warning| !warning.known) {
        let title = escape_property(&warning.signature);
        let message = escape_data(&paths.redact(&warning.sentence));
        console.eprint_line(&format!("::warning title={title}::{message}"));
    }
    for warning in baseline_warnings(summary) {
        let message = escape_data(&paths.redact(&warning));
        console.eprint_line(&format!("::warning title=baseline::{message}"));
    }
    let Some(path) = (console.environment)("GITHUB_STEP_SUMMARY") else { return Ok(()) };
    let text = format_step_summary(summary, report, options, paths, &console.program);
    let file = OpenOptions::new().append(true).create(true).open(&path);
    let written = file.and_then(|mut file| file.write_all(text.as_bytes()));
    written.map_err(|error| CliError::Usage(format!("cannot write {path}: {error}")))
}

/// A gap in the coverage of a scenario.
pub(super) struct Problem<'a> {
    pub(super) scenario: &'a str,
    pub(super) is_failure: bool,
    pub(super) heading: &'static str,
    pub(super) message: String,
    /// The message without its code and its remedy.
    pub(super) summary: String,
}

fn new_groups(summary: &Summary) -> impl Iterator<Item = &Finding> {
    summary.groups.iter().filter(|group| group.is_new_failure())
}

/// Returns the scenarios whose expected violation did not occur.
fn missing(summary: &Summary) -> impl Iterator<Item = &VariantSummary> {
    let decided = summary.lanes.iter().filter(|variant| !variant.tally.is_cut_short());
    decided.filter(|variant| lacks_expected_violation(summary, variant))
}

fn format_step_summary(
    summary: &Summary,
    report: &dyn Report,
    options: &ReportOptions<'_>,
    paths: &HostPaths,
    program: &str,
) -> String {
    let escape_markdown = |text: &str| escape_markdown(&paths.redact(text));
    let program = paths.portable_program(program);
    let mut text = format!(
        "### squall: {}, {}\n\n",
        format_count(summary.runs, "run"),
        format_count(new_groups(summary).count() as u64, "group")
    );
    if let Some(headline) = report.headline() {
        text.push_str(&format!("{}\n\n", escape_markdown(headline)));
    }
    if new_groups(summary).next().is_some() {
        text.push_str(
            "| property | scenario | runs | seed | what | again |\n|---|---|---|---|---|---|\n",
        );
    }
    for group in new_groups(summary) {
        let Finding { signature, scenario, runs, seed, sentence: message, .. } = group;
        let (signature, rerun_command) = (
            format_inline_code(signature),
            format_inline_code(
                &paths.redact(&format_rerun_command(summary, group, options, &program)),
            ),
        );
        let (scenario, message) = (escape_markdown(scenario), escape_markdown(message));
        text.push_str(&format!(
            "| {signature} | {scenario} | {runs} | {seed} | {message} | {rerun_command} |\n"
        ));
    }
    for variant in missing(summary) {
        let (name, runs) =
            (escape_markdown(&variant.scenario), format_count(variant.tally.runs, "run"));
        text.push_str(&format!("\n{name}: the expected violation did not occur in {runs}.\n"));
    }
    for variant in &summary.lanes {
        for line in describe_coverage(summary, variant) {
            let (name, line) = (escape_markdown(&variant.scenario), escape_markdown(&line));
            text.push_str(&format!("\n{name}: {line}.\n"));
        }
    }
    for problem in report.list_problems(summary).iter().filter(|problem| problem.is_failure) {
        let (name, gap) = (escape_markdown(problem.scenario), escape_markdown(&problem.summary));
        text.push_str(&format!("\n{name}: {}: {gap}.\n", problem.heading));
    }
    text
}

/// Formats the annotation for a failure group. The annotation points to the panic location if there
/// is one, and otherwise to the scenario file or the plan file.
fn failure_annotation(group: &Finding, out: &str, root: Option<&Path>) -> String {
    let location = group.panicked_at.as_deref().and_then(|location| {
        let mut parts = location.rsplitn(3, ':');
        let (_, line, file) = (parts.next()?, parts.next()?, parts.next()?);
        Some((file.to_string(), line.to_string()))
    });
    let (file, line) = location.unwrap_or_else(|| match is_file_path(&group.scenario) {
        true => (group.scenario.clone(), "1".to_string()),
        false => (plan_file_path(group, out), "1".to_string()),
    });
    let message = format!("{}, seed {}: {}", group.scenario, group.seed, group.sentence);
    let location =
        format!("file={},line={line},", escape_property(&repo_relative_path(&file, root)));
    format_annotation(&location, &group.signature, &message)
}

/// Formats the annotation for an expected violation that no run produced.
fn missing_violation_annotation(variant: &VariantSummary, root: Option<&Path>) -> String {
    let location = match is_file_path(&variant.scenario) {
        true => format!(
            "file={},line=1,",
            escape_property(&repo_relative_path(&variant.scenario, root))
        ),
        false => String::new(),
    };
    let message = format!(
        "{}: no violation in {}",
        variant.scenario,
        format_count(variant.tally.runs, "run")
    );
    format_annotation(&location, "the expected violation did not occur", &message)
}

fn format_annotation(location: &str, title: &str, message: &str) -> String {
    format!("::error {location}title={}::{}", escape_property(title), escape_data(message))
}

/// Returns `file` relative to the repository root, as GitHub requires. Paths from the compiler are
/// relative to the Cargo workspace instead. The workspace and the current directory may each be a
/// subdirectory of the repository.
fn repo_relative_path(file: &str, root: Option<&Path>) -> String {
    let from_root = || {
        let root = root?.canonicalize().ok()?;
        let current_dir = std::env::current_dir().ok()?.canonicalize().ok()?;
        let resolved =
            current_dir.ancestors().map(|dir| dir.join(file)).find(|path| path.exists())?;
        Some(resolved.canonicalize().ok()?.strip_prefix(root).ok()?.display().to_string())
    };
    from_root().unwrap_or_else(|| file.to_string())
}

fn escape_data(text: &str) -> String {
    text.replace('%', "%25").replace('\r', "%0D").replace('\n', "%0A")
}

fn escape_property(text: &str) -> String {
    escape_data(text).replace(':', "%3A").replace(',', "%2C")
}

/// Escapes a string so that Markdown renders it literally, on one line.
fn escape_markdown(text: &str) -> String {
    let mut escaped = String::new();
    for ch in to_single_line(text).chars() {
        if "\\`*_[]<>|~&#!@$".contains(ch) {
            escaped.push('\\');
        }
        escaped.push(ch);
    }
    escaped
}

/// Formats a string as inline code for a Markdown table cell.
fn format_inline_code(text: &str) -> String {
    format!("`{}`", to_single_line(text).replace('`', "'").replace('|', "\\|"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markdown_special_characters_are_escaped() {
        let text = "<img src=x> [a](b) | *c* `d`\n# e";
        assert_eq!(escape_markdown(text), r"\<img src=x\> \[a\](b) \| \*c\* \`d\` \# e");
        assert_eq!(format_inline_code("a`b|c"), r"`a'b\|c`");
    }

    #[test]
    fn paths_are_relative_to_repository_root() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        assert_eq!(repo_relative_path("src/lib.rs", Some(&root)), "cli/src/lib.rs");
        assert_eq!(repo_relative_path("/nowhere.rs", Some(&root)), "/nowhere.rs");
        assert_eq!(repo_relative_path("src/lib.rs", None), "src/lib.rs");
    }
}
