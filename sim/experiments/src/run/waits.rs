//! Waits for a service to recover, and repeats requests meanwhile.

use super::caller::{PAUSE, SESSION};
use super::script::{Script, ScriptCaller};
use crate::data::{Call, Class, Delay, Hang, Reply};
use squall_engine::units::Span;

pub(crate) const LONG_WAIT: Span = Span::secs(2 * 60 * 60);
/// How long after the early read a result is watched.
pub(crate) const WATCH_LIMIT: Span = Span::secs(5 * 60);
/// The seconds after which a wait is interrupted to look for a recovery.
const CHECKPOINTS: [u64; 10] = [15, 30, 60, 120, 300, 600, 1_200, 2_400, 3_900, 7_200];
/// Bounds a wait, so that programs which are never idle do not use up the search's time.
pub(crate) const STEPS_MAX: u64 = 600_000;
/// How often a request is repeated after a 5xx. Each try can discard one dead connection of a pool.
const ERROR_RETRIES: u32 = 12;
/// The pause between two tries of a write that hangs.
const PROBE_PAUSE: Span = Span::secs(1);
/// The shortest timeout of an experiment's clients.
pub(crate) const TIMEOUT_MIN: Span = Span::secs(5);

/// Sends a write until it gets any response, for at most `limit`.
pub(crate) fn probe_hang(caller: &mut ScriptCaller<'_>, write: &Call, limit: Span) -> Option<Hang> {
    let deadline = caller.system.now() + limit;
    let has_status = !write.declaration(caller.config).line().is_empty();
    caller.retries = 0;
    while caller.system.can_continue() {
        let sent = caller.system.now();
        let reply = caller.send(write);
        // Without a status, only its time tells an error from a timeout.
        let is_error = !has_status && caller.system.now().since(sent) < TIMEOUT_MIN;
        if reply.status != 0 || reply.class != Class::Unknown || is_error {
            break;
        } else if sent >= deadline {
            return Some(Hang { client: write.client, request: reply.request, waited: limit });
        }
        caller.wait(PROBE_PAUSE);
    }
    None
}

impl ScriptCaller<'_> {
    /// Waits without requests. Returns false if `steps` is used up first.
    pub(crate) fn idle(&mut self, span: Span, steps: &mut u64) -> bool {
        let until = self.system.now() + span;
        while *steps > 0 && self.system.step(until) {
            *steps -= 1;
        }
        *steps > 0
    }
}

impl Script<'_, '_> {
    /// Repeats `attempt` while it gets a server error, and once if it gets no response.
    pub(crate) fn insist(&mut self, attempt: &mut dyn FnMut(&mut Self) -> Reply) -> Reply {
        self.caller.retries = 0;
        let mut reply = attempt(self);
        for retry in 0..ERROR_RETRIES {
            if !(reply.status >= 500
                || reply.error_in_body.is_some()
                || reply.is_unanswered() && retry == 0)
            {
                break;
            }
            self.caller.wait(PAUSE);
            reply = attempt(self);
        }
        reply
    }

    /// Calls `has_recovered` with the time of each checkpoint up to `limit`, until it returns true.
    pub(crate) fn wait_for_recovery(
        &mut self,
        limit: Span,
        has_recovered: &mut dyn FnMut(&mut Self, Span) -> bool,
    ) -> Delay {
        let (mut elapsed, mut steps) = (Span::ZERO, STEPS_MAX);
        for checkpoint in CHECKPOINTS.map(Span::secs).into_iter().filter(|time| *time <= limit) {
            if !self.caller.idle(checkpoint - elapsed, &mut steps) {
                return Delay::Cut(elapsed);
            }
            elapsed = checkpoint;
            self.caller.system.log_out(SESSION);
            if has_recovered(self, elapsed) {
                return Delay::Recovered(elapsed);
            }
        }
        Delay::Lasting
    }
}
