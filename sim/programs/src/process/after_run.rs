//! Keeps supervising a program in the epilogue, so that the property `runs` also covers the probes.

use super::deadline::Now;
use super::job::describe_exit;
use super::log::Log;
use super::supervisor::{Event, Supervisor};
use super::{Process, State};
use crate::assertions::LateFailure;
use crate::config::{Program, kind_of};
use crate::health::UnexpectedExit;
use crate::host::Run;
use crate::preview;
use squall::prelude::{NodeId, PropertyFailure, Span};
use squall_tracer::ipc::{ExitStatus, Input, JobId, Response, Stream};
use std::collections::BTreeMap;

/// From this status on, a shell or a JVM reports a signal, which may be a request to stop.
const FIRST_SIGNAL_STATUS: u8 = 128;
const WHEN: &str =
    "while squall probed the ports after the run, by opening and closing connections";

/// A program that was running and ready when the run ended.
pub(crate) struct Survivor {
    node: NodeId,
    supervisor: Supervisor,
    log: Log,
    /// Describes the first crash of the program, even if it was restarted.
    pub(crate) crash: Option<String>,
}

impl Process {
    /// Hands the supervisor over to the epilogue if the program is running and ready.
    pub(crate) fn hand_over(&mut self) {
        if matches!(self.state, State::Running)
            && self.is_running()
            && self.is_ready()
            && !self.supervisor.is_starting(&self.run)
        {
            let empty = Supervisor::new(self.id, Program::default());
            let supervisor = std::mem::replace(&mut self.supervisor, empty);
            let survivor = Survivor { node: self.id, supervisor, log: Log::default(), crash: None };
            self.run.survivors.borrow_mut().insert(self.id, survivor);
        }
    }
}

impl Survivor {
    pub(crate) fn job(&self) -> Option<JobId> {
        self.supervisor.is_running().then_some(self.supervisor.job.id)
    }

    pub(crate) fn config(&self) -> &Program {
        &self.supervisor.config
    }

    /// Returns how long the program may take to recover after its server has exited.
    pub(crate) fn recovery_timeout(&self) -> Span {
        self.supervisor.recovery_timeout()
    }

    /// Requires the `ready.http` or `ready.command` probe to pass once more, within `timeout`.
    pub(crate) fn repeat_probe(&mut self, timeout: Span) {
        self.supervisor.final_health.request_in_epilogue(&self.supervisor.config, timeout);
    }

    /// Returns true while a probe, a restart or the replacement of a process is outstanding.
    pub(crate) fn is_undecided(&self, run: &Run) -> bool {
        self.supervisor.is_starting(run)
    }

    pub(crate) fn take_inputs(&mut self, run: &Run, monotonic: u64) -> Vec<Input> {
        self.supervisor.take_inputs(run, Now { monotonic, fault_time: self.supervisor.fault_time })
    }

    /// Processes a tracer response. Returns the monotonic time at which the supervisor next needs
    /// to run, or an error if the program has violated the property `runs`.
    pub(crate) fn observe(
        &mut self,
        run: &Run,
        monotonic: u64,
        response: &mut Response,
    ) -> Result<Option<u64>, LateFailure> {
        let now = Now { monotonic, fault_time: self.supervisor.fault_time };
        response.output.retain(|it| matches!(it.stream, Stream::Stdout | Stream::Stderr));
        let lines = self.supervisor.assemble_lines(response);
        for line in &lines {
            self.log.push(&preview::without_escapes(&line.text), monotonic, &BTreeMap::new());
        }
        self.log.begin_event();
        self.supervisor.observe(run, now, response, &lines);
        let (node, kind) = (self.node, kind_of(self.node, &run.roster));
        for event in std::mem::take(&mut self.supervisor.events) {
            if let Event::Exited { exit, .. } | Event::AllowedExit { exit, .. } = &event
                && (exit.is_crash()
                    || matches!(exit.status, ExitStatus::Code(1..FIRST_SIGNAL_STATUS)))
            {
                let (name, output) = (run.roster.name(node), self.log.describe_output(monotonic));
                self.crash.get_or_insert(format!("{name} {}; {output}", exit.text));
            }
            let (reason, problem, cause) = match event {
                Event::Failed(failure) => (failure.reason, failure.problem, kind.to_string()),
                Event::Exited { exit, .. } => {
                    let output = self.log.describe_output(monotonic);
                    let problem = format!("{} {WHEN}; {output}", exit.text);
                    (exit.reason, problem, format!("{kind} {}", describe_exit(&exit.status)))
                }
                Event::ProcessExited { exit, .. } | Event::AllowedExit { exit, .. }
                    if exit.is_failure =>
                {
                    let text = format!("{} {WHEN}", exit.text);
                    run.health().exits.record(UnexpectedExit {
                        node,
                        text,
                        quote: None,
                        is_excusable: false,
                        is_failure: true,
                    });
                    continue;
                }
                _ => continue,
            };
            let program = self.config().command.first().map_or("", String::as_str);
            let message = format!("{program} on {} {problem}", run.roster.name(node));
            return Err(LateFailure {
                property: "runs",
                cause,
                failure: PropertyFailure::new(reason, message),
            });
        }
        Ok(self.supervisor.next_wake(run, now))
    }
}
