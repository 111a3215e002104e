//! Implements `squall check`, apart from argument parsing and opening files.
//!
//! Results are written to `out` and diagnostics to `diagnostics`. The exit code is 0 if the history
//! is consistent, 1 for a violation, 2 for an unreadable file and 4 if undecided. With several
//! files, the order of precedence is 1, 2, 4, 0.

mod batch;
mod completions;
mod consistency;
mod counter;
mod drain;
mod echo;
mod erased;
mod initial;
mod isolation;
mod long_fork;
mod models;
mod mutex;
mod operations;
mod reporter;
mod screen;
mod select;
mod transactions;

pub use batch::{
    Batch, check_files, check_files_with_detail, check_table, check_table_with_detail, read_table,
};
pub use consistency::ConsistencyModel;
pub use models::{MODELS, canonical_model};
pub use screen::Detail;

#[doc(hidden)]
pub use crate::compat::command::*;

use crate::codec::FailMeans;
use crate::format::{Datum, Format, FormatError, Outcome, Recording};
use crate::page::render_text_page;
use crate::txn::{Assumptions, Level};
use crate::{Budget, Verdict};
use operations::{CheckInput, Findings};
use reporter::{OutputStreams, Reporter};
use select::read_and_check;
use serde_json::json;
use std::io::{self, Read, Write};

/// Options that control what is checked and how the result is reported.
#[derive(Clone, Debug, Default)]
pub struct CheckOptions {
    /// The name of the model. If `None`, transactions are checked against isolation levels, and the
    /// model of any other history is inferred from its operations.
    pub model: Option<String>,
    /// The consistency model ([`ConsistencyModel`]) or isolation level ([`Level`]) to check. If
    /// `None`, operations must be linearizable, and for transactions the strongest level that holds
    /// is reported.
    pub level: Option<String>,
    /// The file format, or `None` to detect it.
    pub format: Option<Format>,
    /// How to interpret `fail`. By default, a failed operation had no effect.
    pub fail: Option<FailMeans>,
    /// How to interpret a register read that returns nil after a write. The default is `Unknown`
    /// for Jepsen files and `Absent` for other files.
    pub nil: Option<NilMeans>,
    /// The initial state, if not empty: a value, a list of elements, or a map from keys to values.
    pub initial: Option<Datum>,
    /// The maximum error of each clock that produced timestamps, in the file's time unit.
    pub clock_error: f64,
    /// Assumptions about the version order of registers in transactions.
    pub assume: Assumptions,
    /// The version order of registers in transactions, if known, as a map from each key to its
    /// values in installation order.
    pub versions: Option<Datum>,
    /// The maximum number of search steps.
    pub budget: Budget,
    /// Whether to print one JSON object instead of text.
    pub json: bool,
    /// Whether to also check the resulting order or evidence with the independent verifier.
    pub verify: bool,
    /// Whether to render the history as an HTML page.
    pub html: bool,
    /// Whether to report only the verdict and skip the search for a minimal counterexample.
    pub brief: bool,
}

/// How to interpret a register read that returns nil after a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NilMeans {
    /// The value that was read is unknown, as in Knossos.
    Unknown,
    /// The register held no value.
    Absent,
}

impl CheckOptions {
    fn needs_explanation(&self) -> bool {
        !self.brief || self.verify || self.html
    }
}

/// The verdict of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CheckVerdict {
    /// The history satisfies the consistency model.
    Ok,
    /// The history violates the consistency model.
    Violated,
    /// No verdict was reached, for example because the search budget ran out.
    Undecided,
}

impl CheckVerdict {
    /// Returns the process exit code for this verdict.
    #[must_use]
    pub fn exit_code(self) -> u8 {
        match self {
            CheckVerdict::Ok => 0,
            CheckVerdict::Violated => 1,
            CheckVerdict::Undecided => 4,
        }
    }

    fn name(self) -> &'static str {
        match self {
            CheckVerdict::Ok => "ok",
            CheckVerdict::Violated => "violated",
            CheckVerdict::Undecided => "undecided",
        }
    }
}

/// An error that prevented a history from being checked.
#[derive(Debug)]
pub enum CheckError {
    /// The file could not be read or parsed.
    Format(FormatError),
    /// The model name is not recognised.
    UnknownModel(String),
    /// The name is not a known consistency model or, for transactions, isolation level.
    UnknownLevel {
        /// The requested level name.
        name: String,
        /// Whether the file contains transactions.
        transactions: bool,
    },
    /// The file has no operations.
    Nothing,
    /// An option is not valid for the contents of the file.
    Option(String),
    /// Writing the output failed.
    Output(io::Error),
}

