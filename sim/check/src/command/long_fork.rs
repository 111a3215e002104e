//! Jepsen's `long-fork` checker. Each key is written once, so two reads contradict each other if
//! each sees a write that the other misses. Nothing else is checked.

use super::telling::Telling;
use super::{CheckError, CheckOptions, Judged, Said};
use crate::fixed::FixedMap;
use crate::format::{Call, ClientNames, Datum, FormatError, Outcome, Recording};
use crate::text::printable;
use serde_json::json;

pub(super) const NAME: &str = "long-fork";

/// A long fork: the first read observes key `x` but not `y`, and the second observes `y` but not
/// `x`.
struct Fork<'r> {
    reads: [&'r Call; 2],
    x: &'r Datum,
    y: &'r Datum,
}

pub(super) fn check(
    recording: &Recording,
    clients: &ClientNames,
    options: &CheckOptions,
    telling: &mut Telling<'_>,
) -> Result<Judged, CheckError> {
    if options.initial.is_some() || options.versions.is_some() {
        let problem = "--initial and --versions work with the model long-fork only with --level";
        return Err(CheckError::Option(problem.to_owned()));
    }
    require_single_writes(recording)?;
    let answered = recording.calls.iter().filter(|call| reads(call).next().is_some()).count();
    if answered == 0 {
        return super::nothing_judged(recording, telling, "a completed read");
    }
    let sentence = find_fork(recording).map(|Fork { reads, x, y }| {
        let [first, second] = reads.map(|read| {
            format!("{} (line {})", clients.restore(&read.process.to_string()), read.line)
        });
        let sentence = format!(
            "{first} saw the write of key {x} but not that of key {y}, and {second} saw the \
             opposite."
        );
        printable(&sentence).into_owned()
    });
    let (said, headline) = match &sentence {
        Some(sentence) => (Said::Violated, format!("not consistent as {NAME}: {sentence}\n")),
        None => (Said::Ok, format!("consistent as {NAME}\n")),
    };
    telling.say(&headline)?;
    let proof = options.verify.then_some(super::operations::NO_PROOF);
    if let Some(proof) = proof {
        telling.say(&format!("proof: {proof}\n"))?;
    }
    let operations = recording.calls.len();
    let data = json!({ "version": 1, "kind": "check", "verdict": said.name(), "model": NAME,
        "promise": "consistent", "operations": operations, "sentence": sentence, "proof": proof });
    let (read_as, text) = (telling.read_as.clone(), telling.text.clone());
    Ok(Judged { said, read_as, operations, answered, text, data, page: None })
}

/// Returns the key and value of each micro-operation named `function`.
fn steps<'r>(
    value: &'r Datum,
    function: &'static str,
) -> impl Iterator<Item = (&'r Datum, &'r Datum)> {
    value.list().unwrap_or_default().iter().filter_map(move |step| match step.list()? {
        [name, key, value] if name.text() == Some(function) => Some((key, value)),
        _ => None,
    })
}

fn reads(call: &Call) -> impl Iterator<Item = (&Datum, &Datum)> {
    let answer = match &call.outcome {
        Outcome::Ok { value, .. } => Some(value),
        Outcome::Fail { .. } | Outcome::Unknown => None,
    };
    answer.into_iter().flat_map(|value| steps(value, "r"))
}

fn require_single_writes(recording: &Recording) -> Result<(), FormatError> {
    let mut lines: FixedMap<&Datum, u64> = FixedMap::default();
    for call in &recording.calls {
        for (key, _) in steps(&call.value, "w") {
            if let Some(first) = lines.insert(key, call.line) {
                let problem = format!(
                    "key {key} is also written on line {first}, but long-fork needs one write per \
                     key; use --model rw-register"
                );
                return Err(FormatError::field(call.line, "value", problem));
            }
        }
    }
    Ok(())
}

fn find_fork(recording: &Recording) -> Option<Fork<'_>> {
    let mut readers: FixedMap<(&Datum, &Datum), &Call> = FixedMap::default();
    for call in &recording.calls {
        let (missed, seen): (Vec<_>, Vec<_>) = reads(call).partition(|read| *read.1 == Datum::Nil);
        for &(seen, _) in &seen {
            for &(missed, _) in missed.iter().filter(|read| read.0 != seen) {
                if let Some(&other) = readers.get(&(missed, seen)) {
                    return Some(Fork { reads: [other, call], x: missed, y: seen });
                }
                readers.entry((seen, missed)).or_insert(call);
            }
        }
    }
    None
}
