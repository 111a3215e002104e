//! Executes the guide's tutorial step by step in an empty directory.
//!
//! Commands, file edits and expected output all come from the tutorial page. In expected output,
//! `…` is a wildcard.

use crate::run_external_cargo;
use squall_cli::{Catalogue, Console, run_command};
use squall_tests::workspace::{read, root};
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Path of the tutorial, relative to the workspace root.
const PAGE: &str = "sim/squall/guide/first-protocol.md";

#[test]
fn tutorial_commands_produce_documented_output() {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join("tutorial");
    let _ = fs::remove_dir_all(&dir);
    fs::create_dir_all(&dir).expect("scratch directory can be created");
    let mut runner = TutorialRunner { cwd: dir, ..TutorialRunner::default() };
    let page = read(PAGE);
    for block in parse_code_blocks(&page) {
        runner.execute_block(&block);
    }
    assert_eq!((runner.commands, runner.edits), (8, 6), "the tutorial's steps have changed");
    runner.check_rerun_command();
    let printed = runner.execute_command("cargo run --features runtime --example deploy -- call x");
    assert!(printed.contains("expected `read` or `write`"), "{printed}");
}

/// A fenced code block and the last non-empty line before it.
struct CodeBlock<'a> {
    before: &'a str,
    info: &'a str,
    lines: Vec<&'a str>,
}

fn parse_code_blocks(page: &str) -> Vec<CodeBlock<'_>> {
    let (mut blocks, mut before, mut lines) = (Vec::new(), "", page.lines());
    while let Some(line) = lines.next() {
        match line.strip_prefix("```") {
            Some(info) => {
                let lines = lines.by_ref().take_while(|line| *line != "```").collect();
                blocks.push(CodeBlock { before, info, lines });
            }
            None if line.is_empty() => {}
            None => before = line,
        }
    }
    blocks
}

/// Executes the tutorial's commands and file edits.
#[derive(Default)]
struct TutorialRunner {
    cwd: PathBuf,
    /// The file and the old text of a replacement in progress. The next code block holds the new
    /// text.
    pending_replacement: Option<(PathBuf, String)>,
    commands: usize,
    edits: usize,
}

impl TutorialRunner {
    fn execute_block(&mut self, block: &CodeBlock<'_>) {
        match block.info {
            "text" => self.run_commands(&block.lines),
            "rust,ignore" => self.apply_edit(block),
            // These commands need fixed ports and a second terminal.
            "sh" => {}
            other => panic!("{PAGE}: unsupported block type `{other}`"),
        }
    }

    /// Writes, appends to or edits a file, as instructed by the line before the block.
    fn apply_edit(&mut self, block: &CodeBlock<'_>) {
        let text = block.lines.join("\n");
        if block.before == "with" {
            let (path, old) =
                self.pending_replacement.take().expect("`replace` comes before `with`");
            let contents = fs::read_to_string(&path).expect("file exists");
            assert_eq!(contents.matches(&old).count(), 1, "{PAGE}: {old}");
            self.edits += 1;
            return fs::write(path, contents.replace(&old, &text)).expect("file is writable");
        }
        let instruction = block.before.strip_prefix("In `").and_then(|rest| rest.split_once('`'));
        let (path, action) = instruction
            .unwrap_or_else(|| panic!("{PAGE}: expected a file name in: {}", block.before));
        let path = self.cwd.join(path);
        match action {
            ":" => fs::write(path, text + "\n").expect("file is writable"),
            ", add" => {
                let contents = fs::read_to_string(&path).expect("file exists");
                fs::write(path, format!("{contents}\n{text}\n")).expect("file is writable");
            }
            ", replace" => return self.pending_replacement = Some((path, text)),
            other => panic!("{PAGE}: unknown instruction `{other}`"),
        }
        self.edits += 1;
    }

    /// Runs each command in a code block. The lines after a command are its expected output.
    fn run_commands(&mut self, lines: &[&str]) {
        let mut rest = lines;
        while let Some((command, after)) = rest.split_first() {
            let command = command.strip_prefix("$ ").expect("a block begins with a command");
            let end = after.iter().position(|line| line.starts_with("$ ")).unwrap_or(after.len());
            let (expected, next) = after.split_at(end);
            let printed = self.execute_command(command);
            assert!(
                output_matches(expected, &printed.lines().map(str::trim_end).collect::<Vec<_>>()),
                "{PAGE}: `{command}` printed\n{printed}\nexpected\n{}",
                expected.join("\n")
            );
            (rest, self.commands) = (next, self.commands + 1);
        }
    }

