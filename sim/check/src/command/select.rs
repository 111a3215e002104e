//! Reads a file and selects the model and the level to check it against.

use super::isolation::{RequiredLevel, parse_levels};
use super::models::{self, FileModel, KV_EMPTY_DELETES, PreparedTranscript, canonical_model};
use super::operations::CheckInput;
use super::reporter::Reporter;
use super::{
    CheckError, CheckOptions, CheckResult, ConsistencyModel, NilMeans, check_with_model, counter,
    format_count, format_thousands, initial, transactions,
};
use crate::Budget;
use crate::codec::{distinguish_empty_strings, is_delete};
use crate::format::{Call, CheckSettings, Entry, Format, FormatError, read};
use crate::internal::{ClientNames, PairingMode, Transcript};
use crate::txn::Level;
use std::io::Read;

/// Metadata about a history file.
struct FileMetadata<'s> {
    format: Format,
    clients: &'s ClientNames,
    /// The `:index` from which reads must agree.
    converge_from: Option<u64>,
}

pub(super) fn read_and_check(
    file: impl Read,
    options: &CheckOptions,
    reporter: &mut Reporter<'_>,
) -> Result<CheckResult, CheckError> {
    let mut entries = read(file, options.format)?;
    let first_is_transaction = entries.peek()?.map(is_transaction);
    let options = &resolve_options(options, entries.settings())?;
    let (model, level) = (options.model.as_deref(), options.level.as_deref());
    let is_transactional = model.is_some_and(models::is_transactional);
    let has_transactions = first_is_transaction.unwrap_or_else(|| {
        is_transactional || level.is_some_and(|level| ConsistencyModel::from_name(level).is_none())
    });
    let by_level =
        has_transactions && (is_transactional || matches!(model, None | Some("multi-register")));
    let pairing = if by_level { PairingMode::Lenient } else { PairingMode::Strict };
    let transcript = Transcript::read(&mut entries, pairing, options.clock_error);
    let metadata = FileMetadata {
        format: entries.format(),
        clients: entries.client_names(),
        converge_from: entries.settings().and_then(|settings| settings.settled),
    };
    let transcript = transcript.map_err(|mut error| {
        if let FormatError::Line { problem, .. } = &mut error {
            *problem = metadata.clients.restore(problem);
        }
        error
    })?;
    if options.clock_error > 0.0 && transcript.clock.is_none() {
        let problem = "--clock-error needs a timestamp in every entry, such as `at` or `time`";
        return Err(CheckError::Option(String::from(problem)));
    }
    reporter.read_as = describe_input(metadata.format, &transcript, by_level);
    reporter.read_as += &describe_unused_times(&transcript)?;
    let unknown =
        |name: &str| CheckError::UnknownLevel { name: name.to_owned(), transactions: by_level };
    if !by_level {
        let consistency =
            level.map(|name| ConsistencyModel::from_name(name).ok_or_else(|| unknown(name)));
        return check_operations(
            transcript,
            &metadata,
            consistency.transpose()?,
            options,
            reporter,
        );
    }
    let required = match level {
        Some(name) => parse_levels(name).ok_or_else(|| unknown(name))?,
        // A multi-register history is linearizable if its transactions are strictly serializable.
        None if model == Some("multi-register") => {
            vec![RequiredLevel::Native(Level::StrictSerializable)]
        }
        None => Vec::new(),
    };
    transactions::check_transactions(
        transcript,
        metadata.format,
        metadata.clients,
        required,
        options,
        reporter,
    )
}

