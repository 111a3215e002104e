//! Checks the README and the guide against the binary: every command and option that they mention
//! exists, and every example prints the documented output. Set `UPDATE_EXPECT=1` to regenerate the
//! examples.
//!
//! The tutorial, which is the first page of the guide, has a separate test.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;
use std::thread;

const TUTORIAL: &str = "first-protocol.md";

/// Returns the path and contents of each README and guide page.
fn pages() -> Vec<(PathBuf, String)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut paths = vec![root.join("README.md"), root.join("sim/check/README.md")];
    let guide = fs::read_dir(root.join("sim/squall/guide")).expect("cannot list the guide");
    paths.extend(guide.map(|entry| entry.expect("cannot read a directory entry").path()));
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
fn squall(folder: &Path, arguments: &[&str]) -> String {
    let program = env!("CARGO_BIN_EXE_squall");
    let mut command = Command::new(program);
    let output = command.args(arguments).current_dir(folder).env_remove("CARGO").output();
    let output = output.expect("the program runs");
    let text = String::from_utf8(output.stdout).expect("the output is UTF-8");
    text.replace(program, "squall")
}

/// Returns the help text of every subcommand, keyed by name.
fn commands() -> BTreeMap<String, String> {
    let here = Path::new(".");
    let overview = squall(here, &["--help"]);
    let (_, list) = overview.split_once("Commands:\n").expect("the help lists the commands");
    let (list, _) = list.split_once("\n\n").expect("the list ends");
    let names = list.lines().filter_map(|line| line.split_whitespace().next());
    names.map(|name| (name.to_string(), squall(here, &["help", name]))).collect()
}

/// Returns the code block lines and inline code spans of a Markdown page.
fn code(text: &str) -> Vec<&str> {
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
fn arguments(code: &str) -> Option<Vec<&str>> {
    let code = code.trim_start_matches("$ ").split(" #").next().unwrap_or_default();
    let own = code.strip_prefix("cargo run").and_then(|rest| rest.split_once(" -- "));
    let own = own.filter(|(cargo, _)| !cargo.contains(" --example "));
    let arguments = code.strip_prefix("squall ").or(own.map(|(_, arguments)| arguments))?;
    // Skip `Cargo.toml` lines and command output that happen to start with `squall`.
    if !arguments.starts_with(|letter: char| letter.is_ascii_lowercase()) {
        return None;
    }
    Some(arguments.split([' ', '\n']).take_while(|word| !["|", ">", "&&"].contains(word)).collect())
}

#[test]
fn every_command_and_option_exists() {
    let commands = commands();
    let has = |help: &str, option: &str| {
        let option = option.split('=').next().unwrap_or_default();
        help.split(|letter: char| !letter.is_alphanumeric() && letter != '-')
            .any(|word| word == option)
    };
    let mut wrong = Vec::new();
    for (path, text) in pages() {
        let page = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        for code in code(&text) {
            let Some(arguments) = arguments(code) else {
                // The snippet may be a bare option. `coming-from.md` is exempt because it also
                // mentions the options of other tools.
                let option = code.split_whitespace().next().unwrap_or_default();
                let is_option = option.starts_with("--") && !option.ends_with('-');
                let known = commands.values().any(|help| has(help, option));
                if is_option && !known && page != "coming-from.md" {
                    wrong.push(format!("{page}: no command has {option}"));
                }
                continue;
            };
            let Some(help) = commands.get(arguments[0]) else {
                wrong.push(format!("{page}: there is no `squall {}`", arguments[0]));
                continue;
            };
            for option in arguments.iter().filter(|word| word.starts_with("--")) {
                if !has(help, option) {
                    wrong.push(format!("{page}: {} has no {option}", arguments[0]));
                }
            }
        }
    }
    assert_eq!(wrong, Vec::<String>::new());
}

#[test]
#[expect(clippy::disallowed_methods, reason = "each thread waits for a child process")]
fn every_example_prints_what_the_page_says() {
    let pages = pages().into_iter().filter(|(path, _)| !path.ends_with(TUTORIAL));
    let pages = Mutex::new((0..).zip(pages));
    let wrong = Mutex::new(Vec::new());
    let next = || pages.lock().expect("the lock is not poisoned").next();
    let check_pages = || {
        while let Some((number, (path, text))) = next() {
            let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("guide/{number}"));
            let found = wrong_examples(&path, &text, &folder);
            wrong.lock().expect("the lock is not poisoned").extend(found);
        }
    };
    thread::scope(|scope| {
        scope.spawn(check_pages);
        scope.spawn(check_pages);
    });
    let wrong = wrong.into_inner().expect("the lock is not poisoned");
    assert!(wrong.is_empty(), "the docs differ from this output:\n{}", wrong.join("\n"));
}

