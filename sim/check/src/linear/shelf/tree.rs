//! Segment trees used by the container checkers.
//!
//! Every node stores an aggregate of its leaves: either the minimum or the maximum suffix sum.

/// A range-minimum tree from which each key can be removed once.
pub(super) struct Least {
    width: usize,
    least: Vec<u64>,
}

impl Least {
    pub(super) fn new(keys: impl ExactSizeIterator<Item = u64>) -> Self {
        let width = keys.len().next_power_of_two();
        let mut least = vec![u64::MAX; 2 * width];
        for (place, key) in keys.enumerate() {
            least[width + place] = key;
        }
        for node in (1..width).rev() {
            least[node] = least[2 * node].min(least[2 * node + 1]);
        }
        Least { width, least }
    }

    /// Removes a key that is less than `bound` from the range `first..last`, and returns its index.
    pub(super) fn take_below(&mut self, first: usize, last: usize, bound: u64) -> Option<u32> {
        let (mut low, mut high) = (self.width + first, self.width + last);
        while low < high {
            for node in [(low % 2 == 1).then_some(low), (high % 2 == 1).then(|| high - 1)] {
                if let Some(node) = node.filter(|&node| self.least[node] < bound) {
                    return Some(self.take_under(node, bound));
                }
            }
            (low, high) = (low.div_ceil(2), high / 2);
        }
        None
    }

    fn take_under(&mut self, mut node: usize, bound: u64) -> u32 {
        while node < self.width {
            node = 2 * node + usize::from(self.least[2 * node] >= bound);
        }
        let place = (node - self.width) as u32;
        self.least[node] = u64::MAX;
        while node > 1 {
            node /= 2;
            self.least[node] = self.least[2 * node].min(self.least[2 * node + 1]);
        }
        place
    }
}

/// The marker for a removed position. It is greater than any real count.
const TAKEN: u32 = 1 << 30;

/// A range-minimum tree of counts that supports range decrements with lazy propagation.
pub(super) struct Layers {
    width: usize,
    least: Vec<u32>,
    /// The decrement that has been applied to each node but not yet pushed down to its children.
    owed: Vec<u32>,
}

impl Layers {
    pub(super) fn new(counts: &[u32]) -> Self {
        let width = counts.len().next_power_of_two();
        let mut least = vec![TAKEN; 2 * width];
        least[width..width + counts.len()].copy_from_slice(counts);
        for node in (1..width).rev() {
            least[node] = least[2 * node].min(least[2 * node + 1]);
        }
        Layers { width, least, owed: vec![0; 2 * width] }
    }

    /// Decrements every count in `from..to`.
    pub(super) fn lower(&mut self, from: usize, to: usize) {
        self.lower_in(1, (0, self.width), (from, to));
    }

    fn lower_in(&mut self, node: usize, (low, high): (usize, usize), (from, to): (usize, usize)) {
        if high <= from || to <= low {
            return;
        }
        if from <= low && high <= to {
            self.least[node] -= 1;
            self.owed[node] += 1;
            return;
        }
        let middle = low + (high - low) / 2;
        self.settle(node);
        self.lower_in(2 * node, (low, middle), (from, to));
        self.lower_in(2 * node + 1, (middle, high), (from, to));
        self.least[node] = self.least[2 * node].min(self.least[2 * node + 1]);
    }

    /// Applies the node's pending decrement to its children.
    fn settle(&mut self, node: usize) {
        let owed = std::mem::take(&mut self.owed[node]);
        for child in [2 * node, 2 * node + 1] {
            self.least[child] -= owed;
            self.owed[child] += owed;
        }
    }

    /// Removes the first position in `from..to` whose count is 0, and returns its index.
    pub(super) fn take_empty(&mut self, from: usize, to: usize) -> Option<usize> {
        self.take_empty_in(1, (0, self.width), (from, to))
    }

    fn take_empty_in(
        &mut self,
        node: usize,
        (low, high): (usize, usize),
        (from, to): (usize, usize),
    ) -> Option<usize> {
        if high <= from || to <= low || self.least[node] > 0 {
            return None;
        }
        if node >= self.width {
            self.least[node] = TAKEN;
            return Some(low);
        }
        let middle = low + (high - low) / 2;
        self.settle(node);
        let found = self
            .take_empty_in(2 * node, (low, middle), (from, to))
            .or_else(|| self.take_empty_in(2 * node + 1, (middle, high), (from, to)));
        self.least[node] = self.least[2 * node].min(self.least[2 * node + 1]);
        found
    }
}

/// A sequence of numbers that tracks its maximum suffix sum.
pub(super) struct Tails {
    width: usize,
    /// The total and the maximum suffix sum of each node's leaves. The suffix may be empty.
    sums: Vec<(i64, i64)>,
}

impl Tails {
    /// Creates a tree of `len` zeros.
    pub(super) fn new(places: usize) -> Self {
        let width = places.next_power_of_two();
        Tails { width, sums: vec![(0, 0); 2 * width] }
    }

    /// Adds `change` to the element at `index`, and returns the maximum suffix sum, which is at
    /// least 0.
    pub(super) fn add(&mut self, place: usize, change: i64) -> i64 {
        let mut node = self.width + place;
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
    fn keys_are_taken_once() {
        let mut tree = Least::new([5, 3, 9, 1, 7].into_iter());
        assert_eq!(tree.take_below(0, 3, 4), Some(1));
        assert_eq!(tree.take_below(0, 3, 4), None);
        assert_eq!(tree.take_below(1, 5, 4), Some(3));
        assert_eq!(tree.take_below(2, 5, 8), Some(4));
        assert_eq!(tree.take_below(0, 5, 6), Some(0));
    }

    #[test]
    fn stretches_are_lowered_and_gaps_taken() {
        let mut layers = Layers::new(&[1, 2, 1, 3, 1]);
        layers.lower(0, 3);
        let gaps: Vec<Option<usize>> = (0..3).map(|_| layers.take_empty(0, 5)).collect();
        assert_eq!(gaps, [Some(0), Some(2), None]);
        layers.lower(3, 5);
        assert_eq!(layers.take_empty(3, 5), Some(4));
    }

    #[test]
    fn the_greatest_sum_is_of_the_last() {
        let mut tails = Tails::new(3);
        let sums = [(0, 5), (2, 2), (1, -3), (1, -3), (0, 2), (2, -9)];
        assert_eq!(sums.map(|(place, change)| tails.add(place, change)), [5, 7, 4, 2, 3, 0]);
    }
}
