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
    let mut args = std::env::args().skip(1);
    while let Some(arg) = args.next() {
        match &*arg {
            "--model" => options.model = args.next(),
            "--level" => options.level = args.next(),
            "--format" => options.format = args.next().and_then(|name| Format::from_name(&name)),
            "--fail" => {
                options.fail =
                    (args.next().as_deref() == Some("mismatch")).then_some(FailMeans::Mismatch);
            }
            "--nil" => {
                options.nil =
                    (args.next().as_deref() == Some("absent")).then_some(NilMeans::Absent);
            }
            "--initial" => {
                let initial = args.next().unwrap_or_default();
                options.initial = Datum::parse(&initial).ok();
            }
            "--verify" => options.verify = true,
            "--json" => options.json = true,
            "--html" => html = args.next(),
            "--verdicts" => table = args.next(),
            "--root" => root = args.next(),
            _ => file = Some(arg),
        }
    }
    let (input_path, result) = match (&table, &file) {
        (Some(table), _) => (table, check_expected_verdicts(table, root.as_deref(), &options)),
        (None, Some(file)) => (file, check_history_file(file, &options, html.as_deref())),
        (None, None) => {
            eprintln!(
                "check FILE|- [--model MODEL] [--level LEVEL] [--initial VALUE] [--format FORMAT]\n\
                 [--fail mismatch] [--nil absent] [--verify] [--json] [--html FILE]\n\
                 check --verdicts TABLE [--root DIR]"
            );
            return ExitCode::from(2);
        }
    };
    result.map_or_else(
        |error| {
            eprintln!("{}", error.in_file(input_path));
            ExitCode::from(2)
        },
        ExitCode::from,
    )
}

fn check_history_file(
    file: &str,
    options: &CheckOptions,
    html: Option<&str>,
) -> Result<u8, CheckError> {
    let source: Box<dyn Read> = match file {
        "-" => Box::new(io::stdin()),
        path => Box::new(File::open(path).map_err(FormatError::Unreadable)?),
    };
    let mut page = Vec::new();
    let page_writer = html.is_some().then_some(&mut page as &mut dyn io::Write);
    let verdict = check(source, options, &mut io::stdout(), &mut io::stderr(), page_writer)?;
    if let Some(path) = html {
        std::fs::write(path, page)?;
    }
    Ok(verdict.exit_code())
}

fn check_expected_verdicts(
    table: &str,
    root: Option<&str>,
    options: &CheckOptions,
) -> Result<u8, CheckError> {
    let text = read_table(File::open(table).map_err(FormatError::Unreadable)?)?;
    let table_dir = Path::new(table).parent().unwrap_or(Path::new(""));
    let root = root.map_or(table_dir, Path::new);
    let mut open = |path: &str| Ok(Box::new(File::open(root.join(path))?) as Box<dyn Read>);
    // Use thread CPU time, because this crate may not read the wall clock.
    let start = cpu_time::ThreadTime::now();
    let mut batch = Batch { open: &mut open, clock: &mut || start.elapsed() };
    check_table(&text, options, &mut batch, &mut io::stdout())
}
