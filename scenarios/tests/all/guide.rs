//! Checks the README and the guide against the binary: every command and option that they mention
//! exists, and every example prints the documented output. Set `UPDATE_EXPECT=1` to regenerate the
//! examples.
//!
//! The tutorial on Rust protocols has a separate test.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;
use std::thread;

const GUIDE: &str = "sim/squall/guide";
const TUTORIAL: &str = "first-protocol.md";

/// Returns the path and contents of each README, guide page and page in `docs`.
fn read_pages() -> Vec<(PathBuf, String)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut paths = vec![root.join("README.md"), root.join("sim/check/README.md")];
    for dir in [GUIDE, "sim/squall/docs"] {
        let entries = fs::read_dir(root.join(dir)).expect("cannot list the pages");
        paths.extend(entries.map(|entry| entry.expect("cannot read a directory entry").path()));
    }
    paths.retain(|path| path.extension().is_some_and(|end| end == "md"));
    paths.sort();
    let read = |path: PathBuf| {
        let text = fs::read_to_string(&path).expect("cannot read a page");
        (path, text)
    };
    paths.into_iter().map(read).collect()
}

/// Runs the binary in `dir` and returns its standard output, with the binary's path replaced by
/// `squall`.
fn run_squall(dir: &Path, arguments: &[&str]) -> String {
    let program = env!("CARGO_BIN_EXE_squall");
    let mut command = Command::new(program);
    let output = command.args(arguments).current_dir(dir).env_remove("CARGO").output();
    let output = output.expect("the program runs");
    let text = String::from_utf8(output.stdout).expect("the output is UTF-8");
    text.replace(program, "squall")
}

/// Returns the help text of every subcommand and of its own subcommands, keyed by name.
fn help_by_command() -> BTreeMap<String, String> {
    let here = Path::new(".");
    let help_of = |name: &str| {
        let own = run_squall(here, &["help", name]);
        let (_, list) = own.split_once("Commands:\n").unwrap_or_default();
        let nested = listed_commands(list).filter(|nested| *nested != "help");
        let nested: String =
            nested.map(|nested| run_squall(here, &[name, nested, "--help"])).collect();
        (name.to_string(), own + &nested)
    };
    let hidden = ["bench", "pairs"];
    listed_commands(&run_squall(here, &["--help"])).chain(hidden).map(help_of).collect()
}

fn listed_commands(help: &str) -> impl Iterator<Item = &str> {
    let list = help.lines().take_while(|line| *line != "Options:");
    let entries = list.filter(|line| line.starts_with("  "));
    // Deeper lines continue a description.
    entries.filter(|line| !line.starts_with("   ")).filter_map(|it| it.split_whitespace().next())
}

/// Returns the code block lines and inline code spans of a Markdown page.
fn extract_code_snippets(text: &str) -> Vec<&str> {
    let mut code = Vec::new();
    for (index, part) in text.split("```").enumerate() {
        if index % 2 == 1 {
            code.extend(part.lines().skip(1));
            continue;
        }
        code.extend(part.lines().filter_map(|line| line.strip_prefix("    ")));
        code.extend(part.split('`').skip(1).step_by(2));
    }
    code
}

/// Returns the arguments if `code` is a squall invocation.
fn parse_squall_arguments(code: &str) -> Option<Vec<&str>> {
    let code = code.trim_start_matches("$ ").split(" #").next().unwrap_or_default();
    let via_cargo = code.strip_prefix("cargo run").and_then(|rest| rest.split_once(" -- "));
    let via_cargo = via_cargo.filter(|(cargo, _)| !cargo.contains(" --example "));
    let arguments = code.strip_prefix("squall ").or(via_cargo.map(|(_, arguments)| arguments))?;
    // Skip `Cargo.toml` lines and command output that happen to start with `squall`.
    if !arguments.starts_with(|ch: char| ch.is_ascii_lowercase()) {
        return None;
    }
    Some(
        arguments
            .split([' ', '\n'])
            .take_while(|token| !["|", ">", "&&", "--"].contains(token))
            .collect(),
    )
}