impl std::fmt::Display for CheckError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            CheckError::Format(error) => write!(f, "{error}"),
            CheckError::UnknownModel(name) => {
                let names: Vec<&str> = MODELS.iter().map(|model| model.0).collect();
                write!(f, "unknown model `{name}`; expected one of {}", names.join(", "))
            }
            CheckError::UnknownLevel { name, transactions } => {
                let noun = if *transactions { "transactions" } else { "operations" };
                let names = if *transactions { LEVELS.as_slice() } else { ORDERS.as_slice() };
                write!(f, "unknown level `{name}` for {noun}; expected one of {}", names.join(", "))
            }
            CheckError::Nothing => {
                f.write_str("the file has no operations, so there is nothing to check")
            }
            CheckError::Option(problem) => f.write_str(problem),
            CheckError::Output(error) => write!(f, "cannot write: {error}"),
        }
    }
}

impl CheckError {
    /// Formats the error as a single line that includes the file name and, if known, the line
    /// number.
    #[must_use]
    pub fn in_file(&self, file: &str) -> String {
        match self {
            CheckError::Format(FormatError::Unreadable(error)) => {
                let reason = match error.kind() {
                    io::ErrorKind::NotFound => String::from("there is no such file"),
                    io::ErrorKind::IsADirectory => String::from("it is a directory"),
                    io::ErrorKind::PermissionDenied => String::from("permission denied"),
                    _ => error.to_string(),
                };
                format!("cannot read {file}: {reason}")
            }
            CheckError::Format(FormatError::Line { line, field, problem }) => {
                let field = field.map_or_else(String::new, |field| format!("field `{field}`: "));
                format!("{file}:{line}: {field}{problem}")
            }
            CheckError::Format(FormatError::Unrecognised)
            | CheckError::UnknownModel(_)
            | CheckError::UnknownLevel { .. }
            | CheckError::Option(_)
            | CheckError::Nothing
            | CheckError::Output(_) => format!("{file}: {self}"),
        }
    }
}

impl std::error::Error for CheckError {}

impl From<FormatError> for CheckError {
    fn from(error: FormatError) -> Self {
        CheckError::Format(error)
    }
}

impl From<io::Error> for CheckError {
    fn from(error: io::Error) -> Self {
        CheckError::Output(error)
    }
}

/// The result of checking one history file.
#[derive(Clone, Debug)]
pub struct CheckResult {
    /// The verdict.
    pub said: CheckVerdict,
    /// A description of how the file was parsed.
    pub read_as: String,
    /// The number of operations or transactions in the file.
    pub operations: usize,
    /// The number of operations or transactions that completed. If zero, nothing was checked.
    pub answered: usize,
    /// The report as text.
    pub text: String,
    /// The report as JSON.
    pub data: serde_json::Value,
    /// An HTML page that visualises the history, if requested.
    pub page: Option<String>,
}

/// The names of all consistency models for non-transactional histories.
pub const ORDERS: [&str; ConsistencyModel::ALL.len()] = {
    let mut names = [""; ConsistencyModel::ALL.len()];
    let mut index = 0;
    while index < names.len() {
        names[index] = ConsistencyModel::ALL[index].0;
        index += 1;
    }
    names
};

/// The names of all transaction isolation levels.
pub const LEVELS: [&str; Level::ALL.len()] = {
    let mut names = [""; Level::ALL.len()];
    let mut index = 0;
    while index < names.len() {
        names[index] = Level::ALL[index].name();
        index += 1;
    }
    names
};

/// Returns true if `--level` accepts `name`: an entry of [`ORDERS`] or [`LEVELS`], one of Elle's
/// consistency models, or a comma-separated list of isolation levels.
#[must_use]
pub fn is_level(name: &str) -> bool {
    ConsistencyModel::from_name(name).is_some() || isolation::parse_levels(name).is_some()
}

/// Checks one history file and returns the result without printing it.
///
/// # Errors
/// Returns an error if the file cannot be read, or if the model or level is unknown.
pub fn check_file(source: impl Read, options: &CheckOptions) -> Result<CheckResult, CheckError> {
    read_and_check(source, options, &mut Reporter::new(None))
}

