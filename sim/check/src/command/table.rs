//! Checks many files in one batch, optionally against a table of expected verdicts.
//!
//! No file is skipped: each is either checked or reported as unreadable.

use super::{CheckError, CheckOptions, Judged, NilMeans, Said, judge_file};
use crate::codec::FailMeans;
use crate::format::{FormatError, plain_text};
use crate::txn::Level;
use serde_json::json;
use std::io::{Read, Write};
use std::time::Duration;

/// The file access and clock that the caller provides for a batch check.
pub struct Batch<'b> {
    /// Opens a history file by path.
    pub open: &'b mut dyn FnMut(&str) -> std::io::Result<Box<dyn Read>>,
    /// Returns the time elapsed since an arbitrary fixed point.
    pub clock: &'b mut dyn FnMut() -> Duration,
}

/// The expected verdict for one file, with the options to check it with.
struct Row {
    file: String,
    model: Option<String>,
    fail: Option<FailMeans>,
    nil: Option<NilMeans>,
    level: Option<String>,
    expected: Said,
    written: String,
}

/// Running totals and output stream of a batch check.
struct Totals<'o> {
    out: &'o mut dyn Write,
    json: bool,
    all: usize,
    /// The number of files with a violation or, when comparing with a table, an unexpected verdict.
    wrong: usize,
    undecided: usize,
    unreadable: usize,
    took: Duration,
}

/// Reads a verdict table, converting the encodings that spreadsheets use to UTF-8.
///
/// # Errors
/// Returns an error if the source cannot be read or is not valid text.
pub fn read_table(source: impl Read) -> Result<String, CheckError> {
    let (_, mut source) = plain_text(Box::new(source))?;
    let mut bytes = Vec::new();
    source.read_to_end(&mut bytes).map_err(FormatError::Unreadable)?;
    String::from_utf8(bytes).map_err(|error| {
        let valid = &error.as_bytes()[..error.utf8_error().valid_up_to()];
        let line = valid.iter().filter(|byte| **byte == b'\n').count() as u64 + 1;
        FormatError::line(line, "not UTF-8: save the table as UTF-8").into()
    })
}

/// Checks every file listed in `table` against its expected verdict. Prints one line per mismatch,
/// followed by totals.
///
/// Returns exit code 1 if any verdict differs, otherwise 2 if any file is unreadable, otherwise 0.
///
/// # Errors
/// Returns an error if the table is malformed or writing to `out` fails.
pub fn check_table(
    table: &str,
    options: &CheckOptions,
    batch: &mut Batch<'_>,
    out: &mut dyn Write,
) -> Result<u8, CheckError> {
    let rows = rows(table)?;
    let mut totals = Totals::new(out, options.json);
    for Row { file, model, fail, nil, level, expected, written } in rows {
        let options = CheckOptions {
            model: model.or_else(|| options.model.clone()),
            fail: options.fail.or(fail),
            nil: options.nil.or(nil),
            level: level.or_else(|| options.level.clone()),
            ..options.clone()
        };
        let Some((judged, took)) = totals.judge(&file, &options, batch)? else { continue };
        // A history with no completed operations counts as valid.
        let is_idle = judged.answered == 0 && expected == Said::Ok;
        if judged.said == expected || is_idle {
            continue;
        }
        totals.wrong += 1;
        totals.undecided += usize::from(judged.said == Said::Undecided);
        let said = judged.said.name();
        let text = format!("{file}: expected {written}, found {said} in {took:.1?}");
        let data = json!({ "kind": "mismatch", "file": file, "expected": expected.name(),
            "verdict": said, "seconds": took.as_secs_f64() });
        totals.tell(&text, data)?;
    }
    let Totals { all, wrong, undecided, unreadable, took, .. } = totals;
    let agreed = all - wrong - unreadable;
    let text = format!(
        "{all} verdicts: {agreed} as expected, {wrong} not ({undecided} undecided), \
         {unreadable} unreadable, in {took:.1?}"
    );
    let data = json!({ "kind": "summary", "all": all, "as_expected": agreed, "mismatches": wrong,
        "undecided": undecided, "unreadable": unreadable, "seconds": took.as_secs_f64() });
    totals.tell(&text, data)?;
    Ok(match (wrong, unreadable) {
        (0, 0) => 0,
        (0, _) => 2,
        _ => 1,
    })
}

