//! An ordered map and an ordered set that are stored as sorted vectors.
//!
//! They iterate, compare, print and serialize like `BTreeMap` and `BTreeSet`, and compile to about
//! a tenth of the code for each element type. Inserting or removing an element moves all later
//! ones. So use them for collections whose size is bounded by the cluster or the configuration, or
//! that only change near their end, and keep the B-trees for those that grow with the run.

pub mod map;
mod set;

pub use map::VecMap;
pub use set::VecSet;

use std::borrow::Borrow;
use std::ops::{Bound, Range, RangeBounds};

/// Sorts a short slice. The standard sorts compile to over a thousand lines of LLVM IR for each
/// element type and closure. This insertion sort is tiny and stable, but takes quadratic time.
pub fn sort_small<T: Ord + Copy>(items: &mut [T]) {
    sort_small_by_key(items, |item| *item);
}

/// Like [`sort_small`], but compares the keys that `key` returns.
pub fn sort_small_by_key<T, K: Ord>(items: &mut [T], key: impl Fn(&T) -> K) {
    for mut index in 1..items.len() {
        while index > 0 && key(&items[index]) < key(&items[index - 1]) {
            items.swap(index - 1, index);
            index -= 1;
        }
    }
}

/// Returns the index of `key` in `entries`, or the index at which it would be inserted.
#[inline]
fn search<K: Borrow<Q>, V, Q: Ord + ?Sized>(entries: &[(K, V)], key: &Q) -> Result<usize, usize> {
    let (mut low, mut high) = (0, entries.len());
    while low < high {
        let middle = (low + high) / 2;
        match entries[middle].0.borrow().cmp(key) {
            std::cmp::Ordering::Less => low = middle + 1,
            std::cmp::Ordering::Equal => return Ok(middle),
            std::cmp::Ordering::Greater => high = middle,
        }
    }
    Err(low)
}

/// Returns the indices of the entries whose keys are in `keys`.
fn index_range<K: Borrow<Q>, V, Q: Ord + ?Sized>(
    entries: &[(K, V)],
    keys: &impl RangeBounds<Q>,
) -> Range<usize> {
    let boundary = |key: &Q, after_key: bool| match search(entries, key) {
        Ok(index) => index + usize::from(after_key),
        Err(index) => index,
    };
    let start = match keys.start_bound() {
        Bound::Included(key) => boundary(key, false),
        Bound::Excluded(key) => boundary(key, true),
        Bound::Unbounded => 0,
    };
    let end = match keys.end_bound() {
        Bound::Included(key) => boundary(key, true),
        Bound::Excluded(key) => boundary(key, false),
        Bound::Unbounded => entries.len(),
    };
    start..end.max(start)
}

#[cfg(test)]
mod tests {
    use super::{VecMap, VecSet, sort_small_by_key};
    use proptest::prelude::*;
    use std::collections::{BTreeMap, BTreeSet};

    /// Asserts that an expression has the same `Debug` output for both collections.
    macro_rules! assert_same {
        ($ours:ident, $std:ident, |$it:ident| $body:expr) => {{
            let ours = {
                let $it = &mut $ours;
                format!("{:?}", $body)
            };
            let expected = {
                let $it = &mut $std;
                format!("{:?}", $body)
            };
            assert_eq!(ours, expected, "{}", stringify!($body));
        }};
    }

    proptest! {
        #![proptest_config(crate::proptest_config(256))]

        #[test]
        fn map_behaves_like_btree_map(
            initial in prop::collection::vec((0..20_u8, 0..20_u8), 0..20),
            steps in prop::collection::vec((0..10, 0..20_u8, 0..20_u8), 0..40),
        ) {
            let mut ours: VecMap<u8, u8> = initial.iter().copied().collect();
            let mut tree: BTreeMap<u8, u8> = initial.iter().copied().collect();
            for (step, a, b) in steps {
                match step {
                    0..=2 => assert_same!(ours, tree, |map| map.insert(a, b)),
                    3 => assert_same!(ours, tree, |map| map.remove(&a)),
                    4 => assert_same!(ours, tree, |map| {
                        map.entry(a).and_modify(|v| *v /= 2).or_insert(b)
                    }),
                    5 => assert_same!(ours, tree, |map| (map.pop_first(), map.pop_last())),
                    6 => assert_same!(ours, tree, |map| map.split_off(&(a + b))),
                    7 => assert_same!(ours, tree, |map| map.retain(|k, v| *k != a && *v != b)),
                    8 => assert_same!(ours, tree, |map| {
                        map.range_mut(a..).map(|(_, v)| *v = b).count()
                    }),
                    _ => assert_same!(ours, tree, |map| map.extend([(a, b), (b, a), (a, a)])),
                }
                assert_same!(ours, tree, |map| (&map, map.get(&a), map.last_key_value()));
                assert_same!(ours, tree, |map| map.range(a..=a + b).rev().collect::<Vec<_>>());
                assert_same!(ours, tree, |map| map.range(..a).collect::<Vec<_>>());
                assert_same!(ours, tree, |map| postcard::to_allocvec(&map));
            }
            let json = serde_json::to_string(&tree).unwrap();
            assert_eq!(serde_json::from_str::<VecMap<u8, u8>>(&json).unwrap(), ours);
        }

        #[test]
        fn sort_small_is_a_stable_sort(
            mut items in prop::collection::vec((0..5_u8, any::<u8>()), 0..20),
        ) {
            let mut expected = items.clone();
            expected.sort_by_key(|item| item.0);
            sort_small_by_key(&mut items, |item| item.0);
            assert_eq!(items, expected);
        }

        #[test]
        fn set_behaves_like_btree_set(
            left in prop::collection::vec(0..12_u8, 0..12),
            right in prop::collection::vec(0..12_u8, 0..12),
            value in 0..12_u8,
        ) {
            let mut ours = [&left, &right].map(|it| it.iter().copied().collect::<VecSet<_>>());
            let mut tree = [&left, &right].map(|it| it.iter().copied().collect::<BTreeSet<_>>());
            assert_same!(ours, tree, |sets| (sets[0].insert(value), sets[1].remove(&value)));
            assert_same!(ours, tree, |sets| (&sets, sets[0].cmp(&sets[1]), sets[1].first()));
            assert_same!(ours, tree, |sets| sets[0].difference(&sets[1]).collect::<Vec<_>>());
            assert_same!(ours, tree, |sets| sets[0].intersection(&sets[1]).collect::<Vec<_>>());
            assert_same!(ours, tree, |sets| sets[0].union(&sets[1]).collect::<Vec<_>>());
            assert_same!(ours, tree, |sets| sets[1].is_subset(&sets[0]));
            assert_same!(ours, tree, |sets| sets[0].is_disjoint(&sets[1]));
            assert_same!(ours, tree, |sets| sets[0].range(value..).collect::<Vec<_>>());
            assert_same!(ours, tree, |sets| postcard::to_allocvec(&sets));
            let json = serde_json::to_string(&tree[0]).unwrap();
            assert_eq!(serde_json::from_str::<VecSet<u8>>(&json).unwrap(), ours[0]);
        }
    }
}
