//! Runs the end-of-run checks and builds the run's outcome.

use super::cause::{Cause, Undecided};
use super::core::Core;
use super::{Overflow, Sim, bounds};
use crate::decider::Decider;
use crate::event::Event;
use crate::host::Host;
use crate::ids::Time;
use crate::monitor::Breach;
use crate::protocol::Protocol;
use crate::pulse::Outside;
use crate::run::{Ending, Outcome};
use crate::seat::TooManyEffects;
use crate::storm::Storm;
use std::any::Any;

/// Results of the end-of-run checks, other than a violation.
#[derive(Default)]
pub(crate) struct Judgement {
    undecided: Option<Undecided>,
    /// Measures whose bounds could not be checked because they have no samples.
    unsampled: Vec<String>,
}

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Runs the end-of-run checks. `finished` is true if the run reached its planned end.
    pub(crate) fn judge(&mut self, finished: bool) -> Judgement {
        self.core.restore_statistics();
        self.look_at_end();
        if finished {
            self.judge_calm();
            if self.core.violation.is_none() {
                self.judge_at_end();
            }
        }
        if let Some(pulse) = &self.core.pulse {
            pulse.checks_history();
        }
        let undecided = match self.core.violation {
            None => self.judge_history(),
            Some(_) => None,
        };
        self.core.judge_extension();
        // The only protocol code that runs after this point is the destructors, when the run is
        // dropped.
        self.core.enters(Outside::Drop);
        let unsampled = if finished { bounds::judge(&mut self.core) } else { Vec::new() };
        Judgement { undecided, unsampled }
    }

    /// Checks progress and the `eventually` properties at the planned end of the run. Later calls
    /// do nothing.
    pub(super) fn judge_calm(&mut self) {
        if !std::mem::replace(&mut self.core.progress.is_judged, true) {
            self.judge_progress();
            self.judge_eventually();
        }
    }

    /// Returns true if the run reached its planned end and was not extended. For a failed run, this
    /// means that a check of the calm failed.
    pub(crate) fn failed_in_calm(&self) -> bool {
        self.core.progress.is_judged && !self.core.extension.is_active()
    }

    /// Builds the outcome of a run that ended at `end`.
    pub(crate) fn outcome(&mut self, end: Time, judgement: Judgement) -> Outcome {
        self.core.outcome(end, judgement, &self.storm, H::REPRODUCIBLE)
    }

    /// Takes the last step's events, so that the caller can borrow them and the run at the same
    /// time.
    pub(crate) fn take_happened(&mut self) -> Vec<Event> {
        std::mem::take(&mut self.core.happened)
    }

    pub(crate) fn give_back_happened(&mut self, happened: Vec<Event>) {
        self.core.happened = happened;
    }

    /// Records any statistics snapshots that fall due between the last event and `end`.
    pub(crate) fn write_down(&mut self, end: Time) {
        if self.core.ledger.is_due(end) {
            self.core.ledger.write_down(end, &self.core.stats);
        }
    }

    /// Records a panic from a handler or monitor as a violation, or as an overflow if the handler
    /// exceeded the effect limit.
    pub(crate) fn caught(&mut self, panic: Box<dyn Any + Send>) {
        self.core.caught(panic);
    }
}

impl Core {
    fn caught(&mut self, panic: Box<dyn Any + Send>) {
        if let Some(node) = self.running
            && panic.is::<TooManyEffects>()
        {
            self.overflow = Some(Overflow::Effects(node));
            return;
        }
        let message = panic.downcast_ref::<String>().map(String::as_str);
        let message = message.or_else(|| panic.downcast_ref::<&str>().copied());
        let message = message.unwrap_or("no message");
        let whose = match self.running {
            Some(id) if id.is_client() => {
                format!("the protocol's side of {} panicked", self.roster.name(id))
            }
            Some(id) => format!("a handler of {} panicked", self.roster.name(id)),
            None => "a monitor or model panicked".to_string(),
        };
        let breach = Breach::new("panicked", format!("{whose}: {message}"));
        self.violated("panic", breach, self.last);
    }

    fn outcome(
        &mut self,
        end: Time,
        judgement: Judgement,
        storm: &Storm,
        reproducible: bool,
    ) -> Outcome {
        let Judgement { undecided, unsampled } = judgement;
        let (ending, cause) = match (&self.violation, self.overflow, undecided) {
            (Some(violation), _, _) => (Ending::Violated(violation.clone()), None),
            (None, Some(overflow), _) => {
                (Ending::OutOfSteps(self.reached(overflow)), Some(Cause::Limit(overflow)))
            }
            (None, None, Some(Undecided { sentence, cause })) => {
                (Ending::Undecided(sentence), cause)
            }
            (None, None, None) => (Ending::Passed, None),
        };
        let counted_until = end.min(Time::ZERO + self.plan.scenario.duration);
        Outcome {
            ending,
            cause: cause.map(Cause::key),
            events: self.last.0,
            simulated: end,
            digest: self.digest(),
            stats: self.ledger.balance((&self.stats, &self.plan, &self.roster), counted_until),
            standings: self.standings(),
            chances: self.points.counts(),
            strikes: storm.strikes().to_vec(),
            unfired: storm.untriggered(),
            unsampled,
            oversights: self.oversights(),
            reproducible,
        }
    }

    /// Returns a message that describes the limit that was reached.
    fn reached(&self, overflow: Overflow) -> String {
        let limits = &self.plan.limits;
        match overflow {
            Overflow::Events => format!("the limit of {} events was reached", limits.events),
            Overflow::Effects(node) => format!(
                "one handler of {} produced more than {} effects",
                self.roster.name(node),
                limits.effects
            ),
            Overflow::InFlight => format!("more than {} messages were in flight", limits.in_flight),
        }
    }
}
