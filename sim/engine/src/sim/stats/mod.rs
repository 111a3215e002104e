//! What a run counts while it goes on.
//!
//! The invariant: memory does not grow with the length of the run.

mod ledger;
mod over_time;
mod phases;
mod sums;
mod windows;

pub(crate) use ledger::Ledger;
pub use over_time::{Brief, OverTime, Track};
pub use phases::{InPhase, PhaseStats};
pub use sums::Sums;
pub use windows::Tally;

use crate::derived::Quantity;
use crate::ids::Time;
use crate::measure::Distribution;
use crate::misuse::blame_protocol;
use crate::protocol::Measure;
use crate::scenario::bound::Unit;
use serde::{Deserialize, Serialize};

/// Counts and distributions of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stats {
    /// Messages that were sent, to every addressee of a broadcast one.
    pub sent: u64,
    /// Messages among those that clients sent.
    #[serde(default)]
    pub sent_by_clients: u64,
    /// Messages that were taken in hand.
    pub delivered: u64,
    /// Messages that were lost.
    pub lost: u64,
    /// Writes that a crash lost or tore.
    pub writes_lost: u64,
    /// Operations that clients called.
    #[serde(default)]
    pub called: u64,
    /// Operations that took effect.
    pub ok: u64,
    /// Operations among those that ended within `[workload] timeout` of their call.
    #[serde(default)]
    pub good: u64,
    /// Operations that did not take effect.
    pub failed: u64,
    /// Operations of which nobody knows.
    pub unknown: u64,
    /// Attempts of clients beyond the first of an operation.
    #[serde(default)]
    pub retries: u64,
    /// How long operations that took effect took, in nanoseconds of true time.
    pub latency: Distribution,
    /// What nodes and monitors reported.
    pub measures: Vec<Reported>,
    /// Measures made of counts, once the run has ended.
    #[serde(default)]
    pub derived: Vec<Made>,
    /// The parts of the run that `[[workload.phases]]` make, once it has ended; none without them.
    #[serde(default)]
    pub phases: Vec<PhaseStats>,
    /// The run in windows of equal length, once it has ended.
    #[serde(default)]
    pub over_time: OverTime,
    /// The operations that were drawn, by the index of their kind in the model. Those that a plan
    /// lists have no kind.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kinds: Vec<KindStats>,
    /// When an operation first succeeded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_success: Option<Time>,
    /// When the last operation ended.
    #[serde(default)]
    pub last_operation_end: Time,
}

/// Counts of one kind of operation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct KindStats {
    /// Operations that clients called.
    pub called: u64,
    /// Operations among those that succeeded.
    pub ok: u64,
    /// Operations among those that changed nothing, according to the model.
    pub read_only: u64,
}

/// One measure of the protocol with what was reported.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reported {
    /// Its name.
    pub name: String,
    /// Whether its samples are nanoseconds.
    pub time: bool,
    /// What was counted.
    pub count: u64,
    /// What was sampled.
    pub samples: Distribution,
    /// The same by node or kind, in the window of its bound, where the scenario asks for it.
    #[serde(default)]
    pub by: Vec<(String, Tally)>,
}

/// A measure that is made of counts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Made {
    /// Its name.
    pub name: String,
    /// Over the whole run; none if there was nothing to divide by.
    pub whole: Option<Quantity>,
    /// What its bound judges, where the scenario has one.
    pub judged: Option<Quantity>,
    /// Whether the scenario asks for it.
    pub asked: bool,
}

impl Stats {
    pub(super) fn new(measures: &[Measure]) -> Stats {
        let reported = |measure: &Measure| Reported {
            name: measure.name.to_string(),
            time: measure.unit == Unit::Span,
            count: 0,
            samples: Distribution::default(),
            by: Vec::new(),
        };
        Stats { measures: measures.iter().map(reported).collect(), ..Stats::default() }
    }

    /// The counts of the kind of operation with this index.
    pub(super) fn kind(&mut self, index: usize) -> &mut KindStats {
        if self.kinds.len() <= index {
            self.kinds.resize(index + 1, KindStats::default());
        }
        &mut self.kinds[index]
    }

    /// Adds to a count.
    pub(super) fn count(&mut self, measure: &str, by: u64) {
        let index = self.index(measure);
        self.measures[index].count += by;
    }

    /// Adds a sample; of which of the declared measures it is.
    pub(super) fn sample(&mut self, measure: &str, value: u64) -> usize {
        let index = self.index(measure);
        self.measures[index].samples.add(value);
        index
    }

    fn index(&self, measure: &str) -> usize {
        let found = self.measures.iter().position(|reported| reported.name == measure);
        found.unwrap_or_else(|| {
            blame_protocol(|| panic!("the protocol does not declare `{measure}` in MEASURES"))
        })
    }

    /// All operations that ended, known or not.
    #[must_use]
    pub fn operations(&self) -> u64 {
        self.ok + self.failed + self.unknown
    }
}
