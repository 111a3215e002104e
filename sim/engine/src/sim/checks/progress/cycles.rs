//! Finds the cycle of actions that a livelocked run repeats. Actions contain no node ids or other
//! numbers, so two rounds are equal even if different nodes perform them.

use crate::base::sorted::VecMap;
use std::cmp::Reverse;
use std::collections::VecDeque;

/// Maximum number of recent actions to retain.
const MAX_ACTIONS: usize = 1 << 13;
/// Number of consecutive repetitions required to report a cycle.
const MIN_ROUNDS: usize = 3;
/// Maximum number of times that a cycle's first action may occur within the cycle.
const MAX_STRIDE: usize = 8;

/// The sequence of recent actions, with each action interned as an integer id.
#[derive(Debug, Default)]
pub(super) struct CycleDetector {
    actions: Vec<Action>,
    ids: VecMap<String, u32>,
    sequence: VecDeque<u32>,
}

/// An action of a participant, such as `a leader gets Append`.
#[derive(Debug)]
struct Action {
    text: String,
    /// Whether a client performed or caused the action.
    by_client: bool,
}

impl CycleDetector {
    /// Appends an action. `by_client` is true if a client performed or caused it.
    pub(super) fn add(&mut self, text: String, by_client: bool) {
        let next = self.actions.len() as u32;
        let id = *self.ids.entry(text.clone()).or_insert(next);
        if id == next {
            self.actions.push(Action { text, by_client });
        }
        if self.sequence.len() == MAX_ACTIONS {
            self.sequence.pop_front();
        }
        self.sequence.push_back(id);
    }

    /// Returns a description of the repeating cycle and its number of rounds. If the full sequence
    /// has no cycle, searches again without the clients' actions.
    pub(super) fn describe_repeating_cycle(&self) -> Option<(String, usize)> {
        let all: Vec<u32> = self.sequence.iter().copied().collect();
        let among_nodes: Vec<u32> =
            all.iter().copied().filter(|id| !self.actions[*id as usize].by_client).collect();
        let Cycle { items, rounds, .. } = find_cycle(&all).or_else(|| find_cycle(&among_nodes))?;
        Some((self.format_cycle(&items), rounds))
    }

    /// Formats a cycle, for example
    /// `a leader fires timer Heartbeat; a follower gets Append (2 times)`.
    fn format_cycle(&self, cycle: &[u32]) -> String {
        let mut actions: Vec<(u32, usize)> = Vec::new();
        for id in cycle {
            match actions.last_mut() {
                Some((last, count)) if last == id => *count += 1,
                _ => actions.push((*id, 1)),
            }
        }
        let format_action = |(id, count): &(u32, usize)| {
            let text = &self.actions[*id as usize].text;
            if *count == 1 { text.clone() } else { format!("{text} ({count} times)") }
        };
        actions.iter().map(format_action).collect::<Vec<_>>().join("; ")
    }
}

/// A repeating subsequence of actions and its number of rounds.
#[derive(Clone, Debug)]
struct Cycle {
    items: Vec<u32>,
    rounds: usize,
    /// Index in the sequence at which the first round starts.
    at: usize,
}

impl Cycle {
    fn covered_len(&self) -> usize {
        self.items.len() * self.rounds
    }
}

/// Finds a cycle that repeats at least three times in a row and covers at least half of `sequence`.
/// If any such cycles cover four fifths of the sequence, returns the shortest of them. Otherwise
/// returns the cycle that covers the most.
fn find_cycle(sequence: &[u32]) -> Option<Cycle> {
    let mut positions: VecMap<u32, Vec<usize>> = VecMap::new();
    for (position, id) in sequence.iter().enumerate() {
        positions.entry(*id).or_default().push(position);
    }
    let mut found: Vec<Cycle> = Vec::new();
    for starts in positions.values().filter(|starts| starts.len() > MIN_ROUNDS) {
        for stride in 1..=MAX_STRIDE {
            for from in 0..stride {
                let cuts: Vec<usize> = starts.iter().skip(from).step_by(stride).copied().collect();
                found.extend(find_cycle_in_segments(sequence, &cuts));
            }
        }
    }
    let most = found.iter().filter(|cycle| cycle.covered_len() * 5 >= sequence.len() * 4);
    let shortest = most.min_by_key(|cycle| (cycle.items.len(), cycle.at)).cloned();
    shortest
        .or_else(|| found.into_iter().min_by_key(|cycle| (Reverse(cycle.covered_len()), cycle.at)))
}

/// Splits `sequence` at `positions` and looks for a cycle among the pieces. Order within a piece is
/// ignored, because messages can be reordered.
fn find_cycle_in_segments(sequence: &[u32], positions: &[usize]) -> Option<Cycle> {
    let pieces: Vec<&[u32]> =
        positions.windows(2).map(|pair| &sequence[pair[0]..pair[1]]).collect();
    let sorted = |cycle: &&[u32]| {
        let mut cycle = cycle.to_vec();
        cycle.sort();
        cycle
    };
    let shapes: Vec<Vec<u32>> = pieces.iter().map(sorted).collect();
    let mut rounds: VecMap<&Vec<u32>, usize> = VecMap::new();
    for shape in &shapes {
        *rounds.entry(shape).or_default() += 1;
    }
    let in_a_row = |shape: &Vec<u32>| {
        shapes.windows(MIN_ROUNDS).any(|row| row.iter().all(|other| other == shape))
    };
    let found = rounds
        .into_iter()
        .find(|(shape, rounds)| shape.len() * rounds * 2 >= sequence.len() && in_a_row(shape));
    let (shape, rounds) = found?;
    let first = shapes.iter().position(|other| other == shape)?;
    Some(Cycle { items: pieces[first].to_vec(), rounds, at: positions[first] })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assert_cycle(sequence: &str, want: Option<&str>) {
        let mut detector = CycleDetector::default();
        for ch in sequence.chars() {
            detector.add(ch.to_string(), ch.is_uppercase());
        }
        let actual = detector
            .describe_repeating_cycle()
            .map(|(cycle, rounds)| format!("{rounds} x {cycle}"));
        assert_eq!(actual.as_deref(), want, "{sequence}");
    }

    #[test]
    fn finds_cycle_despite_unrelated_prefix_and_suffix() {
        assert_cycle("xyabcabcabcabcz", Some("3 x a; b; c"));
        assert_cycle("abbabbabbabb", Some("3 x a; b (2 times)"));
        assert_cycle("aabbaabbaabbaabb", Some("3 x a (2 times); b (2 times)"));
    }

    #[test]
    fn finds_cycle_with_reordered_messages() {
        assert_cycle("abcdacbdadbcabcd", Some("3 x a; b; c; d"));
    }

    #[test]
    fn finds_cycle_despite_interleaved_client_actions() {
        assert_cycle("ababAababCabababB", Some("6 x a; b"));
    }

    #[test]
    fn finds_no_cycle_in_short_or_irregular_sequences() {
        assert_cycle("abcabcabx", None);
        assert_cycle("aabcbbaccbacabcab", None);
        assert_cycle("", None);
    }
}
