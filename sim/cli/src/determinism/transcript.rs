//! Compares the output of real programs in two runs and finds the first byte that differs.

use crate::words::number;
use serde::Deserialize;
use squall_engine::ids::Time;
use squall_engine::plan::Plan;
use squall_engine::subject::Subject;
use squall_engine::units::Span;
use squall_explore::watch::cleanup;
use std::fs;
use std::path::PathBuf;

/// A temporary directory in which real programs record their output during two runs. No directory
/// is used for Rust nodes.
pub(super) struct Kept {
    folder: Option<PathBuf>,
    _cleanup: Option<cleanup::Guard>,
}

impl Kept {
    pub(super) fn of(subject: &dyn Subject) -> Kept {
        let name = format!("squall-{}", std::process::id());
        let folder = subject.starts_programs().then(|| std::env::temp_dir().join(name));
        let remove = |folder| cleanup::defer(move || drop(fs::remove_dir_all(folder)));
        Kept { _cleanup: folder.clone().map(remove), folder }
    }

    /// Returns a copy of `plan` that records program output in the subdirectory `subdir`.
    pub(super) fn plan(&self, plan: &Plan, place: &str) -> Plan {
        let mut plan = plan.clone();
        if let Some(folder) = &self.folder {
            plan.config["keep"] = folder.join(place).to_string_lossy().into();
        }
        plan
    }

    /// Describes the first difference between the two recorded transcripts.
    pub(super) fn parting(&self) -> Option<[String; 3]> {
        let folder = self.folder.as_ref()?;
        let said = |place: &str| fs::read_to_string(folder.join(place).join("said.jsonl")).ok();
        parting(&said("here")?, &said("there")?)
    }
}

impl Drop for Kept {
    fn drop(&mut self) {
        if let Some(folder) = &self.folder {
            // Ignore errors: a leftover directory in the temp directory is harmless.
            let _ = fs::remove_dir_all(folder);
        }
    }
}

/// The data that a program sent to one peer before it blocked. Each character of `said` encodes one
/// byte.
#[derive(Clone, PartialEq, Eq, Deserialize)]
struct Chunk {
    at_ns: u64,
    from: String,
    to: String,
    said: String,
}

impl Chunk {
    /// Formats the chunk, starting shortly before the given byte offset.
    fn words(&self, byte: usize) -> String {
        let begins = byte.saturating_sub(20);
        let plain = |letter: &char| matches!(letter, ' '..='~');
        let shown = |letter: char| match plain(&letter) {
            true => letter.to_string(),
            false => (letter as u8).escape_ascii().to_string(),
        };
        let text: String = self.said.chars().skip(begins).take(60).map(shown).collect();
        let before = if begins > 0 { "…" } else { "" };
        format!("{}  to {}  {before}{text}", Time::ZERO + Span::nanos(self.at_ns), self.to)
    }
}

/// Finds the first program whose output differs. Returns a line with the program, chunk and byte
/// (both 1-based), followed by an excerpt from each run.
fn parting(here: &str, there: &str) -> Option<[String; 3]> {
    let chunks = |text: &str| -> Vec<Chunk> {
        text.lines().map_while(|line| serde_json::from_str(line).ok()).collect()
    };
    let runs = [chunks(here), chunks(there)];
    let same = runs[0].iter().zip(&runs[1]).take_while(|(here, there)| here == there).count();
    // The two runs may continue with different programs. Skip a program whose chunk is unchanged
    // and was only reordered.
    let next = runs.iter().filter_map(|run| Some(&run.get(same)?.from));
    let own = |name: &String| {
        runs.each_ref().map(|run| run[same..].iter().find(|chunk| chunk.from == *name))
    };
    let (name, [here, there]) =
        next.map(|name| (name, own(name))).find(|(_, [here, there])| here != there)?;
    let byte = here.zip(there).filter(|(here, there)| here.said != there.said);
    let byte = byte.map(|(here, there)| {
        let pairs = here.said.chars().zip(there.said.chars());
        pairs.take_while(|(here, there)| here == there).count()
    });
    let place = byte.map_or(String::new(), |byte| format!(", byte {}", number_of(byte)));
    let words = |chunk: Option<&Chunk>| {
        chunk.map_or("nothing".to_string(), |chunk| chunk.words(byte.unwrap_or(0)))
    };
    let before = runs[0][..same].iter().filter(|chunk| chunk.from == *name).count();
    let who = format!("{name} is the first to differ: chunk {}{place}", number_of(before));
    Some([who, words(here), words(there)])
}

fn number_of(place: usize) -> String {
    number(place as u64 + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Diffs two transcripts, given as `(seconds, program, output)` tuples.
    fn told(here: &[(u64, &str, &str)], there: &[(u64, &str, &str)]) -> Option<String> {
        let text = |run: &[(u64, &str, &str)]| {
            let line = |(at, from, said): &(u64, &str, &str)| {
                let at_ns = at * 1_000_000_000;
                let chunk = serde_json::json!({
                    "at_ns": at_ns, "from": from, "to": "n9", "said": said
                });
                format!("{chunk}\n")
            };
            run.iter().map(line).collect::<String>()
        };
        parting(&text(here), &text(there)).map(|lines| lines.join(" | "))
    }

    #[test]
    fn the_first_program_chunk_and_byte_that_differ_are_named() {
        let both = [(1, "n1", "hello"), (2, "n2", "a"), (3, "n1", "id=\u{fe}7")];
        assert_eq!(told(&both, &both), None);
        let mut other = both;
        other[2].2 = "id=\u{ff}7";
        let wanted = "n1 is the first to differ: chunk 2, byte 4 | 3000.000  to n9  id=\\xfe7 | \
                      3000.000  to n9  id=\\xff7";
        assert_eq!(told(&both, &other).as_deref(), Some(wanted));
        // n2 sends later in the second run, so n1's unchanged chunk comes first.
        let late = [both[0], (3, "n1", "id=\u{fe}7"), (4, "n2", "a")];
        let wanted = "n2 is the first to differ: chunk 1 | 2000.000  to n9  a | 4000.000  to n9  a";
        assert_eq!(told(&both, &late).as_deref(), Some(wanted));
        assert_eq!(told(&late, &both).map(|told| told[..2].to_string()).as_deref(), Some("n2"));
        let wanted = "n1 is the first to differ: chunk 2 | 3000.000  to n9  id=\\xfe7 | nothing";
        assert_eq!(told(&both, &both[..2]).as_deref(), Some(wanted));
    }
}
