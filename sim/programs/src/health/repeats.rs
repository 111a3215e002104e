//! Finds the log lines of a program that is stuck in a loop after the faults have ended.
//!
//! Healthy servers also print lines periodically. A repeating line is therefore reported only if it
//! describes an attempt to recover or work that does not advance, or if the faults have changed it:
//! it has become much more frequent, its numbers have stopped, or no node was repeating it before.
//! Any node counts for that, since a failover moves the leader's lines to another one.

use super::{MAX_WARNINGS, Moment, Timeline, allow_hint};
use crate::preview;
use crate::process::normalize;
use squall::engine::scenario::{Roster, Waiver};
use squall::engine::sim::ProtocolWarning;
use squall::prelude::*;
use squall::sorted::VecMap;

/// Lines that are printed within this time of each other count as one occurrence.
const RESOLUTION: Span = Span::millis(100);
const MIN_OCCURRENCES: usize = 5;
/// Requests cause lines at random times. The absence of such a line before the faults is no chance
/// if this many were to be expected.
const MIN_RANDOM_OCCURRENCES: usize = 15;
/// The shortest time without faults from which anything is concluded.
const MIN_QUIET: Span = Span::secs(2);
/// A line must repeat for this long, or for half of the time since the last fault.
const LONG_ENOUGH: Span = Span::secs(5);
/// Routine lines have begun to repeat by this time after the start, even under early faults.
const WARM_UP: Span = Span::secs(10);
/// A line is suspect if the faults have made it this many times as frequent.
const SPEED_UP: u64 = 5;
/// How many different lines are tracked in a run.
const MAX_LINES: usize = 8192;
const MAX_QUOTE_CHARS: usize = 200;

/// Texts, in lower case, that describe an attempt to recover.
const RECOVERY_TEXTS: [&str; 9] = [
    "retrying",
    "will retry",
    "trying again",
    "reconnecting",
    "connection refused",
    "unreachable",
    "full resync",
    "resyncing",
    "new election",
];
/// The stems of the verbs with which a node takes over a snapshot. Taking one is routine.
const SNAPSHOT_VERBS: [&str; 4] = ["install", "restor", "applying", "receiv"];
const ERROR_WORDS: [&str; 6] = ["error", "failed", "failure", "cannot", "unable", "exception"];
/// The beginnings of the words that describe unfinished work, or a failure without calling it one.
const TROUBLE_STEMS: &str = "abort again attempt backoff behind blocked broken campaign candidate \
    catch conflict corrupt could couldn deadline denied disconnect diverg drop election expired \
    fail fatal fetch inconsisten invalid lagging lost mismatch missing panic prevote rebuild \
    reconnect recover refus reject rejoin repair replay resend reset restart resync retr rollback \
    stale stall still stuck suspect timed timeout truncat trying unavailable unexpected unhealthy \
    unknown vote wait warn";
const NEGATIONS: [&str; 5] = [" not ", "no leader", "no primary", "no quorum", "no route"];
/// The words for work that comes to an end, unless a line also has one of `PERIODIC_STEMS`.
const WORK_WORDS: [&str; 9] = [
    "copying",
    "downloading",
    "loading",
    "migrating",
    "sending",
    "streaming",
    "syncing",
    "transferring",
    "uploading",
];
const PERIODIC_STEMS: &str =
    "alive config gossip health heartbeat keep lease metric ping poll probe report stat tick";

/// The sources of requests, which can cause errors and repeated lines in a healthy server.
#[derive(Clone, Copy)]
pub(super) struct Load {
    pub(super) has_clients: bool,
    /// Whether drivers ran. Unlike clients, they can finish before the run does.
    pub(super) has_drivers: bool,
}

/// How strongly the text of a line suggests a problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Tone {
    Neutral,
    Trouble,
    Work,
    Error,
    Recovery,
}

struct Line {
    /// The text and the event of the latest occurrence.
    text: String,
    moment: Moment,
    times: Vec<Time>,
    /// The times at which the line had other numbers than the time before.
    changes: Vec<Time>,
}

/// The occurrences of a line since the last fault.
struct Repetition {
    count: usize,
    period: Span,
    /// Whether the line's numbers have stayed the same.
    is_constant: bool,
    /// Whether the pauses are those of a timer, with jitter or backoff.
    is_regular: bool,
}

#[derive(Default)]
pub(crate) struct Repeats {
    /// The lines of each node, by their text without numbers.
    lines: VecMap<(String, NodeId), Line>,
    /// When each node first became ready.
    ready_at: VecMap<NodeId, Time>,
}

impl Repeats {
    pub(crate) fn record_ready(&mut self, node: NodeId) {
        self.ready_at.entry(node).or_insert_with(|| Moment::now().at);
    }

