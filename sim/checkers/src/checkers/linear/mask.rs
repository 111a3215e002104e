//! Bitsets that record which open operations have taken effect.
//!
//! The representation is canonical: two masks compare equal if and only if they contain the same
//! bits.

use std::hash::Hash;

/// A bitset with enough capacity for the open operations of a partition.
pub(super) trait BitMask: Clone + Default + Eq + Hash {
    fn contains(&self, bit: u32) -> bool;
    fn set(&mut self, bit: u32);
    fn clear(&mut self, bit: u32);
    fn is_subset(&self, other: &Self) -> bool;
}

macro_rules! word {
    ($word:ty) => {
        impl BitMask for $word {
            fn contains(&self, bit: u32) -> bool {
                *self >> bit & 1 == 1
            }

            fn set(&mut self, bit: u32) {
                *self |= 1 << bit;
            }

            fn clear(&mut self, bit: u32) {
                *self &= !(1 << bit);
            }

            fn is_subset(&self, other: &Self) -> bool {
                *self & !*other == 0
            }
        }
    };
}

word!(u64);
word!(u128);

/// A bitset of unbounded width. Trailing zero words are never stored.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct WideMask(Vec<u64>);

impl BitMask for WideMask {
    fn contains(&self, bit: u32) -> bool {
        self.0.get(bit as usize / 64).is_some_and(|word| word >> (bit % 64) & 1 == 1)
    }

    fn set(&mut self, bit: u32) {
        let word = bit as usize / 64;
        if self.0.len() <= word {
            self.0.resize(word + 1, 0);
        }
        self.0[word] |= 1 << (bit % 64);
    }

    fn clear(&mut self, bit: u32) {
        if let Some(word) = self.0.get_mut(bit as usize / 64) {
            *word &= !(1 << (bit % 64));
        }
        while self.0.last() == Some(&0) {
            self.0.pop();
        }
    }

    fn is_subset(&self, other: &Self) -> bool {
        self.0.len() <= other.0.len()
            && self.0.iter().zip(&other.0).all(|(own, others)| own & !others == 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assert_set_operations_work<M: BitMask + std::fmt::Debug>() {
        let (mut one, mut two) = (M::default(), M::default());
        one.set(3);
        one.set(61);
        two.set(3);
        assert!(one.contains(61) && !two.contains(61));
        assert!(two.is_subset(&one) && !one.is_subset(&two));
        one.clear(61);
        assert_eq!(one, two);
    }

    #[test]
    fn set_operations_work_for_all_mask_widths() {
        assert_set_operations_work::<u64>();
        assert_set_operations_work::<u128>();
        assert_set_operations_work::<WideMask>();
    }

    #[test]
    fn wide_mask_trims_trailing_zero_words() {
        let mut mask = WideMask::default();
        mask.set(700);
        mask.clear(700);
        assert_eq!(mask, WideMask::default());
    }
}
