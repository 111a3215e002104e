//! `--check-determinism`: reruns a plan in a second process and reports the first difference. The
//! second process deliberately uses a different thread, heap layout, environment, working
//! directory, time zone and locale.
//!
//! Rust nodes can also carry state from one run into the next. To detect this, the plan is also
//! rerun in this process, and the second process runs other seeds first. Real programs are
//! restarted for every run, so two runs are enough for them.

mod cause;
mod transcript;

pub(crate) use cause::Cause;

use crate::host::console::Console;
use crate::host::exit::{CliError, Exit};
use crate::ops::worker;
use crate::output::formatting::format_count;
use serde::{Deserialize, Serialize};
use squall_engine::ids::EventId;
use squall_engine::plan::Plan;
use squall_engine::subject::{OutputPaths, Subject};
use squall_explore::determinism::Observation;
use squall_explore::worker::{WorkerFailure, call_worker, exit_on_hang_watchdog};
use squall_explore::{Executor, FinishedRun};
use std::time::Duration;
use transcript::TranscriptDir;

/// The number of other seeds that the second process runs first, to expose state that survives
/// between runs.
const WARM_UP_RUNS: u64 = 3;

/// The request sent to the second process.
#[derive(Serialize, Deserialize)]
pub(crate) struct CompareRequest {
    pub(crate) plan: Plan,
    describe: Option<EventId>,
    output_paths: OutputPaths,
    handler_timeout: Duration,
}

/// The result of a determinism check.
pub(crate) enum DeterminismResult {
    Same {
        events: u64,
    },
    Different {
        headline: String,
        details: Vec<String>,
    },
    /// A handler did not return in the second process.
    Stuck(String),
}

impl DeterminismResult {
    fn from_difference(
        headline: &str,
        details: impl IntoIterator<Item = String>,
    ) -> DeterminismResult {
        let details = details.into_iter().collect();
        DeterminismResult::Different { headline: headline.to_string(), details }
    }

    /// Prints the result. With `--json`, prints to standard error so that standard output stays
    /// valid JSON.
    pub(crate) fn print(self, json: bool, console: &mut Console<'_>) -> Result<Exit, CliError> {
        let (exit, lines) = match self {
            DeterminismResult::Same { events } => {
                let events = format_count(events, "event");
                let line = format!(
                    "deterministic: {events} and the outcome are the same in another process"
                );
                (Exit::Fine, vec![line])
            }
            DeterminismResult::Different { headline, details } => {
                let head = "NOT DETERMINISTIC";
                let head = if json { head.to_string() } else { console.paint.failure(head) };
                (Exit::Nondeterministic, [vec![format!("{head}: {headline}")], details].concat())
            }
            DeterminismResult::Stuck(message) => {
                console.flush()?;
                console.eprint_line(&format!("squall: in another process: {message}"));
                return Ok(Exit::Undecided);
            }
        };
        if json {
            console.flush()?;
            lines.iter().for_each(|line| console.eprint_line(line));
            return Ok(exit);
        }
        console.print_line("")?;
        lines.iter().try_for_each(|line| console.print_line(line))?;
        Ok(exit)
    }
}

/// Reruns the plan of the run `first`. Compares each rerun with `here`, which holds what was
/// observed in `first`.
pub(crate) fn check_determinism(
    executor: &mut Executor<'_>,
    first: &FinishedRun,
    here: &Observation,
    handler_timeout: Duration,
) -> Result<DeterminismResult, CliError> {
    let mut result = compare_reruns(executor, first, here, handler_timeout)?;
    if let DeterminismResult::Different { details, .. } = &mut result {
        details.extend(Cause::find(executor.subject(), Some(&first.report.outcome)).lines);
    }
    Ok(result)
}