    pub(crate) fn record(&mut self, node: NodeId, line: &str) {
        // Indented lines are stack frames.
        if line.is_empty() || line.starts_with([' ', '\t']) {
            return;
        }
        if self.lines.len() == MAX_LINES {
            // Lines with unique words, such as random ids, must not displace those that repeat.
            self.lines.retain(|_, line| line.times.len() > 1);
            if self.lines.len() > MAX_LINES / 2 {
                self.lines.clear();
            }
        }
        let text = preview::truncate(preview::without_timestamp(line), MAX_QUOTE_CHARS);
        let (key, moment) = ((normalize(&text), node), Moment::now());
        let line = self.lines.entry(key).or_insert(Line {
            text: String::new(),
            moment,
            times: Vec::new(),
            changes: Vec::new(),
        });
        if line.times.last().is_none_or(|last| *last + RESOLUTION <= moment.at) {
            line.times.push(moment.at);
            if line.text != text {
                line.changes.push(moment.at);
            }
            (line.text, line.moment) = (text, moment);
        }
    }

    /// Returns a warning for each of the first nodes that are stuck.
    pub(super) fn warnings(
        &self,
        roster: &Roster,
        timeline: &Timeline,
        load: Load,
        is_exempt: &dyn Fn(NodeId) -> bool,
    ) -> Vec<ProtocolWarning> {
        let is_idle = !load.has_clients && !load.has_drivers;
        let describe = |node: NodeId| {
            let own = self.lines.iter().filter(|((_, other), _)| *other == node);
            let suspects = own.filter_map(|((key, _), line)| {
                let Repetition { count, period, is_constant, is_regular } =
                    line.repetition(timeline)?;
                let tone = tone_of(&line.text);
                let expected =
                    if is_idle || is_regular { MIN_OCCURRENCES } else { MIN_RANDOM_OCCURRENCES };
                let is_suspect = tone == Tone::Recovery
                    || is_idle && (tone == Tone::Error || line.has_sped_up(period, timeline))
                    || is_constant && (tone == Tone::Work || is_idle && tone == Tone::Trouble)
                    || is_constant && !load.has_drivers && line.was_counting(timeline)
                    || self.is_new(key, tone, period * expected as u64, timeline);
                is_suspect.then_some(((tone, count), line))
            });
            let ((_, count), line) = suspects.max_by_key(|(rank, _)| *rank)?;
            let (name, text) = (roster.name(node), &line.text);
            let sentence = format!(
                "{name} repeated a line until the end, at least {count} times without a fault: \
                 {text}; if that is routine, {}",
                allow_hint(Waiver::RepeatedLines)
            );
            Some(line.moment.warning(Waiver::RepeatedLines.name(), sentence, count))
        };
        let nodes = roster.nodes().filter(|node| !is_exempt(*node));
        nodes.filter_map(describe).take(MAX_WARNINGS).collect()
    }

    /// Returns a note about a line that repeats to the end, but may be routine. If the run has
    /// checks, the line must have begun with the faults.
    pub(super) fn periodic_note(
        &self,
        roster: &Roster,
        timeline: &Timeline,
        is_unchecked: bool,
    ) -> Option<ProtocolWarning> {
        let periodic = self.lines.iter().filter_map(|((key, node), line)| {
            let Repetition { period, is_constant, .. } = line.repetition(timeline)?;
            let tone = tone_of(&line.text);
            let is_open = is_unchecked && (is_constant || tone != Tone::Neutral)
                || self.is_new(key, tone, period * MIN_OCCURRENCES as u64, timeline);
            is_open.then_some((tone, *node, line))
        });
        let (_, node, line) = periodic.max_by_key(|(tone, ..)| *tone)?;
        let sentence = format!(
            "whether {} is meant to keep printing: {}; if it is not, name the line in `fail_on`",
            roster.name(node),
            line.text
        );
        Some(line.moment.warning("periodic-lines", sentence, 1))
    }

    /// Returns true if no node repeated a line before the first fault, although there was time to:
    /// before that fault, or in a long time after it.
    fn is_new(&self, key: &str, tone: Tone, needed: Span, timeline: &Timeline) -> bool {
        let Some(first_fault) = timeline.first_fault() else { return false };
        let alike = self.lines.iter().filter(|((other, _), _)| other == key);
        let Some(&began) = alike.filter_map(|(_, line)| line.times.get(1)).min() else {
            return false;
        };
        // Routine lines, such as those for requests, begin only when the programs are ready.
        let all_ready = self.ready_at.values().copied().max().filter(|_| tone == Tone::Neutral);
        let needed = needed.max(MIN_QUIET);
        let start = all_ready.unwrap_or(Time::ZERO);
        first_fault <= began
            && (start + needed <= first_fault || start + needed.max(WARM_UP) <= began)
    }
}

