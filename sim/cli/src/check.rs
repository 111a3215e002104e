//! `squall check`: finds and opens recorded histories and passes them to `squall_check`.

use crate::args::{AssumeWord, CheckArgs, FailWord, NilWord};
use crate::console::{Console, Folding, IgnoreClosed};
use crate::exit::{Exit, Stop};
use crate::inputs::{how_to_make, near};
use squall_check::command::{
    self, Batch, CheckError, CheckOptions, LEVELS, MODELS, NilMeans, ORDERS, check_files,
    check_table, read_table,
};
use squall_check::format::{Datum, Format, FormatError};
use squall_check::txn::Assume;
use squall_check::{Budget, FailMeans};
use std::fs::{self, File};
use std::io::{self, BufWriter, Read, Write};
use std::path::{Path, PathBuf};

pub(crate) fn check(arguments: &CheckArgs, console: &mut Console<'_>) -> Result<Exit, Stop> {
    let options = options(arguments)?;
    if let Some(table) = &arguments.verdicts {
        return compare(Path::new(table), arguments, &options, console);
    }
    let path = arguments.path.as_deref().unwrap_or("-");
    if path != "-" && Path::new(path).is_dir() {
        if arguments.html.is_some() {
            return Err(Stop::Words("--html shows one history: name one file".to_string()));
        }
        return folder(path, &options, console);
    }
    let named = if path == "-" { "standard input" } else { path };
    let wrong = |error: CheckError| stop(error, named);
    // Open the history first, so that a mistyped path does not leave an HTML file behind.
    let mut file =
        match path {
            "-" => None,
            path => Some(File::open(path).map_err(|error| {
                Stop::Words(unreadable(error).in_file(path) + &how_to_make(path))
            })?),
        };
    let mut page = Vec::new();
    let source: &mut dyn Read = match &mut file {
        Some(file) => file,
        None => console.input,
    };
    let wanted = arguments.html.is_some().then_some(&mut page as &mut dyn Write);
    let stdout = &mut IgnoreClosed(console.out);
    let out: &mut dyn Write = match arguments.json {
        true => stdout,
        false => &mut Folding::new(stdout, console.paint),
    };
    let said = command::check(source, &options, out, console.err, wanted).map_err(wrong)?;
    if let Some(path) = &arguments.html {
        write_page(path, &page)?;
    }
    Ok(exit(said.exit_code()))
}

fn options(arguments: &CheckArgs) -> Result<CheckOptions, Stop> {
    let models: Vec<&str> = MODELS.iter().map(|model| model.0).collect();
    let levels: Vec<&str> = ORDERS.iter().chain(&LEVELS).copied().collect();
    let formats: Vec<&str> = Format::ALL.iter().map(|format| format.name()).collect();
    let level = match &arguments.level {
        Some(name) if command::is_level(name) => Some(name.clone()),
        name => known("level", name.as_ref(), &levels)?,
    };
    let model = match arguments.model.as_deref().and_then(command::canonical_model) {
        Some(name) => Some(name.to_string()),
        None => known("model", arguments.model.as_ref(), &models)?,
    };
    let format = match arguments.format.as_ref() {
        // elle-cli calls this format `json`.
        Some(name) if name == "json" => Some(Format::Elle),
        name => known("format", name, &formats)?.and_then(|name| Format::named(&name)),
    };
    Ok(CheckOptions {
        model,
        level,
        format,
        fail: arguments.fail.map(|word| match word {
            FailWord::DidNotHappen => FailMeans::DidNotHappen,
            FailWord::Mismatch => FailMeans::Mismatch,
        }),
        nil: arguments.nil.map(|word| match word {
            NilWord::Unknown => NilMeans::Unknown,
            NilWord::Absent => NilMeans::Absent,
        }),
        initial: arguments.initial.as_deref().map(initial).transpose()?,
        clock_error: clock_error(arguments.clock_error)?,
        assume: Assume {
            sequential_keys: arguments.assume.contains(&AssumeWord::SequentialKeys),
            linearizable_keys: arguments.assume.contains(&AssumeWord::LinearizableKeys),
            closed: !arguments.assume.contains(&AssumeWord::UnseenWrites),
            ..Assume::default()
        },
        versions: arguments.versions.as_deref().map(versions).transpose()?,
        budget: Budget(arguments.budget),
        json: arguments.json,
        verify: arguments.verify,
        ..CheckOptions::default()
    })
}

fn initial(text: &str) -> Result<Datum, Stop> {
    Datum::parse(text).map_err(|error| {
        Stop::Words(format!("--initial {text}: {error}; write a value, a list, or a map by key"))
    })
}

