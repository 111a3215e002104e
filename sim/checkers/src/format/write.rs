//! Writes histories as squall's JSON Lines or as Jepsen's EDN.
//!
//! Entries are written in chronological order. If a process continues after an operation with an
//! unknown outcome, an `info` entry is written before its next invocation. In EDN the process then
//! gets a new process number, as Knossos and Elle expect.

use super::{Call, CheckSettings, Datum, EntryKind, Outcome, Recording, settings};
use crate::hashing::FixedMap;
use crate::history::Process;
use serde_json::{Map, Value, json};
use std::io::{self, Write};

/// Writes a history in squall's JSON Lines format.
///
/// # Errors
/// Returns an error if writing to `out` fails.
pub fn write_json_lines(recording: &Recording, out: &mut dyn Write) -> io::Result<()> {
    for entry in sorted_entries(recording) {
        let mut line = Map::new();
        line.insert("at".into(), json!(entry.at));
        line.insert("process".into(), json!(entry.call.process.to_string()));
        line.insert("type".into(), json!(entry_kind_name(entry.kind)));
        line.insert("f".into(), json!(entry.call.function));
        if let Some(key) = &entry.call.key {
            line.insert("key".into(), datum_to_json(key));
        }
        line.insert("value".into(), datum_to_json(entry.value));
        writeln!(out, "{}", Value::Object(line))?;
    }
    Ok(())
}

/// Writes a history in Jepsen's EDN format. A process keeps its number until one of its operations
/// has an unknown outcome. Each extra lane adds 1,000,000, so lane 2 of client 3 is process
/// 1,000,003.
///
/// # Errors
/// Returns an error if writing to `out` fails.
pub fn write_edn(recording: &Recording, out: &mut dyn Write) -> io::Result<()> {
    write_edn_entries(recording, None, out)
}

/// Like [`write_edn`], but adds fields for data that Jepsen's format cannot express. `squall check`
/// reads these fields and other tools ignore them.
///
/// | field | meaning |
/// |---|---|
/// | `:squall/check` | the check settings (first entry only) |
/// | `:squall/client` | the client, if it differs from the process number |
/// | `:squall/answer` | marks a `:fail` that returned `false`, such as a failed CAS |
///
/// # Errors
/// Returns an error if writing to `out` fails.
pub fn write_edn_with_settings(
    recording: &Recording,
    settings: &CheckSettings,
    out: &mut dyn Write,
) -> io::Result<()> {
    write_edn_entries(recording, Some(settings), out)
}

fn write_edn_entries(
    recording: &Recording,
    mut settings: Option<&CheckSettings>,
    out: &mut dyn Write,
) -> io::Result<()> {
    let is_annotated = settings.is_some();
    let number =
        |process: Process| u64::from(process.client) + 1_000_000 * u64::from(process.lane - 1);
    let mut numbers: FixedMap<Process, u64> = FixedMap::default();
    let mut next_number =
        1 + recording.calls.iter().map(|call| number(call.process)).max().unwrap_or(0);
    for entry in sorted_entries(recording) {
        let process = entry.call.process;
        let current = numbers.entry(process).or_insert_with(|| number(process));
        let is_failure = is_annotated && is_unsuccessful_result(&entry);
        let (kind, value) = if is_failure {
            (EntryKind::Fail, &entry.call.value)
        } else {
            (entry.kind, entry.value)
        };
        let kind = entry_kind_name(kind);
        write!(out, "{{:process {current}, :type :{kind}, :f :{}", entry.call.function)?;
        if let Some(key) = &entry.call.key {
            write!(out, ", :key {key}")?;
        }
        write!(out, ", :value {value}, :index {}", entry.at)?;
        if is_failure {
            write!(out, ", :squall/answer {}", entry.value)?;
        }
        if is_annotated && *current != u64::from(process.client) {
            write!(out, ", :squall/client \"{process}\"")?;
        }
        if let Some(settings) = settings.take() {
            write!(out, ", :{} {}", settings::SETTINGS_FIELD, settings.to_datum())?;
        }
        writeln!(out, "}}")?;
        if entry.kind == EntryKind::Info {
            *current = next_number;
            next_number += 1;
        }
    }
    Ok(())
}

/// Returns true if the result indicates that the operation had no effect. Knossos would treat such
/// an `:ok` entry as a success.
fn is_unsuccessful_result(entry: &OutputEntry<'_>) -> bool {
    let result = entry.value.list().and_then(<[Datum]>::last).unwrap_or(entry.value);
    entry.kind == EntryKind::Ok
        && *result == Datum::Bool(false)
        && matches!(entry.call.function.as_str(), "cas" | "acquire" | "release" | "transfer")
}

struct OutputEntry<'r> {
    at: u64,
    call: &'r Call,
    kind: EntryKind,
    value: &'r Datum,
}

fn sorted_entries(recording: &Recording) -> Vec<OutputEntry<'_>> {
    let mut taken: FixedMap<u64, ()> = FixedMap::default();
    for call in &recording.calls {
        taken.insert(call.invoked, ());
        if let Outcome::Ok { at, .. } | Outcome::Fail { at, .. } = call.outcome {
            taken.insert(at, ());
        }
    }
    let mut lines = Vec::with_capacity(recording.calls.len() * 2);
    let mut next: FixedMap<Process, u64> = FixedMap::default();
    for call in recording.calls.iter().rev() {
        let resumed = next.insert(call.process, call.invoked);
        lines.push(OutputEntry {
            at: call.invoked,
            call,
            kind: EntryKind::Invoke,
            value: &call.value,
        });
        match &call.outcome {
            Outcome::Ok { at, value } => {
                lines.push(OutputEntry { at: *at, call, kind: EntryKind::Ok, value });
            }
            Outcome::Fail { at, value } => {
                lines.push(OutputEntry { at: *at, call, kind: EntryKind::Fail, value });
            }
            Outcome::Unknown => lines.extend(resumed.map(|next| {
                // Put the `info` entry at an unused position before the next invocation.
                let free = (call.invoked + 1..next).rev().find(|at| !taken.contains_key(at));
                let (at, kind, value) = (free.unwrap_or(next), EntryKind::Info, &call.value);
                taken.insert(at, ());
                OutputEntry { at, call, kind, value }
            })),
        }
    }
    lines.sort_by_key(|line| (line.at, line.kind == EntryKind::Invoke));
    lines
}

fn entry_kind_name(kind: EntryKind) -> &'static str {
    match kind {
        EntryKind::Invoke => "invoke",
        EntryKind::Ok => "ok",
        EntryKind::Fail => "fail",
        EntryKind::Info => "info",
    }
}

fn datum_to_json(datum: &Datum) -> Value {
    match datum {
        Datum::Nil => Value::Null,
        Datum::Bool(truth) => json!(truth),
        Datum::Number(number) => json!(number),
        Datum::Text(text) | Datum::Word(text) => json!(text),
        Datum::List(items) => Value::Array(items.iter().map(datum_to_json).collect()),
        Datum::Map(pairs) => Value::Object(
            pairs
                .iter()
                .map(|(key, item)| {
                    (key.text().map_or_else(|| key.to_string(), str::to_owned), datum_to_json(item))
                })
                .collect(),
        ),
    }
}
