//! Keeps the absolute paths of this machine out of reports, which are sent to other people.

use crate::host::console::Console;
use squall_check::markup::escape_markup;
use squall_explore::text::shell_quote;
use std::cmp::Reverse;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// The directories of this machine that a report must not name.
#[derive(Clone, Debug, Default)]
pub(crate) struct HostPaths {
    working_dir: Option<PathBuf>,
    /// Each directory with the text that replaces it and the following slash, longest first.
    replacements: Vec<(String, &'static str)>,
}

impl HostPaths {
    /// Hides the working directory, the home directory and the directory of this program.
    pub(crate) fn new(console: &Console<'_>) -> HostPaths {
        let variable = |name| (console.environment)(name).map(PathBuf::from);
        let working_dir = std::env::current_dir().ok().filter(|dir| dir.parent().is_some());
        let mut paths = HostPaths { working_dir: working_dir.clone(), replacements: Vec::new() };
        // `PWD` differs from the working directory if the shell reached it through a symlink.
        for dir in [working_dir, variable("PWD")].into_iter().flatten() {
            paths.hide(&dir, "");
        }
        variable("HOME").iter().for_each(|dir| paths.hide(dir, "~/"));
        let program = std::env::current_exe().unwrap_or_default();
        paths.with_inputs(program.to_str())
    }

    /// Also hides the directory of the given files. Several files keep the part of their paths that
    /// tells them apart. Relative paths and scenario names are ignored.
    pub(crate) fn with_inputs<'a>(mut self, files: impl IntoIterator<Item = &'a str>) -> HostPaths {
        let is_outside =
            |file: &&Path| file.is_absolute() && self.strip_working_dir(file).is_none();
        let files = files.into_iter().map(Path::new).filter(is_outside);
        let dirs: Vec<&Path> = files.filter_map(Path::parent).collect();
        let is_common = |ancestor: &&Path| {
            ancestor.parent().is_some() && dirs.iter().all(|dir| dir.starts_with(ancestor))
        };
        match dirs.first().and_then(|dir| dir.ancestors().find(is_common)) {
            Some(common) => self.hide(common, ""),
            None => dirs.iter().for_each(|dir| self.hide(dir, "")),
        }
        self
    }

    fn hide(&mut self, dir: &Path, replacement: &'static str) {
        if !dir.is_absolute() || dir.parent().is_none() {
            return;
        }
        let text = dir.to_string_lossy().trim_end_matches('/').to_string();
        for spelling in [escape_markup(&text), text.replace('\'', r"'\''"), text] {
            // A shell does not expand `~` in a quoted argument, so a relative path takes priority.
            match self.replacements.iter_mut().find(|(other, _)| *other == spelling) {
                Some((_, old)) if replacement.is_empty() => *old = replacement,
                Some(_) => {}
                None => self.replacements.push((spelling, replacement)),
            }
        }
        self.replacements.sort_by_key(|(dir, _)| Reverse(dir.len()));
    }

    fn strip_working_dir<'a>(&self, path: &'a Path) -> Option<&'a Path> {
        path.strip_prefix(self.working_dir.as_ref()?).ok()
    }

    /// Makes an absolute path relative to the working directory, or else reduces it to its file
    /// name. Returns relative paths and scenario names unchanged.
    pub(crate) fn portable_path(&self, path: &str) -> String {
        let absolute = Path::new(path);
        if !absolute.is_absolute() {
            return path.to_string();
        }
        let name = Path::new(absolute.file_name().unwrap_or_default());
        self.strip_working_dir(absolute).unwrap_or(name).to_string_lossy().into_owned()
    }

    /// Removes absolute paths from the shell command that starts this program.
    pub(crate) fn portable_program(&self, program: &str) -> String {
        let is_absolute = |word: &str| word.trim_start_matches('\'').starts_with('/');
        if let Some((cargo, rest)) = program.split_once(" --manifest-path ")
            && is_absolute(rest)
            && let Some((_, options)) = rest.rsplit_once("Cargo.toml")
        {
            return format!("{cargo}{}", options.trim_start_matches('\''));
        }
        if !is_absolute(program) {
            return program.to_string();
        }
        let path = program.trim_matches('\'').replace(r"'\''", "'");
        let portable = self.portable_path(&path);
        // Without a slash, the shell would search `PATH` instead of the working directory.
        let is_here = self.strip_working_dir(Path::new(&path)).is_some() && !portable.contains('/');
        shell_quote(&if is_here { format!("./{portable}") } else { portable })
    }

    /// Removes the hidden directories from the paths in plain text, HTML, XML or JSON. The path of
    /// a Rust source file, as in a panic location, is shortened to start at its crate.
    pub(crate) fn redact(&self, text: &str) -> String {
        let mut redacted = String::with_capacity(text.len());
        let mut copied = 0;
        for (at, _) in text.match_indices('/') {
            let before = &text[..at];
            let starts_path =
                before.chars().next_back().is_none_or(is_delimiter) && !before.ends_with('<');
            if at < copied || !starts_path {
                continue;
            }
            if let Some((length, replacement)) = self.find_hidden_prefix(&text[at..]) {
                redacted += &text[copied..at];
                redacted += replacement;
                copied = at + length;
            }
        }
        redacted + &text[copied..]
    }

    /// Returns the length of the directory to hide at the start of `text`, and its replacement.
    fn find_hidden_prefix(&self, text: &str) -> Option<(usize, &'static str)> {
        let path = text.split(is_delimiter).next().unwrap_or(text);
        if path.trim_end_matches('.').ends_with(".rs") {
            let (dir, _) = path.rsplit_once("/src/").or_else(|| path.rsplit_once('/'))?;
            return Some((dir.rfind('/').unwrap_or(0) + 1, ""));
        }
        self.replacements.iter().find_map(|(dir, replacement)| {
            let rest = text.strip_prefix(dir.as_str())?;
            if rest.starts_with('/') {
                return Some((dir.len() + 1, *replacement));
            }
            // The directory may end a sentence.
            let is_whole = rest.trim_start_matches('.').chars().next().is_none_or(is_delimiter);
            is_whole.then_some((dir.len(), if replacement.is_empty() { "." } else { "~" }))
        })
    }
}

