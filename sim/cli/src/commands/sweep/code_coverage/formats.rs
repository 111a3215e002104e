//! Formats code coverage as a Go profile and as an lcov tracefile.

use super::is_code;
use squall_explore::code_coverage::Block;

/// Caps the line table, so that a corrupt line number cannot cause a huge allocation.
const LINES_MAX: usize = 1 << 22;

pub(super) fn append_go_profile(text: &mut String, name: &str, blocks: &[Block]) {
    if text.is_empty() {
        text.push_str("mode: count\n");
    }
    for Block { start: [line, column], end: [last, end], statements, runs, .. } in blocks {
        text.push_str(&format!("{name}:{line}.{column},{last}.{end} {statements} {runs}\n"));
    }
}

/// Appends the lcov record of a file. Returns its numbers of reached lines and of total lines.
pub(super) fn append_lcov(text: &mut String, path: &str, blocks: &[Block]) -> (u64, u64) {
    let (mut reached, mut total) = (0, 0);
    text.push_str(&format!("SF:{path}\n"));
    for (line, runs) in count_lines(blocks).iter().enumerate() {
        if let Some(runs) = runs {
            text.push_str(&format!("DA:{line},{runs}\n"));
            reached += u64::from(*runs > 0);
            total += 1;
        }
    }
    text.push_str(&format!("LF:{total}\nLH:{reached}\nend_of_record\n"));
    (reached, total)
}

/// Returns each line's count. As in `llvm-cov`, that is the maximum over the blocks that start on
/// the line and the innermost block that continues onto it.
fn count_lines(blocks: &[Block]) -> Vec<Option<u64>> {
    let last = blocks.iter().map(|block| block.end[0] as usize).max().unwrap_or(0);
    let mut lines = vec![None; last.min(LINES_MAX) + 1];
    for block in blocks {
        let first = block.start[0] as usize + usize::from(!block.is_skipped);
        if let Some(lines) = lines.get_mut(first..=block.end[0] as usize) {
            lines.fill((!block.is_skipped).then_some(block.runs));
        }
    }
    for block in blocks.iter().filter(|block| is_code(block)) {
        if let Some(line) = lines.get_mut(block.start[0] as usize) {
            *line = Some(block.runs).max(*line);
        }
    }
    lines
}
