//! Checks histories without the simulator, like `squall check`.
//!
//! Run `check FILE` for a single history (`-` reads standard input), or `check --verdicts TABLE`
//! for the files listed in a table.

use squall_check::FailMeans;
use squall_check::command::{
    Batch, CheckError, CheckOptions, NilMeans, check, check_table, read_table,
};
use squall_check::format::{Datum, Format, FormatError};
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use std::process::ExitCode;

fn main() -> ExitCode {
    let mut options = CheckOptions::default();
    let (mut file, mut table, mut root, mut html) = (None, None, None, None);
    let mut words = std::env::args().skip(1);
    while let Some(word) = words.next() {
        match &*word {
            "--model" => options.model = words.next(),
            "--level" => options.level = words.next(),
            "--format" => options.format = words.next().and_then(|name| Format::named(&name)),
            "--fail" => {
                options.fail =
                    (words.next().as_deref() == Some("mismatch")).then_some(FailMeans::Mismatch);
            }
            "--nil" => {
                options.nil =
                    (words.next().as_deref() == Some("absent")).then_some(NilMeans::Absent);
            }
            "--initial" => {
                let initial = words.next().unwrap_or_default();
                options.initial = Datum::parse(&initial).ok();
            }
            "--verify" => options.verify = true,
            "--json" => options.json = true,
            "--html" => html = words.next(),
            "--verdicts" => table = words.next(),
            "--root" => root = words.next(),
            _ => file = Some(word),
        }
    }
    let (named, judged) = match (&table, &file) {
        (Some(table), _) => (table, compare(table, root.as_deref(), &options)),
        (None, Some(file)) => (file, judge(file, &options, html.as_deref())),
        (None, None) => {
            eprintln!(
                "check FILE|- [--model MODEL] [--level LEVEL] [--initial VALUE] [--format FORMAT]\n\
                 [--fail mismatch] [--nil absent] [--verify] [--json] [--html FILE]\n\
                 check --verdicts TABLE [--root DIR]"
            );
            return ExitCode::from(2);
        }
    };
    judged.map_or_else(
        |error| {
            eprintln!("{}", error.in_file(named));
            ExitCode::from(2)
        },
        ExitCode::from,
    )
}

fn judge(file: &str, options: &CheckOptions, html: Option<&str>) -> Result<u8, CheckError> {
    let source: Box<dyn Read> = match file {
        "-" => Box::new(io::stdin()),
        path => Box::new(File::open(path).map_err(FormatError::Unreadable)?),
    };
    let mut page = Vec::new();
    let shown = html.is_some().then_some(&mut page as &mut dyn io::Write);
    let said = check(source, options, &mut io::stdout(), &mut io::stderr(), shown)?;
    if let Some(path) = html {
        std::fs::write(path, page)?;
    }
    Ok(said.exit_code())
}

fn compare(table: &str, root: Option<&str>, options: &CheckOptions) -> Result<u8, CheckError> {
    let text = read_table(File::open(table).map_err(FormatError::Unreadable)?)?;
    let beside = Path::new(table).parent().unwrap_or(Path::new(""));
    let root = root.map_or(beside, Path::new);
    let mut open = |path: &str| Ok(Box::new(File::open(root.join(path))?) as Box<dyn Read>);
    // Use thread CPU time, because this crate may not read the wall clock.
    let start = cpu_time::ThreadTime::now();
    let mut batch = Batch { open: &mut open, clock: &mut || start.elapsed() };
    check_table(&text, options, &mut batch, &mut io::stdout())
}
