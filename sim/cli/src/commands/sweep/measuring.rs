//! Measures the failure rate of each new repro's variants, in the time left after shrinking.

use super::host::SweepHost;
use super::shrinking::ShrinkMode;
use crate::catalogue::Catalogue;
use crate::host::console::Console;
use crate::host::exit::{CliError, Exit};
use crate::ops::measuring::Measurement;
use crate::ops::repro_file;
use squall_engine::subject::{PlanKey, ProgramPlan};
use squall_explore::RunVerdict;
use squall_explore::sweep::{Finding, Summary, SweepEnvironment, SweepStatus};
use std::time::Duration;

/// The cap on the sweep's runs per failure, from which each failure's measuring budget is derived.
const EARLIER_RUNS_MAX: u64 = 2_000;
/// The estimated number of runs needed to shrink one failure. A sweep does not count these runs.
const SHRINKING_RUNS: u64 = 50;

/// Returns the deadline for shrinking that starts now, or `None` if shrinking is off.
pub(super) fn deadline(mode: ShrinkMode, console: &Console<'_>) -> Option<Duration> {
    let ShrinkMode::Shrink(limit) = mode else { return None };
    Some((console.clock)().saturating_add(limit))
}

/// Measures until `deadline`, if there is one. Returns `exit`, unless the sweep was interrupted.
pub(super) fn measure_failures(
    catalogue: &Catalogue,
    summary: &Summary,
    failures: &[Finding],
    (host, deadline): (&SweepHost<'_>, Option<Duration>),
    exit: Exit,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    if summary.state == SweepStatus::Interrupted {
        return Ok(Exit::Interrupted);
    }
    let host = SweepHost { deadline, ..*host };
    if deadline.is_none() {
        return Ok(exit);
    }
    for failure in failures.iter().filter(|failure| failure.judgement == RunVerdict::Violated) {
        // An experiment needs no rate, because `verify` tries all of its schedules.
        if failure.known
            || ProgramPlan(&host.dir.read_repro(&failure.stem)?.plan).has(PlanKey::Experiment)
        {
            continue;
        }
        let path = host.dir.file_path(&format!("{}{}", failure.stem, repro_file::EXTENSION));
        let path = path.to_string_lossy();
        // In `squall merge`, this binary may lack a shard's protocol. Skip such repros.
        let Ok((subject, repro)) = repro_file::read(catalogue, &path) else { continue };
        let measurement = Measurement {
            earlier_runs: (summary.runs / failures.len() as u64).min(EARLIER_RUNS_MAX)
                + SHRINKING_RUNS,
            stop: &|| host.enough(),
            job: host.job,
            handler_timeout: host.handler_timeout,
            exit,
        };
        measurement.add_to_file(subject, (&path, repro), None, console)?;
    }
    Ok(exit)
}
