//! What comes of a run that is over: what is judged at its end, and the outcome.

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

/// What is known at the end of a run beside its violation.
#[derive(Default)]
pub(crate) struct Judgement {
    undecided: Option<Undecided>,
    /// Measures whose bounds had nothing to judge.
    unsampled: Vec<String>,
}

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Judges what is judged at the end; `finished` if the run came to the end of its plan.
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
        // Nothing else of the protocol runs than what goes with the run.
        self.core.enters(Outside::Drop);
        let unsampled = if finished { bounds::judge(&mut self.core) } else { Vec::new() };
        Judgement { undecided, unsampled }
    }

    /// Judges what the calm had to bring, once, at the planned end of the run.
    pub(super) fn judge_calm(&mut self) {
        if !std::mem::replace(&mut self.core.progress.is_judged, true) {
            self.judge_progress();
            self.judge_eventually();
        }
    }

    /// Whether the run reached its planned end, and was not extended since the calm had failed.
    pub(crate) fn failed_in_calm(&self) -> bool {
        self.core.progress.is_judged && !self.core.extension.is_active()
    }

    /// What came of the run, which ends at `end`.
    pub(crate) fn outcome(&mut self, end: Time, judgement: Judgement) -> Outcome {
        self.core.outcome(end, judgement, &self.storm, H::REPRODUCIBLE)
    }

    /// Lends the events of the last step out, so that somebody may look at both.
    pub(crate) fn take_happened(&mut self) -> Vec<Event> {
        std::mem::take(&mut self.core.happened)
    }

    pub(crate) fn give_back_happened(&mut self, happened: Vec<Event>) {
        self.core.happened = happened;
    }

    /// Writes down what is due by the end of a run whose last event came earlier.
    pub(crate) fn write_down(&mut self, end: Time) {
        if self.core.ledger.is_due(end) {
            self.core.ledger.write_down(end, &self.core.stats);
        }
    }

    /// A handler, or a monitor, panicked or was stopped.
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

    /// Which limit was reached, in a sentence.
    fn reached(&self, overflow: Overflow) -> String {
        let limits = &self.plan.limits;
        match overflow {
            Overflow::Events => format!("{} events, the limit, were reached", limits.events),
            Overflow::Effects(node) => format!(
                "one handler of {} said more than {} effects",
                self.roster.name(node),
                limits.effects
            ),
            Overflow::InFlight => format!("more than {} messages were in flight", limits.in_flight),
        }
    }
}