#[test]
fn documented_commands_and_options_exist() {
    let commands = help_by_command();
    let has_option = |help: &str, option: &str| {
        let option = option.split('=').next().unwrap_or_default();
        help.split(|ch: char| !ch.is_alphanumeric() && ch != '-').any(|token| token == option)
    };
    let mut mismatches = Vec::new();
    for (path, text) in read_pages() {
        let page = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        for code in extract_code_snippets(&text) {
            let Some(arguments) = parse_squall_arguments(code) else {
                // The snippet may be a bare option. Two pages are exempt because they mention the
                // options of other programs.
                let option = code.split_whitespace().next().unwrap_or_default();
                let is_option = option.starts_with("--") && !option.ends_with('-');
                let known = commands.values().any(|help| has_option(help, option));
                if is_option && !known && page != "containers.md" && page != "deploying.md" {
                    mismatches.push(format!("{page}: no command has {option}"));
                }
                continue;
            };
            let Some(help) = commands.get(arguments[0]) else {
                mismatches.push(format!("{page}: there is no `squall {}`", arguments[0]));
                continue;
            };
            for option in arguments.iter().filter(|token| token.starts_with("--")) {
                if !has_option(help, option) {
                    mismatches.push(format!("{page}: {} has no {option}", arguments[0]));
                }
            }
        }
    }
    assert_eq!(mismatches, Vec::<String>::new());
}

#[test]
#[expect(clippy::disallowed_methods, reason = "each thread waits for a child process")]
fn example_output_matches_docs() {
    let pages = read_pages().into_iter().filter(|(path, _)| !path.ends_with(TUTORIAL));
    let pages = Mutex::new((0..).zip(pages));
    let mismatches = Mutex::new(Vec::new());
    let next = || pages.lock().expect("the lock is not poisoned").next();
    let check_pages = || {
        while let Some((number, (path, text))) = next() {
            let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("guide/{number}"));
            let found = find_outdated_examples(&path, &text, &dir);
            mismatches.lock().expect("the lock is not poisoned").extend(found);
        }
    };
    thread::scope(|scope| {
        scope.spawn(check_pages);
        scope.spawn(check_pages);
    });
    let mismatches = mismatches.into_inner().expect("the lock is not poisoned");
    assert!(mismatches.is_empty(), "the docs differ from this output:\n{}", mismatches.join("\n"));
}

/// Runs the examples of a page in `dir`. Returns the command and actual output of each example that
/// differs from the page.
fn find_outdated_examples(path: &Path, text: &str, dir: &Path) -> Vec<String> {
    let mut mismatches = Vec::new();
    let _ = fs::remove_dir_all(dir);
    fs::create_dir_all(dir).expect("cannot create the scratch directory");
    let mut updated = text.to_string();
    let blocks: Vec<&str> = text.split("```").skip(1).step_by(2).collect();
    for (index, block) in blocks.iter().enumerate() {
        let Some((command, want)) = parse_example(block) else { continue };
        // The preceding code block holds the contents of the input file.
        if let Some(file) = command.iter().find(|token| token.ends_with(".edn")) {
            let text = blocks[index - 1].split_once('\n').map_or("", |(_, text)| text);
            fs::write(dir.join(file), text).expect("cannot write the input file");
        }
        let printed = run_squall(dir, &command);
        if !lines_match(&normalised_lines(want), &normalised_lines(&printed)) {
            mismatches.push(format!("{}: squall {}\n{printed}", path.display(), command.join(" ")));
            updated = updated.replace(want, &merge_keeping_timings(want, &printed));
        }
    }
    #[expect(clippy::disallowed_methods, reason = "UPDATE_EXPECT regenerates the examples")]
    let update = std::env::var_os("UPDATE_EXPECT").is_some();
    if update {
        fs::write(path, updated).expect("cannot write the page");
    }
    mismatches
}

/// Parses a code block that starts with a squall command into its arguments and expected output.
fn parse_example(block: &str) -> Option<(Vec<&str>, &str)> {
    let (command, printed) = block.strip_prefix("text\n$ squall ")?.split_once('\n')?;
    Some((command.split(' ').collect(), printed))
}

fn normalised_lines(text: &str) -> Vec<String> {
    text.trim_end().lines().map(strip_timings).collect()
}

