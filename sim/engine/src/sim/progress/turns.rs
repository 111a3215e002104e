//! Finds the cycle of actions that a livelocked run repeats. Actions contain no node ids or other
//! numbers, so two rounds are equal even if different nodes perform them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};

/// Maximum number of recent actions to retain.
const REMEMBERED: usize = 1 << 13;
/// Number of consecutive repetitions required to report a cycle.
const ROUNDS: usize = 3;
/// Maximum number of times that a cycle's first action may occur within the cycle.
const STRIDE: usize = 8;

/// The sequence of recent actions, with each action interned as an integer id.
#[derive(Debug, Default)]
pub(super) struct Turns {
    acts: Vec<Act>,
    numbers: BTreeMap<String, u32>,
    happened: VecDeque<u32>,
}

/// An action of a participant, such as `a leader gets Append`.
#[derive(Debug)]
struct Act {
    text: String,
    /// Whether a client performed or caused the action.
    by_client: bool,
}

impl Turns {
    /// Appends an action. `by_client` is true if a client performed or caused it.
    pub(super) fn add(&mut self, text: String, by_client: bool) {
        let next = self.acts.len() as u32;
        let number = *self.numbers.entry(text.clone()).or_insert(next);
        if number == next {
            self.acts.push(Act { text, by_client });
        }
        if self.happened.len() == REMEMBERED {
            self.happened.pop_front();
        }
        self.happened.push_back(number);
    }

    /// Returns a description of the repeating cycle and its number of rounds. If the full sequence
    /// has no cycle, searches again without the clients' actions.
    pub(super) fn repeated(&self) -> Option<(String, usize)> {
        let all: Vec<u32> = self.happened.iter().copied().collect();
        let among_nodes: Vec<u32> =
            all.iter().copied().filter(|number| !self.acts[*number as usize].by_client).collect();
        let Turn { items, rounds, .. } = repeated(&all).or_else(|| repeated(&among_nodes))?;
        Some((self.describe(&items), rounds))
    }

    /// Formats a cycle, for example `a leader fires timer Heartbeat; a follower gets Append (2
    /// times)`.
    fn describe(&self, turn: &[u32]) -> String {
        let mut acts: Vec<(u32, usize)> = Vec::new();
        for number in turn {
            match acts.last_mut() {
                Some((last, count)) if last == number => *count += 1,
                _ => acts.push((*number, 1)),
            }
        }
        let one = |(number, count): &(u32, usize)| {
            let text = &self.acts[*number as usize].text;
            if *count == 1 { text.clone() } else { format!("{text} ({count} times)") }
        };
        acts.iter().map(one).collect::<Vec<_>>().join("; ")
    }
}

/// A repeating subsequence of actions and its number of rounds.
#[derive(Clone, Debug)]
struct Turn {
    items: Vec<u32>,
    rounds: usize,
    /// Index in the sequence at which the first round starts.
    at: usize,
}

impl Turn {
    fn covers(&self) -> usize {
        self.items.len() * self.rounds
    }
}

/// Finds a cycle that repeats at least three times in a row and covers at least half of `sequence`.
/// Prefers the shortest cycle that covers four fifths of the sequence, and otherwise the one that
/// covers the most.
fn repeated(sequence: &[u32]) -> Option<Turn> {
    let mut places: BTreeMap<u32, Vec<usize>> = BTreeMap::new();
    for (place, number) in sequence.iter().enumerate() {
        places.entry(*number).or_default().push(place);
    }
    let mut found: Vec<Turn> = Vec::new();
    for starts in places.values().filter(|starts| starts.len() > ROUNDS) {
        for stride in 1..=STRIDE {
            for from in 0..stride {
                let cuts: Vec<usize> = starts.iter().skip(from).step_by(stride).copied().collect();
                found.extend(from_one_to_next(sequence, &cuts));
            }
        }
    }
    let most = found.iter().filter(|turn| turn.covers() * 5 >= sequence.len() * 4);
    let shortest = most.min_by_key(|turn| (turn.items.len(), turn.at)).cloned();
    shortest.or_else(|| found.into_iter().min_by_key(|turn| (Reverse(turn.covers()), turn.at)))
}

/// Splits `sequence` at `positions` and looks for a cycle among the pieces. Order within a piece is
/// ignored, because messages can be reordered.
fn from_one_to_next(sequence: &[u32], places: &[usize]) -> Option<Turn> {
    let turns: Vec<&[u32]> = places.windows(2).map(|pair| &sequence[pair[0]..pair[1]]).collect();
    let sorted = |turn: &&[u32]| {
        let mut turn = turn.to_vec();
        turn.sort();
        turn
    };
    let shapes: Vec<Vec<u32>> = turns.iter().map(sorted).collect();
    let mut rounds: BTreeMap<&Vec<u32>, usize> = BTreeMap::new();
    for shape in &shapes {
        *rounds.entry(shape).or_default() += 1;
    }
    let in_a_row =
        |shape: &Vec<u32>| shapes.windows(ROUNDS).any(|row| row.iter().all(|other| other == shape));
    let found = rounds
        .into_iter()
        .find(|(shape, rounds)| shape.len() * rounds * 2 >= sequence.len() && in_a_row(shape));
    let (shape, rounds) = found?;
    let first = shapes.iter().position(|other| other == shape)?;
    Some(Turn { items: turns[first].to_vec(), rounds, at: places[first] })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(happened: &str, want: Option<&str>) {
        let mut turns = Turns::default();
        for letter in happened.chars() {
            turns.add(letter.to_string(), letter.is_uppercase());
        }
        let told = turns.repeated().map(|(turn, rounds)| format!("{rounds} x {turn}"));
        assert_eq!(told.as_deref(), want, "{happened}");
    }

    #[test]
    fn a_turn_is_found_whatever_comes_before_and_after() {
        check("xyabcabcabcabcz", Some("3 x a; b; c"));
        check("abbabbabbabb", Some("3 x a; b (2 times)"));
        check("aabbaabbaabbaabb", Some("3 x a (2 times); b (2 times)"));
    }

    #[test]
    fn messages_of_a_turn_may_overtake_each_other() {
        check("abcdacbdadbcabcd", Some("3 x a; b; c; d"));
    }

    #[test]
    fn clients_that_ask_now_and_then_do_not_hide_what_nodes_do() {
        check("ababAababCabababB", Some("6 x a; b"));
    }

    #[test]
    fn what_comes_twice_or_in_no_order_is_no_turn() {
        check("abcabcabx", None);
        check("aabcbbaccbacabcab", None);
        check("", None);
    }
}
