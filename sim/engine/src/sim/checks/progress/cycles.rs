//! Finds the cycle of actions that a livelocked run repeats. Actions contain no node ids or other
//! numbers, so two rounds are equal even if different nodes perform them.

use crate::base::sorted::{VecMap, VecSet};
use std::cmp::Reverse;
use std::collections::VecDeque;

/// Maximum number of recent actions to retain.
const MAX_ACTIONS: usize = 1 << 13;
/// Number of consecutive repetitions required to report a cycle.
const MIN_ROUNDS: usize = 3;
/// Maximum number of times that a cycle's first action may occur within the cycle.
const MAX_STRIDE: usize = 8;
/// Maximum number of steps that the description of a cycle lists.
const MAX_STEPS: usize = 6;
/// Maximum number of participants that are named for one step.
const MAX_NAMES: usize = 3;

/// The prefix of an action's text when a timer fires.
pub(super) const FIRES_TIMER: &str = "fires timer";

/// The sequence of recent actions, with each action interned as an integer id.
#[derive(Debug, Default)]
pub(super) struct CycleDetector {
    actions: Vec<Action>,
    ids: VecMap<String, u32>,
    sequence: VecDeque<u32>,
}

/// An action, shared by all participants that performed it in the same role.
#[derive(Debug)]
struct Action {
    role: String,
    /// A verb phrase, such as `gets Append`.
    text: String,
    /// Whether a client performed or caused the action.
    by_client: bool,
    /// The names of the participants that performed the action, sorted.
    performers: VecSet<String>,
}

impl Action {
    /// Names the performers, as in `n1 or n3 (follower)`.
    fn subject(&self) -> String {
        let names: Vec<&str> = self.performers.iter().map(String::as_str).collect();
        if names.len() > MAX_NAMES {
            return format!("one of {} participants ({})", names.len(), self.role);
        }
        // Omit the role if it adds nothing to the names, as in `broker1 (broker)`.
        let is_evident = matches!(self.role.as_str(), "node" | "client")
            || names.iter().all(|name| name.starts_with(&self.role));
        let role = if is_evident { String::new() } else { format!(" ({})", self.role) };
        names.join(" or ") + &role
    }
}

impl CycleDetector {
    /// Appends an action of the participant `name`. `by_client` is true if a client performed or
    /// caused it.
    pub(super) fn add(&mut self, name: String, role: &str, text: &str, by_client: bool) {
        let next = self.actions.len() as u32;
        let id = *self.ids.entry(format!("{role} {text}")).or_insert(next);
        if id == next {
            let (role, text) = (role.to_string(), text.to_string());
            self.actions.push(Action { role, text, by_client, performers: VecSet::new() });
        }
        self.actions[id as usize].performers.insert(name);
        if self.sequence.len() == MAX_ACTIONS {
            self.sequence.pop_front();
        }
        self.sequence.push_back(id);
    }

    /// Returns a description of the repeating cycle and its number of rounds. If the full sequence
    /// has no cycle, searches again without the clients' actions. For real programs, timer names
    /// are omitted, because those timers are internal to squall.
    pub(super) fn describe_repeating_cycle(&self, has_programs: bool) -> Option<(String, usize)> {
        let all: Vec<u32> = self.sequence.iter().copied().collect();
        let among_nodes: Vec<u32> =
            all.iter().copied().filter(|id| !self.actions[*id as usize].by_client).collect();
        let Cycle { items, rounds, .. } = find_cycle(&all).or_else(|| find_cycle(&among_nodes))?;
        Some((self.format_cycle(&items, has_programs), rounds))
    }

    /// Formats a cycle as a clause, for example
    /// `n2 (leader) fires timer Heartbeat, then n1 or n3 (follower) gets Append (2 times)`.
    fn format_cycle(&self, cycle: &[u32], has_programs: bool) -> String {
        let mut actions: Vec<(u32, usize)> = Vec::new();
        for id in cycle {
            match actions.last_mut() {
                Some((last, count)) if last == id => *count += 1,
                _ => actions.push((*id, 1)),
            }
        }
        let (mut text, mut previous) = (String::new(), String::new());
        for (id, count) in actions.iter().take(MAX_STEPS) {
            let action = &self.actions[*id as usize];
            let subject = action.subject();
            if subject == previous {
                text += " and";
            } else {
                text += if text.is_empty() { "" } else { ", then " };
                text += &subject;
            }
            let times = if *count == 1 { String::new() } else { format!(" ({count} times)") };
            let is_wake_up = has_programs && action.text.starts_with(FIRES_TIMER);
            text = format!("{text} {}{times}", if is_wake_up { "wakes up" } else { &action.text });
            previous = subject;
        }
        if actions.len() > MAX_STEPS { text + ", and so on" } else { text }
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
            detector.add("n1".to_string(), "node", &ch.to_string(), ch.is_uppercase());
        }
        let actual = detector
            .describe_repeating_cycle(false)
            .map(|(cycle, rounds)| format!("{rounds} x {cycle}"));
        assert_eq!(actual.as_deref(), want, "{sequence}");
    }

    #[test]
    fn finds_cycle_despite_unrelated_prefix_and_suffix() {
        assert_cycle("xyabcabcabcabcz", Some("3 x n1 a and b and c"));
        assert_cycle("abbabbabbabb", Some("3 x n1 a and b (2 times)"));
        assert_cycle("aabbaabbaabbaabb", Some("3 x n1 a (2 times) and b (2 times)"));
    }

    #[test]
    fn cycle_is_a_clause_with_the_names_of_its_nodes() {
        let mut detector = CycleDetector::default();
        for _ in 0..5 {
            detector.add("balancer1".to_string(), "out", "fires timer Tick", false);
            detector.add("backend1".to_string(), "backend", "gets Probe", false);
            detector.add("backend2".to_string(), "backend", "gets Probe", false);
        }
        let want =
            "balancer1 (out) fires timer Tick, then backend1 or backend2 gets Probe (2 times)";
        assert_eq!(detector.describe_repeating_cycle(false), Some((want.to_string(), 4)));
        let (text, _) = detector.describe_repeating_cycle(true).expect("the same cycle");
        assert!(text.starts_with("balancer1 (out) wakes up, then "), "{text}");
    }

    #[test]
    fn finds_cycle_with_reordered_messages() {
        assert_cycle("abcdacbdadbcabcd", Some("3 x n1 a and b and c and d"));
    }

    #[test]
    fn finds_cycle_despite_interleaved_client_actions() {
        assert_cycle("ababAababCabababB", Some("6 x n1 a and b"));
    }

    #[test]
    fn finds_no_cycle_in_short_or_irregular_sequences() {
        assert_cycle("abcabcabx", None);
        assert_cycle("aabcbbaccbacabcab", None);
        assert_cycle("", None);
    }
}
