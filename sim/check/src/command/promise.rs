//! The consistency models that `--level` accepts for non-transactional histories.

use crate::weaker::Guarantee;

/// A consistency model for non-transactional histories.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Promise {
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

impl Promise {
    /// All consistency models, with their command-line names.
    pub const ALL: [(&str, Promise); 9] = [
        ("linearizable", Promise::Linearizable),
        ("sequential", Promise::Sequential),
        ("causal", Promise::Causal),
        ("pram", Promise::Pram),
        ("read-your-writes", Promise::Session(Guarantee::ReadYourWrites)),
        ("monotonic-reads", Promise::Session(Guarantee::MonotonicReads)),
        ("monotonic-writes", Promise::Session(Guarantee::MonotonicWrites)),
        ("writes-follow-reads", Promise::Session(Guarantee::WritesFollowReads)),
        ("converged", Promise::Converged),
    ];

    /// Returns the name used on the command line.
    #[must_use]
    pub fn name(self) -> &'static str {
        Promise::ALL.iter().find(|entry| entry.1 == self).map_or("linearizable", |entry| entry.0)
    }

    /// Parses a consistency model name as written on the command line or in a scenario.
    #[must_use]
    pub fn named(name: &str) -> Option<Promise> {
        let name = name.trim_start_matches(':').to_lowercase();
        let name = if name == "convergent" { "converged" } else { &name };
        Promise::ALL.iter().find(|entry| entry.0 == name).map(|entry| entry.1)
    }
}
