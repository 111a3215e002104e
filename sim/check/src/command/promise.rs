//! What order of operations is promised, by the names that the command line has for it.

use crate::weaker::Guarantee;

/// What order of operations is promised.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Promise {
    /// One order that agrees with real time.
    #[default]
    Linearizable,
    /// One order that agrees with each process.
    Sequential,
    /// Whatever happened before is seen.
    Causal,
    /// Every process's writes are seen in their order.
    Pram,
    /// One session guarantee.
    Session(Guarantee),
    /// In the end all agree.
    Converged,
}

impl Promise {
    /// All that can be named.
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

    /// What it is called on the command line.
    #[must_use]
    pub fn name(self) -> &'static str {
        Promise::ALL.iter().find(|entry| entry.1 == self).map_or("linearizable", |entry| entry.0)
    }

    /// The promise called `name`, here or in a scenario.
    #[must_use]
    pub fn named(name: &str) -> Option<Promise> {
        let name = name.trim_start_matches(':').to_lowercase();
        let name = if name == "convergent" { "converged" } else { &name };
        Promise::ALL.iter().find(|entry| entry.0 == name).map(|entry| entry.1)
    }
}
