//! Formats the message of a failing test: the problem, the seed and the command that reproduces it.

use super::environment;
use super::evidence::Evidence;
use squall_engine::run::Ending;
use squall_engine::scenario::ScenarioError;
use squall_engine::sim::Oversight;
use squall_explore::determinism::Difference;
use squall_explore::{Gap, Ran};
use std::fmt;

/// The explanation that is printed when two runs of the same plan differ.
pub(super) const NOT_DETERMINISTIC: &str = "\
    a second run of the same plan diverged: the protocol reads something that differs from run to \
    run, such as the order of a HashMap, a clock, an address or a static";

/// Width of the label column, in characters.
const LABEL: usize = 8;

/// A test failure, with all the text that the panic message contains.
#[derive(Debug)]
pub(super) struct Failure {
    headline: String,
    lines: Vec<String>,
    story: Vec<String>,
    rows: Vec<Row>,
}

/// A labelled file path or follow-up command at the end of a failure message.
#[derive(Debug)]
pub(super) struct Row(&'static str, String);

impl Row {
    pub(super) fn new(label: &'static str, text: impl Into<String>) -> Row {
        Row(label, text.into())
    }
}

/// Statistics that are reported when no run violated the property that the test expects to fail.
#[derive(Debug, Default)]
pub(super) struct Unfound {
    pub(super) seeds: usize,
    pub(super) undecided: usize,
    /// The first protocol warning, which may explain why no violation occurred.
    pub(super) mistake: Option<String>,
}

impl Failure {
    /// Creates a failure that has only a headline, typically for an error in the test's own setup.
    pub(super) fn misused(headline: impl Into<String>) -> Failure {
        let headline = headline.into();
        Failure { headline, lines: Vec::new(), story: Vec::new(), rows: Vec::new() }
    }

    pub(super) fn scenario(error: ScenarioError) -> Failure {
        Failure::misused(error.to_string())
    }

    /// Creates the failure for a run that violated a property, was undecided or reached a limit.
    pub(super) fn not_passed(ran: &Ran) -> Failure {
        let (name, seed) = (&ran.plan.name, ran.plan.seed);
        let what = match &ran.report.outcome.ending {
            Ending::Passed => unreachable!("the run must not have passed"),
            Ending::Violated(violation) if violation.property == "panic" => "panic".to_string(),
            Ending::Violated(violation) => format!("{} violated", violation.property),
            Ending::Undecided(_) => "undecided".to_string(),
            Ending::OutOfSteps(_) => "out of steps".to_string(),
        };
        Failure::of(ran, format!("{name}: {what} in seed {seed}"))
    }

    /// Creates the failure for a run that violated a different property than the test expects.
    pub(super) fn unexpected(ran: &Ran, expected: &str) -> Failure {
        let (name, seed) = (&ran.plan.name, ran.plan.seed);
        let broken = match &ran.report.outcome.ending {
            Ending::Violated(violation) => violation.signature(),
            _ => unreachable!("the run must have ended in a violation"),
        };
        Failure::of(ran, format!("{name}: {broken} violated in seed {seed}, expected {expected}"))
    }

    /// Creates the failure for an expected violation that no run produced.
    pub(super) fn not_found(name: &str, property: &str, unfound: Unfound) -> Failure {
        let Unfound { seeds, undecided, mistake } = unfound;
        let headline = format!("{name}: expected {property} to be violated, but it never was");
        let mut failure = Failure::misused(headline);
        let undecided = match undecided {
            0 => String::new(),
            undecided => format!(", {undecided} of them undecided"),
        };
        failure.lines.push(format!("{seeds} seeds ran{undecided}"));
        failure.lines.extend(mistake);
        failure.lines.push(
            "try more seeds, more clients or other faults: `squall help guide checks`".to_string(),
        );
        failure
    }

    /// Creates the failure for runs that passed but were vacuous. `runs` describes them, such as
    /// `20 seeds`.
    pub(super) fn vacuous(name: &str, runs: &str, gaps: &[Gap]) -> Failure {
        let mut failure = Failure::misused(format!("{name}: vacuous: {runs} passed, but"));
        failure.lines.extend(gaps.iter().map(Gap::sentence));
        failure
    }

    /// Adds the first events of a seed's run to the failure message.
    pub(super) fn beginning_with(mut self, seed: u64, events: Vec<String>) -> Failure {
        self.story = vec![format!("  seed {seed} begins with:"), String::new()];
        self.story.extend(events);
        self.rows.push(again(seed));
        self
    }

    /// Creates the failure for a run that passed but raised a protocol warning.
    pub(super) fn likely_mistake(ran: &Ran, mistake: &Oversight) -> Failure {
        let (name, seed) = (&ran.plan.name, ran.plan.seed);
        let Oversight { reason, event, .. } = mistake;
        let mut failure = Failure::of(ran, format!("{name}: {reason} at {event} in seed {seed}"));
        failure.lines.push(format!("if this is intended, add `.allow(\"{reason}\")`"));
        failure
    }

    /// Creates the failure for a plan whose second run differed from the first.
    pub(super) fn not_deterministic(ran: &Ran, difference: &Difference) -> Failure {
        let (name, seed) = (&ran.plan.name, ran.plan.seed);
        let mut failure = Failure::of(ran, format!("{name}: seed {seed} is not deterministic"));
        failure.lines = vec![NOT_DETERMINISTIC.to_string()];
        let mut runs = difference.summaries.clone();
        if let Some((event, descriptions)) = &difference.event {
            failure.lines.push(format!("first difference at {event}"));
            runs = descriptions.clone().map(|line| line.unwrap_or("the run has ended".to_string()));
        }
        let [one, another] = runs;
        failure.lines.extend([format!("  one run  {one}"), format!("  another  {another}")]);
        failure
    }

    fn of(ran: &Ran, headline: String) -> Failure {
        let mut lines = match &ran.report.outcome.ending {
            Ending::Passed => Vec::new(),
            Ending::Undecided(why) | Ending::OutOfSteps(why) => vec![why.clone()],
            Ending::Violated(violation) => vec![
                violation.sentence.clone(),
                format!("{} at event {}", violation.reason, violation.event),
            ],
        };
        lines.extend(ran.report.outcome.oversights.iter().map(mistake));
        lines.extend(ran.panicked_at.iter().map(|place| format!("panicked at {place}")));
        for (key, value) in &ran.plan.varied {
            lines.push(format!("varied: {key} = {value}"));
        }
        Failure { headline, lines, story: Vec::new(), rows: vec![again(ran.plan.seed)] }
    }

    /// Adds the shrunk run, its story and the paths of its files to the failure message.
    pub(super) fn with(mut self, evidence: Evidence) -> Failure {
        self.story.extend(evidence.story);
        self.rows.extend(evidence.rows);
        self
    }

    /// Adds a row that states whether and where the failing seed was saved.
    pub(super) fn saved(mut self, place: String) -> Failure {
        self.rows.push(Row::new("saved", place));
        self
    }
}

fn again(seed: u64) -> Row {
    Row::new("again", environment::command(&format!("{}={seed}", environment::SEED)))
}

/// Formats a protocol warning on one line, with its first event and repeat count.
pub(super) fn mistake(found: &Oversight) -> String {
    let Oversight { sentence, event, times, .. } = found;
    match times {
        1 => format!("{sentence} ({event})"),
        2 => format!("{sentence} ({event}, and once more)"),
        _ => format!("{sentence} ({event}, and {} more times)", times - 1),
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.headline)?;
        for line in &self.lines {
            write!(f, "\n  {line}")?;
        }
        if !self.story.is_empty() {
            write!(f, "\n\n{}\n", self.story.join("\n"))?;
        }
        for Row(label, text) in &self.rows {
            write!(f, "\n  {label:<LABEL$}{text}")?;
        }
        Ok(())
    }
}
