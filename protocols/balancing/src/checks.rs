//! A balancer's background tasks: active health checks and outlier ejection.

use super::balancer::Balancer;
use super::message::{Message, Timer};
use super::outliers;
use squall::prelude::*;

impl Balancer {
    /// Starts the outlier timer and the health check timers, which are staggered across one
    /// interval.
    pub(super) fn start_checks(&mut self, cx: &mut Context<'_, Balancer>) {
        let count = self.all.len() as u64;
        if let Some(checks) = self.config.checks {
            for backend in 0..count {
                cx.set_timer(Timer::Check(backend as u32), checks.inter * (backend + 1) / count);
            }
        }
        if let Some(outliers) = self.config.outliers {
            cx.set_timer(Timer::Outliers, outliers.interval);
        }
    }

    /// Sends a health probe to a backend and schedules the next probe.
    pub(super) fn check(&mut self, cx: &mut Context<'_, Balancer>, backend: u32) {
        let Some(checks) = self.config.checks else { return };
        self.probes += 1;
        let one = &mut self.all[backend as usize];
        one.check.awaited = Some(self.probes);
        cx.send(one.node, Message::Probe(self.probes));
        cx.set_timer(Timer::CheckOver(backend), checks.timeout);
        cx.set_timer(Timer::Check(backend), one.check_interval(&checks));
    }

    /// Records a successful health check for the backend that responded to this probe.
    pub(super) fn alive(&mut self, cx: &mut Context<'_, Balancer>, number: u64) {
        let asked = self.all.iter().position(|one| one.check.awaited == Some(number));
        if let Some(backend) = asked {
            cx.cancel_timer(Timer::CheckOver(backend as u32));
            self.checked(cx, backend, true);
        }
    }

    /// Records a failed health check if the probe is still outstanding.
    pub(super) fn check_over(&mut self, cx: &mut Context<'_, Balancer>, backend: usize) {
        if self.all[backend].check.awaited.is_some() {
            self.checked(cx, backend, false);
        }
    }

    fn checked(&mut self, cx: &mut Context<'_, Balancer>, backend: usize, well: bool) {
        let Some(checks) = self.config.checks else { return };
        let changed = self.all[backend].checked(&checks, self.config.bug, cx.now(), well);
        if let Some(up) = changed {
            cx.count("state-changes", 1);
            cx.mark(if up { "backend-up" } else { "backend-down" });
            if up {
                self.give_next(cx, backend);
            } else {
                self.redistribute(cx, backend);
            }
        }
    }

    /// Ejects a backend that has reached `consecutive_5xx` failures in a row.
    pub(super) fn eject_at_once(&mut self, cx: &mut Context<'_, Balancer>, backend: usize) {
        let Some(settings) = self.config.outliers else { return };
        let most = settings.consecutive_5xx;
        if most == 0 || self.all[backend].errors_in_a_row < most {
            return;
        }
        if outliers::eject(&mut self.all, backend, &self.config, &settings, cx.now()) {
            cx.count("ejections", 1);
            self.redistribute(cx, backend);
        }
    }

    pub(super) fn look_for_outliers(&mut self, cx: &mut Context<'_, Balancer>) {
        let Some(settings) = self.config.outliers else { return };
        let ejected = outliers::sweep(&mut self.all, &self.config, &settings, cx.now());
        cx.count("ejections", ejected.len() as u64);
        for backend in ejected {
            self.redistribute(cx, backend);
        }
        for backend in 0..self.all.len() {
            self.give_next(cx, backend);
        }
        cx.set_timer(Timer::Outliers, settings.interval);
    }
}