/// Fills in unset options from the file's settings and canonicalises the model name.
fn resolve_options(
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

/// Returns a note if an unused timestamp field contradicts the event order, and `""` otherwise. The
/// contradiction is an error if the file concatenates per-process logs: line order is then useless.
fn describe_unused_times(transcript: &Transcript) -> Result<String, FormatError> {
    let Some(line) = transcript.unused_time_reversal else { return Ok(String::new()) };
    let problem = "a field that looks like a time decreases, but only `at` and `time` order the \
                   events; rename it if it is their time, or else remove it";
    if is_concatenation(&transcript.recording.calls) {
        return Err(FormatError::in_field(line, "at", format!("is missing: {problem}")));
    }
    Ok(format!("\nline {line}: {problem}"))
}

/// Returns true if there are several processes, and the calls of each process are contiguous.
fn is_concatenation(calls: &[Call]) -> bool {
    let mut blocks: Vec<_> = calls.iter().map(|call| call.process).collect();
    blocks.dedup();
    blocks.sort_unstable();
    blocks.len() > 1 && blocks.windows(2).all(|pair| pair[0] != pair[1])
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
fn describe_input(format: Format, transcript: &Transcript, by_level: bool) -> String {
    let noun = if by_level { "transaction" } else { "operation" };
    let (total, pending) = (transcript.recording.calls.len(), transcript.recording.pending());
    let order = match transcript.clock {
        Some(clock) => format!("ordered by `{clock}`"),
        None if format.has_realtime() => String::from("ordered by line"),
        None => String::from("ordered within sessions"),
    };
    format!(
        "read as {format}: {}, {} pending, {order}",
        format_count(total, noun),
        format_thousands(pending)
    )
}

fn check_operations(
    transcript: Transcript,
    metadata: &FileMetadata<'_>,
    consistency: Option<ConsistencyModel>,
    options: &CheckOptions,
    reporter: &mut Reporter<'_>,
) -> Result<CheckResult, CheckError> {
    let calls = &transcript.recording.calls;
    let model = models::select_model(options.model.as_deref(), &transcript.recording)?;
    // Knossos has no keys or deletions, so its interpretation of nil does not apply to histories
    // that use them.
    let is_for_knossos = metadata.format.is_jepsen()
        && !calls.iter().any(|call| call.key.is_some() || is_delete(call));
    let nil_is_unknown = options.nil.map_or(is_for_knossos, |nil| nil == NilMeans::Unknown);
    let is_weaker = !matches!(consistency, None | Some(ConsistencyModel::Linearizable));
    if model.has_own_checker() && is_weaker {
        let problem = format!("--level does not work with the model {}", model.name);
        return Err(CheckError::Option(problem));
    }
    let mut prepared = model.prepare_transcript(transcript, nil_is_unknown)?;
    let mut setup = apply_initial(model, is_weaker, options, &mut prepared)?;
    let calls = &mut prepared.transcript.recording.calls;
    let keeps_empty = model.has_keys() && model.name != KV_EMPTY_DELETES;
    if keeps_empty && distinguish_empty_strings(&mut setup, calls) {
        reporter.read_as +=
            &format!("\n\"\" is a value; if writing it deletes, use --model {KV_EMPTY_DELETES}");
    }
    for note in &prepared.notes {
        reporter.read_as += &format!("\n{note}");
    }
    let has_final_reads = prepared.transcript.has_final_reads && options.initial.is_none();
    let consistency = match consistency {
        None if has_final_reads && model.is_often_eventually_consistent() => {
            reporter.read_as += "\nonly the reads marked as final are checked; use --level \
                 linearizable to check all reads";
            ConsistencyModel::Converged
        }
        consistency => consistency.unwrap_or_default(),
    };
    let case = CheckInput {
        transcript: &prepared.transcript,
        names: &prepared.names,
        clients: metadata.clients,
        model,
        consistency,
        fail: options.fail.unwrap_or_default(),
        setup: &setup,
        key: None,
        alternative: None,
        relaxed: None,
        converge_from: metadata
            .converge_from
            .map(|index| prepared.transcript.position_of_index(index)),
        options,
    };
    let is_inferred = options.model.is_none() && prepared.names.is_empty();
    let brief = CheckOptions { brief: true, verify: false, html: false, ..options.clone() };
    let model = counter::select_variant(&CheckInput { options: &brief, ..case }, reporter)?;
    let case = CheckInput { model, ..case };
    let alternative_model = if is_inferred { model.ambiguous_alternative() } else { None };
    let alternative = alternative_model.map(|model| CheckInput { model, options: &brief, ..case });
    let relaxed = model.relaxed_model().map(|model| CheckInput { model, options: &brief, ..case });
    let case = CheckInput { alternative: alternative.as_ref(), relaxed: relaxed.as_ref(), ..case };
    let mut result = check_with_model(&case, reporter);
    if let Err(CheckError::Format(FormatError::Line { problem, .. })) = &mut result {
        *problem = case.restore_names(problem);
    }
    result
}

/// Applies `--initial`, and returns the setup operations that must precede the history.
fn apply_initial(
    model: &FileModel,
    is_weaker: bool,
    options: &CheckOptions,
    prepared: &mut PreparedTranscript,
) -> Result<Vec<Call>, CheckError> {
    let Some(value) = &options.initial else { return Ok(Vec::new()) };
    if !(is_weaker && model.has_keys()) {
        return model.setup_calls(value, prepared);
    }
    initial::rebase_on_nil(value, &mut prepared.transcript.recording)?;
    prepared.notes.push(format!("the initial value, {value}, is shown as nil"));
    Ok(Vec::new())
}
