//! Candidate plans for shrinking, and the keys used to avoid running a candidate twice.
//!
//! Different plans have different keys, except for hash collisions (probability 2^-64).

use super::network::has_constant_network;
use squall_engine::digest::FixedHasher;
use squall_engine::plan::Plan;
use std::hash::{Hash, Hasher};
use std::{io, mem};

/// Identifies a candidate plan. Most candidates differ only in their seeds, so the seeds are stored
/// separately and the rest of the plan is hashed once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct CandidateKey {
    plan_hash: u64,
    seed: u64,
    network_seed: Option<u64>,
}

/// A plan to try, together with its deduplication key.
#[derive(Clone)]
pub(super) struct Candidate {
    pub(super) plan: Plan,
    pub(super) key: CandidateKey,
}

impl Candidate {
    pub(super) fn new(mut plan: Plan) -> Candidate {
        let (seed, network_seed) = (mem::take(&mut plan.seed), plan.network_seed.take());
        // Hash the operations directly, because serializing them takes about as long as running
        // them.
        let operations = plan.operations.take();
        let mut writer = HashWriter(FixedHasher::new());
        serde_json::to_writer(&mut writer, &plan).expect("a plan is serializable");
        operations.hash(&mut writer.0);
        let key = CandidateKey { plan_hash: writer.0.finish(), seed, network_seed };
        Candidate { plan: Plan { seed, network_seed, operations, ..plan }, key }
    }

    /// Returns the same plan with its `number`th alternative seed. Odd numbers change only the
    /// network seed, and even numbers change only the main seed.
    pub(super) fn with_alternative_seed(&self, number: u64) -> Candidate {
        let CandidateKey { seed, network_seed, plan_hash } = self.key;
        let delivery_seed = network_seed.unwrap_or(seed);
        let (seed, network_seed) = match number % 2 {
            _ if has_constant_network(&self.plan) => (seed.wrapping_add(number), None),
            1 => (seed, Some(delivery_seed.wrapping_add(number))),
            _ => (seed.wrapping_add(number), Some(delivery_seed)),
        };
        let plan = Plan { seed, network_seed, ..self.plan.clone() };
        Candidate { plan, key: CandidateKey { plan_hash, seed, network_seed } }
    }
}

/// An `io::Write` adapter that feeds all bytes to a hasher.
struct HashWriter(FixedHasher);

impl io::Write for HashWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