/// Checks each file in turn. Prints one line per file, followed by totals.
///
/// Returns exit code 1 if any file has a violation, otherwise 2 if any is unreadable, otherwise 4
/// if any is undecided, otherwise 0.
///
/// # Errors
/// Returns an error if writing to `out` fails.
pub fn check_files(
    files: &[String],
    options: &CheckOptions,
    batch: &mut Batch<'_>,
    out: &mut dyn Write,
) -> Result<u8, CheckError> {
    let mut totals = Totals::new(out, options.json);
    for file in files {
        let Some((judged, took)) = totals.judge(file, options, batch)? else { continue };
        totals.wrong += usize::from(judged.said == Said::Violated);
        totals.undecided += usize::from(judged.said == Said::Undecided);
        let first = judged.text.lines().next().unwrap_or_default();
        let text = format!("{file}: {first} in {took:.1?}");
        let data = json!({ "kind": "file", "file": file, "verdict": judged.said.name(),
            "seconds": took.as_secs_f64() });
        totals.tell(&text, data)?;
    }
    let Totals { all, wrong, undecided, unreadable, took, .. } = totals;
    let kept = all - wrong - undecided - unreadable;
    let text = format!(
        "{all} files: {kept} ok, {wrong} violated, {undecided} undecided, {unreadable} unreadable, \
         in {took:.1?}"
    );
    let data = json!({ "kind": "summary", "all": all, "ok": kept, "violated": wrong,
        "undecided": undecided, "unreadable": unreadable, "seconds": took.as_secs_f64() });
    totals.tell(&text, data)?;
    Ok(match (wrong, unreadable, undecided) {
        (0, 0, 0) => 0,
        (0, 0, _) => 4,
        (0, _, _) => 2,
        _ => 1,
    })
}

impl<'o> Totals<'o> {
    fn new(out: &'o mut dyn Write, json: bool) -> Self {
        let took = Duration::ZERO;
        Totals { out, json, all: 0, wrong: 0, undecided: 0, unreadable: 0, took }
    }

    /// Checks one file and returns the result and elapsed time. If the file is unreadable, prints
    /// the error and returns `None`.
    fn judge(
        &mut self,
        file: &str,
        options: &CheckOptions,
        batch: &mut Batch<'_>,
    ) -> Result<Option<(Judged, Duration)>, CheckError> {
        let options = CheckOptions { brief: true, ..options.clone() };
        let start = (batch.clock)();
        let judged = match (batch.open)(file) {
            Ok(source) => judge_file(source, &options),
            Err(error) => Err(FormatError::Unreadable(error).into()),
        };
        let took = (batch.clock)().saturating_sub(start);
        self.all += 1;
        self.took += took;
        match judged {
            Ok(judged) => Ok(Some((judged, took))),
            Err(error) => {
                self.unreadable += 1;
                let problem = error.in_file(file);
                let data = json!({ "kind": "unreadable", "file": file, "problem": problem });
                self.tell(&problem, data)?;
                Ok(None)
            }
        }
    }

    fn tell(&mut self, text: &str, mut data: serde_json::Value) -> Result<(), CheckError> {
        if self.json {
            data["version"] = json!(1);
            Ok(writeln!(self.out, "{data}")?)
        } else {
            Ok(writeln!(self.out, "{text}")?)
        }
    }
}

/// Accepted header names for each recognised column.
const FILE: &[&str] = &["file", "filename", "path", "history"];
const VERDICT: &[&str] = &["verdict", "valid", "valid?", "expected", "result"];
const MODEL: &[&str] = &["model"];
const LEVEL: &[&str] = &["level", "consistency_model", "consistency-model"];

