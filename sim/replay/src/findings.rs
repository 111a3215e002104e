//! Results of analysing a violation by rerunning its plan with parts removed or reseeded. This
//! crate cannot run plans, so the caller supplies the results.

use squall_engine::ids::EventId;

/// The results of analysing why a violation occurred.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Findings {
    /// The steps that led to the violation, in event order.
    pub steps: Vec<StoryStep>,
    /// Number of less important steps that were omitted.
    pub cut: u64,
    /// The parts of the run that were removed one at a time, each with the resulting outcome.
    pub parts: Vec<RemovalTrial>,
    /// For a sample of events, the fraction of runs that still fail when reseeded after the event.
    pub curve: Vec<FailureRate>,
    /// The events at which the failure rate rises sharply.
    pub jumps: Vec<FailureRateJump>,
}

/// One step in the story of a violation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoryStep {
    /// The event that this step describes.
    pub event: EventId,
    /// A one-sentence description of the event.
    pub sentence: String,
    /// Whether the step is necessary for the violation.
    pub need: Necessity,
}

/// Whether a step or part of a run is necessary for the violation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Necessity {
    /// The violation disappears when the step is removed.
    Needed,
    /// The same violation still occurs when the step is removed.
    Spare,
    /// Removing the step was not attempted, or is not possible.
    Untried,
}

/// The result of rerunning a plan with one fault, operation or delivery removed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemovalTrial {
    /// The kind of item removed, such as a fault, an operation or a delivery.
    pub kind: &'static str,
    /// A description of the removed item.
    pub what: String,
    /// The first event of the removed item, if it has any events.
    pub event: Option<EventId>,
    /// A description of the run's outcome without the item.
    pub without: String,
    /// Whether the removed item is necessary for the violation.
    pub need: Necessity,
}

/// The fraction of runs that still fail when reseeded after a given event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FailureRate {
    /// The event after which the runs were reseeded, or 0 for the start of the run.
    pub event: EventId,
    /// Number of reseeded runs that fail with the same violation.
    pub failing: u32,
    /// Total number of reseeded runs.
    pub runs: u32,
}

impl FailureRate {
    /// Returns the failure rate as a percentage.
    #[must_use]
    pub fn percent(&self) -> u32 {
        (self.failing * 100).checked_div(self.runs).unwrap_or(0)
    }
}

/// An event at which the failure rate of reseeded runs rises sharply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailureRateJump {
    /// The failure rate before the event.
    pub before: FailureRate,
    /// The failure rate after the event.
    pub after: FailureRate,
    /// A description of the event.
    pub what: String,
}

impl Findings {
    /// Returns the events of all steps except those shown to be unnecessary for the violation.
    #[must_use]
    pub fn story_events(&self) -> Vec<EventId> {
        let relevant = self.steps.iter().filter(|step| step.need != Necessity::Spare);
        relevant.map(|step| step.event).collect()
    }

    /// Returns the number of steps that are unnecessary for the violation.
    #[must_use]
    pub fn unnecessary_step_count(&self) -> usize {
        self.steps.iter().filter(|step| step.need == Necessity::Spare).count()
    }

    /// Returns the story step that describes `event`, if any.
    #[must_use]
    pub fn find_step(&self, event: EventId) -> Option<&StoryStep> {
        let index = self.steps.binary_search_by_key(&event, |step| step.event).ok()?;
        Some(&self.steps[index])
    }
}
