//! `squall check`: finds and opens recorded histories and passes them to `squall_check`.

use crate::host::console::{Console, IgnoreBrokenPipe, WrappingWriter};
use crate::host::exit::{CliError, Exit};
use crate::ops::inputs::{missing_file_hint, suggest_names};
use clap::ValueEnum;
use squall_check::command::{
    self, Batch, CheckError, CheckOptions, Detail, LEVELS, MODELS, NilMeans, ORDERS,
    check_files_with_detail, check_table_with_detail, read_table,
};
use squall_check::format::{Datum, Format, FormatError};
use squall_check::txn::Assumptions;
use squall_check::{Budget, FailMeans};
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

/// Arguments of `squall check`.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = check_help_footer())]
pub(crate) struct CheckArgs {
    /// A history file, a directory of histories, or - for standard input; may be gzipped.
    #[arg(value_name = "FILE|DIR|-", required_unless_present = "verdicts")]
    path: Option<String>,
    /// The model to check against; by default it is inferred from the operations.
    #[arg(long, value_name = "MODEL")]
    model: Option<String>,
    /// The consistency level to check; by default `linearizable`, or for transactions the strongest
    /// level that holds.
    #[arg(long, value_name = "LEVEL", alias = "consistency-models")]
    level: Option<String>,
    /// The file format; detected by default.
    #[arg(long, value_name = "FORMAT")]
    format: Option<String>,
    /// How to interpret a failed compare-and-set; by default, it did not happen.
    #[arg(long, value_name = "MEANING")]
    fail: Option<FailMeaningArg>,
    /// The initial state: a value, a list such as '[1 2]', or a map of keys to values such as '{x
    /// 1}'.
    #[arg(long, value_name = "VALUE")]
    initial: Option<String>,
    /// How to interpret a read of nil after a write; `unknown` by default for Jepsen files.
    #[arg(long, value_name = "MEANING")]
    nil: Option<NilMeaningArg>,
    /// The maximum clock error of the `at` or `time` fields, in the file's time unit (seconds for
    /// timestamps).
    #[arg(long, value_name = "NUMBER", default_value_t = 0.0)]
    clock_error: f64,
    /// An assumption about the registers that transactions access.
    #[arg(long, value_name = "WHAT")]
    assume: Vec<AssumptionArg>,
    /// A file with the version order of each register that transactions access, such as {x [1 2], y
    /// [3]}.
    #[arg(long, value_name = "FILE")]
    versions: Option<String>,
    /// Give up a search after this many steps.
    #[arg(long, value_name = "STEPS", default_value_t = Budget::default().0)]
    budget: u64,
    /// Verify the result with a second, independent implementation.
    #[arg(long)]
    verify: bool,
    /// Also render the history as an HTML page and write it to this file.
    #[arg(long, value_name = "FILE", conflicts_with = "verdicts")]
    html: Option<String>,
    /// Check the files listed in this CSV table and compare with its expected verdicts.
    #[arg(long, value_name = "FILE.csv")]
    verdicts: Option<String>,
    /// The base directory for paths in the table; by default DIR, or the table's directory.
    #[arg(long, value_name = "DIR", requires = "verdicts")]
    root: Option<String>,
    /// Print all evidence and all files; by default the text is shortened to fit one screen.
    #[arg(long)]
    full: bool,
    /// Print JSON: one object per line for each verdict.
    #[arg(long)]
    json: bool,
}

impl CheckArgs {
    fn detail(&self) -> Detail {
        if self.full { Detail::Full } else { Detail::OneScreen }
    }
}

/// How to interpret a failed compare-and-set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum FailMeaningArg {
    /// The operation did not happen and implies nothing about the state.
    DidNotHappen,
    /// The operation found a value other than the expected value.
    Mismatch,
}

/// How to interpret a read that returns nil after a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum NilMeaningArg {
    /// The read returned an unknown value.
    Unknown,
    /// The read found no value.
    Absent,
}

/// An assumption about the registers that transactions access.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum AssumptionArg {
    /// Each individual register is sequentially consistent.
    SequentialKeys,
    /// Each individual register is linearizable.
    LinearizableKeys,
    /// Reads may return values written by transactions that are not in the file.
    UnseenWrites,
}

fn check_help_footer() -> String {
    let list = |names: Vec<&str>| names.join(", ");
    let models = MODELS.iter().map(|(name, about)| format!("  {name}: {about}\n"));
    let formats = Format::ALL.iter().map(|format| format.name());
    format!(
        "Models, and the names of their operations in files:\n{}\n\
         Levels for single operations: {}.\n\n\
         Levels for transactions: {}. Elle's names are also accepted, as is a comma-separated \
         list of levels.\n\n\
         Formats: {}.\n\n\
         The table for --verdicts is a CSV file with the columns `file` and `verdict` (or \
         `valid`), and optionally `model` and `level` (or `consistency_model`). Without a header, \
         its columns are file, level, verdict.\n\n\
         Exit codes: 0 the level holds, or every verdict is as expected; 1 it does not, or a \
         verdict differs; 2 bad usage, or an unreadable file; 4 undecided.",
        models.collect::<String>(),
        list(ORDERS.to_vec()),
        list(LEVELS.to_vec()),
        list(formats.collect()),
    )
}

