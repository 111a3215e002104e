//! Reports the code coverage of real programs, and the error handling that no run reached.

mod error_paths;
mod formats;

use super::recheck::ShardResult;
use crate::host::exit::CliError;
use crate::output::formatting::{format_count, format_number, shell_quote_path, to_single_line};
use serde_json::{Value, json};
use squall_explore::code_coverage::{Block, CodeCoverage, Collector, SourceFile};
use squall_explore::sweep::OutputDir;
use std::cmp::Reverse;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

/// The file that `merge` reads.
const BLOCKS_FILE: &str = "code-coverage.json";
const GO_FILE: &str = "code-coverage.out";
const LCOV_FILE: &str = "code-coverage.lcov";
const ERROR_PATHS_FILE: &str = "code-coverage.txt";
const PRINTED_PATHS_MAX: usize = 5;

#[derive(Default)]
pub(super) struct CoverageSummary {
    lines: u64,
    reached_lines: u64,
    error_paths: u64,
    /// The unreached error paths, most relevant first.
    unreached: Vec<String>,
    /// The error paths with a positive count that may not have run. Calls that never returned can
    /// inflate LLVM's counts.
    uncertain: Vec<String>,
    /// The functions that no run entered, largest first.
    unentered: Vec<String>,
    missing_sources: Vec<String>,
    pub(super) problems: Vec<String>,
}

fn is_code(block: &Block) -> bool {
    !block.is_gap && !block.is_skipped
}

fn file_error(path: &Path, reason: &str) -> CliError {
    CliError::Usage(format!("{}: {reason}", path.display()))
}

/// Removes an earlier sweep's coverage files, since this sweep might not overwrite them.
pub(super) fn remove_files(dir: &OutputDir) -> Result<(), CliError> {
    for name in [BLOCKS_FILE, GO_FILE, LCOV_FILE, ERROR_PATHS_FILE] {
        let path = dir.file_path(name);
        if let Err(error) = fs::remove_file(&path)
            && error.kind() != ErrorKind::NotFound
        {
            return Err(file_error(&path, &error.to_string()));
        }
    }
    Ok(())
}