impl Line {
    /// Returns the last few occurrences before the first fault, if there were enough.
    fn before_faults(&self, timeline: &Timeline) -> Option<&[Time; MIN_OCCURRENCES]> {
        let first_fault = timeline.first_fault()?;
        self.times[..self.times.partition_point(|at| *at < first_fault)].last_chunk()
    }

    fn has_sped_up(&self, period: Span, timeline: &Timeline) -> bool {
        self.before_faults(timeline).is_some_and(|[first, .., last]| {
            last.since(*first) >= period * SPEED_UP * (MIN_OCCURRENCES as u64 - 1)
        })
    }

    /// Returns true if the line had new numbers every time until the faults began.
    fn was_counting(&self, timeline: &Timeline) -> bool {
        self.before_faults(timeline)
            .is_some_and(|times| times.iter().all(|at| self.changes.binary_search(at).is_ok()))
    }

    /// Returns `None` unless the line was still repeating when the run ended.
    fn repetition(&self, timeline: &Timeline) -> Option<Repetition> {
        let (start, end) = (timeline.quiet_since(), timeline.end);
        let times = &self.times[..self.times.partition_point(|at| *at <= end)];
        let times = &times[times.partition_point(|at| *at < start)..];
        if times.len() < MIN_OCCURRENCES || end < start + MIN_QUIET {
            return None;
        }
        let (first, last) = (times[0], times[times.len() - 1]);
        let period = last.since(first) / (times.len() as u64 - 1);
        let is_long = last.since(first) >= LONG_ENOUGH.min(end.since(start) / 2);
        let is_constant = self.changes.last().is_none_or(|at| *at <= first);
        let is_regular = times.windows(3).all(|it| {
            let (pause, next) = (it[1].since(it[0]), it[2].since(it[1]));
            pause <= next * 2 && next * 2 <= pause * 5
        });
        let repetition = Repetition { count: times.len(), period, is_constant, is_regular };
        (is_long && end.since(last) <= period * 3).then_some(repetition)
    }
}

fn begins_word(words: &str, stem: &str) -> bool {
    words.split(' ').any(|word| word.starts_with(stem))
}

fn tone_of(line: &str) -> Tone {
    let line = line.to_lowercase();
    let words = line.split(|character: char| !character.is_alphanumeric());
    let words: Vec<&str> = words.filter(|word| !word.is_empty()).collect();
    // Statistics such as `0 failed` and `"error":null` report that nothing is wrong.
    let is_nothing = |word: &&str| ["0", "no", "null", "nil", "none", "false"].contains(word);
    let mut affirmed = String::from(" ");
    for (index, word) in words.iter().enumerate() {
        if !words[index.saturating_sub(1)..words.len().min(index + 2)].iter().any(is_nothing) {
            affirmed += &format!("{word} ");
        }
    }
    let has_word =
        |words: &[&str]| words.iter().any(|word| affirmed.contains(&format!(" {word} ")));
    let has_stem = |stems: &[&str]| stems.iter().any(|stem| affirmed.contains(stem));
    if has_word(&RECOVERY_TEXTS) || has_stem(&["snapshot"]) && has_stem(&SNAPSHOT_VERBS) {
        Tone::Recovery
    } else if has_word(&ERROR_WORDS) {
        Tone::Error
    } else if has_word(&WORK_WORDS)
        && !PERIODIC_STEMS.split(' ').any(|stem| begins_word(&affirmed, stem))
    {
        Tone::Work
    } else if TROUBLE_STEMS.split(' ').any(|stem| begins_word(&affirmed, stem))
        || NEGATIONS.iter().any(|text| line.contains(text))
    {
        Tone::Trouble
    } else {
        Tone::Neutral
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recovery_attempts_and_errors_differ_from_routine_lines() {
        for (line, tone) in [
            ("installing snapshot at index 42", Tone::Recovery),
            ("[INFO] raft: Installed remote snapshot", Tone::Recovery),
            ("dial tcp 10.0.0.2:2380: connect: connection refused", Tone::Recovery),
            ("ERROR: could not serialize access", Tone::Error),
            ("HINT: The transaction might succeed if retried.", Tone::Trouble),
            ("still waiting for segment 4", Tone::Trouble),
            ("sending segment 4 to n2", Tone::Work),
            ("sending heartbeat to n2", Tone::Neutral),
            ("n1: no leader", Tone::Trouble),
            ("NOTICE: heartbeat sent as leader of term 2", Tone::Neutral),
            ("triggering snapshot, applied index 100", Tone::Neutral),
            ("stats: 12 ok, 0 failed, unreachable=0", Tone::Neutral),
            (r#"{"msg":"health check","error":null}"#, Tone::Neutral),
        ] {
            assert_eq!(tone_of(line), tone, "{line}");
        }
    }
}
