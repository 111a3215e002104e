//! The consistency models that `--level` accepts for non-transactional histories.

use crate::Guarantee;

/// A consistency model for non-transactional histories.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ConsistencyModel {
    /// Operations have a total order that is consistent with real time.
    #[default]
    Linearizable,
    /// Operations have a total order that is consistent with the order of each process.
    Sequential,
    /// Each operation observes all operations that causally precede it.
    Causal,
    /// The writes of each process are observed in the order in which they were issued.
    Pram,
    /// A single session guarantee, such as read-your-writes.
    Session(Guarantee),
    /// All reads agree once writes have stopped.
    Converged,
}

impl ConsistencyModel {
    /// All consistency models, with their command-line names.
    pub const ALL: [(&str, ConsistencyModel); 9] = [
        ("linearizable", ConsistencyModel::Linearizable),
        ("sequential", ConsistencyModel::Sequential),
        ("causal", ConsistencyModel::Causal),
        ("pram", ConsistencyModel::Pram),
        ("read-your-writes", ConsistencyModel::Session(Guarantee::ReadYourWrites)),
        ("monotonic-reads", ConsistencyModel::Session(Guarantee::MonotonicReads)),
        ("monotonic-writes", ConsistencyModel::Session(Guarantee::MonotonicWrites)),
        ("writes-follow-reads", ConsistencyModel::Session(Guarantee::WritesFollowReads)),
        ("converged", ConsistencyModel::Converged),
    ];

    /// Returns the name used on the command line.
    #[must_use]
    pub fn name(self) -> &'static str {
        ConsistencyModel::ALL
            .iter()
            .find(|entry| entry.1 == self)
            .map_or("linearizable", |entry| entry.0)
    }

    /// Parses a consistency model name as written on the command line or in a scenario.
    #[must_use]
    pub fn from_name(name: &str) -> Option<ConsistencyModel> {
        let name = name.trim_start_matches(':').to_lowercase();
        let name = if name == "convergent" { "converged" } else { &name };
        ConsistencyModel::ALL.iter().find(|entry| entry.0 == name).map(|entry| entry.1)
    }
}
