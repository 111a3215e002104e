//! Candidate plans for shrinking, and the keys used to avoid running a candidate twice.
//!
//! Different plans have different keys, except for hash collisions (probability 2^-64).

use super::network::is_constant;
use squall_engine::digest::FixedHasher;
use squall_engine::plan::Plan;
use std::hash::{Hash, Hasher};
use std::{io, mem};

/// Identifies a candidate plan. Most candidates differ only in their seeds, so the seeds are stored
/// separately and the rest of the plan is hashed once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Key {
    rest: u64,
    seed: u64,
    network_seed: Option<u64>,
}

/// A plan to try, together with its deduplication key.
#[derive(Clone)]
pub(super) struct Candidate {
    pub(super) plan: Plan,
    pub(super) key: Key,
}

impl Candidate {
    pub(super) fn new(mut plan: Plan) -> Candidate {
        let (seed, network_seed) = (mem::take(&mut plan.seed), plan.network_seed.take());
        // Hash the operations directly, because serializing them takes about as long as running
        // them.
        let operations = plan.operations.take();
        let mut hashed = Hashed(FixedHasher::new());
        serde_json::to_writer(&mut hashed, &plan).expect("a plan is serializable");
        operations.hash(&mut hashed.0);
        let key = Key { rest: hashed.0.finish(), seed, network_seed };
        Candidate { plan: Plan { seed, network_seed, operations, ..plan }, key }
    }

    /// Returns the same plan with its `number`th alternative seed. Odd numbers change only the
    /// network seed, and even numbers change only the main seed.
    pub(super) fn reseeded(&self, number: u64) -> Candidate {
        let Key { seed, network_seed, rest } = self.key;
        let fates = network_seed.unwrap_or(seed);
        let (seed, network_seed) = match number % 2 {
            _ if is_constant(&self.plan) => (seed.wrapping_add(number), None),
            1 => (seed, Some(fates.wrapping_add(number))),
            _ => (seed.wrapping_add(number), Some(fates)),
        };
        let plan = Plan { seed, network_seed, ..self.plan.clone() };
        Candidate { plan, key: Key { rest, seed, network_seed } }
    }
}

/// An `io::Write` adapter that feeds all bytes to a hasher.
struct Hashed(FixedHasher);

impl io::Write for Hashed {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
