//! Executes the guide's tutorial step by step in an empty directory.
//!
//! Commands, file edits and expected output all come from the tutorial page. In expected output,
//! `…` is a wildcard.

use crate::cargo_outside;
use squall::{Catalogue, Console, run_command};
use squall_tests::workspace::{read, root};
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Path of the tutorial, relative to the workspace root.
const PAGE: &str = "sim/squall/guide/first-protocol.md";

#[test]
fn the_tutorial_does_what_it_says() {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("tutorial");
    let _ = fs::remove_dir_all(&folder);
    fs::create_dir_all(&folder).expect("scratch directory can be created");
    let mut reader = Follower { here: folder, ..Follower::default() };
    let page = read(PAGE);
    for block in blocks(&page) {
        reader.follow(&block);
    }
    assert_eq!((reader.commands, reader.edits), (8, 6), "the tutorial's steps have changed");
    reader.types_what_is_printed();
}

/// A fenced code block and the last non-empty line before it.
struct Block<'a> {
    before: &'a str,
    info: &'a str,
    lines: Vec<&'a str>,
}

fn blocks(page: &str) -> Vec<Block<'_>> {
    let (mut blocks, mut before, mut lines) = (Vec::new(), "", page.lines());
    while let Some(line) = lines.next() {
        match line.strip_prefix("```") {
            Some(info) => {
                let lines = lines.by_ref().take_while(|line| *line != "```").collect();
                blocks.push(Block { before, info, lines });
            }
            None if line.is_empty() => {}
            None => before = line,
        }
    }
    blocks
}

/// Executes the tutorial's commands and file edits.
#[derive(Default)]
struct Follower {
    here: PathBuf,
    /// The file and old text of a pending replacement, whose new text is in the next block.
    old: Option<(PathBuf, String)>,
    commands: usize,
    edits: usize,
}

impl Follower {
    fn follow(&mut self, block: &Block<'_>) {
        match block.info {
            "text" => self.type_in(&block.lines),
            "rust,ignore" => self.write(block),
            other => panic!("{PAGE}: unsupported block type `{other}`"),
        }
    }

    /// Writes, appends to or edits a file, as instructed by the line before the block.
    fn write(&mut self, block: &Block<'_>) {
        let text = block.lines.join("\n");
        if block.before == "with" {
            let (path, old) = self.old.take().expect("`replace` comes before `with`");
            let whole = fs::read_to_string(&path).expect("file exists");
            assert_eq!(whole.matches(&old).count(), 1, "{PAGE}: {old}");
            self.edits += 1;
            return fs::write(path, whole.replace(&old, &text)).expect("file is writable");
        }
        let told = block.before.strip_prefix("In `").and_then(|rest| rest.split_once('`'));
        let (path, what) = told.unwrap_or_else(|| panic!("{PAGE}: expected a file name in: {}", block.before));
        let path = self.here.join(path);
        match what {
            ":" => fs::write(path, text + "\n").expect("file is writable"),
            ", add" => {
                let whole = fs::read_to_string(&path).expect("file exists");
                fs::write(path, format!("{whole}\n{text}\n")).expect("file is writable");
            }
            ", replace" => return self.old = Some((path, text)),
            other => panic!("{PAGE}: unknown instruction `{other}`"),
        }
        self.edits += 1;
    }

    /// Runs each command in a block and checks that it prints the lines that follow it.
    fn type_in(&mut self, lines: &[&str]) {
        let mut rest = lines;
        while let Some((command, after)) = rest.split_first() {
            let command = command.strip_prefix("$ ").expect("a block begins with a command");
            let end = after.iter().position(|line| line.starts_with("$ ")).unwrap_or(after.len());
            let (wanted, next) = after.split_at(end);
            let printed = self.run(command);
            assert!(
                fits(wanted, &printed.lines().map(str::trim_end).collect::<Vec<_>>()),
                "{PAGE}: `{command}` printed\n{printed}\nexpected\n{}",
                wanted.join("\n")
            );
            (rest, self.commands) = (next, self.commands + 1);
        }
    }

    /// Checks that the rerun command printed by the generated crate works unmodified.
    fn types_what_is_printed(&mut self) {
        let run = "cargo run --features cli -- run crashes --seed 1 --set limits.events=100";
        let printed = self.run(run);
        let again = printed.lines().find_map(|line| line.strip_prefix("again   "));
        let again = again.unwrap_or_else(|| panic!("no command is printed:\n{printed}"));
        let twice = self.run(again);
        assert!(twice.contains("OUT OF STEPS"), "`{again}` prints\n{twice}");
    }

    fn run(&mut self, command: &str) -> String {
        let words: Vec<&str> = command.split(' ').collect();
        match words.as_slice() {
            ["cd", folder] => {
                self.here.push(folder);
                // Use the workspace's lock file, or cargo would have to look up dependency
                // versions.
                let lock = self.here.join("Cargo.lock");
                fs::copy(root().join("Cargo.lock"), lock).expect("copy succeeds");
                String::new()
            }
            ["squall", "new", name] => {
                let path = self.here.join(name).display().to_string();
                new_crate(&path).replace(&path, name)
            }
            ["cargo", arguments @ ..] => cargo_outside(arguments, &self.here),
            other => panic!("{PAGE}: unsupported command {other:?}"),
        }
    }
}

/// Runs `squall new` and returns its stdout.
fn new_crate(path: &str) -> String {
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
fn fits(wanted: &[&str], lines: &[&str]) -> bool {
    match (wanted.split_first(), lines.split_first()) {
        (None, None) => true,
        (None, Some((line, rest))) => line.is_empty() && fits(wanted, rest),
        (Some((&"…", after)), None) => fits(after, lines),
        (Some((&"…", after)), Some((_, rest))) => fits(after, lines) || fits(wanted, rest),
        (Some((want, after)), Some((line, rest))) => line_fits(want, line) && fits(after, rest),
        (Some(_), None) => false,
    }
}

fn line_fits(want: &str, line: &str) -> bool {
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
fn an_ellipsis_stands_for_what_comes_there() {
    assert!(fits(&["a", "…", "b … d", "…"], &["a", "x", "y", "b c d", "e"]));
    assert!(fits(&["a", "…"], &["a"]));
    assert!(!fits(&["a", "b"], &["a", "c"]));
    assert!(!fits(&["a … b"], &["a b"]));
    assert!(!fits(&["a"], &["a", "b"]));
}
