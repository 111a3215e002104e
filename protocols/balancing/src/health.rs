//! A balancer's background tasks: active health checks and outlier ejection.

use super::balancer::Balancer;
use super::message::{Message, Timer};
use super::outliers;
use squall::prelude::*;

impl Balancer {
    /// Starts the outlier timer and the health check timers, which are staggered across one
    /// interval.
    pub(super) fn start_health_checks(&mut self, cx: &mut Context<'_, Balancer>) {
        let count = self.upstreams.len() as u64;
        if let Some(checks) = self.config.checks {
            for backend in 0..count {
                cx.set_timer(Timer::Check(backend as u32), checks.inter * (backend + 1) / count);
            }
        }
        if let Some(outliers) = self.config.outliers {
            cx.set_timer(Timer::Outliers, outliers.interval);
        }
    }

    /// Sends a health probe to a backend.
    pub(super) fn send_probe(&mut self, cx: &mut Context<'_, Balancer>, backend: u32) {
        let Some(checks) = self.config.checks else { return };
        self.probes += 1;
        let upstream = &mut self.upstreams[backend as usize];
        upstream.check.pending_probe = Some(self.probes);
        cx.send(upstream.node, Message::Probe(self.probes));
        cx.set_timer(Timer::CheckOver(backend), checks.timeout);
    }

    /// Records a successful health check for the backend that responded to this probe.
    pub(super) fn on_probe_response(&mut self, cx: &mut Context<'_, Balancer>, number: u64) {
        let probed =
            self.upstreams.iter().position(|upstream| upstream.check.pending_probe == Some(number));
        if let Some(backend) = probed {
            cx.cancel_timer(Timer::CheckOver(backend as u32));
            self.record_probe_result(cx, backend, true);
        }
    }

    /// Records a failed health check if the probe is still outstanding.
    pub(super) fn on_probe_timeout(&mut self, cx: &mut Context<'_, Balancer>, backend: usize) {
        if self.upstreams[backend].check.pending_probe.is_some() {
            self.record_probe_result(cx, backend, false);
        }
    }

    fn record_probe_result(
        &mut self,
        cx: &mut Context<'_, Balancer>,
        backend: usize,
        succeeded: bool,
    ) {
        let Some(checks) = self.config.checks else { return };
        let changed = self.upstreams[backend].record_health_check(
            &checks,
            self.config.bug,
            cx.now(),
            succeeded,
        );
        // As in HAProxy, the interval begins when a check ends, so checks never overlap.
        cx.set_timer(Timer::Check(backend as u32), self.upstreams[backend].check_interval(&checks));
        if let Some(up) = changed {
            cx.count("state-changes", 1);
            cx.mark(if up { "backend-up" } else { "backend-down" });
            if up {
                self.dispatch_queued(cx, backend);
            } else {
                self.redistribute(cx, backend);
            }
        }
    }

    /// Ejects a backend that has reached `consecutive_5xx` failures in a row.
    pub(super) fn eject_on_consecutive_errors(
        &mut self,
        cx: &mut Context<'_, Balancer>,
        backend: usize,
    ) {
        let Some(settings) = self.config.outliers else { return };
        let limit = settings.consecutive_5xx;
        if limit == 0 || self.upstreams[backend].consecutive_errors < limit {
            return;
        }
        if outliers::eject(&mut self.upstreams, backend, &self.config, &settings, cx.now()) {
            cx.count("ejections", 1);
            self.redistribute(cx, backend);
        }
    }

    pub(super) fn run_outlier_detection(&mut self, cx: &mut Context<'_, Balancer>) {
        let Some(settings) = self.config.outliers else { return };
        let ejected =
            outliers::update_ejections(&mut self.upstreams, &self.config, &settings, cx.now());
        cx.count("ejections", ejected.len() as u64);
        for backend in ejected {
            self.redistribute(cx, backend);
        }
        for backend in 0..self.upstreams.len() {
            self.dispatch_queued(cx, backend);
        }
        cx.set_timer(Timer::Outliers, settings.interval);
    }
}
