//! Reads a file and selects the model and the level to check it against.

use super::isolation::{Required, parse_levels};
use super::models::{self, FileModel, Prepared, canonical_model};
use super::operations::Case;
use super::telling::Telling;
use super::{
    CheckError, CheckOptions, Judged, NilMeans, Promise, counted, grouped, initial, judge_by_model,
    transactions,
};
use crate::codec::is_delete;
use crate::format::{
    Call, CheckSettings, ClientNames, Entry, Format, FormatError, Pairing, Transcript, read,
};
use crate::txn::Level;
use crate::verdict::Budget;
use std::io::Read;

/// Metadata about a history file.
struct Source<'s> {
    format: Format,
    clients: &'s ClientNames,
    /// The `:index` from which reads must agree.
    settled: Option<u64>,
}

pub(super) fn judge(
    file: impl Read,
    options: &CheckOptions,
    telling: &mut Telling<'_>,
) -> Result<Judged, CheckError> {
    let mut entries = read(file, options.format)?;
    let first_is_transaction = entries.peek()?.map(is_transaction);
    let options = &resolve(options, entries.settings())?;
    let (model, level) = (options.model.as_deref(), options.level.as_deref());
    let is_transactional = model.is_some_and(models::is_transactional);
    let has_transactions = first_is_transaction.unwrap_or_else(|| {
        is_transactional || level.is_some_and(|level| Promise::named(level).is_none())
    });
    let by_level =
        has_transactions && (is_transactional || matches!(model, None | Some("multi-register")));
    let pairing = if by_level { Pairing::Lenient } else { Pairing::Strict };
    let events = std::iter::from_fn(|| entries.next_event());
    let transcript = Transcript::new(events, pairing, options.clock_error);
    let source = Source {
        format: entries.format(),
        clients: entries.client_names(),
        settled: entries.settings().and_then(|settings| settings.settled),
    };
    let transcript = transcript.map_err(|mut error| {
        if let FormatError::Line { problem, .. } = &mut error {
            *problem = source.clients.restore(problem);
        }
        error
    })?;
    if options.clock_error > 0.0 && transcript.clock.is_none() {
        let problem = "--clock-error needs a timestamp in every entry, such as `at` or `time`";
        return Err(CheckError::Option(String::from(problem)));
    }
    telling.read_as = read_as(source.format, &transcript, by_level);
    let unknown =
        |name: &str| CheckError::UnknownLevel { name: name.to_owned(), transactions: by_level };
    if !by_level {
        let promise = level.map(|name| Promise::named(name).ok_or_else(|| unknown(name)));
        return judge_operations(transcript, &source, promise.transpose()?, options, telling);
    }
    let required = match level {
        Some(name) => parse_levels(name).ok_or_else(|| unknown(name))?,
        // A multi-register history is linearizable if its transactions are strictly serializable.
        None if model == Some("multi-register") => vec![Required::Own(Level::StrictSerializable)],
        None => Vec::new(),
    };
    transactions::judge(transcript, source.format, source.clients, required, options, telling)
}

/// Fills in unset options from the file's settings and canonicalises the model name.
fn resolve(
    options: &CheckOptions,
    settings: Option<&CheckSettings>,
) -> Result<CheckOptions, CheckError> {
    let mut options = options.clone();
    if let Some(settings) = settings.cloned() {
        options.model = options.model.or(settings.model);
        options.level = options.level.or(settings.level);
        options.initial = options.initial.or(settings.initial);
        options.nil = options.nil.or(Some(NilMeans::Absent));
        if options.budget == Budget::default() {
            options.budget = settings.budget.map_or(options.budget, Budget);
        }
    }
    if let Some(name) = options.model.take() {
        let canonical = canonical_model(&name).ok_or(CheckError::UnknownModel(name))?;
        options.model = Some(canonical.to_owned());
    }
    Ok(options)
}

