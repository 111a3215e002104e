//! `--check-determinism`: reruns a plan in a second process and reports the first difference. The
//! second process deliberately uses a different thread, heap layout, environment, working
//! directory, time zone and locale.
//!
//! Rust nodes can also leak state from one run into the next, so they are rerun in this process
//! too, and the second process runs other seeds first. Real programs are restarted for every run,
//! so two runs are enough for them.

mod transcript;

use crate::console::Console;
use crate::exit::{Exit, Stop};
use crate::words::number;
use crate::worker;
use serde::{Deserialize, Serialize};
use squall_engine::ids::EventId;
use squall_engine::plan::Plan;
use squall_engine::subject::Subject;
use squall_explore::determinism::Observation;
use squall_explore::worker::{Lost, ask, watchdog};
use squall_explore::{Executor, Ran};
use std::time::Duration;
use transcript::Kept;

/// The number of other seeds that the second process runs first, to expose leaked state.
const WARM_UP_RUNS: u64 = 3;

/// The request sent to the second process.
#[derive(Serialize, Deserialize)]
pub(crate) struct Compared {
    pub(crate) plan: Plan,
    describe: Option<EventId>,
    handler_timeout: Duration,
}

/// The result of a determinism check.
pub(crate) enum Comparison {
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

impl Comparison {
    fn different(headline: &str, details: impl IntoIterator<Item = String>) -> Comparison {
        let details = details.into_iter().collect();
        Comparison::Different { headline: headline.to_string(), details }
    }

    /// Prints the result. With `--json`, prints to standard error so that standard output stays
    /// valid JSON.
    pub(crate) fn print(self, json: bool, console: &mut Console<'_>) -> Result<Exit, Stop> {
        let (exit, lines) = match self {
            Comparison::Same { events } => {
                let events = number(events);
                let line = format!(
                    "deterministic: {events} events and the outcome are the same in another process"
                );
                (Exit::Fine, vec![line])
            }
            Comparison::Different { headline, details } => {
                let head = "NOT DETERMINISTIC";
                let head = if json { head.to_string() } else { console.paint.bad(head) };
                (Exit::Nondeterministic, [vec![format!("{head}: {headline}")], details].concat())
            }
            Comparison::Stuck(message) => {
                console.flush()?;
                console.remark(&format!("squall: in another process: {message}"));
                return Ok(Exit::Undecided);
            }
        };
        if json {
            console.flush()?;
            lines.iter().for_each(|line| console.remark(line));
            return Ok(exit);
        }
        console.line("")?;
        lines.iter().try_for_each(|line| console.line(line))?;
        Ok(exit)
    }
}

/// Reruns the plan of `first` and compares the reruns with `here`, the observation of `first`.
pub(crate) fn compare(
    executor: &mut Executor<'_>,
    first: &Ran,
    here: &Observation,
    handler_timeout: Duration,
) -> Result<Comparison, Stop> {
    let plan = &first.plan;
    let mut in_process = None;
    if !executor.subject().starts_programs()
        && let Some(difference) = executor.first_difference(first)?
    {
        let [first, second] = difference.summaries;
        let details = [format!("  first   {first}"), format!("  second  {second}")];
        in_process = Some(Comparison::different("a second run in this process differs", details));
    }
    let there = match observe_elsewhere(plan, None, handler_timeout) {
        Ok(there) => there,
        Err(Lost::Stuck(message)) => return Ok(in_process.unwrap_or(Comparison::Stuck(message))),
        Err(lost) => return in_process.ok_or_else(|| lost.into()),
    };
    if let Some(event) = here.first_different_event(&there) {
        return describe(executor, plan, event, handler_timeout);
    }
    if let Some(different) = in_process {
        return Ok(different);
    }
    if !here.has_same_result(&there) {
        let headline = "the events are the same in another process, but";
        return Ok(Comparison::different(headline, here_and_there(&here.summary, &there.summary)));
    }
    Ok(Comparison::Same { events: here.events() })
}

/// Reruns the plan in both processes to describe the first event that differs.
fn describe(
    executor: &mut Executor<'_>,
    plan: &Plan,
    event: EventId,
    handler_timeout: Duration,
) -> Result<Comparison, Stop> {
    let kept = Kept::of(executor.subject());
    executor.keep_next_run();
    let here = executor.observe(&kept.plan(plan, "here"), Some(event))?;
    let there = observe_elsewhere(&kept.plan(plan, "there"), Some(event), handler_timeout)?;
    let [here, there] =
        [here, there].map(|run| run.description.unwrap_or_else(|| "the run has ended".to_string()));
    let mut details = here_and_there(&here, &there).to_vec();
    if here == there {
        details.push("  the event varies from run to run".to_string());
    }
    if let Some([program, here, there]) = kept.parting() {
        details.push(program);
        details.extend(here_and_there(&here, &there));
    }
    Ok(Comparison::different(&format!("event {event} differs in another process"), details))
}

fn here_and_there(here: &str, there: &str) -> [String; 2] {
    [format!("  here   {here}"), format!("  there  {there}")]
}

fn observe_elsewhere(
    plan: &Plan,
    describe: Option<EventId>,
    handler_timeout: Duration,
) -> Result<Observation, Lost> {
    let mut command = worker::command()?;
    command
        .arg("--compare")
        .env("TZ", "Pacific/Chatham")
        .env("LC_ALL", "tr_TR.UTF-8")
        .env("LANG", "tr_TR.UTF-8")
        .env("SQUALL_ELSEWHERE", "x".repeat(4_099))
        .env_remove("HOME")
        .current_dir(std::env::temp_dir());
    ask(&Compared { plan: plan.clone(), describe, handler_timeout }, &mut command)
}

/// Handles the request in the second process: runs the plan on a new thread with a fragmented heap.
pub(crate) fn elsewhere(subject: &dyn Subject, request: &Compared) -> Result<Observation, Stop> {
    let Compared { plan, describe, handler_timeout } = request;
    let heap: Vec<Vec<u8>> = (1..2_000_usize).map(|size| vec![0xa5; size * 7 % 4_093]).collect();
    let fragments: Vec<Vec<u8>> = heap.into_iter().step_by(3).collect();
    let observe = || {
        let mut executor = Executor::untimed(subject, watchdog(*handler_timeout));
        if !subject.starts_programs() {
            for offset in 1..=WARM_UP_RUNS {
                let other = Plan { seed: plan.seed.wrapping_add(offset), ..plan.clone() };
                executor.search(other, None)?;
            }
        }
        executor.keep_next_run();
        executor.observe(plan, *describe)
    };
    let observed = std::thread::scope(|scope| scope.spawn(observe).join());
    drop(fragments);
    Ok(observed.unwrap_or_else(|panic| std::panic::resume_unwind(panic))?)
}
