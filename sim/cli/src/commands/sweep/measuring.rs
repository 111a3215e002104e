//! Measures the variants of a sweep's new failures, in the time that shrinking has left.

use super::host::SweepHost;
use super::shrinking::ShrinkMode;
use crate::catalogue::Catalogue;
use crate::host::console::Console;
use crate::host::exit::{CliError, Exit};
use crate::ops::measuring::Measurement;
use crate::ops::repro_file;
use squall_explore::RunVerdict;
use squall_explore::sweep::{Finding, Summary, SweepEnvironment, SweepStatus};
use std::time::Duration;

/// The cap on the number of sweep runs from which a failure's measuring budget is computed.
const EARLIER_RUNS_MAX: u64 = 2_000;
/// An estimate of the runs that shrinking one failure takes, since a sweep does not count them.
const SHRINKING_RUNS: u64 = 50;

/// Returns the deadline for shrinking that starts now, or `None` if shrinking is off.
pub(super) fn deadline(mode: ShrinkMode, console: &Console<'_>) -> Option<Duration> {
    let ShrinkMode::Shrink(limit) = mode else { return None };
    Some((console.clock)().saturating_add(limit))
}

/// Measures until `deadline`, if there is one. Returns the exit code of the sweep.
pub(super) fn measure_failures(
    catalogue: &Catalogue,
    summary: &Summary,
    failures: &[Finding],
    (host, deadline): (&SweepHost<'_>, Option<Duration>),
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    if summary.state == SweepStatus::Interrupted {
        return Ok(Exit::Interrupted);
    }
    let (host, exit) = (SweepHost { deadline, ..*host }, super::output::sweep_exit_code(summary));
    if deadline.is_none() {
        return Ok(exit);
    }
    for failure in failures.iter().filter(|it| it.judgement == RunVerdict::Violated && !it.known) {
        let path = host.dir.file_path(&format!("{}{}", failure.stem, repro_file::EXTENSION));
        let path = path.to_string_lossy();
        // A merge may lack the protocol of a shard.
        let Ok((subject, repro)) = repro_file::read(catalogue, &path) else { continue };
        let measurement = Measurement {
            earlier_runs: (summary.runs / failures.len() as u64).min(EARLIER_RUNS_MAX)
                + SHRINKING_RUNS,
            stop: &|| host.enough(),
            handler_timeout: host.handler_timeout,
            exit,
        };
        measurement.add_to_file(subject, (&path, repro), None, console)?;
    }
    Ok(exit)
}
