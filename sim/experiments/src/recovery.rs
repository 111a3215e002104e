//! Waits two more hours before something counts as broken for good, since job queues and locks
//! often recover after minutes or an hour.

use crate::caller::{PAUSE, SESSION};
use crate::differences::{Difference, compare};
use crate::hangs::HANG;
use crate::judge::{Judge, Nearest};
use crate::recorded_failure::RecordedFailure;
use crate::references::Variation;
use crate::script::{Script, ScriptCaller};
use crate::trial::TOO_MANY_REQUESTS;
use crate::{Experiment, Reason, Reply, Verdict};
use serde::{Deserialize, Serialize};
use squall_engine::scenario::Waiver;
use squall_engine::subject::PlanError;
use squall_engine::units::Span;

pub(crate) const STILL_FAILS: Reason = Reason::Violation("still-fails");
pub(crate) const LONG_WAIT: Span = Span::secs(2 * 60 * 60);
/// Most recoveries take less than this, which is far cheaper to wait for.
const SHORT_WAIT: Span = Span::secs(5 * 60);
/// The seconds after which a wait is interrupted to look for a recovery.
const CHECKPOINTS: [u64; 10] = [15, 30, 60, 120, 300, 600, 1_200, 2_400, 3_900, 7_200];
/// Bounds a wait, so that programs which are never idle do not use up the search's time.
pub(crate) const STEPS_MAX: u64 = 600_000;
/// How often a request is repeated after a 5xx. Each try can discard one dead connection of a pool.
const ERROR_RETRIES: u32 = 12;

/// What a run waits for after its experiment. Only controls have this.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Extension {
    /// The reads are repeated for this long.
    Reads(Span),
    /// The [`Later`] request with this index is repeated until it succeeds.
    Request(usize),
}

/// A valid request that follows the experiment.
#[derive(Clone, Debug)]
pub(crate) struct Later {
    pub(crate) operation: String,
    pub(crate) reply: Reply,
}

impl Later {
    pub(crate) fn has_failed(&self) -> bool {
        !self.reply.is_success() && self.reply.status != TOO_MANY_REQUESTS && self.reply.was_sent()
    }

    pub(crate) fn describe_failure(&self) -> String {
        format!("later `{}` gets {}", self.reply.request, self.reply.describe_status())
    }
}

/// The result of waiting for a recovery.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) enum Delay {
    Recovered(Span),
    Lasting,
    /// The wait has ended after this time, because it reached [`STEPS_MAX`].
    Cut(Span),
    /// A program has failed during the wait.
    #[default]
    Unknown,
}

impl Delay {
    pub(crate) fn to_reason(self, violation: Reason) -> Reason {
        match self {
            Delay::Recovered(_) => Reason::Warning(Waiver::SlowRecovery),
            Delay::Lasting | Delay::Cut(_) | Delay::Unknown => violation,
        }
    }

    pub(crate) fn describe(self) -> String {
        match self {
            Delay::Recovered(span) => format!("That ends within another {span}."),
            Delay::Lasting => format!("That is still so {LONG_WAIT} later."),
            Delay::Cut(span) => {
                format!("That is still so {span} later; the programs are too busy to wait longer.")
            }
            Delay::Unknown => "A longer wait for a recovery has failed.".to_string(),
        }
    }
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
            if !(reply.status >= 500 || reply.is_unanswered() && retry == 0) {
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

/// Repeats the experiment with further reads, until its first difference from `nearest` ends.
pub(crate) fn wait_for_reads(judge: &Judge<'_>, nearest: &Nearest) -> Result<Delay, PlanError> {
    for limit in [SHORT_WAIT, LONG_WAIT] {
        let extension = Some(Extension::Reads(limit));
        let extended = Experiment { extension, ..judge.experiment.clone() };
        let Some(trial) = judge.run_control(&extended)? else { return Ok(Delay::Unknown) };
        for (time, state) in &trial.later_states {
            let differences = compare(&judge.masks, state, &nearest.reference.state);
            let is_read = |key| state.contains_key(key) || !trial.state.contains_key(key);
            if !nearest.differences[0].is_among(&differences) && trial.state.keys().all(is_read) {
                return Ok(Delay::Recovered(*time));
            }
        }
        if let Delay::Cut(_) = trial.delay {
            return Ok(trial.delay);
        }
    }
    Ok(Delay::Lasting)
}

/// Returns the reply to the write that follows a sequential run. Without an earlier request, that
/// write is the first.
pub(crate) fn find_later_reply(
    judge: &Judge<'_>,
    order: &[u32],
) -> Result<Option<Reply>, PlanError> {
    if order.is_empty() {
        let alone = judge.reference(&[0], &Variation::Plain)?;
        return Ok(alone.map(|trial| trial.replies[&0].clone()));
    }
    let reference = judge.reference(order, &Variation::Plain)?;
    Ok(reference.and_then(|trial| Some(trial.later.first()?.reply.clone())))
}

/// Reports the later request at `index`, which has failed unlike in the references.
pub(crate) fn report_request(
    judge: &Judge<'_>,
    index: usize,
    later: &Later,
    sentence: String,
    verdict: &mut Verdict,
) -> Result<(), PlanError> {
    let extension = Some(Extension::Request(index));
    let extended = judge.run_control(&Experiment { extension, ..judge.experiment.clone() })?;
    let delay = extended.map_or(Delay::Unknown, |trial| trial.delay);
    let reason = delay.to_reason(if later.reply.is_unanswered() { HANG } else { STILL_FAILS });
    let sentence = format!("{sentence} It succeeds in the sequential runs. {}", delay.describe());
    RecordedFailure::new(reason, Vec::new()).store_in(verdict);
    verdict.comparison.sides = ["this run".to_string(), "in sequence".to_string()];
    let actual = later.reply.describe_status();
    verdict.fail(
        reason,
        sentence,
        &[Difference::new(&later.operation, actual, "a success".into())],
    );
    Ok(())
}