fn clock_error(number: f64) -> Result<f64, Stop> {
    if number.is_finite() && number >= 0.0 {
        return Ok(number);
    }
    Err(Stop::Words(format!("--clock-error {number}: must be at least 0")))
}

fn versions(path: &str) -> Result<Datum, Stop> {
    let text = fs::read_to_string(path).map_err(|error| stop(unreadable(error), path))?;
    Datum::parse(&text).map_err(|error| stop(CheckError::Format(error), path))
}

/// Checks that `name`, if given, is one of `names`. The error suggests similar names.
fn known(what: &str, name: Option<&String>, names: &[&str]) -> Result<Option<String>, Stop> {
    let Some(name) = name else { return Ok(None) };
    if names.contains(&name.as_str()) {
        return Ok(Some(name.clone()));
    }
    let near = near(name, names);
    let hint = match near.is_empty() {
        true => format!("expected one of: {}", names.join(", ")),
        false => format!("did you mean {}?", near.join(" or ")),
    };
    Err(Stop::Words(format!("no {what} named `{name}`; {hint}")))
}

/// Recursively checks every file in a directory.
fn folder(path: &str, options: &CheckOptions, console: &mut Console<'_>) -> Result<Exit, Stop> {
    let mut files = Vec::new();
    gather(Path::new(path), &mut files).map_err(|error| stop(unreadable(error), path))?;
    files.sort();
    if files.is_empty() {
        return Err(Stop::Words(format!("no files in {path}")));
    }
    let clock = console.clock;
    let mut batch = Batch { open: &mut |path| open(Path::new(path)), clock: &mut || clock() };
    let code = check_files(&files, options, &mut batch, &mut IgnoreClosed(console.out));
    Ok(exit(code.map_err(|error| stop(error, path))?))
}

fn gather(folder: &Path, files: &mut Vec<String>) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            gather(&path, files)?;
        } else {
            files.push(path.display().to_string());
        }
    }
    Ok(())
}

/// Checks the files listed in a CSV table and compares the results with the expected verdicts.
fn compare(
    table: &Path,
    arguments: &CheckArgs,
    options: &CheckOptions,
    console: &mut Console<'_>,
) -> Result<Exit, Stop> {
    let named = table.display().to_string();
    let text = open(table).map_err(unreadable).and_then(read_table);
    let text = text.map_err(|error| stop(error, &named))?;
    let beside = || table.parent().unwrap_or(Path::new("")).to_path_buf();
    let root = arguments.root.as_ref().or(arguments.path.as_ref()).map(PathBuf::from);
    let root = root.unwrap_or_else(beside);
    if !root.as_os_str().is_empty() && !root.is_dir() {
        let message = format!("{}: no such directory", root.display());
        return Err(Stop::Words(message));
    }
    let clock = console.clock;
    let mut batch = Batch { open: &mut |path| open(&root.join(path)), clock: &mut || clock() };
    let code = check_table(&text, options, &mut batch, &mut IgnoreClosed(console.out));
    Ok(exit(code.map_err(|error| stop(error, &named))?))
}

fn open(path: &Path) -> io::Result<Box<dyn Read>> {
    Ok(Box::new(File::open(path)?))
}

fn write_page(path: &str, page: &[u8]) -> Result<(), Stop> {
    let written = File::create(path).and_then(|file| {
        let mut file = BufWriter::new(file);
        file.write_all(page)?;
        file.flush()
    });
    written.map_err(|error| {
        let reason = match error.kind() {
            io::ErrorKind::NotFound => "no such directory".to_string(),
            io::ErrorKind::IsADirectory => "it is a directory".to_string(),
            io::ErrorKind::PermissionDenied => "permission denied".to_string(),
            _ => error.to_string(),
        };
        Stop::Words(format!("cannot write {path}: {reason}"))
    })
}

fn unreadable(error: io::Error) -> CheckError {
    CheckError::Format(FormatError::Unreadable(error))
}

fn stop(error: CheckError, file: &str) -> Stop {
    match error {
        CheckError::Output(error) => Stop::from(error),
        CheckError::Format(_)
        | CheckError::UnknownModel(_)
        | CheckError::UnknownLevel { .. }
        | CheckError::Nothing => Stop::Words(error.in_file(file)),
        CheckError::Option(problem) => Stop::Words(problem),
    }
}

fn exit(code: u8) -> Exit {
    match code {
        0 => Exit::Fine,
        1 => Exit::Violated,
        2 => Exit::Usage,
        _ => Exit::Undecided,
    }
}