    /// Checks that the rerun command printed by the generated crate works unmodified.
    fn check_rerun_command(&mut self) {
        let run = "cargo run --features cli -- run crashes --seed 1 --set limits.events=100";
        let printed = self.execute_command(run);
        let rerun_command = printed.lines().find_map(|line| line.strip_prefix("again   "));
        let rerun_command =
            rerun_command.unwrap_or_else(|| panic!("no command is printed:\n{printed}"));
        let rerun_output = self.execute_command(rerun_command);
        assert!(rerun_output.contains("OUT OF STEPS"), "`{rerun_command}` prints\n{rerun_output}");
    }

    fn execute_command(&mut self, command: &str) -> String {
        let argv: Vec<&str> = command.split(' ').collect();
        match argv.as_slice() {
            ["cd", dir] => {
                self.cwd.push(dir);
                // Use the workspace's lock file, or cargo would have to look up dependency
                // versions.
                let lock = self.cwd.join("Cargo.lock");
                fs::copy(root().join("Cargo.lock"), lock).expect("copy succeeds");
                String::new()
            }
            ["squall", "new", name] => {
                let path = self.cwd.join(name).display().to_string();
                run_squall_new(&path).replace(&path, name)
            }
            ["cargo", arguments @ ..] => run_external_cargo(arguments, &self.cwd),
            other => panic!("{PAGE}: unsupported command {other:?}"),
        }
    }
}

/// Runs `squall new` and returns its stdout.
fn run_squall_new(path: &str) -> String {
    let mut out = Vec::new();
    let mut console = Console {
        input: &mut std::io::empty(),
        out: &mut out,
        err: &mut std::io::stderr(),
        out_is_terminal: false,
        err_is_terminal: false,
        no_color: true,
        program: "squall".to_string(),
        clock: &|| Duration::ZERO,
        interrupted: &|| false,
        entropy: &|| 1,
        environment: &|_| None,
        paint: Default::default(),
    };
    let arguments = ["squall", "new", path].map(OsString::from);
    assert_eq!(run_command(&Catalogue::new(), arguments, &mut console).code(), 0);
    String::from_utf8(out).expect("all output is UTF-8")
}

/// Returns true if `lines` match `expected`. A line with only `…` matches any number of lines, and
/// `…` within a line matches any substring.
fn output_matches(expected: &[&str], lines: &[&str]) -> bool {
    match (expected.split_first(), lines.split_first()) {
        (None, None) => true,
        (None, Some((line, rest))) => line.is_empty() && output_matches(expected, rest),
        (Some((&"…", after)), None) => output_matches(after, lines),
        (Some((&"…", after)), Some((_, rest))) => {
            output_matches(after, lines) || output_matches(expected, rest)
        }
        (Some((want, after)), Some((line, rest))) => {
            line_matches(want, line) && output_matches(after, rest)
        }
        (Some(_), None) => false,
    }
}

fn line_matches(want: &str, line: &str) -> bool {
    let mut parts = want.trim_end().split('…');
    let first = parts.next().unwrap_or_default();
    let Some(mut rest) = line.strip_prefix(first) else { return false };
    let parts: Vec<&str> = parts.collect();
    let Some((last, between)) = parts.split_last() else { return rest.is_empty() };
    for part in between {
        match rest.find(part) {
            Some(at) => rest = &rest[at + part.len()..],
            None => return false,
        }
    }
    rest.ends_with(last)
}

#[test]
fn ellipsis_matches_any_lines_or_substring() {
    assert!(output_matches(&["a", "…", "b … d", "…"], &["a", "x", "y", "b c d", "e"]));
    assert!(output_matches(&["a", "…"], &["a"]));
    assert!(!output_matches(&["a", "b"], &["a", "c"]));
    assert!(!output_matches(&["a … b"], &["a b"]));
    assert!(!output_matches(&["a"], &["a", "b"]));
}
