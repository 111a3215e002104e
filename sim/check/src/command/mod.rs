//! The command `squall check` without its arguments and its files: typed options in, words out.
//!
//! Data goes to `out`, words to `words`; the exit code is 0 for a promise kept, 1 for one broken, 2
//! for a file that cannot be read, 4 for undecided, and of many files the first of 1, 2, 4, 0 that
//! occurred.

mod drain;
mod echo;
mod erased;
mod initial;
mod isolation;
mod long_fork;
mod models;
mod mutex;
mod operations;
mod promise;
mod select;
mod table;
mod telling;
mod transactions;

pub use models::{MODELS, canonical_model};
pub use promise::Promise;
pub use table::{Batch, check_files, check_table, read_table};

use crate::codec::FailMeans;
use crate::format::{Datum, Format, FormatError, Outcome, Recording};
use crate::page::page_of_words;
use crate::txn::{Assume, Level};
use crate::verdict::{Budget, Verdict};
use operations::{Case, Found};
use select::judge;
use serde_json::json;
use std::io::{self, Read, Write};
use telling::{Listener, Telling};

/// What to check, and how to say it.
#[derive(Clone, Debug, Default)]
pub struct CheckOptions {
    /// The model's name; without it transactions are judged by levels, and for other histories it
    /// is told from the operations.
    pub model: Option<String>,
    /// What is promised: an order of operations ([`Promise`]) or a level of transactions
    /// ([`Level`]). Without it operations have to be linearizable, and of transactions the
    /// strongest level is found.
    pub level: Option<String>,
    /// The layout of the file, if it is not to be detected.
    pub format: Option<Format>,
    /// What `fail` means, if not that the operation did not happen.
    pub fail: Option<FailMeans>,
    /// What it means that a register is read as nil after something was written; without it, in
    /// files of Jepsen, that nobody knows what was there, and in others that nothing was.
    pub nil: Option<NilMeans>,
    /// What was there before the first operation, if it was not nothing: a value, a list of
    /// elements, or a map of values by key.
    pub initial: Option<Datum>,
    /// By how much each clock that gave instants may be off, in the unit that the file has.
    pub clock_error: f64,
    /// What may be taken for granted about registers in transactions.
    pub assume: Assume,
    /// The values of registers in transactions in the order in which they were installed, as a map
    /// of lists by key, if that is known.
    pub versions: Option<Datum>,
    /// How long to search.
    pub budget: Budget,
    /// One JSON object instead of words.
    pub json: bool,
    /// Check the order or the evidence with the small verifier too.
    pub verify: bool,
    /// Make a page that shows the history.
    pub html: bool,
    /// The verdict alone, without looking for the smallest window.
    pub brief: bool,
}

/// What it means that a register is read as nil after something was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NilMeans {
    /// Nobody knows what was there: the meaning in Knossos.
    Unknown,
    /// Nothing was there.
    Absent,
}

impl CheckOptions {
    fn explains(&self) -> bool {
        !self.brief || self.verify || self.html
    }
}

/// What came of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Said {
    /// The promise is kept.
    Ok,
    /// It is broken.
    Violated,
    /// The budget ran out.
    Undecided,
}

impl Said {
    /// The exit code of the process.
    #[must_use]
    pub fn exit_code(self) -> u8 {
        match self {
            Said::Ok => 0,
            Said::Violated => 1,
            Said::Undecided => 4,
        }
    }

    fn name(self) -> &'static str {
        match self {
            Said::Ok => "ok",
            Said::Violated => "violated",
            Said::Undecided => "undecided",
        }
    }
}

/// Why nothing was judged.
#[derive(Debug)]
pub enum CheckError {
    /// The file could not be understood.
    Format(FormatError),
    /// There is no such model.
    UnknownModel(String),
    /// There is no such level, of operations or, if the file holds those, of transactions.
    UnknownLevel {
        /// What was asked for.
        name: String,
        /// The file holds transactions.
        transactions: bool,
    },
    /// The file has no operations.
    Nothing,
    /// An option does not fit what the file holds.
    Option(String),
    /// The output refused.
    Output(io::Error),
}