/// Checks the whole history, or each key separately if the model has no notion of keys.
fn check_with_model(
    case: &CheckInput<'_>,
    reporter: &mut Reporter<'_>,
) -> Result<CheckResult, CheckError> {
    let partitions =
        if case.model.has_keys() { Vec::new() } else { case.transcript.group_by_key() };
    if partitions.len() < 2 {
        let findings = (case.model.check)(case, reporter)?;
        return build_result(case, findings, reporter);
    }
    let (mut worst, mut completed): (Option<CheckResult>, usize) = (None, 0);
    for (key, transcript) in &partitions {
        let partition = CheckInput { transcript, key: Some(key), ..*case };
        let findings = (case.model.check)(&partition, reporter)?;
        completed += usize::from(findings.verdict.is_some());
        if findings.verdict.as_ref().is_some_and(|verdict| verdict.order().is_some()) {
            continue;
        }
        let is_violated =
            findings.verdict.as_ref().is_some_and(|verdict| verdict.evidence().is_some());
        if is_violated {
            return build_result(&partition, findings, reporter);
        }
        if findings.verdict.is_some() {
            worst = Some(build_result(&partition, findings, reporter)?);
        }
    }
    if let Some(worst) = worst {
        return Ok(worst);
    }
    let recording = &case.transcript.recording;
    if completed == 0 {
        return report_nothing_checked(recording, reporter, "completed");
    }
    let (consistency, model) = (case.model.property_name(case.consistency), case.model.name);
    reporter.emit_verdict(&format!(
        "{consistency} as {model}, each of {} keys checked separately\n",
        partitions.len()
    ))?;
    let operations = recording.calls.len();
    let data = json!({ "version": 1, "kind": "check", "verdict": "ok", "model": model,
        "promise": consistency, "keys": partitions.len(), "operations": operations });
    let (read_as, text) = (reporter.read_as.clone(), reporter.text.clone());
    Ok(CheckResult {
        said: CheckVerdict::Ok,
        read_as,
        operations,
        answered: completed,
        text,
        data,
        page: None,
    })
}

fn build_result(
    case: &CheckInput<'_>,
    findings: Findings,
    reporter: &mut Reporter<'_>,
) -> Result<CheckResult, CheckError> {
    let verdict = match &findings.verdict {
        Some(Verdict::Ok(_)) => CheckVerdict::Ok,
        Some(Verdict::Violated(_)) => CheckVerdict::Violated,
        Some(Verdict::Undecided) => CheckVerdict::Undecided,
        None => return report_nothing_checked(&case.transcript.recording, reporter, "completed"),
    };
    let data = case.to_json(&findings);
    let (read_as, text) = (reporter.read_as.clone(), reporter.text.clone());
    let Findings { operations, page, .. } = findings;
    Ok(CheckResult { said: verdict, read_as, operations, answered: operations, text, data, page })
}

/// Reports that there is nothing to check, because no operation completed or no transaction
/// committed. `required_state` names that condition in the message.
fn report_nothing_checked(
    recording: &Recording,
    reporter: &mut Reporter<'_>,
    required_state: &str,
) -> Result<CheckResult, CheckError> {
    let operations = recording.calls.iter().filter(|call| call.line > 0).count();
    let failed = |outcome: &Outcome| matches!(outcome, Outcome::Fail { .. });
    let failed = recording.calls.iter().filter(|call| failed(&call.outcome)).count();
    let text = match operations {
        0 => String::from("nothing was checked: the file has no operations\n"),
        _ => format!(
            "nothing was checked: none of {operations} was {required_state} ({failed} failed, {} \
             unknown)\n",
            operations - failed
        ),
    };
    if operations > 0 {
        reporter.emit(&text)?;
    }
    let data = json!({ "version": 1, "kind": "check", "verdict": "undecided",
        "sentence": text.trim_end(), "operations": operations });
    let read_as = reporter.read_as.clone();
    let verdict = CheckVerdict::Undecided;
    Ok(CheckResult { said: verdict, read_as, operations, answered: 0, text, data, page: None })
}

fn format_count(count: usize, noun: &str) -> String {
    crate::markup::format_count(count as u64, noun)
}

fn format_thousands(number: usize) -> String {
    crate::markup::format_number(number as u64)
}

/// Checks one history file and prints the verdict, followed by the evidence. If `page` is given,
/// also writes an HTML report to it.
///
/// # Errors
/// Returns an error if the file cannot be read or has no operations, if the model is unknown, or if
/// writing the output fails.
pub fn check(
    source: impl Read,
    options: &CheckOptions,
    out: &mut dyn Write,
    diagnostics: &mut dyn Write,
    page: Option<&mut dyn Write>,
) -> Result<CheckVerdict, CheckError> {
    check_with_detail(source, options, Detail::Full, out, diagnostics, page)
}

/// Like [`check`], but `detail` sets how much of the text report is printed.
///
/// # Errors
/// Returns the same errors as [`check`].
pub fn check_with_detail(
    source: impl Read,
    options: &CheckOptions,
    detail: Detail,
    out: &mut dyn Write,
    diagnostics: &mut dyn Write,
    page: Option<&mut dyn Write>,
) -> Result<CheckVerdict, CheckError> {
    let options = CheckOptions { html: page.is_some(), ..options.clone() };
    let streams = OutputStreams { out, diagnostics, is_json: options.json, detail };
    let mut reporter = Reporter::new(Some(streams));
    let result = read_and_check(source, &options, &mut reporter)?;
    reporter.finish()?;
    if result.operations == 0 {
        return Err(CheckError::Nothing);
    }
    if options.json {
        writeln!(out, "{}", result.data)?;
    }
    if let Some(page) = page {
        let html = result.page.unwrap_or_else(|| render_text_page(result.text.trim_end()));
        page.write_all(html.as_bytes())?;
    }
    Ok(result.said)
}
