//! Named random number streams. Every random decision in a run comes from one of these streams.
//!
//! Invariant: a stream's output depends only on the run's seed and the stream's kind and id, so
//! reading from one stream never advances another. Ranges, shuffles and distributions are computed
//! here from raw 32-bit values with integer arithmetic only, and tests pin the results.

use crate::base::draws::Draws;
use crate::base::misuse::blame_protocol;
use crate::base::units::{DriftRange, FactorRange, OffsetRange, Span, SpanRange};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

#[doc(hidden)]
pub use crate::compat::stream::*;

/// The purpose of a random stream. A kind and an id together identify a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u32)]
pub enum StreamKind {
    /// Chooses the value of one `[vary]` key, before the run.
    Vary = 1,
    /// Generates the operations of one client.
    Workload = 2,
    /// Generates the random faults of one kind, before the run.
    Chaos = 3,
    /// Makes the random choices of one fault.
    Fault = 4,
    /// Makes the delivery decisions for one sender's messages.
    Network = 5,
    /// Supplies the random numbers that one node requests.
    Node = 6,
    /// Makes the random choices of one node's disk.
    Disk = 7,
    /// Chooses the offset and drift of one node's clock.
    Clock = 8,
    /// Decides when one cooperative fault point fires.
    Chance = 9,
    /// Chooses the destination and timing of one client's requests.
    Client = 10,
}

/// Returns the id for a name, which is its 64-bit FNV-1a hash (Fowler, Noll and Vo; RFC 9923).
#[must_use]
pub fn name_id(name: &str) -> u64 {
    name.bytes().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3)
    })
}

/// A random number stream: a ChaCha8 generator keyed by (seed, kind, id) and initialised on first
/// use.
///
/// Output is buffered inline, so most reads touch one cache line and do not call the generator.
#[derive(Clone, Debug)]
#[repr(C)]
pub struct Stream {
    buffer: [u32; BUFFER_LEN],
    next: u32,
    pub(crate) draws: Option<Box<Draws>>,
    source: RandomSource,
}

/// Number of buffered values, chosen so that the buffer and its cursor fill one cache line.
const BUFFER_LEN: usize = 15;

/// The source from which a stream refills its buffer.
#[derive(Clone, Debug)]
enum RandomSource {
    Uninitialised { seed: u64, kind: StreamKind, id: u64 },
    Generator(Box<ChaCha8Rng>),
    Script(Box<std::vec::IntoIter<u32>>),
}

impl Stream {
    /// Creates the stream for the given seed, kind and id, positioned at its start.
    #[must_use]
    pub const fn new(seed: u64, kind: StreamKind, id: u64) -> Stream {
        Stream::from_source(RandomSource::Uninitialised { seed, kind, id })
    }

    const fn from_source(source: RandomSource) -> Stream {
        Stream { buffer: [0; BUFFER_LEN], next: BUFFER_LEN as u32, draws: None, source }
    }

    /// Creates the stream whose id is the hash of `name`.
    #[must_use]
    pub fn named(seed: u64, kind: StreamKind, name: &str) -> Stream {
        Stream::new(seed, kind, name_id(name))
    }

    /// Creates a stream that yields the given values, followed by zeros.
    #[must_use]
    pub fn scripted(values: Vec<u32>) -> Stream {
        Stream::from_source(RandomSource::Script(Box::new(values.into_iter())))
    }

    /// Returns the next 32 random bits.
    #[inline]
    pub fn next_u32(&mut self) -> u32 {
        if self.next as usize >= BUFFER_LEN {
            self.refill();
        }
        let value = self.buffer[self.next as usize];
        self.next += 1;
        value
    }

    #[cold]
    #[inline(never)]
    fn refill(&mut self) {
        if let RandomSource::Uninitialised { seed, kind, id } = self.source {
            self.source = RandomSource::Generator(Box::new(new_generator(seed, kind, id)));
        }
        match &mut self.source {
            RandomSource::Uninitialised { .. } => {}
            RandomSource::Generator(generator) => {
                for slot in &mut self.buffer {
                    *slot = generator.next_u32();
                }
            }
            RandomSource::Script(values) => self.buffer.fill_with(|| values.next().unwrap_or(0)),
        }
        self.next = 0;
    }

    /// Returns 64 random bits, built from the next two `u32` values with the low half first.
    #[inline]
    pub fn next_u64(&mut self) -> u64 {
        let low = u64::from(self.next_u32());
        low | u64::from(self.next_u32()) << 32
    }

    /// Returns a random number below `bound`, or 0 if `bound` is 0. Consumes one `u32` if `bound`
    /// fits in a `u32`, and two otherwise.
    #[inline]
    pub fn below(&mut self, bound: u64) -> u64 {
        match u32::try_from(bound) {
            Ok(_) => {
                let drawn = (u64::from(self.next_u32()) * bound) >> 32;
                self.draws.as_mut().map_or(drawn, |draws| draws.choose(bound, drawn))
            }
            Err(_) => ((u128::from(self.next_u64()) * u128::from(bound)) >> 64) as u64,
        }
    }

    /// Samples a duration from an inclusive range, with nanosecond resolution. Always consumes two
    /// `u32` values.
    #[inline]
    pub fn span(&mut self, range: SpanRange) -> Span {
        let width = u128::from(blame_protocol(|| range.high.as_nanos() - range.low.as_nanos())) + 1;
        range.low + Span::nanos(((u128::from(self.next_u64()) * width) >> 64) as u64)
    }

    /// Samples an offset in nanoseconds from an inclusive range. Always consumes two `u32` values.
    pub fn offset(&mut self, range: OffsetRange) -> i64 {
        let width = u128::from(range.high.abs_diff(range.low)) + 1;
        let step = ((u128::from(self.next_u64()) * width) >> 64) as u64;
        range.low.wrapping_add_unsigned(step)
    }