/// Runs the examples of a page in `dir`. Returns the command and actual output of each example that
/// differs from the page.
fn wrong_examples(path: &Path, text: &str, folder: &Path) -> Vec<String> {
    let mut wrong = Vec::new();
    let _ = fs::remove_dir_all(folder);
    fs::create_dir_all(folder).expect("cannot create the scratch directory");
    let mut updated = text.to_string();
    let blocks: Vec<&str> = text.split("```").skip(1).step_by(2).collect();
    for (index, block) in blocks.iter().enumerate() {
        let Some((command, want)) = example(block) else { continue };
        // The preceding code block holds the contents of the input file.
        if let Some(file) = command.iter().find(|word| word.ends_with(".edn")) {
            let text = blocks[index - 1].split_once('\n').map_or("", |(_, text)| text);
            fs::write(folder.join(file), text).expect("cannot write the input file");
        }
        let printed = squall(folder, &command);
        if !fits(&lines(want), &lines(&printed)) {
            wrong.push(format!("{}: squall {}\n{printed}", path.display(), command.join(" ")));
            updated = updated.replace(want, &keeping_times(want, &printed));
        }
    }
    #[expect(clippy::disallowed_methods, reason = "UPDATE_EXPECT regenerates the examples")]
    let update = std::env::var_os("UPDATE_EXPECT").is_some();
    if update {
        fs::write(path, updated).expect("cannot write the page");
    }
    wrong
}

/// Parses a code block that starts with a squall command into its arguments and expected output.
fn example(block: &str) -> Option<(Vec<&str>, &str)> {
    let (command, printed) = block.strip_prefix("text\n$ squall ")?.split_once('\n')?;
    Some((command.split(' ').collect(), printed))
}

fn lines(text: &str) -> Vec<String> {
    text.trim_end().lines().map(timeless).collect()
}

/// Removes wall-clock durations and rates from a line, because they vary between machines.
fn timeless(line: &str) -> String {
    let words: Vec<&str> = line.split(' ').collect();
    let is_time = |index: usize| {
        let number = words[index].starts_with(|letter: char| letter.is_ascii_digit());
        let unit = words.get(index + 1).map(|unit| unit.trim_end_matches(','));
        number
            && index > 0
            && words[index - 1] == "in"
            && unit.is_some_and(|unit| unit.ends_with('s'))
    };
    let mut kept = Vec::new();
    let mut index = 0;
    while index < words.len() {
        if is_time(index) {
            index += 2;
            continue;
        }
        if !(words[index].starts_with('(') && words[index].contains("/s)")) {
            kept.push(words[index]);
        }
        index += 1;
    }
    kept.join(" ")
}

/// Returns true if `lines` matches `expected`, in which a `…` line matches any number of lines.
fn fits(wanted: &[String], lines: &[String]) -> bool {
    match (wanted.split_first(), lines.split_first()) {
        (None, None) => true,
        (Some((want, after)), _) if want == "…" => {
            (0..=lines.len()).any(|skipped| fits(after, &lines[skipped..]))
        }
        (Some((want, after)), Some((line, rest))) => want == line && fits(after, rest),
        _ => false,
    }
}

/// Returns the updated output of an example, retaining old lines that differ only in timings.
fn keeping_times(old: &str, new: &str) -> String {
    let line = |line: &str| {
        let same = old.lines().find(|old| timeless(old) == timeless(line));
        format!("{}\n", same.unwrap_or(line).trim_end())
    };
    new.trim_end().lines().map(line).collect()
}

/// The failure output in the README must be copied from the tutorial, whose own test verifies that
/// output.
#[test]
fn the_readme_shows_a_failure_of_the_tutorial() {
    let pages = pages();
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
fn times_do_not_count() {
    assert_eq!(timeless("passed: 30 s simulated in 25.9 ms"), "passed: 30 s simulated in");
    assert_eq!(timeless("  events  34,803 (1,300,000/s), digest a"), "  events  34,803 digest a");
    assert_eq!(timeless("in 203 of 400 runs"), "in 203 of 400 runs");
}