fn compare_reruns(
    executor: &mut Executor<'_>,
    first: &FinishedRun,
    here: &Observation,
    handler_timeout: Duration,
) -> Result<DeterminismResult, CliError> {
    let plan = &first.plan;
    let mut in_process = None;
    if !executor.subject().capabilities().external_processes
        && let Some(difference) = executor.first_difference(first)?
    {
        let [first, second] = difference.summaries;
        let details = [format!("  first   {first}"), format!("  second  {second}")];
        in_process = Some(DeterminismResult::from_difference(
            "a second run in this process differs",
            details,
        ));
    }
    let output_paths = OutputPaths::default();
    let request =
        CompareRequest { plan: plan.clone(), describe: None, output_paths, handler_timeout };
    let there = match observe_in_subprocess(executor.subject(), &request) {
        Ok(there) => there,
        Err(WorkerFailure::Stuck(message)) => {
            return Ok(in_process.unwrap_or(DeterminismResult::Stuck(message)));
        }
        Err(lost) => return in_process.ok_or_else(|| lost.into()),
    };
    if let Some(event) = here.first_different_event(&there) {
        return describe_difference(executor, plan, event, handler_timeout);
    }
    if let Some(different) = in_process {
        return Ok(different);
    }
    if !here.has_same_result(&there) {
        let headline = "the events are the same in another process, but";
        return Ok(DeterminismResult::from_difference(
            headline,
            format_both_runs(&here.summary, &there.summary),
        ));
    }
    Ok(DeterminismResult::Same { events: here.events() })
}

/// Reruns the plan in both processes to describe the first event that differs.
fn describe_difference(
    executor: &mut Executor<'_>,
    plan: &Plan,
    event: EventId,
    handler_timeout: Duration,
) -> Result<DeterminismResult, CliError> {
    let transcripts = TranscriptDir::new(executor.subject());
    executor.save_next_run(transcripts.output_paths("here"));
    let here = executor.observe(plan, Some(event))?;
    let (describe, output_paths) = (Some(event), transcripts.output_paths("there"));
    let request = CompareRequest { plan: plan.clone(), describe, output_paths, handler_timeout };
    let there = observe_in_subprocess(executor.subject(), &request)?;
    let [here, there] =
        [here, there].map(|run| run.description.unwrap_or_else(|| "the run has ended".to_string()));
    let mut details = format_both_runs(&here, &there).to_vec();
    if here == there {
        details.push("  the event varies from run to run".to_string());
    }
    if let Some([program, here, there]) = transcripts.first_difference() {
        details.push(program);
        details.extend(format_both_runs(&here, &there));
    }
    Ok(DeterminismResult::from_difference(
        &format!("event {event} differs in another process"),
        details,
    ))
}

fn format_both_runs(here: &str, there: &str) -> [String; 2] {
    [format!("  here   {here}"), format!("  there  {there}")]
}

fn observe_in_subprocess(
    subject: &dyn Subject,
    request: &CompareRequest,
) -> Result<Observation, WorkerFailure> {
    let mut command = worker::worker_command()?;
    command
        .arg("--compare")
        .env("TZ", "Pacific/Chatham")
        .env("LC_ALL", "tr_TR.UTF-8")
        .env("LANG", "tr_TR.UTF-8")
        .env("SQUALL_ELSEWHERE", "x".repeat(4_099));
    // Programs inherit neither of these, and squall needs both to find their installation.
    if !subject.capabilities().external_processes {
        command.env_remove("HOME").current_dir(std::env::temp_dir());
    }
    call_worker(request, &mut command)
}

/// Handles the request in the second process: runs the plan on a new thread with a fragmented heap.
pub(crate) fn handle_compare_request(
    subject: &dyn Subject,
    request: &CompareRequest,
) -> Result<Observation, CliError> {
    let CompareRequest { plan, describe, output_paths, handler_timeout } = request;
    let heap: Vec<Vec<u8>> = (1..2_000_usize).map(|size| vec![0xa5; size * 7 % 4_093]).collect();
    let fragments: Vec<Vec<u8>> = heap.into_iter().step_by(3).collect();
    let observe = || {
        let mut executor = Executor::untimed(subject, exit_on_hang_watchdog(*handler_timeout));
        if !subject.capabilities().external_processes {
            for offset in 1..=WARM_UP_RUNS {
                let other = Plan { seed: plan.seed.wrapping_add(offset), ..plan.clone() };
                executor.run_without_history(other, None)?;
            }
        }
        executor.save_next_run(output_paths.clone());
        executor.observe(plan, *describe)
    };
    let observed = std::thread::scope(|scope| scope.spawn(observe).join());
    drop(fragments);
    Ok(observed.unwrap_or_else(|panic| std::panic::resume_unwind(panic))?)
}
