//! Rolling updates. A backend deregisters and starts terminating at the same time, finishes its
//! open requests, and is then replaced by a new process.
//!
//! Invariant: a backend accepts requests only in the `Serving` and `Leaving` stages.

use super::REGISTRY;
use super::backend::Backend;
use super::message::{AttemptOutcome, Message, RegistryMessage, Timer};
use squall::prelude::*;

type Cx<'a, 'b> = &'a mut Context<'b, Backend>;

/// A backend's stage in a rolling update.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// The backend is serving normally.
    Serving,
    /// The backend has deregistered but still serves during the `pre_stop` delay.
    Leaving,
    /// The backend refuses new requests and finishes its open requests.
    Stopping,
    /// The replacement process is starting.
    Starting,
}

impl Backend {
    /// Starts heartbeats and, on the first boot, schedules the update. A backend that restarts
    /// after a crash is not replaced.
    pub(super) fn start_lifecycle(&mut self, cx: Cx<'_, '_>) {
        if let Some(discovery) = self.discovery {
            cx.set_timer(Timer::Heartbeat, discovery.heartbeat);
        }
        if self.restarts > 0 {
            self.report_status(cx, true);
        } else if let Some(update) = self.update {
            cx.set_timer(Timer::Stage, update.at + update.gap * self.index);
        }
    }

    /// Reports to all registries whether this backend is serving.
    fn report_status(&mut self, cx: Cx<'_, '_>, serves: bool) {
        if self.discovery.is_some() {
            self.status_sequence += 1;
            for registry in cx.members(REGISTRY).to_vec() {
                cx.send(
                    registry,
                    Message::Registry(RegistryMessage::Serves {
                        number: self.status_sequence,
                        serves,
                    }),
                );
            }
        }
    }

    pub(super) fn send_heartbeat(&mut self, cx: Cx<'_, '_>) {
        let Some(discovery) = self.discovery else { return };
        cx.set_timer(Timer::Heartbeat, discovery.heartbeat);
        if self.is_serving() {
            self.report_status(cx, true);
        }
    }

    /// Returns true if the backend is serving and is not being replaced.
    pub(super) fn is_serving(&self) -> bool {
        self.stage == Stage::Serving
    }

    /// Returns true if the backend is stopping or starting and therefore refuses connections.
    pub(super) fn refuses_connections(&self) -> bool {
        matches!(self.stage, Stage::Stopping | Stage::Starting)
    }

    /// Advances to the next stage when the stage timer fires.
    pub(super) fn advance_stage(&mut self, cx: Cx<'_, '_>) {
        let Some(update) = self.update else { return };
        let grace = update.termination_grace_period;
        match self.stage {
            Stage::Serving => {
                self.stage = Stage::Leaving;
                self.report_status(cx, false);
                cx.set_timer(Timer::Stage, update.pre_stop.min(grace));
            }
            Stage::Leaving => {
                self.stage = Stage::Stopping;
                cx.mark("backend-stops");
                cx.set_timer(Timer::Stage, grace.saturating_sub(update.pre_stop));
                self.stop_if_idle(cx);
            }
            Stage::Stopping => self.replace_process(cx),
            Stage::Starting => {
                self.stage = Stage::Serving;
                cx.mark("backend-ready");
                self.report_status(cx, true);
            }
        }
    }

    /// Replaces a stopping backend as soon as it has finished all requests.
    pub(super) fn stop_if_idle(&mut self, cx: Cx<'_, '_>) {
        if self.stage == Stage::Stopping && self.is_idle() {
            self.replace_process(cx);
        }
    }

    /// Kills the process, aborting its unfinished requests, and starts the replacement.
    fn replace_process(&mut self, cx: Cx<'_, '_>) {
        let Some(update) = self.update else { return };
        for (caller, ticket, attempt) in self.restart_process(cx) {
            cx.send(caller, Message::Ended(ticket, attempt, AttemptOutcome::Unknown));
        }
        self.stage = Stage::Starting;
        if !update.readiness_probe {
            self.report_status(cx, true);
        }
        cx.set_timer(Timer::Stage, update.startup);
    }
}