pub(super) fn read_shards(shards: &[ShardResult<'_>]) -> Result<CodeCoverage, CliError> {
    let (sum, mut missing) = (Collector::default(), Vec::new());
    for ShardResult { name, remains } in shards {
        let path = Path::new(name).join(BLOCKS_FILE);
        let invalid = |error| file_error(&path, &format!("not a sweep's code coverage: {error}"));
        match fs::read_to_string(&path) {
            Ok(text) => sum.add(serde_json::from_str(&text).map_err(invalid)?),
            Err(error) if error.kind() != ErrorKind::NotFound => {
                return Err(file_error(&path, &error.to_string()));
            }
            Err(_) if remains.summary.runs == 0 => {}
            Err(_) => missing.push(format!("{name}: it has no {BLOCKS_FILE}")),
        }
    }
    let mut sum = sum.take();
    if !sum.files.is_empty() {
        sum.problems.extend(missing);
    }
    Ok(sum)
}

/// Writes the coverage files. `dir` records any write error. Returns `None` if no program has
/// coverage counters.
pub(super) fn write_files(coverage: &CodeCoverage, dir: &OutputDir) -> Option<CoverageSummary> {
    if coverage.files.is_empty() && coverage.problems.is_empty() {
        return None;
    }
    let problems = coverage.problems.iter().map(|it| to_single_line(it)).collect();
    let mut summary = CoverageSummary { problems, ..CoverageSummary::default() };
    let (mut profile, mut lcov, sources) = (String::new(), String::new(), Sources::new());
    let mut by_rank: [Vec<String>; 4] = Default::default();
    let mut functions = Vec::new();
    for (name, file) in &coverage.files {
        let (path, source) = sources.read(name, file).unwrap_or_else(|| {
            summary.missing_sources.push(name.clone());
            (name.clone(), String::new())
        });
        if file.blocks.iter().any(|block| block.statements > 0) || name.ends_with(".go") {
            formats::append_go_profile(&mut profile, name, &file.blocks);
        }
        let (reached, total) = formats::append_lcov(&mut lcov, &path, &file.blocks);
        summary.reached_lines += reached;
        summary.lines += total;
        let lines: Vec<&str> = source.lines().collect();
        for block in file.blocks.iter().filter(|it| it.function_lines > 0 && it.runs == 0) {
            let text = describe_function(&path, &lines, block);
            functions.push((Path::new(&path).is_absolute(), Reverse(block.function_lines), text));
        }
        for found in error_paths::find(name, &source, &file.blocks) {
            summary.error_paths += 1;
            let text = format!("{path}:{}: {}", found.line.0, found.line.1);
            if found.block.runs == 0 {
                let is_outside = Path::new(&path).is_absolute();
                by_rank[2 * usize::from(is_outside) + usize::from(!found.is_near)].push(text);
            } else if !found.block.is_confirmed {
                summary.uncertain.push(text);
            }
        }
    }
    summary.unreached = by_rank.concat();
    functions.sort_unstable();
    summary.unentered = functions.into_iter().map(|(.., text)| text).collect();
    let blocks = serde_json::to_string(coverage).expect("coverage is serializable");
    let list = summary.format_lists();
    for (name, text) in
        [(BLOCKS_FILE, blocks), (GO_FILE, profile), (LCOV_FILE, lcov), (ERROR_PATHS_FILE, list)]
    {
        if !text.is_empty() {
            dir.record_error(dir.write(name, text.as_bytes()));
        }
    }
    Some(summary)
}

/// Returns the location, the signature and the size of the function that begins with `block`.
fn describe_function(path: &str, lines: &[&str], block: &Block) -> String {
    let size = format_count(block.function_lines.into(), "line");
    let before = lines.get(..block.start[0] as usize).unwrap_or_default();
    // A block can start after the signature, at the brace or at the first statement.
    let is_signature = |line: &&str| {
        if path.ends_with(".go") {
            line.starts_with("func ") || !line.starts_with('\t') && line.contains("func(")
        } else {
            line.trim() != "{"
        }
    };
    let Some(index) = before.iter().rposition(is_signature) else {
        return format!("{path}:{} ({size})", block.start[0]);
    };
    format!("{path}:{}: {} ({size})", index + 1, lines[index].trim().trim_end_matches([' ', '{']))
}

/// Finds source files on this machine.
struct Sources {
    working_dir: PathBuf,
    /// The import path and the directory of the Go module around the working directory.
    module: Option<(String, PathBuf)>,
}

impl Sources {
    fn new() -> Sources {
        let working_dir = std::env::current_dir().unwrap_or_default();
        let module = working_dir.ancestors().find_map(|dir| {
            let text = fs::read_to_string(dir.join("go.mod")).ok()?;
            let line = text.lines().find_map(|line| line.strip_prefix("module"))?;
            Some((line.split_whitespace().next()?.replace('"', ""), dir.to_path_buf()))
        });
        Sources { working_dir, module }
    }

    /// Returns a source file's path and text. Paths inside the working directory are made relative.
    fn read(&self, name: &str, file: &SourceFile) -> Option<(String, String)> {
        let mut paths = vec![PathBuf::from(name), PathBuf::from(&file.path)];
        if let Some((module, dir)) = &self.module
            && let Ok(rest) = Path::new(name).strip_prefix(module)
        {
            paths.push(dir.join(rest));
        }
        paths.iter().filter(|path| path.is_file()).find_map(|path| {
            let bytes = fs::read(path).ok().filter(|bytes| fits(bytes, &file.blocks))?;
            let path = path.strip_prefix(&self.working_dir).unwrap_or(path);
            Some((path.display().to_string(), String::from_utf8_lossy(&bytes).into_owned()))
        })
    }
}

/// Returns true if all blocks start inside a line of `source`. This rejects most files that have
/// been edited since the build, or that only have the same relative path.
fn fits(source: &[u8], blocks: &[Block]) -> bool {
    let lengths: Vec<usize> = source.split(|byte| *byte == b'\n').map(<[u8]>::len).collect();
    blocks.iter().filter(|block| is_code(block)).all(|Block { start: [line, column], .. }| {
        lengths.get((*line as usize).wrapping_sub(1)).is_some_and(|it| *column as usize <= it + 1)
    })
}

impl CoverageSummary {
    fn format_lists(&self) -> String {
        let mut text = String::new();
        for (title, list) in [
            ("Error paths that no run reached", &self.unreached),
            ("Error paths that may not have been reached", &self.uncertain),
            ("Functions that no run entered", &self.unentered),
            ("Source files that are missing or changed", &self.missing_sources),
        ] {
            if !list.is_empty() {
                text.push_str(&format!("# {title}\n{}\n", list.join("\n")));
            }
        }
        text
    }

    pub(super) fn to_json(&self) -> Value {
        json!({
            "kind": "code_coverage",
            "lines": self.lines,
            "reached_lines": self.reached_lines,
            "error_paths": self.error_paths,
            "unreached_error_paths": self.unreached.len(),
            "uncertain_error_paths": self.uncertain.len(),
            "unentered_functions": self.unentered.len(),
            "missing_sources": self.missing_sources.len(),
            "problems": self.problems,
        })
    }

    /// Returns the lines for the report of a sweep whose directory is `out`.
    pub(super) fn format(&self, out: &str) -> Vec<String> {
        let Some(percent) = (100 * self.reached_lines).checked_div(self.lines) else {
            return Vec::new();
        };
        let (reached, total) =
            (format_number(self.reached_lines), format_count(self.lines, "line"));
        let files = shell_quote_path(&Path::new(out).join("code-coverage").to_string_lossy());
        let head = format!("code coverage: {reached} of {total} ({percent}%), in {files}.*");
        let mut lines = vec![String::new(), head];
        if self.error_paths > 0 {
            let count = format_number(self.unreached.len() as u64);
            let total = format_count(self.error_paths, "error path");
            let uncertain = match self.uncertain.len() as u64 {
                0 => String::new(),
                count => format!(", and possibly {} more", format_number(count)),
            };
            lines.push(format!("  never reached: {count} of {total}{uncertain}"));
        }
        for path in self.unreached.iter().take(PRINTED_PATHS_MAX) {
            lines.push(format!("    {}", to_single_line(path)));
        }
        if self.unreached.len() > PRINTED_PATHS_MAX {
            lines.push(format!("    {ERROR_PATHS_FILE} lists the others"));
        }
        if !self.unentered.is_empty() {
            let count = format_count(self.unentered.len() as u64, "function");
            lines.push(format!("  never entered: {count}, largest first"));
        }
        for function in self.unentered.iter().take(PRINTED_PATHS_MAX) {
            lines.push(format!("    {}", to_single_line(function)));
        }
        if let Some(name) = self.missing_sources.first() {
            let count = format_count(self.missing_sources.len() as u64, "source file");
            let name = to_single_line(name);
            lines.push(format!("  not examined: {count} missing or changed, such as {name}"));
        }
        lines
    }
}
