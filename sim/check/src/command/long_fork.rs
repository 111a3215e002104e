//! Jepsen's `long-fork` checker. Each key is written once, so two reads contradict each other if
//! each sees a write that the other misses. Nothing else is checked.

use super::reporter::Reporter;
use super::{CheckError, CheckOptions, CheckResult, CheckVerdict};
use crate::format::{Call, Datum, FormatError, Outcome, Recording};
use crate::internal::{ClientNames, FixedMap};
use crate::markup::escape_for_terminal;
use serde_json::json;

pub(super) const NAME: &str = "long-fork";

/// A long fork: the first read observes key `x` but not `y`, and the second observes `y` but not
/// `x`.
struct LongFork<'r> {
    reads: [&'r Call; 2],
    x: &'r Datum,
    y: &'r Datum,
}

pub(super) fn check_long_fork(
    recording: &Recording,
    clients: &ClientNames,
    options: &CheckOptions,
    reporter: &mut Reporter<'_>,
) -> Result<CheckResult, CheckError> {
    if options.initial.is_some() || options.versions.is_some() {
        let problem = "--initial and --versions work with the model long-fork only with --level";
        return Err(CheckError::Option(problem.to_owned()));
    }
    require_single_writes(recording)?;
    let completed =
        recording.calls.iter().filter(|call| completed_reads(call).next().is_some()).count();
    if completed == 0 {
        return super::report_nothing_checked(recording, reporter, "a completed read");
    }
    let message = find_fork(recording).map(|LongFork { reads, x, y }| {
        let [first, second] = reads.map(|read| {
            format!("{} (line {})", clients.restore(&read.process.to_string()), read.line)
        });
        let message = format!(
            "{first} saw the write of key {x} but not that of key {y}, and {second} saw the \
             opposite."
        );
        escape_for_terminal(&message).into_owned()
    });
    let (verdict, headline) = match &message {
        Some(message) => (CheckVerdict::Violated, format!("not consistent as {NAME}: {message}\n")),
        None => (CheckVerdict::Ok, format!("consistent as {NAME}\n")),
    };
    reporter.emit_verdict(&headline)?;
    let proof = options.verify.then_some(super::operations::NO_PROOF);
    if let Some(proof) = proof {
        reporter.emit(&format!("proof: {proof}\n"))?;
    }
    let operations = recording.calls.len();
    let data = json!({ "version": 1, "kind": "check", "verdict": verdict.name(), "model": NAME,
        "promise": "consistent", "operations": operations, "sentence": message, "proof": proof });
    let (read_as, text) = (reporter.read_as.clone(), reporter.text.clone());
    Ok(CheckResult {
        said: verdict,
        read_as,
        operations,
        answered: completed,
        text,
        data,
        page: None,
    })
}

/// Returns the key and value of each micro-operation named `function`.
fn micro_ops<'r>(
    value: &'r Datum,
    function: &'static str,
) -> impl Iterator<Item = (&'r Datum, &'r Datum)> {
    value.list().unwrap_or_default().iter().filter_map(move |step| match step.list()? {
        [name, key, value] if name.text() == Some(function) => Some((key, value)),
        _ => None,
    })
}

fn completed_reads(call: &Call) -> impl Iterator<Item = (&Datum, &Datum)> {
    let answer = match &call.outcome {
        Outcome::Ok { value, .. } => Some(value),
        Outcome::Fail { .. } | Outcome::Unknown => None,
    };
    answer.into_iter().flat_map(|value| micro_ops(value, "r"))
}

fn require_single_writes(recording: &Recording) -> Result<(), FormatError> {
    let mut lines: FixedMap<&Datum, u64> = FixedMap::default();
    for call in &recording.calls {
        for (key, _) in micro_ops(&call.value, "w") {
            if let Some(first) = lines.insert(key, call.line) {
                let problem = format!(
                    "key {key} is also written on line {first}, but long-fork needs one write per \
                     key; use --model rw-register"
                );
                return Err(FormatError::in_field(call.line, "value", problem));
            }
        }
    }
    Ok(())
}

fn find_fork(recording: &Recording) -> Option<LongFork<'_>> {
    let mut readers: FixedMap<(&Datum, &Datum), &Call> = FixedMap::default();
    for call in &recording.calls {
        let (missed, seen): (Vec<_>, Vec<_>) =
            completed_reads(call).partition(|read| *read.1 == Datum::Nil);
        for &(seen, _) in &seen {
            for &(missed, _) in missed.iter().filter(|read| read.0 != seen) {
                if let Some(&other) = readers.get(&(missed, seen)) {
                    return Some(LongFork { reads: [other, call], x: missed, y: seen });
                }
                readers.entry((seen, missed)).or_insert(call);
            }
        }
    }
    None
}
