//! The threads that run the plans of `squall exec`.

use super::unit::Rerun;
use crate::host::exit::{CliError, Exit};
use squall_engine::plan::Plan;
use squall_engine::run::{Ending, Outcome};
use squall_engine::subject::{OutputPaths, Subject};
use squall_explore::console_tap::{Chunk, ConsoleTap};
use squall_explore::panics::{InternalError, catch_internal};
use squall_explore::repro::Origin;
use squall_explore::watchdog::Watchdog;
use squall_explore::{Executor, FinishedRun, RunHandles};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::{self, Scope};
use std::time::Duration;

/// One finished run of a command.
#[derive(Clone)]
pub(super) struct Trial {
    pub(super) plan: Plan,
    pub(super) origin: Origin,
    pub(super) outcome: Outcome,
    pub(super) output: Vec<Chunk>,
    /// The command's own exit code if it is not 0, and otherwise squall's code for the verdict.
    pub(super) exit_code: u8,
    /// The exit code of the command itself, if it has ended.
    pub(super) status: Option<u8>,
    /// The loopback ports to which the command connected, and on which it never listened.
    pub(super) closed_ports: Vec<u16>,
    pub(super) wants_docker: bool,
}

impl Trial {
    pub(super) fn stdout(&self) -> String {
        let chunks = self.output.iter().filter(|chunk| !chunk.is_stderr);
        String::from_utf8_lossy(&chunks.map(|it| &it.bytes[..]).collect::<Vec<_>>().concat()).into()
    }

    /// Returns standard output and standard error together.
    pub(super) fn text(&self) -> String {
        self.output.iter().map(|chunk| String::from_utf8_lossy(&chunk.bytes)).collect()
    }

    pub(super) fn has_verdict(&self) -> bool {
        matches!(self.outcome.ending, Ending::Passed | Ending::Violated(_))
    }

    pub(super) fn message(&self) -> &str {
        match &self.outcome.ending {
            Ending::Passed => "the run has a denied warning",
            Ending::Violated(violation) => &violation.sentence,
            Ending::Undecided(message) | Ending::OutOfSteps(message) => message,
        }
    }
}

pub(super) struct Task {
    pub(super) plan: Plan,
    pub(super) origin: Origin,
    /// The directory to which the nodes' files are copied.
    pub(super) keep: Option<String>,
    pub(super) is_rerun: bool,
}

pub(super) enum Reply {
    Ran(Box<Trial>),
    Reran(Rerun),
    Cancelled,
}

/// The result of a task, or the panic that the main thread must raise.
type Caught = thread::Result<Result<Result<Reply, CliError>, InternalError>>;

/// Each worker keeps its snapshots from task to task. A hang ends only its run.
pub(super) struct Workers {
    pub(super) taps: Vec<ConsoleTap>,
    tasks: Vec<Sender<Task>>,
    replies: Receiver<(usize, Caught)>,
}

impl Workers {
    pub(super) fn start<'s>(
        scope: &'s Scope<'s, '_>,
        subject: &'s dyn Subject,
        jobs: usize,
        timeout: Duration,
    ) -> Workers {
        let (reply, replies) = channel();
        let mut workers = Workers { taps: Vec::new(), tasks: Vec::new(), replies };
        for index in 0..jobs {
            let (tap, reply, (sender, tasks)) = (ConsoleTap::default(), reply.clone(), channel());
            workers.taps.push(tap.clone());
            workers.tasks.push(sender);
            scope.spawn(move || {
                let (watched, handles) = (tap.clone(), RunHandles::with_new_cache());
                let watchdog =
                    Watchdog::for_worker(timeout, move |hang| watched.abort(hang.to_string()));
                let mut executor = Executor::untimed(subject, watchdog).with_handles(&handles);
                for task in tasks {
                    let work = || catch_internal(|| perform(&mut executor, &tap, task));
                    let _ = reply.send((index, catch_unwind(AssertUnwindSafe(work))));
                }
            });
        }
        workers
    }

    pub(super) fn send(&self, worker: usize, task: Task) {
        // Resetting the tap discards a cancellation that came too late for the previous task.
        drop(self.taps[worker].take());
        self.tasks[worker].send(task).expect("a worker outlives its channel");
    }

    pub(super) fn receive(&self, timeout: Duration) -> Option<(usize, Result<Reply, CliError>)> {
        let (worker, caught) = self.replies.recv_timeout(timeout).ok()?;
        let result = caught.unwrap_or_else(|panic| resume_unwind(panic));
        Some((worker, result.unwrap_or_else(|error| error.raise())))
    }
}

impl Drop for Workers {
    fn drop(&mut self) {
        for tap in &self.taps {
            tap.state().is_cancelled = true;
            tap.abort(String::new());
        }
    }
}

fn perform(executor: &mut Executor<'_>, tap: &ConsoleTap, task: Task) -> Result<Reply, CliError> {
    let (Task { plan, origin, keep, is_rerun }, mut paths) = (task, OutputPaths::default());
    // An earlier, cancelled run may have left its files.
    keep.iter().for_each(|directory| _ = std::fs::remove_dir_all(directory));
    paths.keep = keep;
    executor.save_next_run(paths);
    if is_rerun {
        let _bypass = executor.handles().bypass_cache();
        let (repro, tapped) = executor.with_tap(tap, |it| it.record_repro(plan, origin));
        let rerun = repro.map_or(Rerun::Failed, |repro| Rerun::Recorded(Box::new(repro)));
        return Ok(if tapped.is_cancelled { Reply::Cancelled } else { Reply::Reran(rerun) });
    }
    let (result, mut tapped) =
        executor.with_tap(tap, |it| it.run_without_history(plan.clone(), None));
    let mut run = match tapped.hang {
        _ if tapped.is_cancelled => return Ok(Reply::Cancelled),
        Some(diagnosis) => FinishedRun::from_ending(plan, Ending::Undecided(diagnosis)),
        None => result?,
    };
    if run.report.outcome.ending == Ending::Passed && tapped.exit_code.is_none() {
        let ending = Ending::Undecided("a fault kept the test from ending".to_string());
        run = FinishedRun::from_ending(run.plan, ending);
    }
    tapped.refused_ports.retain(|port| !tapped.listening_ports.contains(port));
    let trial = Trial {
        exit_code: tapped.exit_code.filter(|code| *code != 0).unwrap_or(Exit::of_run(&run).code()),
        plan: run.plan,
        origin,
        outcome: run.report.outcome,
        output: tapped.output,
        status: tapped.exit_code,
        closed_ports: tapped.refused_ports,
        wants_docker: tapped.wants_docker,
    };
    if !tapped.has_started && trial.has_verdict() {
        return Err(CliError::Usage(format!("the tests cannot start: {}", trial.message())));
    }
    Ok(Reply::Ran(Box::new(trial)))
}
