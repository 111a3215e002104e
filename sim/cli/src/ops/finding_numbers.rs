//! Resolves the number of a finding in the last test, as in `squall replay 2`.

use super::test_result::{TestResult, WARNINGS_DIRECTORY};
use crate::catalogue::Catalogue;
use crate::host::exit::CliError;
use std::path::Path;

/// The default output directory of tests and sweeps.
pub(crate) const DEFAULT_OUT_DIR: &str = "squall-out";

/// Replaces the number of a finding by the path of its repro. A file or a scenario comes first.
/// With `prefers_trace`, it takes the trace if there is one, which needs no run and outlasts a fix.
pub(crate) fn resolve(
    catalogue: &Catalogue,
    argument: &mut String,
    prefers_trace: bool,
) -> Result<(), CliError> {
    let is_number = argument.bytes().all(|byte| byte.is_ascii_digit());
    let Some(number) = argument.parse::<usize>().ok().filter(|_| is_number) else { return Ok(()) };
    if Path::new(argument).exists() || catalogue.scenario_text(argument).is_some() {
        return Ok(());
    }
    let out = Path::new(DEFAULT_OUT_DIR);
    let result = if out.join("summary.json").is_file() { TestResult::read(out)? } else { None };
    let Some(TestResult { headings, .. }) = result else {
        return Err(CliError::Usage(format!(
            "{argument}: expected a repro, or the number of a finding after `squall test` has \
             ended in {DEFAULT_OUT_DIR}"
        )));
    };
    let Some(heading) = number.checked_sub(1).and_then(|index| headings.get(index)) else {
        let problem = match headings.len() {
            0 => "has no numbered finding".to_string(),
            count => format!("has the findings 1 to {count}"),
        };
        return Err(CliError::Usage(format!(
            "{argument}: the test in {DEFAULT_OUT_DIR} {problem}"
        )));
    };
    let directory = if heading.is_warning { out.join(WARNINGS_DIRECTORY) } else { out.into() };
    let [trace, repro] =
        ["trace", "json"].map(|extension| directory.join(format!("{}.{extension}", heading.stem)));
    let path = if prefers_trace && trace.is_file() { trace } else { repro };
    *argument = path.display().to_string();
    Ok(())
}