/// Removes wall-clock durations and rates from a line, because they vary between machines.
fn strip_timings(line: &str) -> String {
    let tokens: Vec<&str> = line.split(' ').collect();
    let is_time = |index: usize| {
        let number = tokens[index].starts_with(|ch: char| ch.is_ascii_digit());
        let unit = tokens.get(index + 1).map(|unit| unit.trim_end_matches(','));
        number
            && index > 0
            && tokens[index - 1] == "in"
            && unit.is_some_and(|unit| unit.ends_with('s'))
    };
    let mut kept = Vec::new();
    let mut index = 0;
    while index < tokens.len() {
        if is_time(index) {
            index += 2;
            continue;
        }
        if !(tokens[index].starts_with('(') && tokens[index].contains("/s)")) {
            kept.push(tokens[index]);
        }
        index += 1;
    }
    kept.join(" ")
}

/// Returns true if `lines` matches `expected`, in which a `…` line matches any number of lines.
fn lines_match(expected: &[String], lines: &[String]) -> bool {
    match (expected.split_first(), lines.split_first()) {
        (None, None) => true,
        (Some((want, after)), _) if want == "…" => {
            (0..=lines.len()).any(|skipped| lines_match(after, &lines[skipped..]))
        }
        (Some((want, after)), Some((line, rest))) => want == line && lines_match(after, rest),
        _ => false,
    }
}

/// Merges an example's new output into its old output. If a line differs only in its timings, the
/// old line is retained.
fn merge_keeping_timings(old: &str, new: &str) -> String {
    let line = |line: &str| {
        let same = old.lines().find(|old| strip_timings(old) == strip_timings(line));
        format!("{}\n", same.unwrap_or(line).trim_end())
    };
    new.trim_end().lines().map(line).collect()
}

#[test]
fn help_prints_every_guide_page() {
    for (path, text) in read_pages() {
        if !path.parent().is_some_and(|dir| dir.ends_with(GUIDE)) {
            continue;
        }
        let name = path.file_stem().unwrap_or_default().to_string_lossy();
        let printed = run_squall(Path::new("."), &["help", "guide", &name]);
        assert_eq!(printed.lines().next(), text.lines().next(), "is {name} in pages.rs?");
    }
}

#[test]
fn relative_links_name_existing_pages() {
    for (path, text) in read_pages() {
        let targets = text.split("](").skip(1).filter_map(|rest| rest.split([')', '#']).next());
        for target in targets.filter(|target| target.ends_with(".md") && !target.contains("://")) {
            assert!(path.with_file_name(target).exists(), "{}: {target}", path.display());
        }
    }
}

/// Markdown cannot include files, so the guide has copies of the YAML that CI checks.
#[test]
fn yaml_in_the_guide_is_the_end_of_a_checked_file() {
    let guide = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(GUIDE);
    let read = |name: &str| fs::read_to_string(guide.join(name)).expect("cannot read the file");
    for (page, file) in [
        ("ci.md", "recipes/github-workflow.yml"),
        ("services.md", "../../../tests/go/charges/compose.yaml"),
    ] {
        let text = read(page);
        let block = text.split("```").find_map(|block| block.strip_prefix("yaml\n"));
        assert!(
            read(file).ends_with(block.expect("the page has YAML")),
            "{page} differs from {file}"
        );
    }
}

/// The failure output in the README must be copied from the tutorial, whose own test verifies that
/// output.
#[test]
fn readme_failure_output_matches_tutorial() {
    let pages = read_pages();
    let text = |name: &str| {
        let page = pages.iter().find(|(path, _)| path.ends_with(name));
        page.map(|(_, text)| text.as_str()).expect("the page exists")
    };
    let blocks = text("../README.md").split("```").skip(1).step_by(2);
    let mut failures = blocks.filter(|block| block.contains(" violated in seed "));
    let failure = failures.next().expect("the README shows a failure").strip_prefix("text\n");
    assert!(failure.is_some_and(|failure| text(TUTORIAL).contains(failure.trim_end())));
}

#[test]
fn strip_timings_removes_durations_and_rates() {
    assert_eq!(strip_timings("passed: 30 s simulated in 25.9 ms"), "passed: 30 s simulated in");
    assert_eq!(
        strip_timings("  events  34,803 (1,300,000/s), digest a"),
        "  events  34,803 digest a"
    );
    assert_eq!(strip_timings("in 203 of 400 runs"), "in 203 of 400 runs");
}