pub(crate) fn check(arguments: &CheckArgs, console: &mut Console<'_>) -> Result<Exit, CliError> {
    let options = build_options(arguments)?;
    if let Some(table) = &arguments.verdicts {
        return check_expected_verdicts(Path::new(table), arguments, &options, console);
    }
    let path = arguments.path.as_deref().unwrap_or("-");
    if path != "-" && Path::new(path).is_dir() {
        if arguments.html.is_some() {
            return Err(CliError::Usage("--html shows one history: name one file".to_string()));
        }
        return check_directory(path, &options, arguments.detail(), console);
    }
    let source_name = if path == "-" { "standard input" } else { path };
    let map_error = |error: CheckError| to_cli_error(error, source_name);
    // Open the history first, so that a mistyped path does not leave an HTML file behind.
    let mut file = match path {
        "-" => None,
        path => Some(File::open(path).map_err(|error| {
            CliError::Usage(read_error(error).in_file(path) + &missing_file_hint(path))
        })?),
    };
    let mut page = Vec::new();
    let source: &mut dyn Read = match &mut file {
        Some(file) => file,
        None => console.input,
    };
    let html_out = arguments.html.is_some().then_some(&mut page as &mut dyn Write);
    let stdout = &mut IgnoreBrokenPipe(console.out);
    let out: &mut dyn Write = match arguments.json {
        true => stdout,
        false => &mut WrappingWriter::new(stdout, console.paint),
    };
    let output = command::check_with_detail(
        source,
        &options,
        arguments.detail(),
        out,
        console.err,
        html_out,
    )
    .map_err(map_error)?;
    if let Some(path) = &arguments.html {
        write_html_page(path, &page)?;
    }
    Ok(exit_from_code(output.exit_code()))
}

fn build_options(arguments: &CheckArgs) -> Result<CheckOptions, CliError> {
    let models: Vec<&str> = MODELS.iter().map(|model| model.0).collect();
    let levels: Vec<&str> = ORDERS.iter().chain(&LEVELS).copied().collect();
    let formats: Vec<&str> = Format::ALL.iter().map(|format| format.name()).collect();
    let level = match &arguments.level {
        Some(name) if command::is_level(name) => Some(name.clone()),
        name => validate_name("level", name.as_ref(), &levels)?,
    };
    let model = match arguments.model.as_deref().and_then(command::canonical_model) {
        Some(name) => Some(name.to_string()),
        None => validate_name("model", arguments.model.as_ref(), &models)?,
    };
    let format = match arguments.format.as_ref() {
        // elle-cli calls this format `json`.
        Some(name) if name == "json" => Some(Format::Elle),
        name => validate_name("format", name, &formats)?.and_then(|name| Format::from_name(&name)),
    };
    Ok(CheckOptions {
        model,
        level,
        format,
        fail: arguments.fail.map(|arg| match arg {
            FailMeaningArg::DidNotHappen => FailMeans::DidNotHappen,
            FailMeaningArg::Mismatch => FailMeans::Mismatch,
        }),
        nil: arguments.nil.map(|arg| match arg {
            NilMeaningArg::Unknown => NilMeans::Unknown,
            NilMeaningArg::Absent => NilMeans::Absent,
        }),
        initial: arguments.initial.as_deref().map(parse_initial_state).transpose()?,
        clock_error: validate_clock_error(arguments.clock_error)?,
        assume: Assumptions {
            sequential_keys: arguments.assume.contains(&AssumptionArg::SequentialKeys),
            linearizable_keys: arguments.assume.contains(&AssumptionArg::LinearizableKeys),
            closed: !arguments.assume.contains(&AssumptionArg::UnseenWrites),
            ..Assumptions::default()
        },
        versions: arguments.versions.as_deref().map(read_version_order).transpose()?,
        budget: Budget(arguments.budget),
        json: arguments.json,
        verify: arguments.verify,
        ..CheckOptions::default()
    })
}

fn parse_initial_state(text: &str) -> Result<Datum, CliError> {
    Datum::parse(text).map_err(|error| {
        CliError::Usage(format!(
            "--initial {text}: {error}; write a value, a list, or a map by key"
        ))
    })
}

fn validate_clock_error(number: f64) -> Result<f64, CliError> {
    if number.is_finite() && number >= 0.0 {
        return Ok(number);
    }
    Err(CliError::Usage(format!("--clock-error {number}: must be at least 0")))
}

