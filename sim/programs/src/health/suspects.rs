//! Remembers the exits of processes that were, or may have been, a program's server, until another
//! process takes their place. Those that remain when the program is killed or the run ends are
//! reported.

use super::cadence::Cadence;
use super::{Moment, Timeline};
use crate::process::{describe_exit, is_wrapper};
use squall::engine::scenario::Roster;
use squall::engine::sim::ProtocolWarning;
use squall::prelude::*;
use squall::sorted::{VecMap, VecSet};
use squall_tracer::ipc::{ExitStatus, JobId, ProcessEvent, ProcessExit};

/// A process that fails sooner may be a probe in a script's retry loop.
const MAX_PROBE_TIME: Span = Span::secs(1);
const MAX_SUSPECTS: usize = 1000;
/// A script that runs one executable this often in a row has a loop, whatever the arguments are.
const LOOP_RUNS: u32 = 5;

const IDENTIFY_HINT: &str = "start the server with `exec` or set `ready.port`, and check a \
                             worker's results in a final check";

struct Suspect {
    node: NodeId,
    job: JobId,
    moment: Moment,
    process: ProcessExit,
    /// Whether the process was certainly the server.
    is_server: bool,
    /// Whether the process's command has been started again, now or after an earlier exit.
    is_restarted: bool,
    /// The number of short steps in a row, up to this one, that ran the same executable.
    runs: u32,
}

#[derive(Default)]
pub(crate) struct Suspects {
    exits: Vec<Suspect>,
    /// The programs that have a process other than wrappers.
    working: VecSet<JobId>,
    /// The exits of each executable in a program, and whether it has started since the last one.
    ended: VecMap<(JobId, String), (Cadence, bool)>,
}

fn has_worker(process: &ProcessExit) -> bool {
    !process.remaining.iter().all(|name| is_wrapper(name))
}

impl Suspect {
    /// Returns true if a script has waited for the process, which succeeded and had no port.
    fn is_step(&self) -> bool {
        let ProcessExit { is_background, is_main, ref ports, .. } = self.process;
        !(self.is_server || self.has_failed() || is_background || is_main) && ports.is_empty()
    }

    /// Returns true if the process and then `next` were steps of the same script.
    fn precedes(&self, next: &Suspect) -> bool {
        self.is_step()
            && next.is_step()
            && (self.job, &self.process.ancestors) == (next.job, &next.process.ancestors)
            && self.moment.at + Span::nanos(next.process.lifetime) <= next.moment.at
    }

    fn has_failed(&self) -> bool {
        self.process.status != ExitStatus::Code(0)
    }
}

impl Suspects {
    pub(crate) fn add(&mut self, node: NodeId, job: JobId, process: &ProcessExit, is_server: bool) {
        let (moment, process) = (Moment::now(), process.clone());
        let ended = self.ended.entry((job, process.name.clone()));
        let (exits, is_running) = ended.or_insert((Cadence::new(moment.at), false));
        exits.record(moment.at);
        *is_running = false;
        let mut is_restarted = false;
        for earlier in self.runs_of(job, process.command).filter(|_| !is_server) {
            // A process that takes no time has no `Started` event.
            earlier.is_restarted |= earlier.moment.at + Span::nanos(process.lifetime) < moment.at;
            is_restarted |= earlier.is_restarted;
        }
        let mut suspect = Suspect { node, job, moment, process, is_server, is_restarted, runs: 1 };
        let is_earlier_run =
            |it: &Suspect| it.process.name == suspect.process.name && it.precedes(&suspect);
        if !is_restarted && let Some(index) = self.exits.iter().position(is_earlier_run) {
            let Suspect { process: earlier, runs, .. } = self.exits.remove(index);
            let limit = MAX_PROBE_TIME.as_nanos().max(2 * earlier.lifetime);
            if suspect.process.lifetime < limit || runs >= LOOP_RUNS && has_worker(&earlier) {
                suspect.runs += runs;
            }
        }
        if is_server || self.exits.len() < MAX_SUSPECTS && (suspect.has_failed() || !is_restarted) {
            self.exits.push(suspect);
        }
    }

    fn runs_of(&mut self, job: JobId, command: u64) -> impl Iterator<Item = &mut Suspect> {
        self.exits.iter_mut().filter(move |it| it.job == job && it.process.command == command)
    }