    /// Samples a drift in parts per billion from an inclusive range. Always consumes two `u32`
    /// values.
    pub fn drift(&mut self, range: DriftRange) -> i64 {
        self.offset(OffsetRange { low: range.low, high: range.high })
    }

    /// Samples a factor in thousandths from an inclusive range. Consumes one `u32`.
    pub fn factor(&mut self, range: FactorRange) -> u32 {
        range.low + self.below(u64::from(blame_protocol(|| range.high - range.low)) + 1) as u32
    }

    /// Samples an exponentially distributed duration with the given mean, using a lookup table (see
    /// [`crate::latency`]). Consumes two `u32` values.
    pub fn exponential(&mut self, mean: Span) -> Span {
        crate::env::latency::sample_exponential(mean, self.next_u64())
    }

    /// Returns true with the given probability. Consumes one `u32`.
    #[inline]
    pub fn chance(&mut self, probability: crate::base::units::Ratio) -> bool {
        probability.sample_bool(self.next_u32())
    }

    /// Shuffles `items` with the Fisher-Yates algorithm (Durstenfeld, CACM 1964).
    pub fn shuffle<T>(&mut self, items: &mut [T]) {
        for last in (1..items.len()).rev() {
            let other = self.below(last as u64 + 1) as usize;
            items.swap(last, other);
        }
    }

    /// Returns a random index with probability proportional to its weight, or 0 if all weights are
    /// zero. Consumes one or two `u32` values.
    pub fn weighted(&mut self, weights: &[u32]) -> usize {
        self.weighted_by(weights.iter().copied())
    }

    /// Like [`Stream::weighted`], but takes the weights from an iterator.
    pub(crate) fn weighted_by(&mut self, weights: impl Iterator<Item = u32> + Clone) -> usize {
        let total: u64 = weights.clone().map(u64::from).sum();
        let mut at = self.below(total);
        for (index, weight) in weights.enumerate() {
            match at.checked_sub(u64::from(weight)) {
                Some(rest) => at = rest,
                None => return index,
            }
        }
        0
    }
}

fn new_generator(seed: u64, kind: StreamKind, id: u64) -> ChaCha8Rng {
    let mut key = [0; 32];
    key[..8].copy_from_slice(&seed.to_le_bytes());
    key[8..16].copy_from_slice(&id.to_le_bytes());
    key[16..20].copy_from_slice(&(kind as u32).to_le_bytes());
    key[24..].copy_from_slice(b"squall 1");
    ChaCha8Rng::from_seed(key)
}

/// Returns the four random values for the `count`-th message of a sender. Uses Philox2x64-10
/// (Salmon et al., SC 2011, section 5). The key is the seed, and the counter consists of `count`
/// and the sender's id.
#[must_use]
#[inline]
pub fn keyed_random_values(seed: u64, kind: StreamKind, id: u64, count: u64) -> [u32; 4] {
    PhiloxKey::new(seed).random_values(kind, id, count)
}

/// A Philox key, expanded into its ten round keys.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PhiloxKey([u64; 10]);

impl PhiloxKey {
    #[inline]
    pub(crate) fn new(key: u64) -> PhiloxKey {
        PhiloxKey(std::array::from_fn(|round| {
            key.wrapping_add((round as u64).wrapping_mul(0x9E37_79B9_7F4A_7C15))
        }))
    }

    /// Like [`keyed_random_values`], but uses this precomputed key.
    #[inline]
    pub(crate) fn random_values(&self, kind: StreamKind, id: u64, count: u64) -> [u32; 4] {
        let id = id ^ (kind as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        split_into_u32s(self.philox([count, id]))
    }

    #[inline]
    fn philox(&self, mut counter: [u64; 2]) -> [u64; 2] {
        for key in &self.0 {
            let product = u128::from(counter[0]) * 0xD2B7_4407_B1CE_6E93;
            counter = [(product >> 64) as u64 ^ key ^ counter[1], product as u64];
        }
        counter
    }
}

/// Derives four new random values from `values` and `key`, using Philox as a hash. Used when a
/// message needs more than its own four random values.
#[must_use]
pub fn philox_hash(values: [u32; 4], key: u64) -> [u32; 4] {
    let join_halves = |low: u32, high: u32| u64::from(low) | u64::from(high) << 32;
    split_into_u32s(philox(
        [join_halves(values[0], values[1]), join_halves(values[2], values[3])],
        key,
    ))
}

/// Splits two `u64` values into four `u32` values, low half first.
#[inline]
fn split_into_u32s([first, second]: [u64; 2]) -> [u32; 4] {
    [first as u32, (first >> 32) as u32, second as u32, (second >> 32) as u32]
}

#[inline]
fn philox(counter: [u64; 2], key: u64) -> [u64; 2] {
    PhiloxKey::new(key).philox(counter)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Uses the known-answer test vectors of Random123 1.14 (`kat_vectors`, philox 2x64 10).
    #[test]
    fn philox_matches_published_test_vectors() {
        let zero = [0xca00_a045_9843_d731, 0x66c2_4222_c9a8_45b5];
        assert_eq!(philox([0; 2], 0), zero);
        let full = [0x65b0_21d6_0cd8_310f, 0x4d02_f322_2f86_df20];
        assert_eq!(philox([u64::MAX; 2], u64::MAX), full);
        let pi = [0x243f_6a88_85a3_08d3, 0x1319_8a2e_0370_7344];
        let third = [0x0a5e_742c_2997_341c, 0xb0f8_83d3_8000_de5d];
        assert_eq!(philox(pi, 0xa409_3822_299f_31d0), third);
    }
}
