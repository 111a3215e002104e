//! Parses option values and resolves command-line names, patterns and paths to scenarios.
//!
//! The syntax of an argument determines whether it is a name or a path. Names are looked up only in
//! the catalogue, and paths only in the file system.

use crate::catalogue::Catalogue;
use crate::exit::Stop;
use crate::words::quoted_path;
use glob::{MatchOptions, Pattern};
use squall_engine::scenario::Document;
use squall_engine::scenario::error::nearest;
use squall_engine::subject::{Planner, Subject};
use squall_engine::units::Span;
use squall_explore::seeds;
use squall_explore::sweep::Lane;
use std::ops::RangeInclusive;
use std::path::Path;
use std::time::Duration;

/// Parses the value of `--seed`.
pub(crate) fn seed(text: &str) -> Result<u64, Stop> {
    seeds::seed(text).map_err(Stop::Words)
}

/// Parses the value of `--seeds`.
pub(crate) fn seeds(text: &str) -> Result<RangeInclusive<u64>, Stop> {
    seeds::range(text).map_err(|words| Stop::Words(format!("--seeds {text}: {words}")))
}

/// Parses a non-zero duration. `option` is the flag name used in error messages.
pub(crate) fn duration(option: &str, text: &str) -> Result<Duration, Stop> {
    let span: Span =
        text.parse().map_err(|error| Stop::Words(format!("{option} {text}: {error}")))?;
    if span == Span::ZERO {
        return Err(Stop::Words(format!("{option} {text}: must be longer than 0s")));
    }
    Ok(Duration::from_nanos(span.as_nanos()))
}

/// Returns true if the argument is a file path rather than a catalogue name.
pub(crate) fn is_file(argument: &str) -> bool {
    let ends = [".toml", ".json", ".trace"].iter().any(|end| argument.ends_with(end));
    ends || ["./", "../", "/"].iter().any(|start| argument.starts_with(start))
}

/// A scenario selected on the command line.
pub(crate) struct Chosen<'a> {
    /// The catalogue name or file path of the scenario.
    pub(crate) called: String,
    /// The planner that generates a plan for any seed.
    pub(crate) planner: Planner<'a>,
}

impl<'a> Chosen<'a> {
    /// Converts the scenario into a sweep variant.
    pub(crate) fn into_lane(self) -> Lane<'a> {
        Lane { called: self.called, cell: Vec::new(), planner: self.planner }
    }
}

/// Resolves the arguments to scenarios, removes duplicates, and applies the `--set` overrides.
pub(crate) fn chosen<'a>(
    catalogue: &'a Catalogue,
    arguments: &[String],
    sets: &[String],
) -> Result<Vec<Chosen<'a>>, Stop> {
    let mut found: Vec<(String, Document)> = Vec::new();
    for argument in arguments {
        for (called, document) in documents(catalogue, argument)? {
            if found.iter().all(|(other, _)| *other != called) {
                found.push((called, document));
            }
        }
    }
    let ready = |(called, document)| {
        let planner = planner(catalogue, document, sets)?;
        Ok(Chosen { called, planner })
    };
    found.into_iter().map(ready).collect()
}

fn planner<'a>(
    catalogue: &'a Catalogue,
    mut document: Document,
    sets: &[String],
) -> Result<Planner<'a>, Stop> {
    for assignment in sets {
        document.set(assignment)?;
    }
    let subject = subject_of(catalogue, &document)?;
    Ok(Planner::new(subject, document)?)
}

/// The hint shown when a scenario needs a protocol that this binary does not include.
pub(crate) const ELSEWHERE: &str = "in the crate of that protocol, use \
                                    `cargo run --features cli --` instead of `squall`";

/// Looks up the protocol that a scenario names.
pub(crate) fn subject_of<'a>(
    catalogue: &'a Catalogue,
    document: &Document,
) -> Result<&'a dyn Subject, Stop> {
    let name = document.protocol()?;
    if let Some(subject) = catalogue.subject(name) {
        return Ok(subject);
    }
    let known: Vec<&str> = catalogue.subjects().map(|(name, _)| name).collect();
    let mut error = document.unknown_protocol(&known);
    if nearest(name, known).is_none() {
        error.help = Some(ELSEWHERE.to_string());
    }
    Err(error.into())
}

