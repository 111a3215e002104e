//! Shrinks a failing run within the search limits while showing progress.

use crate::host::console::Console;
use crate::host::exit::CliError;
use crate::ops::limits::SearchLimits;
use crate::ops::repro_file;
use crate::output::formatting::format_count;
use squall_engine::plan::Plan;
use squall_engine::subject::Subject;
use squall_explore::RunHandles;
use squall_explore::repro::Origin;
use squall_explore::shrink::{Run, ShrinkError, ShrinkLimits, ShrinkOutcome, shrink_with_handles};
use std::time::Duration;

/// Shrinks a run before it is explained or reported, using half of the remaining time. Returns
/// `None` if the run violates no property, or if time has run out.
pub(crate) fn shrink_for_analysis(
    subject: &dyn Subject,
    plan: &Plan,
    origin: &Origin,
    console: &mut Console<'_>,
    limits: SearchLimits,
) -> Result<Option<ShrinkOutcome>, CliError> {
    if limits.stop_condition(console)() {
        return Ok(None);
    }
    let limits = limits.with_quarters(2, console);
    match shrink_with_progress(subject, plan, origin, ShrinkLimits::SHORT, console, limits) {
        Ok(shrunk) => Ok(Some(shrunk)),
        Err(ShrinkError::Nothing(_)) => Ok(None),
        Err(ShrinkError::Plan(error)) => Err(error.into()),
    }
}

/// Shrinks a plan while showing a progress line.
pub(crate) fn shrink_with_progress(
    subject: &dyn Subject,
    plan: &Plan,
    origin: &Origin,
    shrink_limits: ShrinkLimits<'_>,
    console: &mut Console<'_>,
    limits: SearchLimits,
) -> Result<ShrinkOutcome, ShrinkError> {
    let (stop, handles) = (limits.stop_condition(console), RunHandles::with_new_cache());
    let many = limits.parallel_runner(subject, console, &handles);
    let shrink_limits = ShrinkLimits { stop: &stop, many: many.as_deref(), ..shrink_limits };
    let mut executor = limits.executor(subject, console).with_handles(&handles);
    let mut run = executor.runner();
    let (clock, mut last_update) = (console.clock, Duration::ZERO);
    let mut progress = |stage: &str, runs: u64, best: &Plan| {
        let now = clock();
        if now.saturating_sub(last_update) > Duration::from_millis(100) {
            last_update = now;
            let operations = best.operations.iter().flatten().map(Vec::len).sum::<usize>();
            console.show_progress(&format!(
                "{stage} · {} · {}, {}, {}",
                format_count(runs, "run"),
                format_count(best.faults.len() as u64, "fault"),
                format_count(operations as u64, "operation"),
                format_count(best.overrides.len() as u64, "message"),
            ));
        }
    };
    let bypass = handles.bypass_cache();
    let unpinned =
        if stop() { None } else { recover_unpinned_plan(subject, plan, origin, &mut run) };
    drop(bypass);
    let plan = unpinned.as_ref().unwrap_or(plan);
    let shrunk =
        shrink_with_handles(subject, plan, shrink_limits, &handles, &mut run, &mut progress);
    console.show_progress("");
    shrunk
}

/// Returns the plan as it was before `--pin` fixed its faults' times and targets. Returns `None` if
/// `plan` was edited or the code has changed. The unpinned plan produces the same run but shrinks
/// much better. For example, a fault that targets the leader still hits it when a different node
/// wins the election.
fn recover_unpinned_plan(
    subject: &dyn Subject,
    plan: &Plan,
    origin: &Origin,
    run: &mut Run<'_>,
) -> Option<Plan> {
    let original = repro_file::regenerate_plan(subject, origin)?;
    if original == *plan || original.pinned(plan.faults.clone()) != *plan {
        return None;
    }
    (run(&original, None).ok()?.report.faults == plan.faults).then_some(original)
}
