//! Reports a sweep to GitHub Actions, with an annotation for each failure group and a step summary.

use super::report::{again, plan_file};
use crate::console::Console;
use crate::exit::Stop;
use crate::inputs::is_file;
use squall_explore::sweep::{Finding, LaneSummary, Summary};
use squall_explore::text::one_line;
use std::fs::OpenOptions;
use std::io::Write;
use std::path::{Path, PathBuf};

/// Emits annotations for new failures, missing expected violations and coverage gaps, and appends
/// to the step summary. Does nothing outside GitHub Actions.
pub(super) fn tell(summary: &Summary, out: &str, console: &mut Console<'_>) -> Result<(), Stop> {
    if (console.environment)("GITHUB_ACTIONS").as_deref() != Some("true") {
        return Ok(());
    }
    console.flush()?;
    let root = (console.environment)("GITHUB_WORKSPACE").map(PathBuf::from);
    let news = || summary.groups.iter().filter(|group| group.is_news());
    let missing = || summary.lanes.iter().filter(|lane| lane.tally.not_come());
    for group in news() {
        console.remark(&found(group, out, root.as_deref()));
    }
    for lane in missing() {
        console.remark(&not_come(lane, root.as_deref()));
    }
    let gaps = || {
        summary
            .lanes
            .iter()
            .flat_map(|lane| lane.tally.gaps().into_iter().map(move |gap| (lane, gap)))
    };
    for (lane, gap) in gaps() {
        let (level, title) =
            if gap.is_vacuous { ("error", "vacuous") } else { ("warning", "not tested") };
        let message = data(&format!("{}: {}", lane.scenario, gap.sentence()));
        console.remark(&format!("::{level} title={title}::{message}"));
    }
    let Some(path) = (console.environment)("GITHUB_STEP_SUMMARY") else { return Ok(()) };
    let mut text = format!("### squall: {} runs, {} groups\n\n", summary.runs, news().count());
    if news().next().is_some() {
        text.push_str(
            "| property | scenario | runs | seed | what | again |\n|---|---|---|---|---|---|\n",
        );
    }
    for group in news() {
        let Finding { signature, scenario, runs, seed, sentence, .. } = group;
        let (signature, again) =
            (code(signature), code(&again(summary, group, out, &console.program)));
        let (scenario, sentence) = (plain(scenario), plain(sentence));
        text.push_str(&format!(
            "| {signature} | {scenario} | {runs} | {seed} | {sentence} | {again} |\n"
        ));
    }
    for lane in missing() {
        let (name, runs) = (plain(&lane.scenario), lane.tally.runs);
        text.push_str(&format!("\n{name}: the expected violation did not occur in {runs} runs.\n"));
    }
    for (lane, gap) in gaps().filter(|(_, gap)| gap.is_vacuous) {
        text.push_str(&format!("\n{}: vacuous: {}.\n", plain(&lane.scenario), plain(&gap.problem)));
    }
    let file = OpenOptions::new().append(true).create(true).open(&path);
    let written = file.and_then(|mut file| file.write_all(text.as_bytes()));
    written.map_err(|error| Stop::Words(format!("cannot write {path}: {error}")))
}

/// Formats the annotation for a failure group. The annotation points to the panic location if there
/// is one, and otherwise to the scenario file or the plan file.
fn found(group: &Finding, out: &str, root: Option<&Path>) -> String {
    let place = group.panicked_at.as_deref().and_then(|place| {
        let mut parts = place.rsplitn(3, ':');
        let (_, line, file) = (parts.next()?, parts.next()?, parts.next()?);
        Some((file.to_string(), line.to_string()))
    });
    let (file, line) = place.unwrap_or_else(|| match is_file(&group.scenario) {
        true => (group.scenario.clone(), "1".to_string()),
        false => (plan_file(group, out), "1".to_string()),
    });
    let message = format!("{}, seed {}: {}", group.scenario, group.seed, group.sentence);
    let place = format!("file={},line={line},", property(&in_repository(&file, root)));
    annotation(&place, &group.signature, &message)
}

/// Formats the annotation for an expected violation that no run produced.
fn not_come(lane: &LaneSummary, root: Option<&Path>) -> String {
    let place = match is_file(&lane.scenario) {
        true => format!("file={},line=1,", property(&in_repository(&lane.scenario, root))),
        false => String::new(),
    };
    let message = format!("{}: no violation in {} runs", lane.scenario, lane.tally.runs);
    annotation(&place, "the expected violation did not occur", &message)
}

fn annotation(place: &str, title: &str, message: &str) -> String {
    format!("::error {place}title={}::{}", property(title), data(message))
}

/// Returns `file` relative to the repository root, as GitHub requires. The compiler's paths are
/// relative to the workspace root, and both the workspace and the current directory may be
/// subdirectories of the repository.
fn in_repository(file: &str, root: Option<&Path>) -> String {
    let from_root = || {
        let root = root?.canonicalize().ok()?;
        let here = std::env::current_dir().ok()?.canonicalize().ok()?;
        let found = here.ancestors().map(|folder| folder.join(file)).find(|path| path.exists())?;
        Some(found.canonicalize().ok()?.strip_prefix(root).ok()?.display().to_string())
    };
    from_root().unwrap_or_else(|| file.to_string())
}

fn data(text: &str) -> String {
    text.replace('%', "%25").replace('\r', "%0D").replace('\n', "%0A")
}

fn property(text: &str) -> String {
    data(text).replace(':', "%3A").replace(',', "%2C")
}

/// Escapes a string so that Markdown renders it literally, on one line.
fn plain(text: &str) -> String {
    let mut plain = String::new();
    for letter in one_line(text).chars() {
        if "\\`*_[]<>|~&#!@$".contains(letter) {
            plain.push('\\');
        }
        plain.push(letter);
    }
    plain
}

/// Formats a string as inline code for a Markdown table cell.
fn code(text: &str) -> String {
    format!("`{}`", one_line(text).replace('`', "'").replace('|', "\\|"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_in_a_text_is_markdown() {
        let text = "<img src=x> [a](b) | *c* `d`\n# e";
        assert_eq!(plain(text), r"\<img src=x\> \[a\](b) \| \*c\* \`d\` \# e");
        assert_eq!(code("a`b|c"), r"`a'b\|c`");
    }

    #[test]
    fn paths_begin_at_the_root_of_the_repository() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        assert_eq!(in_repository("src/lib.rs", Some(&root)), "cli/src/lib.rs");
        assert_eq!(in_repository("/nowhere.rs", Some(&root)), "/nowhere.rs");
        assert_eq!(in_repository("src/lib.rs", None), "src/lib.rs");
    }
}
