//! Names the possible causes when two runs of one plan differ.

use crate::host::console::Console;
use crate::output::formatting::{WIDTH, to_single_line, wrap_words};
use squall_engine::run::Outcome;
use squall_engine::subject::Subject;
use squall_explore::advice;

/// The reason code of warnings about nondeterminism that the tracer detected.
const NOT_REPEATABLE: &str = "not-repeatable";

const SOURCES: &str = "squall removes every source of nondeterminism from real programs except the \
    instructions `rdrand` and `rdseed` (hidden from CPUID only on processors with CPUID faulting) \
    and what a `not-repeatable` warning names.";
const NO_WARNING: &str = "This run has no such warning, so a program probably executes one of \
    these instructions, as C++'s `std::random_device` does.";

/// The explanation for a difference between two runs of one plan.
#[derive(Debug, Default)]
pub(crate) struct Cause {
    pub(super) lines: Vec<String>,
}

impl Cause {
    /// Returns true if a run with this cause need not repeat its events.
    pub(crate) fn is_excused(cause: Option<&str>) -> bool {
        cause.is_some_and(|cause| cause.starts_with(squall_config::programs::MEMORY_CAUSE))
    }

    /// `outcome` is that of either run, if it is available.
    pub(crate) fn find(subject: &dyn Subject, outcome: Option<&Outcome>) -> Cause {
        if !subject.capabilities().external_processes {
            return Cause::from_paragraphs(&[format!("Probably {}.", advice::NONDETERMINISM)]);
        }
        let warnings: Option<Vec<&str>> = outcome.map(|outcome| {
            let warnings = outcome.oversights.iter().filter(|it| it.reason == NOT_REPEATABLE);
            warnings.map(|warning| warning.sentence.as_str()).collect()
        });
        // `checks.allow` removes the warning, but the run stays marked as not reproducible.
        let is_reproducible = outcome.is_some_and(|outcome| outcome.reproducible);
        Cause::from_warnings(warnings.as_deref().filter(|it| is_reproducible || !it.is_empty()))
    }

    fn from_warnings(warnings: Option<&[&str]>) -> Cause {
        let mut paragraphs = vec![SOURCES.to_string()];
        match warnings {
            None => {}
            Some([]) => paragraphs.push(NO_WARNING.to_string()),
            Some(warnings) => paragraphs.extend(
                warnings.iter().map(|text| format!("{NOT_REPEATABLE}: {}", to_single_line(text))),
            ),
        }
        Cause::from_paragraphs(&paragraphs)
    }

    fn from_paragraphs(paragraphs: &[String]) -> Cause {
        let lines = paragraphs.iter().flat_map(|text| wrap_words(text, WIDTH - 2));
        Cause { lines: lines.map(|line| format!("  {line}")).collect() }
    }

    /// Reports on stderr that a rerun diverged, and why.
    pub(crate) fn report_divergence(&self, console: &mut Console<'_>) {
        console.eprint_line("squall: not deterministic: a second run diverged");
        self.eprint(console);
    }

    pub(crate) fn eprint(&self, console: &mut Console<'_>) {
        for line in &self.lines {
            console.eprint_line(line);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn instructions_are_blamed_only_if_no_warning_names_a_cause() {
        let text = |warnings| Cause::from_warnings(warnings).lines.join("\n");
        let blame = "probably";
        assert!(text(Some(&[])).contains(blame));
        assert!(text(None).contains("`rdrand`") && !text(None).contains(blame));
        let warned = text(Some(&["n1 busy-waits"]));
        assert!(warned.ends_with("\n  not-repeatable: n1 busy-waits") && !warned.contains(blame));
    }
}