/// Loads the scenarios that one argument refers to, each with its name or path.
pub(crate) fn documents(
    catalogue: &Catalogue,
    argument: &str,
) -> Result<Vec<(String, Document)>, Stop> {
    if is_file(argument) {
        return Ok(vec![(argument.to_string(), read(argument)?)]);
    }
    let names = match catalogue.text(argument) {
        Some((name, _)) => vec![name],
        None => matching(catalogue, argument)?,
    };
    let found = catalogue.scenarios().filter(|(name, _)| names.contains(name));
    found.map(|(name, text)| Ok((name.to_string(), catalogued(name, text)?))).collect()
}

pub(crate) fn catalogued(name: &str, text: &str) -> Result<Document, Stop> {
    Ok(Document::parse(&format!("{name}.toml"), text)?)
}

fn read(path: &str) -> Result<Document, Stop> {
    if path.ends_with(".json") || path.ends_with(".trace") {
        let message = format!("{path}: not a scenario; scenarios are .toml files");
        return Err(Stop::Words(message));
    }
    Ok(Document::parse(path, &text_of(path)?)?)
}

/// Reads a text file. If the file does not exist, the error suggests a command that creates it.
pub(crate) fn text_of(path: &str) -> Result<String, Stop> {
    let read = squall_explore::files::read(Path::new(path));
    read.map_err(|words| Stop::Words(words + &how_to_make(path)))
}

/// Returns an error message suffix that suggests a command to create the missing file. Returns an
/// empty string if the file exists or its extension is unknown.
pub(crate) fn how_to_make(path: &str) -> String {
    let command = match Path::new(path).extension().and_then(std::ffi::OsStr::to_str) {
        _ if Path::new(path).exists() => return String::new(),
        Some("json") => "squall shrink NAME --seed N --out",
        Some("trace") => "squall run NAME --seed N --trace",
        Some("toml") => "squall describe NAME --toml >",
        Some("edn") => "squall export NAME --seed N --format jepsen-edn >",
        _ => return String::new(),
    };
    format!("; `{command} {}` writes one", quoted_path(path))
}

/// Returns the names of the scenarios that match a pattern, or an error if none match.
pub(crate) fn matching(catalogue: &Catalogue, text: &str) -> Result<Vec<&'static str>, Stop> {
    let all = catalogue.scenarios().map(|(name, _)| name);
    if text == "all" {
        return Ok(all.collect());
    }
    if !text.contains(['*', '?', '[']) {
        return Err(Stop::Words(unknown(catalogue, text)));
    }
    let pattern = Pattern::new(text)
        .map_err(|error| Stop::Words(format!("invalid pattern `{text}`: {}", error.msg)))?;
    let within = MatchOptions { require_literal_separator: true, ..MatchOptions::new() };
    let found: Vec<&str> = all.filter(|name| pattern.matches_with(name, within)).collect();
    if found.is_empty() {
        let message = format!("no scenario matches `{text}`; see `squall list`");
        return Err(Stop::Words(message));
    }
    Ok(found)
}

fn unknown(catalogue: &Catalogue, name: &str) -> String {
    let told = format!("no scenario named `{name}`");
    if catalogue.subject(name).is_some() {
        return format!("{told}; `{name}/*` matches the scenarios of that protocol");
    }
    if Path::new(name).exists() {
        return format!("{told}; for the file, write `./{name}`");
    }
    let names: Vec<&str> = catalogue.scenarios().map(|(name, _)| name).collect();
    let near = near(name, &names);
    match near.is_empty() {
        true => format!("{told}; see `squall list`"),
        false => format!("{told}; did you mean {}?", near.join(" or ")),
    }
}

/// Returns up to three names similar to `input`, each in backticks.
pub(crate) fn near(wanted: &str, names: &[&str]) -> Vec<String> {
    let last = |name: &str| name.rsplit('/').next().unwrap_or_default().to_string();
    let whole = nearest(wanted, names.iter().copied());
    let part = last(wanted);
    let is_near = |name: &&str| nearest(&part, [last(name).as_str()]).is_some();
    let parts = names.iter().copied().filter(is_near).filter(|name| Some(*name) != whole);
    whole.into_iter().chain(parts).take(3).map(|name| format!("`{name}`")).collect()
}
