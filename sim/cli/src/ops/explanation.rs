//! Explains a failing run within the search limits while showing progress.

use crate::host::console::Console;
use crate::host::exit::CliError;
use crate::ops::limits::SearchLimits;
use crate::output::formatting::format_count;
use squall_engine::plan::Plan;
use squall_engine::subject::{Planner, Subject};
use squall_engine::trace::Reader;
use squall_explore::RunHandles;
use squall_explore::bound_chart::format_bound_chart;
use squall_explore::explain::{
    Explanation, NeededDelays, Options, Scope, explain_with, find_needed_delays,
};
use squall_explore::shrink::ShrinkError;
use std::time::Duration;

/// Explains a failure while showing a progress line. After the deadline, modified plans are skipped
/// and only the original plan is run. Also returns the original run's wall time in nanoseconds.
pub(crate) fn explain_with_progress(
    (subject, plan, planner): (&dyn Subject, &Plan, Option<&Planner<'_>>),
    scope: Scope,
    name: &str,
    console: &mut Console<'_>,
    limits: SearchLimits,
) -> Result<(Explanation, u64), CliError> {
    let (stop, handles) = (limits.stop_condition(console), RunHandles::with_new_cache());
    let many = limits.parallel_runner(subject, console, &handles);
    let mut options = Options::from(scope);
    (options.stop, options.many) = (&stop, many.as_deref());
    options.handles = Some(&handles);
    let mut executor = limits.executor(subject, console).with_handles(&handles);
    let (mut runner, mut run_ns) = (executor.runner(), None);
    let mut run = |plan: &Plan, reader: Option<&mut dyn Reader>| {
        runner(plan, reader).inspect(|finished| run_ns = run_ns.or(Some(finished.wall_ns)))
    };
    let (clock, mut last_update) = (console.clock, Duration::ZERO);
    let mut progress = |stage: &str, done: u64, total: u64| {
        let now = clock();
        if now.saturating_sub(last_update) > Duration::from_millis(100) {
            last_update = now;
            console.show_progress(&format!("{stage} · {done} of {total}"));
        }
    };
    let explanation = explain_with(subject, plan, planner, options, &mut run, &mut progress);
    console.show_progress("");
    explanation.map(|it| (it, run_ns.unwrap_or_default())).map_err(|error| match error {
        ShrinkError::Plan(error) => error.into(),
        ShrinkError::Nothing(ending) => CliError::Usage(format!(
            "{name}: nothing to explain: no property was violated ({ending})"
        )),
    })
}

/// Finds the preemptions and stalls that a failure needs, using half of the remaining time.
pub(crate) fn find_delays_with_progress(
    subject: &dyn Subject,
    plan: &Plan,
    console: &mut Console<'_>,
    limits: SearchLimits,
) -> Option<NeededDelays> {
    let stop = limits.with_quarters(2, console).stop_condition(console);
    let mut options = Options::from(Scope::Whole);
    options.stop = &stop;
    let mut executor = limits.executor(subject, console);
    let mut run = executor.runner();
    let mut progress = |stage: &str, runs: u64, _| {
        console.show_progress(&format!("{stage} · {}", format_count(runs, "run")));
    };
    let needed = find_needed_delays(subject, plan, options, &mut run, &mut progress);
    console.show_progress("");
    needed
}

/// Reruns the plan to chart the measure whose bound it violates. Returns no lines for any other
/// violation.
pub(crate) fn chart_violated_bound(
    subject: &dyn Subject,
    plan: &Plan,
    explanation: &Explanation,
    console: &mut Console<'_>,
    limits: SearchLimits,
) -> Result<Vec<String>, CliError> {
    if !plan.measures.contains_key(&explanation.violation.property) {
        return Ok(Vec::new());
    }
    let run = limits.executor(subject, console).run_without_history(plan.clone(), None)?;
    Ok(format_bound_chart(plan, &run.report.outcome, console.paint.max_width()))
}
