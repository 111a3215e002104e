//! Counters whose increments return the new value, as `INCR` does, or the old one.

use super::completions::check_arguments;
use super::models::{FileModel, select_model};
use super::operations::CheckInput;
use super::reporter::Reporter;
use super::{CheckError, CheckVerdict, ConsistencyModel, check_with_model};
use crate::codec::{Codec, CodecError, Decoded, EncodedOperation, FailMeans};
use crate::format::{Call, Datum, FormatError, Outcome};
use crate::internal::FixedMap;
use crate::{Completion, Counter, CounterAnswer, CounterOp, Growth, Model};

pub(super) const NEW: &str = "counter-new";
pub(super) const OLD: &str = "counter-old";
pub(super) const READS: &str = "counter-reads";

pub(super) struct ReturningCounter<const RETURNS_NEW: bool>;

impl<const RETURNS_NEW: bool> ReturningCounter<RETURNS_NEW> {
    fn result(state: i64, operation: CounterOp) -> i64 {
        match operation {
            CounterOp::Add(amount) if RETURNS_NEW => state.wrapping_add(amount),
            _ => state,
        }
    }
}

impl<const RETURNS_NEW: bool> Model for ReturningCounter<RETURNS_NEW> {
    type Operation = CounterOp;
    type Answer = CounterAnswer;
    type State = i64;

    fn initial() -> i64 {
        0
    }

    fn step(state: &i64, operation: &CounterOp, answer: Option<&CounterAnswer>) -> Option<i64> {
        match answer {
            Some(CounterAnswer::Value(it)) if *it != Self::result(*state, *operation) => None,
            _ => Counter::step(state, operation, None),
        }
    }

    fn refusal(state: &i64, operation: &CounterOp, _: &CounterAnswer) -> Option<String> {
        Some(format!("the result would be {}", Self::result(*state, *operation)))
    }

    fn read_only(operation: &CounterOp, answer: &CounterAnswer) -> bool {
        Counter::read_only(operation, answer)
    }

    fn growth<'o>(
        operation: &'o CounterOp,
        answer: Option<&'o CounterAnswer>,
    ) -> Option<Growth<'o>> {
        Counter::growth(operation, answer)
    }
}

impl<const RETURNS_NEW: bool> Codec for ReturningCounter<RETURNS_NEW> {
    const NAME: &'static str = if RETURNS_NEW { NEW } else { OLD };
    const ABOUT: &'static str = if RETURNS_NEW {
        "counter whose increments return the new value"
    } else {
        "counter whose increments return the old value"
    };

    fn decode(call: &Call, fail: FailMeans) -> Result<Option<Decoded<Self>>, CodecError> {
        let mut decoded = Counter::decode(call, fail)?;
        if let Some((_, Completion::Ok { answer, .. })) = &mut decoded
            && let Some(result) = result_of(call)
        {
            *answer = CounterAnswer::Value(result);
        }
        Ok(decoded)
    }

    fn encode(operation: &CounterOp, answer: Option<&CounterAnswer>) -> EncodedOperation {
        let mut encoded = Counter::encode(operation, answer);
        encoded.answer = match answer {
            Some(CounterAnswer::Value(result)) => Datum::Number(*result),
            _ => Datum::Nil,
        };
        encoded
    }
}

fn collect_numbers(datum: &Datum, numbers: &mut Vec<i64>) {
    match datum {
        Datum::Number(number) => numbers.push(*number),
        Datum::List(items) => items.iter().for_each(|it| collect_numbers(it, numbers)),
        Datum::Map(pairs) => pairs.iter().for_each(|it| collect_numbers(&it.1, numbers)),
        _ => numbers.extend(datum.text().and_then(|it| it.parse::<i64>().ok())),
    }
}

/// Returns the numbers in a call's result. For `[argument number]`, returns only the number.
fn numbers_of(call: &Call) -> Vec<i64> {
    let mut numbers = Vec::new();
    if let Outcome::Ok { value, .. } = &call.outcome {
        match value.list() {
            Some([argument, result @ Datum::Number(_)]) if *argument == call.value => {
                collect_numbers(result, &mut numbers);
            }
            _ => collect_numbers(value, &mut numbers),
        }
    }
    numbers
}

fn result_of(call: &Call) -> Option<i64> {
    numbers_of(call).pop()
}

fn amount_of(call: &Call) -> i64 {
    if let Datum::Number(amount) = call.value { amount } else { 1 }
}

fn is_own_result((call, result): &(&Call, i64)) -> bool {
    Datum::Number(*result) != call.value
}

