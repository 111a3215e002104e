//! Describes why the puts and takes of a container are not linearizable.
//!
//! The evidence window contains every step on the values involved in the conflict.

use super::{ConflictKind, ContainerConflict};
use crate::checkers::linear::partition::Partition;
use crate::checkers::linear::source::OperationTiming;
use crate::history::Process;
use crate::message::MessageTemplate;
use crate::model::{RemovalOrder, Transfer};
use crate::verdict::{Evidence, OperationIndex};

/// The maximum number of values listed in a description.
const MAX_LISTED_VALUES: usize = 4;

/// The maximum number of steps in the evidence window. Larger conflicts show only their last step.
const MAX_WINDOW_STEPS: usize = 32;

struct ConflictFormatter<'d, 's> {
    partition: &'d Partition<'s>,
    conflict: &'d ContainerConflict,
}

/// Builds the evidence for a conflict.
pub(in crate::checkers::linear) fn diagnose(
    partition: &Partition<'_>,
    conflict: &ContainerConflict,
) -> Evidence {
    let formatter = ConflictFormatter { partition, conflict };
    // For a value that was taken too often, the conflict lists the takes before the puts.
    let ends = match conflict.kind {
        ConflictKind::TakenTwice => &conflict.steps[..=conflict.steps.len() / 2],
        _ => &conflict.steps[..],
    };
    let ends = ends.iter().copied().filter(|&step| formatter.timing(step).completed.is_some());
    let returned = |step: &u32| partition.steps[*step as usize].returned;
    let last = ends.max_by_key(returned).expect("a conflict includes a completed step");
    let mut window = conflict.steps.clone();
    if window.len() > MAX_WINDOW_STEPS {
        window = vec![last];
    }
    window.sort_unstable();
    window.dedup();
    let (reason, description) = formatter.describe_conflict(last);
    Evidence {
        reason,
        part: partition.name.clone(),
        window: partition.history_indices(&window),
        unexplained: OperationIndex(partition.steps[last as usize].index),
        contradicted_by: None,
        links: Vec::new(),
        refusals: Vec::new(),
        cut_short: false,
        sentence: MessageTemplate::new(description),
    }
}

impl ConflictFormatter<'_, '_> {
    fn timing(&self, step: u32) -> OperationTiming {
        self.partition.source.timing(self.partition.steps[step as usize].index)
    }

    fn process_of(&self, step: u32) -> Process {
        self.timing(step).process
    }

    fn format_start(&self, step: u32) -> String {
        self.timing(step).format_start()
    }

    fn format_end(&self, step: u32) -> String {
        self.timing(step).format_end()
    }

    /// Formats the values that `steps` put or take, truncating a long list.
    fn format_values(&self, steps: &[u32]) -> String {
        let transfer =
            |&step: &u32| self.partition.source.transfer(&self.partition.steps[step as usize]);
        let mut values: Vec<u64> = Vec::new();
        for value in steps.iter().filter_map(transfer).filter_map(Transfer::value) {
            if !values.contains(&value) {
                values.push(value);
            }
        }
        let more = if values.len() > MAX_LISTED_VALUES { " and others" } else { "" };
        let named: Vec<String> =
            values.iter().take(MAX_LISTED_VALUES).map(u64::to_string).collect();
        format!("{}{more}", named.join(" and "))
    }

    /// Formats a clause stating that one of the values of `steps` was present throughout.
    fn describe_blocking_values(&self, steps: &[u32]) -> String {
        let values = self.format_values(steps);
        let one = if values.contains(' ') { "one of " } else { "" };
        format!("although {one}{values} was present throughout")
    }

    /// Returns the reason code and the description of the conflict. `last` is the step that
    /// completes last.
    fn describe_conflict(&self, last: u32) -> (&'static str, String) {
        let steps = &self.conflict.steps;
        let (first, values) = (steps[0], self.format_values(steps));
        let process = self.process_of(first);
        match self.conflict.kind {
            ConflictKind::NeverPut => {
                let description = format!("{process} took {values}, but it was never inserted.");
                ("unwritten-value", description)
            }
            ConflictKind::TakenBeforePut => {
                let (taker, took) = (self.process_of(steps[1]), self.format_end(steps[1]));
                let put = self.format_start(first);
                let description = format!(
                    "{taker} had taken {values} by {took}, but its put began only at {put}."
                );
                ("taken-before-put", description)
            }
            ConflictKind::TakenTwice => {
                let (puts, ended) = (steps.len() / 2, self.format_end(last));
                let description = match puts {
                    0 | 1 => {
                        format!("{process} and {} both took {values}.", self.process_of(steps[1]))
                    }
                    _ => format!(
                        "{values} had been taken {} times by {ended}, but inserted only {puts} \
                         times.",
                        puts + 1
                    ),
                };
                ("taken-twice", description)
            }
            ConflictKind::MissedValue => {
                let (from, to) = (self.format_start(first), self.format_end(first));
                let why = self.describe_blocking_values(&steps[1..]);
                ("missed-value", format!("{process} found nothing between {from} and {to}, {why}."))
            }
            ConflictKind::WrongOrder
                if self.partition.source.removal_order() == Some(RemovalOrder::Greatest) =>
            {
                let (take, value) = (steps[1], self.format_values(&steps[..1]));
                let begins = |step: &u32| self.partition.steps[*step as usize].called;
                let from =
                    self.format_start(if begins(&first) > begins(&take) { first } else { take });
                let (process, to, why) = (
                    self.process_of(take),
                    self.format_end(take),
                    self.describe_blocking_values(&steps[2..]),
                );
                ("out-of-turn", format!("{process} took {value} between {from} and {to}, {why}."))
            }
            ConflictKind::WrongOrder => {
                let discipline = match self.partition.source.removal_order() {
                    Some(RemovalOrder::Stack) => "last in, first out",
                    _ => "first in, first out",
                };
                let (process, end) = (self.process_of(last), self.format_end(last));
                let description = format!(
                    "the puts and takes of {values} cannot be ordered {discipline}; the last of \
                     them is {process}'s operation that ended at {end}."
                );
                ("out-of-turn", description)
            }
        }
    }
}