/// Accepted spellings of each verdict, including the localised booleans that spreadsheets write.
const WORDS: [(Said, &[&str]); 3] = [
    (
        Said::Ok,
        &[
            "ok",
            "true",
            "valid",
            "yes",
            "y",
            "1",
            "legal",
            "consistent",
            "linearizable",
            "pass",
            "passed",
            "wahr",
            "vrai",
            "verdadero",
            "vero",
            "verdadeiro",
            "waar",
        ],
    ),
    (
        Said::Violated,
        &[
            "violated",
            "false",
            "invalid",
            "no",
            "n",
            "0",
            "illegal",
            "inconsistent",
            "fail",
            "failed",
            "falsch",
            "faux",
            "falso",
            "onwaar",
        ],
    ),
    (Said::Undecided, &["undecided", "unknown", ":unknown", "timeout"]),
];

/// Parses a verdict table. The header must have at least a file and a verdict column. A table
/// without a header is read in AWDIT's format, `file,level,Consistent.`.
fn rows(table: &str) -> Result<Vec<Row>, CheckError> {
    // Choose the delimiter that yields the most recognised columns.
    let (mut records, mut names) = (records_of(table, ',')?, None::<Vec<String>>);
    for divider in [',', ';', '\t'] {
        let mut divided = records_of(table, divider)?;
        let Some(header) = divided.iter().position(|record| known(&record.fields) > 1) else {
            continue;
        };
        // Discard any title rows above the header.
        let header = divided.drain(..=header).next_back().map(|header| header.fields);
        if header.as_deref().map_or(0, known) > names.as_deref().map_or(0, known) {
            (records, names) = (divided, header);
        }
    }
    let is_awdits = names.is_none();
    let names = names.unwrap_or_else(|| ["file", "level", "verdict"].map(str::to_owned).to_vec());
    if column(&names, VERDICT).is_none() {
        let names = names.join(", ");
        let problem = format!("expected a `verdict` column, found only {names}");
        return Err(FormatError::line(1, problem).into());
    }
    if records.is_empty() {
        return Err(FormatError::line(1, "the table lists no files").into());
    }
    records.iter().map(|record| row(record, &names, is_awdits)).collect()
}

/// Returns the number of recognised columns in a header, or 0 if it has no file column.
fn known(names: &[String]) -> usize {
    let known = [FILE, VERDICT, MODEL, LEVEL].iter().filter(|name| column(names, name).is_some());
    if column(names, FILE).is_some() { known.count() } else { 0 }
}

/// The unparsed fields of one table row.
struct Record {
    line: u64,
    fields: Vec<String>,
}

/// Returns the index of the first column whose name is in `wanted`.
fn column(names: &[String], wanted: &[&str]) -> Option<usize> {
    let is_wanted = |name: &String| wanted.contains(&name.to_lowercase().as_str());
    names.iter().position(is_wanted)
}

/// Splits a table into records at `delimiter`, skipping empty rows.
fn records_of(table: &str, divider: char) -> Result<Vec<Record>, CheckError> {
    let table = table.trim_start_matches('\u{feff}');
    let (mut records, mut fields, mut field) = (Vec::new(), Vec::new(), String::new());
    let (mut line, mut began, mut is_quoted) = (1, 1, false);
    let mut letters = table.chars().peekable();
    while let Some(letter) = letters.next() {
        match letter {
            '"' if is_quoted && letters.peek() == Some(&'"') => field.extend(letters.next()),
            '"' if is_quoted || field.trim().is_empty() => is_quoted = !is_quoted,
            _ if is_quoted => {
                line += u64::from(letter == '\n');
                field.push(letter);
            }
            '\r' | '\n' => {
                if letter == '\r' && letters.peek() == Some(&'\n') {
                    letters.next();
                }
                fields.push(std::mem::take(&mut field).trim().to_owned());
                records.push(Record { line: began, fields: std::mem::take(&mut fields) });
                line += 1;
                began = line;
            }
            _ if letter == divider => fields.push(std::mem::take(&mut field).trim().to_owned()),
            _ => field.push(letter),
        }
    }
    if is_quoted {
        return Err(FormatError::line(began, "a quote is opened and never closed").into());
    }
    fields.push(field.trim().to_owned());
    records.push(Record { line: began, fields });
    records.retain(|record| record.fields.iter().any(|field| !field.is_empty()));
    Ok(records)
}

