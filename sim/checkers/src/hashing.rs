//! A deterministic hasher, the tables that use it, and shared sorting helpers.
//!
//! Equal values have the same hash in every process. These tables are only used for lookups, so no
//! verdict depends on their iteration order.

use hashbrown::HashTable;
use std::hash::{BuildHasherDefault, Hash, Hasher};

/// A hash map that has the same hashes in every process.
pub type FixedMap<K, V> = hashbrown::HashMap<K, V, BuildHasherDefault<FixedHasher>>;

const FACTOR: u64 = 0xf135_7aea_2e62_a9c5;

/// An unseeded multiply-and-rotate hasher that processes 64 bits at a time.
#[derive(Clone, Copy, Debug, Default)]
pub struct FixedHasher(u64);

impl FixedHasher {
    #[inline]
    fn mix(&mut self, word: u64) {
        self.0 = (self.0.rotate_left(5) ^ word).wrapping_mul(FACTOR);
    }
}

impl Hasher for FixedHasher {
    #[inline]
    fn write(&mut self, bytes: &[u8]) {
        if bytes.len() < 8 {
            let short =
                bytes.iter().fold(bytes.len() as u64, |word, &byte| word << 8 | u64::from(byte));
            return self.mix(short);
        }
        let mut chunks = bytes.chunks_exact(8);
        for chunk in &mut chunks {
            self.mix(u64::from_le_bytes(chunk.try_into().expect("each chunk has 8 bytes")));
        }
        let mut tail = [0; 8];
        tail[..chunks.remainder().len()].copy_from_slice(chunks.remainder());
        self.mix(u64::from_le_bytes(tail) ^ ((bytes.len() as u64) << 56));
    }

    #[inline]
    fn write_u8(&mut self, word: u8) {
        self.mix(u64::from(word));
    }

    #[inline]
    fn write_u16(&mut self, word: u16) {
        self.mix(u64::from(word));
    }

    #[inline]
    fn write_u32(&mut self, word: u32) {
        self.mix(u64::from(word));
    }

    #[inline]
    fn write_u64(&mut self, word: u64) {
        self.mix(word);
    }

    #[inline]
    fn write_usize(&mut self, word: usize) {
        self.mix(word as u64);
    }

    #[inline]
    fn finish(&self) -> u64 {
        let wide = u128::from(self.0 ^ (self.0 >> 29)) * u128::from(FACTOR);
        (wide as u64) ^ ((wide >> 64) as u64)
    }
}

pub(crate) fn hash_value<T: Hash + ?Sized>(value: &T) -> u64 {
    let mut hasher = FixedHasher::default();
    value.hash(&mut hasher);
    hasher.finish()
}

/// Returns the indices `0..count`, stably sorted by ascending key.
///
/// All sorts by an integer key share this non-generic function, because each instantiation of a
/// sort takes as long to compile as a whole module.
pub(crate) fn sorted_indices(count: usize, key: &dyn Fn(usize) -> u64) -> Vec<u32> {
    let mut keyed: Vec<(u64, u32)> =
        (0..count as u32).map(|index| (key(index as usize), index)).collect();
    keyed.sort_unstable();
    keyed.into_iter().map(|entry| entry.1).collect()
}

/// Stably sorts `items` by an integer key.
pub(crate) fn sort_by_u64_key<T: Copy>(items: &mut [T], key: &dyn Fn(&T) -> u64) {
    let before = items.to_vec();
    for (item, index) in
        items.iter_mut().zip(sorted_indices(before.len(), &|index| key(&before[index])))
    {
        *item = before[index as usize];
    }
}

/// Maps each distinct value to a small integer id, assigned in order of first appearance.
pub struct Interner<T> {
    /// The interned values and their cached hashes, indexed by id.
    values: Vec<(T, u64)>,
    table: HashTable<u32>,
}

impl<T> Default for Interner<T> {
    fn default() -> Self {
        Interner { values: Vec::new(), table: HashTable::new() }
    }
}

impl<T: Hash + Eq> Interner<T> {
    pub(crate) fn with_capacity(capacity: usize) -> Self {
        let mut table = HashTable::new();
        table.reserve(capacity, |_| 0);
        Interner { values: Vec::with_capacity(capacity), table }
    }

    /// Returns the id of `value`, assigning a new id if the value has not been seen before.
    pub fn intern(&mut self, value: T) -> u32 {
        let hash = hash_value(&value);
        let values = &self.values;
        let same = |&id: &u32| values[id as usize].1 == hash && values[id as usize].0 == value;
        if let Some(&id) = self.table.find(hash, same) {
            return id;
        }
        let id = u32::try_from(values.len()).expect("there are fewer than 2^32 distinct values");
        self.values.push((value, hash));
        let values = &self.values;
        self.table.insert_unique(hash, id, |&id| values[id as usize].1);
        id
    }

    /// Returns the number of distinct values.
    #[expect(clippy::len_without_is_empty, reason = "the length is the next id")]
    pub fn len(&self) -> usize {
        self.values.len()
    }

    /// Returns the value with the given id.
    pub fn get(&self, id: u32) -> &T {
        &self.values[id as usize].0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hash_is_deterministic_and_distinguishes_values() {
        assert_eq!(hash_value(&1u64), hash_value(&1u64));
        assert_ne!(hash_value(&1u64), hash_value(&2u64));
        assert_ne!(hash_value("ab"), hash_value("ab\0"));
    }

    #[test]
    fn sort_by_u64_key_is_stable() {
        let mut words = ["ccc", "a", "bb", "b", "ddd"];
        sort_by_u64_key(&mut words, &|word| word.len() as u64);
        assert_eq!(words, ["a", "b", "bb", "ccc", "ddd"]);
    }

    #[test]
    fn interner_assigns_ids_in_order_of_first_appearance() {
        let mut interner = Interner::default();
        let ids = ["a", "b", "a", "c", "b"].map(|value| interner.intern(value));
        assert_eq!(ids, [0, 1, 0, 2, 1]);
        assert_eq!(*interner.get(2), "c");
    }
}
