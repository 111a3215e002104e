//! A run from beginning to end, and its outcome: a function of the protocol and the plan, whoever
//! watches.

use crate::chance::Chances;
use crate::decider::Decider;
use crate::digest::Digest;
use crate::event::Event;
use crate::host::Host;
use crate::ids::Time;
use crate::plan::Plan;
use crate::protocol::Protocol;
use crate::sim::{Judgement, Oversight, Sim, Standing, Stats, Strike, Violation};
use serde::{Deserialize, Serialize};
use std::panic::{AssertUnwindSafe, catch_unwind};

/// Looks on while a run goes on.
pub trait Observer<P: Protocol, D: Decider, H: Host<P>> {
    /// Whether it wants events.
    fn reads(&self) -> bool;
    /// Whether those carry text, which takes time to make.
    fn wants_text(&self) -> bool {
        self.words()
    }
    /// The former name of [`Observer::wants_text`], which asks it.
    #[doc(hidden)]
    fn words(&self) -> bool {
        self.reads()
    }
    /// An event happened; the run stands between two steps.
    fn event(&mut self, sim: &Sim<P, D, H>, event: &Event);
}

/// How a run ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ending {
    /// Every promise held.
    Passed,
    /// A promise was broken.
    Violated(Violation),
    /// A checker ran out of budget.
    Undecided(String),
    /// A limit was reached.
    OutOfSteps(String),
}

/// What came of a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Outcome {
    /// How it ended.
    pub ending: Ending,
    /// What tells this ending apart from others with the same signature, such as which limit was
    /// reached. Baselines store it, so unlike the ending's sentence it is never reworded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    /// How many events happened.
    pub events: u64,
    /// How much simulated time passed.
    pub simulated: Time,
    /// The digest of all events.
    #[serde(with = "digest_text")]
    pub digest: Digest,
    /// Counts and distributions.
    pub stats: Stats,
    /// How each property stands.
    pub standings: Vec<Standing>,
    /// How often each fault point was reached and taken.
    pub chances: Vec<Chances>,
    /// The faults that struck or were skipped.
    pub strikes: Vec<Strike>,
    /// Faults whose trigger nobody pulled.
    pub unfired: Vec<String>,
    /// Measures whose bounds had nothing to judge.
    pub unsampled: Vec<String>,
    /// What the protocol's author seems to have overlooked.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub oversights: Vec<Oversight>,
    /// Whether running it again gives the same.
    pub reproducible: bool,
}

/// Runs a simulation to the end of its plan, a violation or a limit.
pub fn run<P, D, H>(sim: &mut Sim<P, D, H>, observer: &mut dyn Observer<P, D, H>) -> Outcome
where
    P: Protocol,
    D: Decider,
    H: Host<P>,
{
    if observer.wants_text() {
        sim.watch();
    }
    let end = Time::ZERO + sim.plan().scenario.duration;
    if let Err(panic) = catch_unwind(AssertUnwindSafe(|| drive(sim, end, observer))) {
        sim.caught(panic);
    }
    if observer.reads() {
        hand_over(sim, observer);
    }
    let finished = sim.may_go_on() || sim.failed_in_calm();
    let judged = catch_unwind(AssertUnwindSafe(|| sim.judge(finished)));
    let judgement = judged.unwrap_or_else(|panic| {
        sim.caught(panic);
        Judgement::default()
    });
    sim.outcome(if finished { end.max(sim.now()) } else { sim.now() }, judgement)
}

fn drive<P, D, H>(sim: &mut Sim<P, D, H>, end: Time, observer: &mut dyn Observer<P, D, H>)
where
    P: Protocol,
    D: Decider,
    H: Host<P>,
{
    if observer.reads() {
        while sim.may_go_on() && sim.advance(end) {
            hand_over(sim, observer);
        }
    } else {
        sim.run_until(end);
    }
    if sim.may_go_on() {
        sim.write_down(end);
        sim.extend(&mut |sim| {
            if observer.reads() {
                hand_over(sim, observer);
            }
        });
    }
}

/// Gives the events of the last step to an observer.
fn hand_over<P, D, H>(sim: &mut Sim<P, D, H>, observer: &mut dyn Observer<P, D, H>)
where
    P: Protocol,
    D: Decider,
    H: Host<P>,
{
    let mut happened = sim.take_happened();
    happened.iter().for_each(|event| observer.event(sim, event));
    // What was handed over once is not handed over again at the end.
    happened.clear();
    sim.give_back_happened(happened);
}

/// Looks at nothing.
#[derive(Clone, Copy, Debug, Default)]
pub struct Unwatched;

impl<P: Protocol, D: Decider, H: Host<P>> Observer<P, D, H> for Unwatched {
    fn reads(&self) -> bool {
        false
    }

    fn event(&mut self, _: &Sim<P, D, H>, _: &Event) {}
}

/// Runs a plan from its beginning, watched by nobody.
pub fn run_plan<P: Protocol>(plan: &Plan, config: P::Config) -> Outcome {
    run(&mut Sim::<P>::new(plan.clone(), config), &mut Unwatched)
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
