//! Runs a simulation to completion. The outcome depends only on the protocol and the plan, not on
//! the observer.

use crate::api::decider::Decider;
use crate::api::event::Event;
use crate::api::fault_points::FaultPointStats;
use crate::api::host::Host;
use crate::api::protocol::Protocol;
use crate::base::digest::Digest;
use crate::base::ids::Time;
use crate::base::warning_codes::Waiver;
use crate::config::plan::Plan;
use crate::sim::BoundSeries;
use crate::sim::{FinalChecks, Injection, PropertyStatus, ProtocolWarning, Sim, Stats, Violation};
use crate::violation_class;
use serde::{Deserialize, Serialize};
use std::panic::{AssertUnwindSafe, catch_unwind};

#[doc(hidden)]
pub use crate::compat::run::*;

/// Receives the events of a run as they happen.
pub trait Observer<P: Protocol, D: Decider, H: Host<P>> {
    /// Returns true if the observer wants to receive events.
    fn reads(&self) -> bool;
    /// Returns true if events should include formatted text, which is expensive to produce.
    fn wants_text(&self) -> bool {
        self.words()
    }
    /// The former name of [`Observer::wants_text`]. By default, `wants_text` calls this method.
    #[doc(hidden)]
    fn words(&self) -> bool {
        self.reads()
    }
    /// Called for each event, while the simulation is between two steps.
    fn event(&mut self, sim: &Sim<P, D, H>, event: &Event);
}

/// How a run ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ending {
    /// All properties held.
    Passed,
    /// A property was violated.
    Violated(Violation),
    /// A checker exhausted its budget before reaching a verdict.
    Undecided(String),
    /// The run was stopped at one of its `[limits]`.
    OutOfSteps(String),
}

/// The result of a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Outcome {
    /// How the run ended.
    pub ending: Ending,
    /// A stable key that distinguishes endings with the same signature, for example by naming the
    /// limit that was reached. Baselines store this key, so its text must never change. The
    /// ending's message may change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    /// The number of events in the run.
    pub events: u64,
    /// The elapsed simulated time.
    pub simulated: Time,
    /// The digest of all events.
    #[serde(with = "digest_text")]
    pub digest: Digest,
    /// The counters and distributions collected during the run.
    pub stats: Stats,
    /// The final status of each property.
    pub standings: Vec<PropertyStatus>,
    /// How often each fault point was reached and how often it fired.
    pub chances: Vec<FaultPointStats>,
    /// The faults that were injected or skipped.
    pub strikes: Vec<Injection>,
    /// The triggers that never fired: the fault's `NAME` for `when`, and `NAME.until` for `until`.
    pub unfired: Vec<String>,
    /// The names of the metrics whose bounds were not checked because there were no samples.
    pub unsampled: Vec<String>,
    /// If the violation is that of a bound, the measure over time and when it crossed the bound.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bound_series: Option<Box<BoundSeries>>,
    /// Warnings about likely mistakes in the protocol.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub oversights: Vec<ProtocolWarning>,
    /// Whether rerunning the plan produces the same result.
    pub reproducible: bool,
    /// Whether the violation is that of an `always_at_end` property or of a deadline. Read it
    /// through [`Outcome::is_detected_late`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub detected_late: bool,
}

impl Outcome {
    /// Returns the violation that ended the run, if any.
    #[must_use]
    pub fn violation(&self) -> Option<&Violation> {
        match &self.ending {
            Ending::Violated(violation) => Some(violation),
            Ending::Passed | Ending::Undecided(_) | Ending::OutOfSteps(_) => None,
        }
    }

    /// Returns true if a false [assumption](crate::node::Context::assume) ended the run. Its
    /// ending is then [`Ending::Passed`], although the checks at the end were skipped.
    #[must_use]
    pub fn is_discarded(&self) -> bool {
        self.oversights.iter().any(|it| it.reason == Waiver::DiscardedRuns.name())
    }

    /// Returns true if the violation was detected at a deadline or at the end of the run. Its event
    /// is then merely the latest one at that time, and the evidence is in the witnesses.
    #[must_use]
    pub fn is_detected_late(&self) -> bool {
        let Some(violation) = self.violation() else { return false };
        self.detected_late || violation_class::is_detected_late(violation)
    }
}

/// Runs a simulation until its plan ends, a property is violated or a limit is reached.
pub fn run<P, D, H>(sim: &mut Sim<P, D, H>, observer: &mut dyn Observer<P, D, H>) -> Outcome
where
    P: Protocol,
    D: Decider,
    H: Host<P>,
{
    if observer.wants_text() {
        sim.enable_event_text();
    }
    let end = Time::ZERO + sim.plan().scenario.duration;
    if let Err(panic) = catch_unwind(AssertUnwindSafe(|| run_event_loop(sim, end, observer))) {
        sim.record_panic(panic);
    }
    if observer.reads() {
        notify_observer(sim, observer);
    }
    let finished = !sim.is_discarded() && (sim.can_continue() || sim.failed_in_calm());
    let checked = catch_unwind(AssertUnwindSafe(|| sim.run_final_checks(finished)));
    let verdict = checked.unwrap_or_else(|panic| {
        sim.record_panic(panic);
        FinalChecks::default()
    });
    sim.build_outcome(if finished { end.max(sim.now()) } else { sim.now() }, verdict)
}

fn run_event_loop<P, D, H>(sim: &mut Sim<P, D, H>, end: Time, observer: &mut dyn Observer<P, D, H>)
where
    P: Protocol,
    D: Decider,
    H: Host<P>,
{
    // The extension of a run also calls `ask` between steps.
    let _scope = sim.enter_scope();
    if observer.reads() {
        while sim.can_continue() && sim.advance(end) {
            notify_observer(sim, observer);
        }
    } else {
        sim.run_until(end);
    }
    if sim.can_continue() {
        sim.flush_statistics(end);
        sim.extend_run(&mut |sim| {
            if observer.reads() {
                notify_observer(sim, observer);
            }
        });
    }
}

/// Passes the events of the last step to the observer.
fn notify_observer<P, D, H>(sim: &mut Sim<P, D, H>, observer: &mut dyn Observer<P, D, H>)
where
    P: Protocol,
    D: Decider,
    H: Host<P>,
{
    let mut events = sim.take_events();
    events.iter().for_each(|event| observer.event(sim, event));
    // Clear the buffer so that these events are not reported again at the end of the run.
    events.clear();
    sim.restore_events(events);
    sim.clear_logs();
}

/// An observer that ignores all events.
#[derive(Clone, Copy, Debug, Default)]
pub struct NullObserver;

impl<P: Protocol, D: Decider, H: Host<P>> Observer<P, D, H> for NullObserver {
    fn reads(&self) -> bool {
        false
    }

    fn event(&mut self, _: &Sim<P, D, H>, _: &Event) {}
}

/// Runs a plan from the start without an observer.
pub fn run_plan<P: Protocol>(plan: &Plan, config: P::Config) -> Outcome {
    run(&mut Sim::<P>::new(plan.clone(), config), &mut NullObserver)
}

mod digest_text {
    use super::Digest;
    use serde::{Deserialize, Deserializer, Serializer, de};

    pub(super) fn serialize<S: Serializer>(digest: &Digest, to: S) -> Result<S::Ok, S::Error> {
        to.collect_str(digest)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Digest, D::Error> {
        let text = String::deserialize(from)?;
        let digest = u64::from_str_radix(&text, 16);
        digest.map(Digest).map_err(|_| de::Error::custom(format!("`{text}` is not a digest")))
    }
}
