//! Describes why the puts and takes of a container are not linearizable.
//!
//! The evidence window contains every step on the values involved in the conflict.

use super::{Pattern, ShelfClash};
use crate::history::Process;
use crate::linear::part::Part;
use crate::linear::source::Record;
use crate::model::{Shelf, Transfer};
use crate::sentence::Sentence;
use crate::verdict::{Evidence, OperationIndex};

/// The maximum number of values listed in a description.
const NAMED_MAX: usize = 4;

/// The maximum number of steps in the evidence window. Larger conflicts show only their last step.
const SHOWN_MAX: usize = 32;

struct Scene<'d, 's> {
    part: &'d Part<'s>,
    clash: &'d ShelfClash,
}

/// Builds the evidence for a conflict.
pub(in crate::linear) fn diagnose(part: &Part<'_>, clash: &ShelfClash) -> Evidence {
    let scene = Scene { part, clash };
    // For a value that was taken too often, the conflict lists the takes before the puts.
    let ends = match clash.pattern {
        Pattern::Twice => &clash.steps[..=clash.steps.len() / 2],
        _ => &clash.steps[..],
    };
    let ends = ends.iter().copied().filter(|&step| scene.record(step).completed.is_some());
    let returned = |step: &u32| part.steps[*step as usize].returned;
    let last = ends.max_by_key(returned).expect("a conflict includes a completed step");
    let mut window = clash.steps.clone();
    if window.len() > SHOWN_MAX {
        window = vec![last];
    }
    window.sort_unstable();
    window.dedup();
    let (reason, sentence) = scene.tell(last);
    Evidence {
        reason,
        part: part.name.clone(),
        window: part.indices(&window),
        unexplained: OperationIndex(part.steps[last as usize].index),
        contradicted_by: None,
        links: Vec::new(),
        refusals: Vec::new(),
        cut_short: false,
        sentence: Sentence::new(sentence),
    }
}

impl Scene<'_, '_> {
    fn record(&self, step: u32) -> Record {
        self.part.source.record(self.part.steps[step as usize].index)
    }

    fn who(&self, step: u32) -> Process {
        self.record(step).process
    }

    fn began(&self, step: u32) -> String {
        self.record(step).began()
    }

    fn ended(&self, step: u32) -> String {
        self.record(step).ended()
    }

    /// Formats the values that `steps` put or take, truncating a long list.
    fn listed(&self, steps: &[u32]) -> String {
        let transfer = |&step: &u32| self.part.source.transfer(&self.part.steps[step as usize]);
        let mut values: Vec<u64> = Vec::new();
        for value in steps.iter().filter_map(transfer).filter_map(Transfer::value) {
            if !values.contains(&value) {
                values.push(value);
            }
        }
        let more = if values.len() > NAMED_MAX { " and others" } else { "" };
        let named: Vec<String> = values.iter().take(NAMED_MAX).map(u64::to_string).collect();
        format!("{}{more}", named.join(" and "))
    }

    /// Formats a clause stating that one of the values of `steps` was present throughout.
    fn in_the_way(&self, steps: &[u32]) -> String {
        let listed = self.listed(steps);
        let one = if listed.contains(' ') { "one of " } else { "" };
        format!("although {one}{listed} was present throughout")
    }

    /// Returns the reason code and the description of the conflict. `last` is the step that
    /// completes last.
    fn tell(&self, last: u32) -> (&'static str, String) {
        let steps = &self.clash.steps;
        let (first, listed) = (steps[0], self.listed(steps));
        let who = self.who(first);
        match self.clash.pattern {
            Pattern::Unwritten => {
                let sentence = format!("{who} took {listed}, but it was never inserted.");
                ("unwritten-value", sentence)
            }
            Pattern::Early => {
                let (taker, took) = (self.who(steps[1]), self.ended(steps[1]));
                let put = self.began(first);
                let sentence = format!(
                    "{taker} had taken {listed} by {took}, but its put began only at {put}."
                );
                ("taken-before-put", sentence)
            }
            Pattern::Twice => {
                let (puts, ended) = (steps.len() / 2, self.ended(last));
                let sentence = match puts {
                    0 | 1 => format!("{who} and {} both took {listed}.", self.who(steps[1])),
                    _ => format!(
                        "{listed} had been taken {} times by {ended}, but inserted only {puts} times.",
                        puts + 1
                    ),
                };
                ("taken-twice", sentence)
            }
            Pattern::Missed => {
                let (from, to) = (self.began(first), self.ended(first));
                let why = self.in_the_way(&steps[1..]);
                ("missed-value", format!("{who} found nothing between {from} and {to}, {why}."))
            }
            Pattern::Disorder if self.part.source.shelf() == Some(Shelf::Greatest) => {
                let (take, value) = (steps[1], self.listed(&steps[..1]));
                let begins = |step: &u32| self.part.steps[*step as usize].called;
                let from = self.began(if begins(&first) > begins(&take) { first } else { take });
                let (who, to, why) =
                    (self.who(take), self.ended(take), self.in_the_way(&steps[2..]));
                ("out-of-turn", format!("{who} took {value} between {from} and {to}, {why}."))
            }
            Pattern::Disorder => {
                let turn = match self.part.source.shelf() {
                    Some(Shelf::Stack) => "last in, first out",
                    _ => "first in, first out",
                };
                let (who, end) = (self.who(last), self.ended(last));
                let sentence = format!(
                    "the puts and takes of {listed} cannot be ordered {turn}; the last of them is {who}'s operation that ended at {end}."
                );
                ("out-of-turn", sentence)
            }
        }
    }
}
