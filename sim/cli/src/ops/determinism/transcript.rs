//! Compares the output of real programs in two runs and finds the first byte that differs.

use crate::output::formatting::format_number;
use serde::Deserialize;
use squall_engine::ids::Time;
use squall_engine::subject::{OutputPaths, Subject};
use squall_engine::units::Span;
use squall_explore::watchdog::cleanup;
use std::fs;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};

/// A temporary directory in which real programs record their output during two runs. No directory
/// is used for Rust nodes.
pub(super) struct TranscriptDir {
    dir: Option<PathBuf>,
    _cleanup: Option<cleanup::Guard>,
}

impl TranscriptDir {
    pub(super) fn new(subject: &dyn Subject) -> TranscriptDir {
        // With `--jobs`, several threads compare runs at the same time.
        static NEXT_ID: AtomicU64 = AtomicU64::new(0);
        let id = NEXT_ID.fetch_add(1, Ordering::Relaxed);
        let name = format!("squall-{}-transcripts-{id}", std::process::id());
        let dir = subject.capabilities().saves_files.then(|| std::env::temp_dir().join(name));
        let remove = |dir| cleanup::defer(move || drop(fs::remove_dir_all(dir)));
        TranscriptDir { _cleanup: dir.clone().map(remove), dir }
    }

    /// Returns the paths with which a run records its output in the subdirectory `subdir`.
    pub(super) fn output_paths(&self, subdir: &str) -> OutputPaths {
        let mut paths = OutputPaths::default();
        paths.keep = self.dir.as_ref().map(|dir| dir.join(subdir).to_string_lossy().into_owned());
        paths
    }

    /// Describes the first difference between the two recorded transcripts.
    pub(super) fn first_difference(&self) -> Option<[String; 3]> {
        let dir = self.dir.as_ref()?;
        let read_transcript =
            |subdir: &str| fs::read_to_string(dir.join(subdir).join("said.jsonl")).ok();
        diff_transcripts(&read_transcript("here")?, &read_transcript("there")?)
    }
}

impl Drop for TranscriptDir {
    fn drop(&mut self) {
        if let Some(dir) = &self.dir {
            // Ignore errors: a leftover directory in the temp directory is harmless.
            let _ = fs::remove_dir_all(dir);
        }
    }
}

/// The data that a program sent to one peer before it blocked. Each character of `data` encodes one
/// byte.
#[derive(Clone, PartialEq, Eq, Deserialize)]
struct OutputChunk {
    at_ns: u64,
    from: String,
    to: String,
    #[serde(rename = "said")]
    data: String,
}

impl OutputChunk {
    /// Formats the chunk, starting shortly before the given byte offset.
    fn format_excerpt(&self, byte: usize) -> String {
        let start = byte.saturating_sub(20);
        let is_printable = |c: &char| matches!(c, ' '..='~');
        let escape = |c: char| match is_printable(&c) {
            true => c.to_string(),
            false => (c as u8).escape_ascii().to_string(),
        };
        let text: String = self.data.chars().skip(start).take(60).map(escape).collect();
        let before = if start > 0 { "…" } else { "" };
        format!("{}  to {}  {before}{text}", Time::ZERO + Span::nanos(self.at_ns), self.to)
    }
}

/// Finds the first program whose output differs. Returns a line with the program, chunk and byte
/// (both 1-based), followed by an excerpt from each run.
fn diff_transcripts(here: &str, there: &str) -> Option<[String; 3]> {
    let chunks = |text: &str| -> Vec<OutputChunk> {
        text.lines().map_while(|line| serde_json::from_str(line).ok()).collect()
    };
    let runs = [chunks(here), chunks(there)];
    let same = runs[0].iter().zip(&runs[1]).take_while(|(here, there)| here == there).count();
    // The first mismatched chunks may come from two different programs. Report the program whose
    // output changed, and skip one whose output was only reordered.
    let next = runs.iter().filter_map(|run| Some(&run.get(same)?.from));
    let next_chunks = |name: &String| {
        runs.each_ref().map(|run| run[same..].iter().find(|chunk| chunk.from == *name))
    };
    let (name, [here, there]) =
        next.map(|name| (name, next_chunks(name))).find(|(_, [here, there])| here != there)?;
    let byte = here.zip(there).filter(|(here, there)| here.data != there.data);
    let byte = byte.map(|(here, there)| {
        let pairs = here.data.chars().zip(there.data.chars());
        pairs.take_while(|(here, there)| here == there).count()
    });
    let byte_suffix =
        byte.map_or(String::new(), |byte| format!(", byte {}", format_one_based(byte)));
    let excerpt = |chunk: Option<&OutputChunk>| {
        chunk.map_or("nothing".to_string(), |chunk| chunk.format_excerpt(byte.unwrap_or(0)))
    };
    let before = runs[0][..same].iter().filter(|chunk| chunk.from == *name).count();
    let headline =
        format!("{name} is the first to differ: chunk {}{byte_suffix}", format_one_based(before));
    Some([headline, excerpt(here), excerpt(there)])
}

fn format_one_based(index: usize) -> String {
    format_number(index as u64 + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Diffs two transcripts, given as `(seconds, program, output)` tuples.
    fn diff_runs(here: &[(u64, &str, &str)], there: &[(u64, &str, &str)]) -> Option<String> {
        let text = |run: &[(u64, &str, &str)]| {
            let line = |(at, from, data): &(u64, &str, &str)| {
                let at_ns = at * 1_000_000_000;
                let chunk = serde_json::json!({
                    "at_ns": at_ns, "from": from, "to": "n9", "said": data
                });
                format!("{chunk}\n")
            };
            run.iter().map(line).collect::<String>()
        };
        diff_transcripts(&text(here), &text(there)).map(|lines| lines.join(" | "))
    }

    #[test]
    fn diff_reports_first_differing_program_chunk_and_byte() {
        let both = [(1, "n1", "hello"), (2, "n2", "a"), (3, "n1", "id=\u{fe}7")];
        assert_eq!(diff_runs(&both, &both), None);
        let mut other = both;
        other[2].2 = "id=\u{ff}7";
        let expected = "n1 is the first to differ: chunk 2, byte 4 | 3000.000  to n9  id=\\xfe7 | \
                      3000.000  to n9  id=\\xff7";
        assert_eq!(diff_runs(&both, &other).as_deref(), Some(expected));
        // n2 sends later in the second run, so n1's unchanged chunk comes first.
        let late = [both[0], (3, "n1", "id=\u{fe}7"), (4, "n2", "a")];
        let expected =
            "n2 is the first to differ: chunk 1 | 2000.000  to n9  a | 4000.000  to n9  a";
        assert_eq!(diff_runs(&both, &late).as_deref(), Some(expected));
        assert_eq!(
            diff_runs(&late, &both).map(|diff| diff[..2].to_string()).as_deref(),
            Some("n2")
        );
        let expected = "n1 is the first to differ: chunk 2 | 3000.000  to n9  id=\\xfe7 | nothing";
        assert_eq!(diff_runs(&both, &both[..2]).as_deref(), Some(expected));
    }
}
