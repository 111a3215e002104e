//! Recognises error handling by its source text, in Go, Rust, C and C++.

use super::is_code;
use squall_explore::code_coverage::Block;

/// A language's patterns, as space-separated lists. They match source text with its blanks removed.
struct Patterns {
    /// A branch handles an error if its condition contains one of these.
    conditions: &'static str,
    /// A branch raises an error if its first line contains one of these.
    statements: &'static str,
}

const GO: Patterns = Patterns {
    conditions: "err!=nil Err!=nil Err()!=nil Error()!=nil errors.Is( errors.As( recover()",
    statements: "errors.New( Errorf( returnErr ,Err panic( .Fatal .Panic",
};
const RUST: Patterns = Patterns {
    conditions: "Err( .is_err() map_err(|",
    statements: "returnErr( {Err( bail!( panic!(",
};
const C: Patterns = Patterns {
    conditions: "<0) ==-1 _ERR) errno catch(",
    statements: "return-1; return-E gotoerr gotofail perror( strerror( abort() throw",
};

pub(super) struct ErrorPath<'a> {
    /// The first block of the branch.
    pub(super) block: &'a Block,
    /// The number and the text of the line with the condition.
    pub(super) line: (usize, &'a str),
    /// Whether a run has reached the preceding block, which usually has the condition.
    pub(super) is_near: bool,
}

pub(super) fn find<'a>(name: &str, source: &'a str, blocks: &'a [Block]) -> Vec<ErrorPath<'a>> {
    let patterns = match name.rsplit('.').next() {
        Some("go") => &GO,
        Some("rs") => &RUST,
        _ => &C,
    };
    let lines: Vec<&str> = source.lines().collect();
    let (mut paths, mut is_near, mut last_condition) = (Vec::new(), false, None);
    for block in blocks.iter().filter(|block| is_code(block)) {
        if let Some((index, end)) = locate_condition(&lines, block, patterns)
            && last_condition.replace((index, end)) != Some((index, end))
        {
            paths.push(ErrorPath { block, line: (index + 1, lines[index].trim()), is_near });
        }
        is_near = block.runs > 0;
    }
    paths
}

/// If `block` begins an error path, returns where the path's condition ends: (line index, offset).
fn locate_condition(lines: &[&str], block: &Block, patterns: &Patterns) -> Option<(usize, usize)> {
    let first = (block.start[0] as usize).checked_sub(1)?;
    let column = (block.start[1] as usize).checked_sub(1)?;
    let (mut before, mut body) = lines.get(first)?.split_at_checked(column)?;
    if body.starts_with('?') && block.end == [block.start[0], block.start[1] + 1] {
        return Some((first, column));
    }
    // A block starts at its brace or at its first statement, depending on the compiler.
    let (mut index, mut has_brace) = (first, body.starts_with('{'));
    while is_blank(before) {
        has_brace |= code(before).ends_with('{');
        index = index.checked_sub(1)?;
        before = lines[index];
    }
    let mut rest = lines[first + 1..].iter();
    while is_blank(body) {
        body = rest.next()?;
    }
    let before = code(before);
    let is_branch = has_brace || before.ends_with(['{', ')', ':', '|']) || before.ends_with("=>");
    let condition = before.trim_end_matches(['{', ' ']);
    let is_error = contains_any(condition.rsplit('}').next()?, patterns.conditions)
        || contains_any(&format!("{{{}", without_branch(body)), patterns.statements);
    (is_branch && !before.ends_with("||") && is_error).then_some((index, condition.len()))
}

/// Returns the first statement of a line, or `""` if the line has an `if` or match arm of its own.
fn without_branch(line: &str) -> &str {
    let line = code(line).trim_start_matches(['{', ' ', '\t']);
    let has_branch = line.starts_with("if ") || line.starts_with("if(") || line.contains("=>");
    if has_branch { "" } else { line.split(['{', '}']).next().unwrap_or(line) }
}

/// Removes a trailing comment.
fn code(line: &str) -> &str {
    let is_comment = |at: &usize| line[..*at].matches('"').count().is_multiple_of(2);
    let end = line.match_indices("//").map(|(at, _)| at).find(is_comment);
    line[..end.unwrap_or(line.len())].trim_end()
}

fn is_blank(line: &str) -> bool {
    matches!(code(line).trim_start(), "" | "{")
}

fn contains_any(text: &str, patterns: &str) -> bool {
    let text = text.replace([' ', '\t'], "");
    patterns.split(' ').any(|pattern| text.contains(pattern))
}