/// Returns true for the characters that separate a path from the text around it.
fn is_delimiter(ch: char) -> bool {
    ch.is_whitespace() || "\"'`<>()[]{}=,:;&|\\".contains(ch)
}

/// A writer that redacts each line. The last line is written by `flush` if it is incomplete.
pub(crate) struct RedactingWriter<'a> {
    out: &'a mut dyn Write,
    paths: &'a HostPaths,
    partial_line: Vec<u8>,
}

impl<'a> RedactingWriter<'a> {
    pub(crate) fn new(out: &'a mut dyn Write, paths: &'a HostPaths) -> RedactingWriter<'a> {
        RedactingWriter { out, paths, partial_line: Vec::new() }
    }

    fn write_line(&mut self) -> io::Result<()> {
        let line = self.paths.redact(&String::from_utf8_lossy(&self.partial_line));
        self.partial_line.clear();
        self.out.write_all(line.as_bytes())
    }
}

impl Write for RedactingWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.partial_line.extend(bytes);
        if bytes.ends_with(b"\n") {
            self.write_line()?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.write_line()?;
        self.out.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn example_paths() -> HostPaths {
        let mut paths =
            HostPaths { working_dir: Some("/home/al/main".into()), replacements: Vec::new() };
        paths.hide(Path::new("/home/al/main"), "");
        paths.hide(Path::new("/home/al"), "~/");
        paths
            .with_inputs(["/mnt/R&D/x/a.toml", "/mnt/R&D/y/a.toml", "raft/steady"])
            .with_inputs(["/html/b.json"])
    }

    #[test]
    fn redaction_removes_host_directories_only() {
        for (text, want) in [
            ("run /home/al/main/out/a.json", "run out/a.json"),
            ("[\"/home/al/bin/server\"]", "[\"~/bin/server\"]"),
            ("in /home/al/main, or /home/al.", "in ., or ~."),
            ("name=\"/mnt/R&amp;D/x/a.toml\" /mnt/R&D/y/a.toml", "name=\"x/a.toml\" y/a.toml"),
            (
                "full at /opt/cargo/registry/src/index.crates.io-19/foca-0.17.2/src/lib.rs:4:1",
                "full at foca-0.17.2/src/lib.rs:4:1",
            ),
            (
                "/home/alice/a </html> 75/s a/home/al /srv/data",
                "/home/alice/a </html> 75/s a/home/al /srv/data",
            ),
        ] {
            assert_eq!(example_paths().redact(text), want);
        }
    }

    #[test]
    fn program_keeps_no_absolute_path() {
        for (program, want) in [
            ("squall", "squall"),
            ("/opt/bin/squall", "squall"),
            ("'/opt/my bin/squall'", "squall"),
            ("/home/al/main/squall", "./squall"),
            ("/home/al/main/target/debug/squall", "target/debug/squall"),
            ("cargo run --manifest-path '/a b/Cargo.toml' --release --", "cargo run --release --"),
            (
                "cargo run --manifest-path a/Cargo.toml --",
                "cargo run --manifest-path a/Cargo.toml --",
            ),
        ] {
            assert_eq!(example_paths().portable_program(program), want);
        }
    }
}