/// Scores how well the results fit a counter: counts the increments whose old value is `initial` or
/// some increment's new value. Returns 0 if no increment starts from `initial`.
fn count_linked(increments: &[(&Call, i64)], initial: i64, returns_new: bool) -> usize {
    let old = |(call, result): &(&Call, i64)| {
        if returns_new { result.wrapping_sub(amount_of(call)) } else { *result }
    };
    let mut values: FixedMap<(&Option<Datum>, i64), ()> = FixedMap::default();
    for it in increments {
        values.insert((&it.0.key, old(it).wrapping_add(amount_of(it.0))), ());
    }
    let is_linked =
        |it: &&(&Call, i64)| old(it) == initial || values.contains_key(&(&it.0.key, old(it)));
    let has_start = increments.iter().any(|it| old(it) == initial);
    if has_start { increments.iter().filter(is_linked).count() } else { 0 }
}

/// Selects the variant of the `counter` model that checks the increments' results. Keeps the model
/// of `case` if the increments have no results. Fails if the meaning of the results is unclear.
pub(super) fn select_variant(
    case: &CheckInput<'_>,
    reporter: &mut Reporter<'_>,
) -> Result<&'static FileModel, CheckError> {
    let recording = &case.transcript.recording;
    let is_ordered =
        matches!(case.consistency, ConsistencyModel::Linearizable | ConsistencyModel::Sequential);
    if [NEW, OLD].contains(&case.model.name) && !is_ordered {
        let problem = format!("{} needs --level linearizable or sequential", case.model.name);
        return Err(CheckError::Option(problem));
    }
    if ![Counter::NAME, NEW, OLD].contains(&case.model.name) {
        return Ok(case.model);
    }
    let (reads, updates): (Vec<&Call>, Vec<&Call>) =
        recording.calls.iter().partition(|it| it.function == "read");
    if is_ordered && let Some(call) = updates.iter().find(|it| numbers_of(it).len() > 1) {
        let problem =
            format!("expected one number in the result; --model {READS} ignores the results");
        return Err(FormatError::in_field(call.line, "value", problem).into());
    }
    let increments: Vec<_> = updates.iter().filter_map(|it| Some((*it, result_of(it)?))).collect();
    let is_inferred = case.model.name == Counter::NAME;
    if is_inferred && increments.iter().any(is_own_result) {
        return infer_variant(case, &increments, is_ordered, reporter);
    }
    if is_inferred {
        check_arguments(case.transcript, false, "")?;
    }
    if (is_inferred || increments.is_empty()) && reads.iter().all(|it| result_of(it).is_none()) {
        reporter.read_as += &format!(
            "\nno read completed, so no value is checked; if increments return the value, use \
             --model {NEW}"
        );
    }
    Ok(case.model)
}

fn infer_variant(
    case: &CheckInput<'_>,
    increments: &[(&Call, i64)],
    is_ordered: bool,
    reporter: &mut Reporter<'_>,
) -> Result<&'static FileModel, CheckError> {
    let model = |name| select_model(Some(name), &case.transcript.recording);
    let own: Vec<_> = increments.iter().filter(|it| is_own_result(it)).collect();
    let Call { function, line, .. } = own[0].0;
    // Leave out one increment per key, because the first increment can return its own argument.
    let keys: FixedMap<_, ()> = increments.iter().map(|it| (&it.0.key, ())).collect();
    let are_mostly_own = 2 * own.len() >= increments.len() - keys.len();
    if !is_ordered && are_mostly_own {
        reporter.read_as += &format!("\nthis level allows any result of `{function}`");
        return Ok(case.model);
    }
    let initial = case.setup.iter().map(amount_of).fold(0, i64::wrapping_add);
    let [new, old] = [true, false].map(|is_new| count_linked(increments, initial, is_new));
    let (closest, other) = if new >= old { (NEW, OLD) } else { (OLD, NEW) };
    let check = |name| -> Result<CheckVerdict, CheckError> {
        let case = CheckInput { model: model(name)?, ..*case };
        Ok(check_with_model(&case, &mut Reporter::new(None))?.said)
    };
    let is_constant = increments.iter().all(|it| it.1 == increments[0].1);
    if are_mostly_own && !is_constant && 2 * new.max(old) > increments.len() {
        reporter.read_as += &format!(
            "\nthe results of `{function}` look like values; to ignore them, use --model {READS}"
        );
        // One pending increment can make results that are new values look like old values, or the
        // reverse. So choose the model `other` if only `closest` finds a violation.
        let is_other =
            check(other)? != CheckVerdict::Violated && check(closest)? == CheckVerdict::Violated;
        return model(if is_other { other } else { closest });
    }
    for name in [closest, other] {
        if is_ordered && check(name)? != CheckVerdict::Violated {
            return model(name);
        }
    }
    if own.len() == 1 {
        check_arguments(case.transcript, false, "")?;
    }
    if are_mostly_own && check(READS)? == CheckVerdict::Violated {
        reporter.read_as += &format!(
            "\nthe results of `{function}` do not fit a counter that starts at {initial} (--initial)"
        );
        return Ok(case.model);
    }
    let problem = format!(
        "the results of `{function}` are not its arguments, nor the new or old values of a counter \
         that starts at {initial} (--initial); check them with --model {NEW} or {OLD}, or ignore \
         them with --model {READS}"
    );
    Err(FormatError::in_field(*line, "value", problem).into())
}
