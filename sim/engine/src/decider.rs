//! The source of all nondeterministic choices in a run: message delivery decisions, random streams,
//! and the order of pending events.

use crate::plan::Plan;
use crate::stream::{Key, Stream, StreamKind, keyed_words};

/// Makes the nondeterministic choices of a run.
pub trait Decider {
    /// Returns the four random values that determine the delivery of a message. `sender` is the
    /// sender's stream id, and `count` is the zero-based index of the message among its sends.
    fn fate_words(&mut self, sender: u64, count: u64) -> [u32; 4];

    /// Returns four random values that determine which node a client contacts in attempt `count`,
    /// or how long it backs off afterwards. `client` is the client's stream id.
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
pub struct Seeded {
    seed: u64,
    network: Key,
}

impl Seeded {
    /// Creates a decider that uses `seed` for all choices, including message delivery.
    pub(crate) fn with(seed: u64) -> Seeded {
        Seeded { seed, network: Key::new(seed) }
    }

    /// Creates a decider from the seed and the network seed of `plan`.
    #[must_use]
    pub fn of(plan: &Plan) -> Seeded {
        Seeded { seed: plan.seed, network: Key::new(plan.network_seed.unwrap_or(plan.seed)) }
    }
}

impl Decider for Seeded {
    #[inline]
    fn fate_words(&mut self, sender: u64, count: u64) -> [u32; 4] {
        self.network.words(StreamKind::Network, sender, count)
    }

    fn client_words(&mut self, client: u64, count: u64) -> [u32; 4] {
        keyed_words(self.seed, StreamKind::Client, client, count)
    }

    fn reseed(&mut self, seed: u64) {
        *self = Seeded::with(seed);
    }

    fn stream(&mut self, kind: StreamKind, id: u64) -> Stream {
        Stream::new(self.seed, kind, id)
    }
}
