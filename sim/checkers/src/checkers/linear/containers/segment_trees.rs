//! Segment trees used by the container checkers.
//!
//! Every node stores an aggregate of its leaves: either the minimum or the maximum suffix sum.

/// A range-minimum tree from which each key can be removed once.
pub(super) struct MinTree {
    width: usize,
    min: Vec<u64>,
}

impl MinTree {
    pub(super) fn new(keys: impl ExactSizeIterator<Item = u64>) -> Self {
        let width = keys.len().next_power_of_two();
        let mut min = vec![u64::MAX; 2 * width];
        for (index, key) in keys.enumerate() {
            min[width + index] = key;
        }
        for node in (1..width).rev() {
            min[node] = min[2 * node].min(min[2 * node + 1]);
        }
        MinTree { width, min }
    }

    /// Removes a key that is less than `bound` from the range `first..last`, and returns its index.
    pub(super) fn remove_below(&mut self, first: usize, last: usize, bound: u64) -> Option<u32> {
        let (mut low, mut high) = (self.width + first, self.width + last);
        while low < high {
            for node in [(low % 2 == 1).then_some(low), (high % 2 == 1).then(|| high - 1)] {
                if let Some(node) = node.filter(|&node| self.min[node] < bound) {
                    return Some(self.remove_from_subtree(node, bound));
                }
            }
            (low, high) = (low.div_ceil(2), high / 2);
        }
        None
    }

    fn remove_from_subtree(&mut self, mut node: usize, bound: u64) -> u32 {
        while node < self.width {
            node = 2 * node + usize::from(self.min[2 * node] >= bound);
        }
        let index = (node - self.width) as u32;
        self.min[node] = u64::MAX;
        while node > 1 {
            node /= 2;
            self.min[node] = self.min[2 * node].min(self.min[2 * node + 1]);
        }
        index
    }
}

/// The marker for a removed position. It is greater than any real count.
const REMOVED: u32 = 1 << 30;

/// A range-minimum tree of counts that supports range decrements with lazy propagation.
pub(super) struct CountTree {
    width: usize,
    min: Vec<u32>,
    /// The decrement that has been applied to each node but not yet pushed down to its children.
    lazy: Vec<u32>,
}

impl CountTree {
    pub(super) fn new(counts: &[u32]) -> Self {
        let width = counts.len().next_power_of_two();
        let mut min = vec![REMOVED; 2 * width];
        min[width..width + counts.len()].copy_from_slice(counts);
        for node in (1..width).rev() {
            min[node] = min[2 * node].min(min[2 * node + 1]);
        }
        CountTree { width, min, lazy: vec![0; 2 * width] }
    }

    /// Decrements every count in `from..to`.
    pub(super) fn decrement_range(&mut self, from: usize, to: usize) {
        self.decrement_subtree(1, (0, self.width), (from, to));
    }

    fn decrement_subtree(
        &mut self,
        node: usize,
        (low, high): (usize, usize),
        (from, to): (usize, usize),
    ) {
        if high <= from || to <= low {
            return;
        }
        if from <= low && high <= to {
            self.min[node] -= 1;
            self.lazy[node] += 1;
            return;
        }
        let middle = low + (high - low) / 2;
        self.push_down(node);
        self.decrement_subtree(2 * node, (low, middle), (from, to));
        self.decrement_subtree(2 * node + 1, (middle, high), (from, to));
        self.min[node] = self.min[2 * node].min(self.min[2 * node + 1]);
    }

    /// Applies the node's pending decrement to its children.
    fn push_down(&mut self, node: usize) {
        let lazy = std::mem::take(&mut self.lazy[node]);
        for child in [2 * node, 2 * node + 1] {
            self.min[child] -= lazy;
            self.lazy[child] += lazy;
        }
    }

    /// Removes the first position in `from..to` whose count is 0, and returns its index.
    pub(super) fn remove_first_zero(&mut self, from: usize, to: usize) -> Option<usize> {
        self.remove_first_zero_in_subtree(1, (0, self.width), (from, to))
    }

    fn remove_first_zero_in_subtree(
        &mut self,
        node: usize,
        (low, high): (usize, usize),
        (from, to): (usize, usize),
    ) -> Option<usize> {
        if high <= from || to <= low || self.min[node] > 0 {
            return None;
        }
        if node >= self.width {
            self.min[node] = REMOVED;
            return Some(low);
        }
        let middle = low + (high - low) / 2;
        self.push_down(node);
        let found =
            self.remove_first_zero_in_subtree(2 * node, (low, middle), (from, to)).or_else(|| {
                self.remove_first_zero_in_subtree(2 * node + 1, (middle, high), (from, to))
            });
        self.min[node] = self.min[2 * node].min(self.min[2 * node + 1]);
        found
    }
}

/// A sequence of numbers that tracks its maximum suffix sum.
pub(super) struct SuffixSumTree {
    width: usize,
    /// The total and the maximum suffix sum of each node's leaves. The suffix may be empty.
    sums: Vec<(i64, i64)>,
}

impl SuffixSumTree {
    /// Creates a tree of `len` zeros.
    pub(super) fn new(len: usize) -> Self {
        let width = len.next_power_of_two();
        SuffixSumTree { width, sums: vec![(0, 0); 2 * width] }
    }

    /// Adds `change` to the element at `index`, and returns the maximum suffix sum, which is at
    /// least 0.
    pub(super) fn add(&mut self, index: usize, change: i64) -> i64 {
        let mut node = self.width + index;
        let sum = self.sums[node].0 + change;
        self.sums[node] = (sum, sum.max(0));
        while node > 1 {
            node /= 2;
            let ((before, tail), (after, last)) = (self.sums[2 * node], self.sums[2 * node + 1]);
            self.sums[node] = (before + after, last.max(after + tail));
        }
        self.sums[1].1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn min_tree_removes_each_key_once() {
        let mut tree = MinTree::new([5, 3, 9, 1, 7].into_iter());
        assert_eq!(tree.remove_below(0, 3, 4), Some(1));
        assert_eq!(tree.remove_below(0, 3, 4), None);
        assert_eq!(tree.remove_below(1, 5, 4), Some(3));
        assert_eq!(tree.remove_below(2, 5, 8), Some(4));
        assert_eq!(tree.remove_below(0, 5, 6), Some(0));
    }

    #[test]
    fn count_tree_finds_zeros_after_range_decrement() {
        let mut tree = CountTree::new(&[1, 2, 1, 3, 1]);
        tree.decrement_range(0, 3);
        let gaps: Vec<Option<usize>> = (0..3).map(|_| tree.remove_first_zero(0, 5)).collect();
        assert_eq!(gaps, [Some(0), Some(2), None]);
        tree.decrement_range(3, 5);
        assert_eq!(tree.remove_first_zero(3, 5), Some(4));
    }

    #[test]
    fn add_returns_maximum_suffix_sum() {
        let mut tree = SuffixSumTree::new(3);
        let sums = [(0, 5), (2, 2), (1, -3), (1, -3), (0, 2), (2, -9)];
        assert_eq!(sums.map(|(index, change)| tree.add(index, change)), [5, 7, 4, 2, 3, 0]);
    }
}