impl std::fmt::Display for CheckError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            CheckError::Format(error) => write!(f, "{error}"),
            CheckError::UnknownModel(name) => {
                let names: Vec<&str> = MODELS.iter().map(|model| model.0).collect();
                write!(f, "no model is called `{name}`; there are {}", names.join(", "))
            }
            CheckError::UnknownLevel { name, transactions } => {
                let what = if *transactions { "transactions" } else { "operations" };
                let names = if *transactions { LEVELS.as_slice() } else { ORDERS.as_slice() };
                write!(f, "no level of {what} is called `{name}`; there are {}", names.join(", "))
            }
            CheckError::Nothing => {
                f.write_str("it has no operations, so there is nothing to judge")
            }
            CheckError::Option(problem) => f.write_str(problem),
            CheckError::Output(error) => write!(f, "cannot write: {error}"),
        }
    }
}

impl CheckError {
    /// The error in one line that begins with the file, and the line if it is about one.
    #[must_use]
    pub fn in_file(&self, file: &str) -> String {
        match self {
            CheckError::Format(FormatError::Unreadable(error)) => {
                let reason = match error.kind() {
                    io::ErrorKind::NotFound => String::from("there is no such file"),
                    io::ErrorKind::IsADirectory => String::from("it is a folder"),
                    io::ErrorKind::PermissionDenied => String::from("it may not be read"),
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

/// A judgement, ready to be said.
#[derive(Clone, Debug)]
pub struct Judged {
    /// What came of it.
    pub said: Said,
    /// What the file was read as.
    pub read_as: String,
    /// How many operations or transactions it has.
    pub operations: usize,
    /// How many of them were answered: if none was, nothing was judged.
    pub answered: usize,
    /// The judgement in words.
    pub text: String,
    /// The same as data.
    pub data: serde_json::Value,
    /// A page that shows the history, if one was asked for.
    pub page: Option<String>,
}

/// The names of all orders of operations.
pub const ORDERS: [&str; Promise::ALL.len()] = {
    let mut names = [""; Promise::ALL.len()];
    let mut at = 0;
    while at < names.len() {
        names[at] = Promise::ALL[at].0;
        at += 1;
    }
    names
};

/// The names of all levels of transactions.
pub const LEVELS: [&str; Level::ALL.len()] = {
    let mut names = [""; Level::ALL.len()];
    let mut at = 0;
    while at < names.len() {
        names[at] = Level::ALL[at].name();
        at += 1;
    }
    names
};

/// Whether `--level` takes this name: one of [`ORDERS`] or [`LEVELS`], one of Elle's consistency
/// models, or several levels of transactions with commas between them.
#[must_use]
pub fn is_level(name: &str) -> bool {
    Promise::named(name).is_some() || isolation::parse_levels(name).is_some()
}

/// Judges one file.
///
/// # Errors
/// If the file cannot be read, or the model or the level does not exist.
pub fn judge_file(source: impl Read, options: &CheckOptions) -> Result<Judged, CheckError> {
    judge(source, options, &mut Telling::new(None))
}

/// Judges all of a history at once, or key by key if the model knows no keys.
fn judge_by_model(case: &Case<'_>, telling: &mut Telling<'_>) -> Result<Judged, CheckError> {
    let parts = if case.model.has_keys() { Vec::new() } else { case.transcript.by_key() };
    if parts.len() < 2 {
        let found = (case.model.judge)(case, telling)?;
        return judged(case, found, telling);
    }
    let (mut worst, mut answered): (Option<Judged>, usize) = (None, 0);
    for (key, transcript) in &parts {
        let part = Case { transcript, key: Some(key), ..*case };
        let found = (case.model.judge)(&part, telling)?;
        answered += usize::from(found.verdict.is_some());
        if found.verdict.as_ref().is_some_and(|verdict| verdict.order().is_some()) {
            continue;
        }
        let is_violated = found.verdict.as_ref().is_some_and(|one| one.evidence().is_some());
        if is_violated {
            return judged(&part, found, telling);
        }
        if found.verdict.is_some() {
            worst = Some(judged(&part, found, telling)?);
        }
    }
    if let Some(worst) = worst {
        return Ok(worst);
    }
    let recording = &case.transcript.recording;
    if answered == 0 {
        return nothing_judged(recording, telling, "answered");
    }
    let (promise, model) = (case.model.promised(case.promise), case.model.name);
    telling.say(&format!("{promise} as {model}, each of {} keys by itself\n", parts.len()))?;
    let operations = recording.calls.len();
    let data = json!({ "version": 1, "kind": "check", "verdict": "ok", "model": model,
        "promise": promise, "keys": parts.len(), "operations": operations });
    let (read_as, text) = (telling.read_as.clone(), telling.text.clone());
    Ok(Judged { said: Said::Ok, read_as, operations, answered, text, data, page: None })
}

fn judged(case: &Case<'_>, found: Found, telling: &mut Telling<'_>) -> Result<Judged, CheckError> {
    let said = match &found.verdict {
        Some(Verdict::Ok(_)) => Said::Ok,
        Some(Verdict::Violated(_)) => Said::Violated,
        Some(Verdict::Undecided) => Said::Undecided,
        None => return nothing_judged(&case.transcript.recording, telling, "answered"),
    };
    let data = case.data(&found);
    let (read_as, text) = (telling.read_as.clone(), telling.text.clone());
    let Found { operations, page, .. } = found;
    Ok(Judged { said, read_as, operations, answered: operations, text, data, page })
}

/// Says that no operation was answered, or no transaction `committed`: there is nothing that could
/// be right or wrong.
fn nothing_judged(
    recording: &Recording,
    telling: &mut Telling<'_>,
    answered: &str,
) -> Result<Judged, CheckError> {
    let operations = recording.calls.iter().filter(|call| call.line > 0).count();
    let failed = |outcome: &Outcome| matches!(outcome, Outcome::Fail { .. });
    let failed = recording.calls.iter().filter(|call| failed(&call.outcome)).count();
    let text = match operations {
        0 => String::from("nothing was judged: it has no operations\n"),
        _ => format!(
            "nothing was judged: none of {operations} was {answered} ({failed} failed, {} unknown)\n",
            operations - failed
        ),
    };
    if operations > 0 {
        telling.say(&text)?;
    }
    let data = json!({ "version": 1, "kind": "check", "verdict": "undecided",
        "sentence": text.trim_end(), "operations": operations });
    let read_as = telling.read_as.clone();
    let said = Said::Undecided;
    Ok(Judged { said, read_as, operations, answered: 0, text, data, page: None })
}

/// So many of `what`: `1 operation`, `2,000 operations`.
fn counted(number: usize, what: &str) -> String {
    format!("{} {what}{}", grouped(number), if number == 1 { "" } else { "s" })
}

/// A number as people write it: 1,234,567.
fn grouped(number: usize) -> String {
    let digits = number.to_string();
    let mut text = String::new();
    for (place, digit) in digits.chars().enumerate() {
        if place > 0 && (digits.len() - place).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// Judges one file and says what came of it, the verdict before what shows it; the page, if one was
/// asked for, goes to `page`.
///
/// # Errors
/// If the file cannot be read or has no operations, the model does not exist, or an output refuses.
pub fn check(
    source: impl Read,
    options: &CheckOptions,
    out: &mut dyn Write,
    words: &mut dyn Write,
    page: Option<&mut dyn Write>,
) -> Result<Said, CheckError> {
    let options = CheckOptions { html: page.is_some(), ..options.clone() };
    let listener = Listener { out, words, is_json: options.json };
    let judged = judge(source, &options, &mut Telling::new(Some(listener)))?;
    if judged.operations == 0 {
        return Err(CheckError::Nothing);
    }
    if options.json {
        writeln!(out, "{}", judged.data)?;
    }
    if let Some(page) = page {
        let shown = judged.page.unwrap_or_else(|| page_of_words(judged.text.trim_end()));
        page.write_all(shown.as_bytes())?;
    }
    Ok(judged.said)
}
