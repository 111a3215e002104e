//! A plan that is ready to be tried, and the key by which it is recognised later.
//!
//! The invariant: two plans that differ have different keys, but for one chance in 2^64.

use super::network::is_constant;
use squall_engine::digest::FixedHasher;
use squall_engine::plan::Plan;
use std::hash::{Hash, Hasher};
use std::{io, mem};

/// What tells plans apart. Most candidates differ in their seeds alone, so the rest is hashed once
/// for all of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Key {
    rest: u64,
    seed: u64,
    network_seed: Option<u64>,
}

/// A plan with its key.
#[derive(Clone)]
pub(super) struct Candidate {
    pub(super) plan: Plan,
    pub(super) key: Key,
}

impl Candidate {
    pub(super) fn new(mut plan: Plan) -> Candidate {
        let (seed, network_seed) = (mem::take(&mut plan.seed), plan.network_seed.take());
        // Writing operations as a file has them takes about as long as running them.
        let operations = plan.operations.take();
        let mut hashed = Hashed(FixedHasher::new());
        serde_json::to_writer(&mut hashed, &plan).expect("a plan is plain data");
        operations.hash(&mut hashed.0);
        let key = Key { rest: hashed.0.finish(), seed, network_seed };
        Candidate { plan: Plan { seed, network_seed, operations, ..plan }, key }
    }

    /// The same plan under the `number`th other seed. Odd numbers change the fates of messages,
    /// even ones everything else.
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

/// Hashes what is written.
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