fn is_transaction(entry: &Entry) -> bool {
    match entry.value.first_step() {
        Some("send" | "poll") => false,
        // Jepsen's long-fork workload labels transactions `read` or `write` instead of `txn`.
        Some("r" | "w" | "append") => true,
        _ => entry.function == "txn",
    }
}

/// Describes the file's format, its number of operations and how its entries were ordered.
fn read_as(format: Format, transcript: &Transcript, by_level: bool) -> String {
    let what = if by_level { "transaction" } else { "operation" };
    let (all, pending) = (transcript.recording.calls.len(), transcript.recording.pending());
    let order = match transcript.clock {
        Some(clock) => format!("ordered by `{clock}`"),
        None if format.has_realtime() => String::from("ordered by line"),
        None => String::from("ordered within sessions"),
    };
    format!("read as {format}: {}, {} pending, {order}", counted(all, what), grouped(pending))
}

fn judge_operations(
    transcript: Transcript,
    source: &Source<'_>,
    promise: Option<Promise>,
    options: &CheckOptions,
    telling: &mut Telling<'_>,
) -> Result<Judged, CheckError> {
    let calls = &transcript.recording.calls;
    let model = models::select(options.model.as_deref(), &transcript.recording)?;
    // Knossos has no keys or deletions, so its interpretation of nil does not apply to histories
    // that use them.
    let is_for_knossos = source.format.is_jepsens()
        && !calls.iter().any(|call| call.key.is_some() || is_delete(call));
    let nil_is_unknown = options.nil.map_or(is_for_knossos, |nil| nil == NilMeans::Unknown);
    let is_weaker = !matches!(promise, None | Some(Promise::Linearizable));
    if model.has_own_promise() && is_weaker {
        let problem = format!("--level does not work with the model {}", model.name);
        return Err(CheckError::Option(problem));
    }
    let mut prepared = model.prepare(transcript, nil_is_unknown)?;
    let beginning = apply_initial(model, is_weaker, options, &mut prepared)?;
    for note in &prepared.notes {
        telling.read_as += &format!("\n{note}");
    }
    let has_final_reads = prepared.transcript.has_final_reads && options.initial.is_none();
    let promise = match promise {
        None if has_final_reads && model.may_converge() => {
            telling.read_as += "\nonly the reads marked as final are checked; use --level linearizable to check all reads";
            Promise::Converged
        }
        promise => promise.unwrap_or_default(),
    };
    let case = Case {
        transcript: &prepared.transcript,
        names: &prepared.names,
        clients: source.clients,
        model,
        promise,
        fail: options.fail.unwrap_or_default(),
        beginning: &beginning,
        key: None,
        other: None,
        relaxed: None,
        settled: source.settled.map(|index| prepared.transcript.position_of_index(index)),
        options,
    };
    let is_guessed = options.model.is_none() && prepared.names.is_empty();
    let brief = CheckOptions { brief: true, verify: false, html: false, ..options.clone() };
    let namesake = if is_guessed { model.namesake() } else { None };
    let other = namesake.map(|model| Case { model, options: &brief, ..case });
    let relaxed = model.relaxed().map(|model| Case { model, options: &brief, ..case });
    let case = Case { other: other.as_ref(), relaxed: relaxed.as_ref(), ..case };
    let mut judged = judge_by_model(&case, telling);
    if let Err(CheckError::Format(FormatError::Line { problem, .. })) = &mut judged {
        *problem = case.spell(problem);
    }
    judged
}

/// Applies `--initial`, and returns the setup operations that must precede the history.
fn apply_initial(
    model: &FileModel,
    is_weaker: bool,
    options: &CheckOptions,
    prepared: &mut Prepared,
) -> Result<Vec<Call>, CheckError> {
    let Some(value) = &options.initial else { return Ok(Vec::new()) };
    if !(is_weaker && model.has_keys()) {
        return model.beginning(value, prepared);
    }
    initial::rebase_on_nil(value, &mut prepared.transcript.recording)?;
    prepared.notes.push(format!("the initial value, {value}, is shown as nil"));
    Ok(Vec::new())
}