fn row(record: &Record, names: &[String], is_awdits: bool) -> Result<Row, CheckError> {
    let line = record.line;
    let field = |wanted: &[&str]| {
        let field = record.fields.get(column(names, wanted)?)?.as_str();
        (!field.is_empty()).then_some(field)
    };
    let error = |field, problem: &str| CheckError::from(FormatError::field(line, field, problem));
    let Some(file) = field(FILE) else { return Err(error("file", "is missing")) };
    let Some(written) = field(VERDICT) else { return Err(error("verdict", "is missing")) };
    let word = written.trim_end_matches('.').to_lowercase();
    let Some((expected, _)) = WORDS.iter().find(|(_, words)| words.contains(&word.as_str())) else {
        let problem = format!("`{written}` is not a valid verdict; expected ok, violated or undecided");
        return Err(error("verdict", &problem));
    };
    let mut row = Row {
        file: file.to_owned(),
        model: None,
        fail: None,
        nil: None,
        level: None,
        expected: *expected,
        written: written.to_owned(),
    };
    match field(MODEL).map(str::to_lowercase).as_deref() {
        // In Porcupine's etcd model, a failed compare-and-set found a different value, and nil
        // means that the key is absent.
        Some("etcd-cas-register") => {
            row.model = Some(String::from("cas-register"));
            (row.fail, row.nil) = (Some(FailMeans::Mismatch), Some(NilMeans::Absent));
        }
        Some("kv-partitioned") => row.model = Some(String::from("kv")),
        Some("kv-nopartition") => row.model = Some(String::from("kv-whole")),
        other => row.model = other.map(str::to_owned),
    }
    row.level = match field(LEVEL).map(str::to_lowercase).as_deref() {
        None => None,
        // AWDIT uses the levels of Biswas and Enea, which include session order. Their read
        // committed also requires that a write, once observed, stays visible.
        Some("read-committed") if is_awdits => {
            Some(Level::StrongSessionMonotonicAtomicView.name().to_owned())
        }
        Some("read-atomic") if is_awdits => Some(Level::StrongSessionReadAtomic.name().to_owned()),
        Some(name) if super::is_level(name) => Some(name.to_owned()),
        Some(name) => return Err(error("level", &format!("unknown level `{name}`"))),
    };
    Ok(row)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told(table: &str) -> Vec<(String, Said, Option<String>)> {
        let rows = rows(table).unwrap_or_else(|error| panic!("{error}: {table}"));
        rows.into_iter().map(|row| (row.file, row.expected, row.model)).collect()
    }

    #[test]
    fn tables_are_read_as_spreadsheets_save_them() {
        let want = vec![
            (String::from("a, b.edn"), Said::Ok, Some(String::from("kv"))),
            (String::from("c.edn"), Said::Violated, None),
        ];
        for table in [
            "file,verdict,model\n\"a, b.edn\",ok,kv\nc.edn,violated,\n",
            "\u{feff}File;Verdict;Model\r\na, b.edn;WAHR;kv\r\nc.edn;FALSCH;\r\n;;\r\n",
            "file\tvalid\tmodel\ra, b.edn\tTRUE\tKV\rc.edn\tFALSE\t",
            "Results of May\n\nmodel,file,valid\nkv,\"a, b.edn\",yes\n,c.edn,no\n",
        ] {
            assert_eq!(told(table), want, "{table}");
        }
    }

    #[test]
    fn a_table_that_expects_nothing_is_refused() {
        for (table, want) in [
            ("file,model\na,kv\n", "expected a `verdict` column, found only file, model"),
            ("file,verdict\n", "line 1: the table lists no files"),
            ("file;verdict;model", "line 1: the table lists no files"),
            ("", "line 1: the table lists no files"),
            ("file,verdict\n\na,\n", "line 3: field `verdict`: is missing"),
            ("file,verdict\n\"a,ok\n", "line 2: a quote is opened and never closed"),
        ] {
            let error = rows(table).err().expect(table).to_string();
            assert!(error.ends_with(want), "{error}");
        }
    }
}