    pub(crate) fn observe(&mut self, job: JobId, event: &ProcessEvent) {
        match event {
            ProcessEvent::Started(process) => {
                self.runs_of(job, process.command).for_each(|it| it.is_restarted = true);
                if let Some((_, is_running)) = self.ended.get_mut(&(job, process.name.clone())) {
                    *is_running = true;
                }
                if !is_wrapper(&process.name) {
                    self.working.insert(job);
                    if process.is_main {
                        // The script has started its server with `exec`.
                        self.exits.retain(|it| it.job != job || !it.is_step());
                    }
                }
            }
            // A process that exits with 0 before the port is bound has only launched the server.
            ProcessEvent::Bound(_) => {
                self.exits.retain(|it| it.job != job || it.is_server || it.has_failed());
            }
            ProcessEvent::Exited(process) => {
                if process.status == ExitStatus::Code(0) {
                    self.record_success(job, process.command);
                }
                if has_worker(process) {
                    self.working.insert(job);
                } else {
                    self.working.remove(&job);
                }
            }
            _ => {}
        }
    }

    /// Forgets the failures of a command that has been retried until it succeeded.
    fn record_success(&mut self, job: JobId, command: u64) {
        self.exits.retain(|it| {
            let is_retried = it.job == job && it.process.command == command && it.is_restarted;
            !is_retried || it.is_server || !it.has_failed()
        });
    }

    /// Records that a lost server has been replaced.
    pub(crate) fn discard_server(&mut self, job: JobId) {
        self.exits.retain(|it| it.job != job || !it.is_server);
    }

    /// Forgets the exits in a program whose own end is reported.
    pub(crate) fn discard(&mut self, job: JobId) {
        self.exits.retain(|it| it.job != job);
    }

    /// Records that a fault has stopped the program of `node`. A process that cannot start will
    /// fail again after the restart.
    pub(crate) fn record_stop(&mut self, node: NodeId) {
        self.ended.retain(|key, _| !self.exits.iter().any(|it| it.node == node && it.job == key.0));
        self.exits.retain(|it| {
            it.node != node || it.is_server || it.process.lifetime >= MAX_PROBE_TIME.as_nanos()
        });
    }

    /// Describes a server of `node` that had not been replaced, as a verb phrase.
    pub(super) fn describe_server(&self, node: NodeId) -> Option<(Moment, String)> {
        let Suspect { moment, process, .. } =
            self.exits.iter().find(|it| it.node == node && it.is_server)?;
        let (name, status) = (&process.name, describe_exit(&process.status));
        let text = format!(
            "lost its server: the process `{name}` {status}, and a fault or the end of the run \
             came before any replacement; a run without later faults decides whether one comes"
        );
        Some((*moment, text))
    }

    /// Describes a process of `node` that may have been its server, as a verb phrase.
    pub(super) fn describe(&self, node: NodeId, timeline: &Timeline) -> Option<(Moment, String)> {
        let suspect = self.exits.iter().filter(|it| it.node == node).find(|it| {
            if it.is_restarted {
                it.has_failed() && !timeline.is_disturbed(it.moment.at, it.moment.at)
            } else if it.runs >= LOOP_RUNS {
                false
            } else {
                // A script goes on to its server only after a step in the foreground.
                has_worker(&it.process)
                    || it.process.is_background
                    || !self.working.contains(&it.job)
            }
        })?;
        let (name, status) = (&suspect.process.name, describe_exit(&suspect.process.status));
        let sequel = if suspect.is_restarted { "without a fault" } else { "and was not replaced" };
        let text = format!(
            "ran `{name}`, which {status} {sequel}, and the scenario does not say whether that was \
             its server; {IDENTIFY_HINT}"
        );
        Some((suspect.moment, text))
    }

    /// Returns a note about a command that a script ran in a loop, and then no longer.
    pub(super) fn loop_note(
        &self,
        roster: &Roster,
        timeline: &Timeline,
    ) -> Option<ProtocolWarning> {
        let Suspect { node, process, moment, .. } = self.exits.iter().find(|it| {
            let cadence = self.ended.get(&(it.job, it.process.name.clone()));
            (it.is_restarted || it.runs >= LOOP_RUNS)
                && cadence.is_some_and(|(exits, is_running)| {
                    !is_running && exits.has_stopped(timeline.end, MAX_PROBE_TIME)
                })
        })?;
        let (node, name) = (roster.name(*node), &process.name);
        let sentence =
            format!("whether {node} was meant to stop rerunning `{name}`; {IDENTIFY_HINT}");
        Some(moment.warning("stopped-loop", sentence, 1))
    }
}