fn read_version_order(path: &str) -> Result<Datum, CliError> {
    let text = fs::read_to_string(path).map_err(|error| to_cli_error(read_error(error), path))?;
    Datum::parse(&text).map_err(|error| to_cli_error(CheckError::Format(error), path))
}

/// Checks that `name`, if given, is one of `names`. The error suggests similar names.
fn validate_name(
    kind: &str,
    name: Option<&String>,
    names: &[&str],
) -> Result<Option<String>, CliError> {
    let Some(name) = name else { return Ok(None) };
    if names.contains(&name.as_str()) {
        return Ok(Some(name.clone()));
    }
    let suggestions = suggest_names(name, names);
    let hint = match suggestions.is_empty() {
        true => format!("expected one of: {}", names.join(", ")),
        false => format!("did you mean {}?", suggestions.join(" or ")),
    };
    Err(CliError::Usage(format!("no {kind} named `{name}`; {hint}")))
}

/// Recursively checks every file in a directory.
fn check_directory(
    path: &str,
    options: &CheckOptions,
    detail: Detail,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    let mut files = Vec::new();
    collect_files(Path::new(path), &mut files)
        .map_err(|error| to_cli_error(read_error(error), path))?;
    files.sort();
    if files.is_empty() {
        return Err(CliError::Usage(format!("no files in {path}")));
    }
    let clock = console.clock;
    let mut batch =
        Batch { open: &mut |path| open_reader(Path::new(path)), clock: &mut || clock() };
    let code = check_files_with_detail(
        &files,
        options,
        detail,
        &mut batch,
        &mut IgnoreBrokenPipe(console.out),
    );
    Ok(exit_from_code(code.map_err(|error| to_cli_error(error, path))?))
}

fn collect_files(dir: &Path, files: &mut Vec<String>) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        if path.is_dir() {
            collect_files(&path, files)?;
        } else {
            files.push(path.display().to_string());
        }
    }
    Ok(())
}

/// Checks the files listed in a CSV table and compares the results with the expected verdicts.
fn check_expected_verdicts(
    table: &Path,
    arguments: &CheckArgs,
    options: &CheckOptions,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    let table_name = table.display().to_string();
    let text = open_reader(table).map_err(read_error).and_then(read_table);
    let text = text.map_err(|error| to_cli_error(error, &table_name))?;
    let table_dir = || table.parent().unwrap_or(Path::new("")).to_path_buf();
    let root = arguments.root.as_ref().or(arguments.path.as_ref()).map(PathBuf::from);
    let root = root.unwrap_or_else(table_dir);
    if !root.as_os_str().is_empty() && !root.is_dir() {
        let message = format!("{}: no such directory", root.display());
        return Err(CliError::Usage(message));
    }
    let clock = console.clock;
    let mut batch =
        Batch { open: &mut |path| open_reader(&root.join(path)), clock: &mut || clock() };
    let code = check_table_with_detail(
        &text,
        options,
        arguments.detail(),
        &mut batch,
        &mut IgnoreBrokenPipe(console.out),
    );
    Ok(exit_from_code(code.map_err(|error| to_cli_error(error, &table_name))?))
}

fn open_reader(path: &Path) -> io::Result<Box<dyn Read>> {
    Ok(Box::new(File::open(path)?))
}

fn write_html_page(path: &str, page: &[u8]) -> Result<(), CliError> {
    let written = File::create(path).and_then(|file| {
        (&file).write_all(page).inspect_err(|_| {
            if std::fs::symlink_metadata(path).is_ok_and(|it| it.is_file()) {
                let _ = std::fs::remove_file(path);
            }
        })
    });
    written.map_err(|error| {
        let reason = match error.kind() {
            io::ErrorKind::NotFound => "no such directory".to_string(),
            io::ErrorKind::IsADirectory => "it is a directory".to_string(),
            io::ErrorKind::PermissionDenied => "permission denied".to_string(),
            _ => error.to_string(),
        };
        CliError::Usage(format!("cannot write {path}: {reason}"))
    })
}

fn read_error(error: io::Error) -> CheckError {
    CheckError::Format(FormatError::Unreadable(error))
}

fn to_cli_error(error: CheckError, file: &str) -> CliError {
    match error {
        CheckError::Output(error) => CliError::from(error),
        CheckError::Format(_)
        | CheckError::UnknownModel(_)
        | CheckError::UnknownLevel { .. }
        | CheckError::Nothing => CliError::Usage(error.in_file(file)),
        CheckError::Option(problem) => CliError::Usage(problem),
    }
}

fn exit_from_code(code: u8) -> Exit {
    match code {
        0 => Exit::Fine,
        1 => Exit::Violated,
        2 => Exit::Usage,
        _ => Exit::Undecided,
    }
}
