//! Checks determinism by comparing two runs of the same plan. The command line and the test harness
//! share this code, so they agree on what counts as a difference.

use crate::results::story::{describe_event, format_event_location};
use crate::text::to_single_line;
use crate::{Executor, FinishedRun};
use serde::{Deserialize, Serialize};
use squall_check::markup::format_count;
use squall_engine::digest::FixedHasher;
use squall_engine::event::Event;
use squall_engine::ids::EventId;
use squall_engine::plan::Plan;
use squall_engine::run::Ending;
use squall_engine::subject::PlanError;
use squall_engine::trace::{Reader, RunState};
use std::hash::Hasher;

/// Maximum number of extra runs to find a second description of an event that differs from the
/// first. Two runs can agree by chance, for example on the order of a small `HashMap`.
const DESCRIPTION_RETRIES: usize = 8;

/// A reader that builds an [`Observation`] of a run.
#[derive(Debug, Default)]
pub struct Observer {
    events: Vec<u64>,
    describe: Option<EventId>,
    description: Option<String>,
}

impl Observer {
    /// Builds the observation from the finished run, whose report must include the history.
    #[must_use]
    pub fn finish(self, run: &FinishedRun) -> Observation {
        let result = (&run.report.outcome, &run.report.history);
        let result = hash_bytes(&serde_json::to_vec(&result).expect("an outcome is serializable"));
        let Observer { events, description, .. } = self;
        Observation { summary: summarize_run(run), description, result, events }
    }
}

impl Reader for Observer {
    fn wants_logs(&self) -> bool {
        false
    }

    fn event(&mut self, event: &Event, run_state: &dyn RunState) {
        let node = event.place.filter(|participant| !participant.is_client());
        let view = node.and_then(|node| run_state.view(node));
        self.events.push(hash_bytes(format!("{event:?} {view:?}").as_bytes()));
        if self.describe != Some(event.id) {
            return;
        }
        let (id, at, participant) = (event.id, event.at, format_event_location(event, run_state));
        let text = describe_event(event, run_state.class(id));
        let mut description = format!("{id} {at}  {participant}  {text}");
        if let Some(view) = view {
            let fields = view.fields().map(|(name, value)| format!(" {name} = {value}"));
            let state = format!("{}{}", view.shown_role(), fields.collect::<String>());
            if !state.is_empty() {
                description += &format!("  [{}]", to_single_line(&state));
            }
        }
        self.description = Some(description);
    }
}

/// The data used to compare runs. It holds one hash per event, which also covers the node's view,
/// and a hash of the outcome and history.
#[derive(Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Observation {
    /// The verdict, the number of events and the digest, on one line.
    pub summary: String,
    /// A one-line description of the requested event, or `None` if the run ended before that event.
    pub description: Option<String>,
    result: u64,
    events: Vec<u64>,
}

impl Observation {
    /// Returns the number of events in the run.
    #[must_use]
    pub fn events(&self) -> u64 {
        self.events.len() as u64
    }

    /// Returns the first event that differs between the two runs, or that only one run has.
    #[must_use]
    pub fn first_different_event(&self, other: &Observation) -> Option<EventId> {
        let pairs = self.events.iter().zip(&other.events);
        let equal = pairs.take_while(|(ours, theirs)| ours == theirs).count();
        (self.events != other.events).then_some(EventId(equal as u64 + 1))
    }

    /// Returns true if both runs have the same outcome and history.
    #[must_use]
    pub fn has_same_result(&self, other: &Observation) -> bool {
        self.result == other.result
    }
}

/// How a second run of a plan in the same process differs from the first.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Difference {
    /// The [summary](Observation::summary) of each of the two runs.
    pub summaries: [String; 2],
    /// The first event that differs between two further reruns, and its description in each rerun.
    /// `None` if the reruns produce identical events.
    pub event: Option<(EventId, [Option<String>; 2])>,
}

impl Executor<'_> {
    /// Runs a plan and returns its observation, including a description of the event `describe`.
    ///
    /// # Errors
    /// See [`Executor`].
    pub fn observe(
        &mut self,
        plan: &Plan,
        describe: Option<EventId>,
    ) -> Result<Observation, PlanError> {
        let mut observer = Observer { describe, ..Observer::default() };
        let run = self.run(plan.clone(), Some(&mut observer))?;
        Ok(observer.finish(&run))
    }

    /// Reruns the plan of `first` and compares the results. If they differ, runs the plan a few
    /// more times to locate the first differing event.
    ///
    /// # Errors
    /// See [`Executor`].
    pub fn first_difference(
        &mut self,
        first: &FinishedRun,
    ) -> Result<Option<Difference>, PlanError> {
        let plan = &first.plan;
        // If the first run omitted its history, the second run must omit it too.
        let second = if first.report.history.is_empty() {
            self.run_without_history(plan.clone(), None)?
        } else {
            self.run(plan.clone(), None)?
        };
        let (one, two) = (&first.report, &second.report);
        if one.outcome == two.outcome && one.history == two.history {
            return Ok(None);
        }
        let mut difference =
            Difference { summaries: [summarize_run(first), summarize_run(&second)], event: None };
        let third = self.observe(plan, None)?;
        if let Some(id) = third.first_different_event(&self.observe(plan, None)?) {
            let mut describe = || self.observe(plan, Some(id)).map(|run| run.description);
            let (one, mut another) = (describe()?, describe()?);
            for _ in 0..DESCRIPTION_RETRIES {
                if one != another {
                    break;
                }
                another = describe()?;
            }
            difference.event = Some((id, [one, another]));
        }
        Ok(Some(difference))
    }
}

fn summarize_run(run: &FinishedRun) -> String {
    let outcome = &run.report.outcome;
    let verdict = match &outcome.ending {
        Ending::Passed => "passed".to_string(),
        Ending::Violated(violation) => {
            format!("{}: {}", violation.signature(), to_single_line(&violation.sentence))
        }
        Ending::Undecided(why) | Ending::OutOfSteps(why) => to_single_line(why),
    };
    format!("{verdict}; {}, digest {}", format_count(outcome.events, "event"), outcome.digest)
}

fn hash_bytes(bytes: &[u8]) -> u64 {
    let mut hasher = FixedHasher::new();
    hasher.write(bytes);
    hasher.finish()
}
