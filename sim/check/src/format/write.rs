//! Histories written as files: our JSON Lines, and Jepsen's EDN.
//!
//! Entries are written in the order in which they happened. A process that goes on after an
//! operation whose outcome nobody knows has an `info` before its next invocation; in EDN it goes on
//! under another number, as Knossos and Elle expect.

use super::{Call, CheckSettings, Datum, EntryKind, Outcome, Recording, settings};
use crate::fixed::FixedMap;
use crate::history::Process;
use serde_json::{Map, Value, json};
use std::io::{self, Write};

/// Writes our JSON Lines.
///
/// # Errors
/// If `out` refuses.
pub fn write_json_lines(recording: &Recording, out: &mut dyn Write) -> io::Result<()> {
    for entry in entries(recording) {
        let mut line = Map::new();
        line.insert("at".into(), json!(entry.at));
        line.insert("process".into(), json!(entry.call.process.to_string()));
        line.insert("type".into(), json!(name(entry.kind)));
        line.insert("f".into(), json!(entry.call.function));
        if let Some(key) = &entry.call.key {
            line.insert("key".into(), value(key));
        }
        line.insert("value".into(), value(entry.value));
        writeln!(out, "{}", Value::Object(line))?;
    }
    Ok(())
}

/// Writes Jepsen's EDN. A process keeps its number until nobody knows what came of an operation of
/// its; the second lane of client 3 has 1,000,003.
///
/// # Errors
/// If `out` refuses.
pub fn write_edn(recording: &Recording, out: &mut dyn Write) -> io::Result<()> {
    write_edn_entries(recording, None, out)
}

/// As [`write_edn`], with extra fields for what Jepsen's format cannot say. `squall check` reads
/// them and other tools ignore them.
///
/// | field | meaning |
/// |---|---|
/// | `:squall/check` | in the first entry: the settings |
/// | `:squall/client` | the client, where the process number differs from it |
/// | `:squall/answer` | this `:fail` is an answer of `false`: a mismatch, or a refused lock |
///
/// # Errors
/// If `out` refuses.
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
    let mut free = 1 + recording.calls.iter().map(|call| number(call.process)).max().unwrap_or(0);
    for entry in entries(recording) {
        let process = entry.call.process;
        let current = numbers.entry(process).or_insert_with(|| number(process));
        let is_failure = is_annotated && is_refusal(&entry);
        let (kind, value) = if is_failure {
            (EntryKind::Fail, &entry.call.value)
        } else {
            (entry.kind, entry.value)
        };
        let kind = name(kind);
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
            write!(out, ", :{} {}", settings::FIELD, settings.to_datum())?;
        }
        writeln!(out, "}}")?;
        if entry.kind == EntryKind::Info {
            *current = free;
            free += 1;
        }
    }
    Ok(())
}

/// Whether an answer says that the operation had no effect. Knossos would take it for a success.
fn is_refusal(entry: &Line<'_>) -> bool {
    let answer = entry.value.list().and_then(<[Datum]>::last).unwrap_or(entry.value);
    entry.kind == EntryKind::Ok
        && *answer == Datum::Bool(false)
        && matches!(entry.call.function.as_str(), "cas" | "acquire" | "release" | "transfer")
}

struct Line<'r> {
    at: u64,
    call: &'r Call,
    kind: EntryKind,
    value: &'r Datum,
}

fn entries(recording: &Recording) -> Vec<Line<'_>> {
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
        lines.push(Line { at: call.invoked, call, kind: EntryKind::Invoke, value: &call.value });
        match &call.outcome {
            Outcome::Ok { at, value } => {
                lines.push(Line { at: *at, call, kind: EntryKind::Ok, value });
            }
            Outcome::Fail { at, value } => {
                lines.push(Line { at: *at, call, kind: EntryKind::Fail, value });
            }
            Outcome::Unknown => lines.extend(resumed.map(|next| {
                // Before the next invocation, at a position of its own.
                let free = (call.invoked + 1..next).rev().find(|at| !taken.contains_key(at));
                let (at, kind, value) = (free.unwrap_or(next), EntryKind::Info, &call.value);
                taken.insert(at, ());
                Line { at, call, kind, value }
            })),
        }
    }
    lines.sort_by_key(|line| (line.at, line.kind == EntryKind::Invoke));
    lines
}

fn name(kind: EntryKind) -> &'static str {
    match kind {
        EntryKind::Invoke => "invoke",
        EntryKind::Ok => "ok",
        EntryKind::Fail => "fail",
        EntryKind::Info => "info",
    }
}

fn value(datum: &Datum) -> Value {
    match datum {
        Datum::Nil => Value::Null,
        Datum::Bool(truth) => json!(truth),
        Datum::Number(number) => json!(number),
        Datum::Text(text) | Datum::Word(text) => json!(text),
        Datum::List(items) => Value::Array(items.iter().map(value).collect()),
        Datum::Map(pairs) => Value::Object(
            pairs
                .iter()
                .map(|(key, item)| {
                    (key.text().map_or_else(|| key.to_string(), str::to_owned), value(item))
                })
                .collect(),
        ),
    }
}
