//! Checks many files in one batch, optionally against a table of expected verdicts.
//!
//! No file is skipped: each is either checked or reported as unreadable.

use super::screen::{Detail, RankedLine, Screen};
use super::{CheckError, CheckOptions, CheckResult, CheckVerdict, NilMeans, check_file};
use crate::codec::FailMeans;
use crate::format::FormatError;
use crate::internal::decode_to_utf8;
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
struct Expectation {
    file: String,
    model: Option<String>,
    fail: Option<FailMeans>,
    nil: Option<NilMeans>,
    level: Option<String>,
    expected: CheckVerdict,
    expected_text: String,
}

/// Running totals and output stream of a batch check.
struct BatchTotals<'o> {
    out: &'o mut dyn Write,
    json: bool,
    /// The lines that wait to be fitted to the screen, or `None` if lines are printed at once.
    waiting: Option<Vec<RankedLine>>,
    total: usize,
    /// The number of files with a violation or, when comparing with a table, an unexpected verdict.
    failures: usize,
    undecided: usize,
    unreadable: usize,
    elapsed: Duration,
}

/// Reads a verdict table, converting the encodings that spreadsheets use to UTF-8.
///
/// # Errors
/// Returns an error if the source cannot be read or is not valid text.
pub fn read_table(source: impl Read) -> Result<String, CheckError> {
    let (_, mut source) = decode_to_utf8(Box::new(source))?;
    let mut bytes = Vec::new();
    source.read_to_end(&mut bytes).map_err(FormatError::Unreadable)?;
    String::from_utf8(bytes).map_err(|error| {
        let valid = &error.as_bytes()[..error.utf8_error().valid_up_to()];
        let line = valid.iter().filter(|byte| **byte == b'\n').count() as u64 + 1;
        FormatError::at_line(line, "not UTF-8: save the table as UTF-8").into()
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
    check_table_with_detail(table, options, Detail::Full, batch, out)
}

/// Like [`check_table`], but `detail` sets how many of the mismatches are printed as text.
///
/// # Errors
/// Returns the same errors as [`check_table`].
pub fn check_table_with_detail(
    table: &str,
    options: &CheckOptions,
    detail: Detail,
    batch: &mut Batch<'_>,
    out: &mut dyn Write,
) -> Result<u8, CheckError> {
    let rows = parse_table(table)?;
    let mut totals = BatchTotals::new(out, options.json, detail);
    for Expectation { file, model, fail, nil, level, expected, expected_text } in rows {
        let options = CheckOptions {
            model: model.or_else(|| options.model.clone()),
            fail: options.fail.or(fail),
            nil: options.nil.or(nil),
            level: level.or_else(|| options.level.clone()),
            ..options.clone()
        };
        let Some((result, elapsed)) = totals.check_and_count(&file, &options, batch)? else {
            continue;
        };
        // A history with no completed operations counts as valid.
        let is_trivially_ok = result.answered == 0 && expected == CheckVerdict::Ok;
        if result.said == expected || is_trivially_ok {
            continue;
        }
        totals.failures += 1;
        totals.undecided += usize::from(result.said == CheckVerdict::Undecided);
        let verdict = result.said.name();
        let text = format!("{file}: expected {expected_text}, found {verdict} in {elapsed:.1?}");
        let data = json!({ "kind": "mismatch", "file": file, "expected": expected.name(),
            "verdict": verdict, "seconds": elapsed.as_secs_f64() });
        totals.print_record(&text, data, CheckVerdict::Violated)?;
    }
    let BatchTotals { total, failures, undecided, unreadable, elapsed, .. } = totals;
    let agreed = total - failures - unreadable;
    let text = format!(
        "{total} verdicts: {agreed} as expected, {failures} not ({undecided} undecided), \
         {unreadable} unreadable, in {elapsed:.1?}"
    );
    let data = json!({ "kind": "summary", "all": total, "as_expected": agreed,
        "mismatches": failures, "undecided": undecided, "unreadable": unreadable,
        "seconds": elapsed.as_secs_f64() });
    totals.finish(&text, data)?;
    Ok(match (failures, unreadable) {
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
    check_files_with_detail(files, options, Detail::Full, batch, out)
}

/// Like [`check_files`], but `detail` sets how many of the files are printed as text.
///
/// # Errors
/// Returns the same errors as [`check_files`].
pub fn check_files_with_detail(
    files: &[String],
    options: &CheckOptions,
    detail: Detail,
    batch: &mut Batch<'_>,
    out: &mut dyn Write,
) -> Result<u8, CheckError> {
    let mut totals = BatchTotals::new(out, options.json, detail);
    for file in files {
        let Some((result, elapsed)) = totals.check_and_count(file, options, batch)? else {
            continue;
        };
        totals.failures += usize::from(result.said == CheckVerdict::Violated);
        totals.undecided += usize::from(result.said == CheckVerdict::Undecided);
        let first = result.text.lines().next().unwrap_or_default();
        let text = format!("{file}: {first} in {elapsed:.1?}");
        let data = json!({ "kind": "file", "file": file, "verdict": result.said.name(),
            "seconds": elapsed.as_secs_f64() });
        totals.print_record(&text, data, result.said)?;
    }
    let BatchTotals { total, failures, undecided, unreadable, elapsed, .. } = totals;
    let passed = total - failures - undecided - unreadable;
    let files = super::format_count(total, "file");
    let text = format!(
        "{files}: {passed} ok, {failures} violated, {undecided} undecided, {unreadable} \
         unreadable, in {elapsed:.1?}"
    );
    let data = json!({ "kind": "summary", "all": total, "ok": passed, "violated": failures,
        "undecided": undecided, "unreadable": unreadable, "seconds": elapsed.as_secs_f64() });
    totals.finish(&text, data)?;
    Ok(match (failures, unreadable, undecided) {
        (0, 0, 0) => 0,
        (0, 0, _) => 4,
        (0, _, _) => 2,
        _ => 1,
    })
}

impl<'o> BatchTotals<'o> {
    fn new(out: &'o mut dyn Write, json: bool, detail: Detail) -> Self {
        let waiting = (detail == Detail::OneScreen && !json).then(Vec::new);
        let elapsed = Duration::ZERO;
        BatchTotals {
            out,
            json,
            waiting,
            total: 0,
            failures: 0,
            undecided: 0,
            unreadable: 0,
            elapsed,
        }
    }

    /// Checks one file and returns the result and elapsed time. If the file is unreadable, prints
    /// the error and returns `None`.
    fn check_and_count(
        &mut self,
        file: &str,
        options: &CheckOptions,
        batch: &mut Batch<'_>,
    ) -> Result<Option<(CheckResult, Duration)>, CheckError> {
        let options = CheckOptions { brief: true, ..options.clone() };
        let start = (batch.clock)();
        let result = match (batch.open)(file) {
            Ok(source) => check_file(source, &options),
            Err(error) => Err(FormatError::Unreadable(error).into()),
        };
        let elapsed = (batch.clock)().saturating_sub(start);
        self.total += 1;
        self.elapsed += elapsed;
        match result {
            Ok(result) => Ok(Some((result, elapsed))),
            Err(error) => {
                self.unreadable += 1;
                let problem = error.in_file(file);
                let data = json!({ "kind": "unreadable", "file": file, "problem": problem });
                self.print_record(&problem, data, CheckVerdict::Undecided)?;
                Ok(None)
            }
        }
    }

    /// Prints the line of one file, or keeps it for [`Self::finish`]. `severity` ranks the line.
    fn print_record(
        &mut self,
        text: &str,
        data: serde_json::Value,
        severity: CheckVerdict,
    ) -> Result<(), CheckError> {
        let Some(waiting) = &mut self.waiting else { return self.print(text, data) };
        let rank = match severity {
            CheckVerdict::Violated => 0,
            CheckVerdict::Undecided => 1,
            CheckVerdict::Ok => 2,
        };
        waiting.push(RankedLine::new(text, rank, 3));
        Ok(())
    }

    /// Prints the waiting lines, the most severe first unless all fit, and then the totals.
    fn finish(mut self, totals: &str, data: serde_json::Value) -> Result<(), CheckError> {
        if let Some(mut lines) = self.waiting.take() {
            let mut screen = Screen::default();
            screen.reserve(totals);
            if !screen.has_room_for(&lines) {
                lines.sort_by_key(|line| line.rank);
            }
            self.out.write_all(screen.fit_rest(&lines).as_bytes())?;
        }
        self.print(totals, data)
    }

    fn print(&mut self, text: &str, mut data: serde_json::Value) -> Result<(), CheckError> {
        if self.json {
            data["version"] = json!(1);
            Ok(writeln!(self.out, "{data}")?)
        } else {
            Ok(writeln!(self.out, "{text}")?)
        }
    }
}

/// Accepted header names for each recognised column.
const FILE_COLUMN: &[&str] = &["file", "filename", "path", "history"];
const VERDICT_COLUMN: &[&str] = &["verdict", "valid", "valid?", "expected", "result"];
const MODEL_COLUMN: &[&str] = &["model"];
const LEVEL_COLUMN: &[&str] = &["level", "consistency_model", "consistency-model"];

/// Accepted spellings of each verdict, including the localised booleans that spreadsheets write.
const VERDICT_SPELLINGS: [(CheckVerdict, &[&str]); 3] = [
    (
        CheckVerdict::Ok,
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
        CheckVerdict::Violated,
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
    (CheckVerdict::Undecided, &["undecided", "unknown", ":unknown", "timeout"]),
];

/// Parses a verdict table. The header must have at least a file and a verdict column. A table
/// without a header is read in AWDIT's format, `file,level,Consistent.`.
fn parse_table(table: &str) -> Result<Vec<Expectation>, CheckError> {
    // Choose the delimiter that yields the most recognised columns.
    let (mut records, mut names) = (split_records(table, ',')?, None::<Vec<String>>);
    for delimiter in [',', ';', '\t'] {
        let mut candidate = split_records(table, delimiter)?;
        let Some(header) =
            candidate.iter().position(|record| count_known_columns(&record.fields) > 1)
        else {
            continue;
        };
        // Discard any title rows above the header.
        let header = candidate.drain(..=header).next_back().map(|header| header.fields);
        if header.as_deref().map_or(0, count_known_columns)
            > names.as_deref().map_or(0, count_known_columns)
        {
            (records, names) = (candidate, header);
        }
    }
    let is_awdit = names.is_none();
    let names = names.unwrap_or_else(|| ["file", "level", "verdict"].map(str::to_owned).to_vec());
    if find_column(&names, VERDICT_COLUMN).is_none() {
        let names = names.join(", ");
        let problem = format!("expected a `verdict` column, found only {names}");
        return Err(FormatError::at_line(1, problem).into());
    }
    if records.is_empty() {
        return Err(FormatError::at_line(1, "the table lists no files").into());
    }
    records.iter().map(|record| parse_row(record, &names, is_awdit)).collect()
}

/// Returns the number of recognised columns in a header, or 0 if it has no file column.
fn count_known_columns(names: &[String]) -> usize {
    let known = [FILE_COLUMN, VERDICT_COLUMN, MODEL_COLUMN, LEVEL_COLUMN]
        .iter()
        .filter(|name| find_column(names, name).is_some());
    if find_column(names, FILE_COLUMN).is_some() { known.count() } else { 0 }
}

/// The unparsed fields of one table row.
struct Record {
    line: u64,
    fields: Vec<String>,
}

/// Returns the index of the first column whose name is in `wanted`.
fn find_column(names: &[String], wanted: &[&str]) -> Option<usize> {
    let is_wanted = |name: &String| wanted.contains(&name.to_lowercase().as_str());
    names.iter().position(is_wanted)
}

/// Splits a table into records at `delimiter`, skipping empty rows.
fn split_records(table: &str, delimiter: char) -> Result<Vec<Record>, CheckError> {
    let table = table.trim_start_matches('\u{feff}');
    let (mut records, mut fields, mut field) = (Vec::new(), Vec::new(), String::new());
    let (mut line, mut start_line, mut is_quoted) = (1, 1, false);
    let mut chars = table.chars().peekable();
    while let Some(c) = chars.next() {
        match c {
            '"' if is_quoted && chars.peek() == Some(&'"') => field.extend(chars.next()),
            '"' if is_quoted || field.trim().is_empty() => is_quoted = !is_quoted,
            _ if is_quoted => {
                line += u64::from(c == '\n');
                field.push(c);
            }
            '\r' | '\n' => {
                if c == '\r' && chars.peek() == Some(&'\n') {
                    chars.next();
                }
                fields.push(std::mem::take(&mut field).trim().to_owned());
                records.push(Record { line: start_line, fields: std::mem::take(&mut fields) });
                line += 1;
                start_line = line;
            }
            _ if c == delimiter => fields.push(std::mem::take(&mut field).trim().to_owned()),
            _ => field.push(c),
        }
    }
    if is_quoted {
        return Err(FormatError::at_line(start_line, "a quote is opened and never closed").into());
    }
    fields.push(field.trim().to_owned());
    records.push(Record { line: start_line, fields });
    records.retain(|record| record.fields.iter().any(|field| !field.is_empty()));
    Ok(records)
}

fn parse_row(record: &Record, names: &[String], is_awdit: bool) -> Result<Expectation, CheckError> {
    let line = record.line;
    let field = |wanted: &[&str]| {
        let field = record.fields.get(find_column(names, wanted)?)?.as_str();
        (!field.is_empty()).then_some(field)
    };
    let error =
        |field, problem: &str| CheckError::from(FormatError::in_field(line, field, problem));
    let Some(file) = field(FILE_COLUMN) else { return Err(error("file", "is missing")) };
    let Some(expected_text) = field(VERDICT_COLUMN) else {
        return Err(error("verdict", "is missing"));
    };
    let spelling = expected_text.trim_end_matches('.').to_lowercase();
    let Some((expected, _)) =
        VERDICT_SPELLINGS.iter().find(|(_, spellings)| spellings.contains(&spelling.as_str()))
    else {
        let problem =
            format!("`{expected_text}` is not a valid verdict; expected ok, violated or undecided");
        return Err(error("verdict", &problem));
    };
    let mut row = Expectation {
        file: file.to_owned(),
        model: None,
        fail: None,
        nil: None,
        level: None,
        expected: *expected,
        expected_text: expected_text.to_owned(),
    };
    match field(MODEL_COLUMN).map(str::to_lowercase).as_deref() {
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
    row.level = match field(LEVEL_COLUMN).map(str::to_lowercase).as_deref() {
        None => None,
        // AWDIT uses the levels of Biswas and Enea, which include session order. Their read
        // committed also requires that a write, once observed, stays visible.
        Some("read-committed") if is_awdit => {
            Some(Level::StrongSessionMonotonicAtomicView.name().to_owned())
        }
        Some("read-atomic") if is_awdit => Some(Level::StrongSessionReadAtomic.name().to_owned()),
        Some(name) if super::is_level(name) => Some(name.to_owned()),
        Some(name) => return Err(error("level", &format!("unknown level `{name}`"))),
    };
    Ok(row)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_expectations(table: &str) -> Vec<(String, CheckVerdict, Option<String>)> {
        let rows = parse_table(table).unwrap_or_else(|error| panic!("{error}: {table}"));
        rows.into_iter().map(|row| (row.file, row.expected, row.model)).collect()
    }

    #[test]
    fn parse_table_accepts_spreadsheet_exports() {
        let want = vec![
            (String::from("a, b.edn"), CheckVerdict::Ok, Some(String::from("kv"))),
            (String::from("c.edn"), CheckVerdict::Violated, None),
        ];
        for table in [
            "file,verdict,model\n\"a, b.edn\",ok,kv\nc.edn,violated,\n",
            "\u{feff}File;Verdict;Model\r\na, b.edn;WAHR;kv\r\nc.edn;FALSCH;\r\n;;\r\n",
            "file\tvalid\tmodel\ra, b.edn\tTRUE\tKV\rc.edn\tFALSE\t",
            "Results of May\n\nmodel,file,valid\nkv,\"a, b.edn\",yes\n,c.edn,no\n",
        ] {
            assert_eq!(parse_expectations(table), want, "{table}");
        }
    }

    #[test]
    fn parse_table_rejects_empty_or_malformed_tables() {
        for (table, want) in [
            ("file,model\na,kv\n", "expected a `verdict` column, found only file, model"),
            ("file,verdict\n", "line 1: the table lists no files"),
            ("file;verdict;model", "line 1: the table lists no files"),
            ("", "line 1: the table lists no files"),
            ("file,verdict\n\na,\n", "line 3: field `verdict`: is missing"),
            ("file,verdict\n\"a,ok\n", "line 2: a quote is opened and never closed"),
        ] {
            let error = parse_table(table).err().expect(table).to_string();
            assert!(error.ends_with(want), "{error}");
        }
    }
}
