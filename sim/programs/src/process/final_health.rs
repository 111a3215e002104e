//! Repeats a program's readiness probe at the end of a run, to detect a service that a fault has
//! left permanently unhealthy. Container health checks run just before the run ends, and other
//! probes run in the epilogue.

use super::deadline::Now;
use super::readiness::Readiness;
use crate::config::{Program, Ready};
use crate::host::{ClusterProgress, Run};
use squall::prelude::{NodeId, Span};
use squall_tracer::ipc::{Input, Response};

pub(super) enum FinalHealth {
    /// The check has not begun. The value is its timeout.
    Pending(Span),
    /// Like `Pending`, but the check begins at once.
    Due(Span),
    Probing(Box<Readiness>),
    /// The check has passed, or the program is not ready or has no probe.
    Idle,
}

impl FinalHealth {
    /// Returns the state of a program that has become ready.
    pub(super) fn new(program: &Program, timeout: Span) -> FinalHealth {
        let has_probe = program.ready.as_ref().is_some_and(|ready| ready.command.is_some());
        if has_probe && program.has_image() && program.healthcheck != Some(false) {
            FinalHealth::Pending(timeout)
        } else {
            FinalHealth::Idle
        }
    }

    /// Schedules the readiness probe, except for container health checks, which ran earlier.
    pub(super) fn request_in_epilogue(&mut self, program: &Program, timeout: Span) {
        let is_due = |it: &Ready| it.http.is_some() || it.command.is_some() && !program.has_image();
        if program.ready.as_ref().is_some_and(is_due) && program.healthcheck != Some(false) {
            *self = FinalHealth::Due(timeout);
        }
    }

    pub(super) fn is_undecided(&self) -> bool {
        !matches!(self, FinalHealth::Idle)
    }

    /// Starts a probe if one is due.
    pub(super) fn probe(
        &mut self,
        run: &Run,
        node: NodeId,
        program: &Program,
        now: Now,
        out: &mut Vec<Input>,
    ) {
        if let (FinalHealth::Pending(timeout) | FinalHealth::Due(timeout), Some(ready)) =
            (&*self, &program.ready)
            && self.next_wake(&run.cluster(), now) == Some(now.monotonic)
        {
            let check = Readiness::for_listening(node, ready.clone(), now, *timeout);
            *self = FinalHealth::Probing(Box::new(check));
        }
        if let FinalHealth::Probing(check) = self {
            check.probe(run, program, now, out);
        }
    }

    /// Returns the problem, as a verb phrase, if no probe has succeeded in time.
    pub(super) fn observe(
        &mut self,
        run: &Run,
        node: NodeId,
        now: Now,
        response: &Response,
        out: &mut Vec<Input>,
    ) -> Option<String> {
        let FinalHealth::Probing(check) = self else { return None };
        let has_passed = check.observe(now, response, out);
        if !has_passed && !check.deadline.poll_expired(now) {
            return None;
        }
        let mut problem = (!has_passed).then(|| {
            format!("was unhealthy at the end of the run, and {}", check.describe_timeout())
        });
        *self = FinalHealth::Idle;
        // If a node is missing, warn instead of failing. The health check may depend on a node that
        // the scenario has taken down permanently.
        let mut cluster = run.cluster();
        if let Some(problem) = problem.take_if(|_| cluster.is_incomplete()) {
            let sentence = format!("while a node was missing, {} {problem}", run.roster.name(node));
            cluster.doubts.push(("unhealthy", sentence));
        }
        problem
    }

    pub(super) fn next_wake(&self, cluster: &ClusterProgress, now: Now) -> Option<u64> {
        match self {
            FinalHealth::Pending(_) => {
                cluster.time_until_final_health_check().map(|span| now.after(span))
            }
            FinalHealth::Due(_) => Some(now.monotonic),
            FinalHealth::Probing(check) => Some(check.next_wake()),
            FinalHealth::Idle => None,
        }
    }
}
