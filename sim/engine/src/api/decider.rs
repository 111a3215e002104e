//! The source of all nondeterministic choices in a run: message delivery decisions, random streams,
//! and the order of pending events.

use crate::base::stream::{PhiloxKey, Stream, StreamKind, keyed_random_values};
use crate::config::plan::Plan;

#[doc(hidden)]
pub use crate::compat::decider::*;

/// Makes the nondeterministic choices of a run.
pub trait Decider {
    /// Returns the four random values that determine the delivery of a message. `sender` is the
    /// sender's stream id, and `count` is the zero-based index of the message among its sends.
    fn fate_words(&mut self, sender: u64, count: u64) -> [u32; 4];

    /// Returns four random values for a client's attempt number `count`. They determine which node
    /// the client contacts, or how long it backs off afterwards. `client` is the client's stream
    /// id.
    fn client_words(&mut self, client: u64, count: u64) -> [u32; 4];

    /// Uses `seed` for all later random choices. A decider that has no seed ignores this call.
    fn reseed(&mut self, seed: u64) {
        let _ = seed;
    }

    /// Creates the random stream with the given kind and id, positioned at its start.
    fn stream(&mut self, kind: StreamKind, id: u64) -> Stream;

    /// Returns the sequence number of the pending event to run next, or `None` to run the earliest
    /// event. If no pending event has that number, the step does nothing.
    #[inline]
    fn next(&mut self) -> Option<u64> {
        None
    }
}

/// A [`Decider`] that derives all choices from one seed and runs events in time order. Message
/// delivery may use a separate network seed.
#[derive(Clone, Copy, Debug)]
pub struct SeededDecider {
    seed: u64,
    network: PhiloxKey,
}

impl SeededDecider {
    /// Creates a decider that uses `seed` for all choices, including message delivery.
    pub(crate) fn from_seed(seed: u64) -> SeededDecider {
        SeededDecider { seed, network: PhiloxKey::new(seed) }
    }

    /// Creates a decider from the seed and the network seed of `plan`.
    #[must_use]
    pub fn from_plan(plan: &Plan) -> SeededDecider {
        SeededDecider {
            seed: plan.seed,
            network: PhiloxKey::new(plan.network_seed.unwrap_or(plan.seed)),
        }
    }
}

impl Decider for SeededDecider {
    #[inline]
    fn fate_words(&mut self, sender: u64, count: u64) -> [u32; 4] {
        self.network.random_values(StreamKind::Network, sender, count)
    }

    fn client_words(&mut self, client: u64, count: u64) -> [u32; 4] {
        keyed_random_values(self.seed, StreamKind::Client, client, count)
    }

    fn reseed(&mut self, seed: u64) {
        *self = SeededDecider::from_seed(seed);
    }

    fn stream(&mut self, kind: StreamKind, id: u64) -> Stream {
        Stream::new(self.seed, kind, id)
    }
}
