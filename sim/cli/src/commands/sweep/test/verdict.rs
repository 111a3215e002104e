//! Decides the result of a test from its findings and its coverage.

use crate::commands::sweep::exhaustive::has_all_shards;
use crate::commands::sweep::output::{coverage_gaps, lacks_expected_violation};
use crate::host::exit::Exit;
use crate::ops::test_result::{Notice, Severity, TestResult};
use crate::output::formatting::{format_count, format_number};
use crate::output::tally::select_gaps;
use squall_engine::scenario::Waiver;
use squall_experiments::CoveredOperation;
use squall_explore::RunVerdict;
use squall_explore::sweep::{Finding, Summary, SweepStatus};

/// The codes of the notices about a test's coverage.
pub(super) const COVERAGE_CODES: [Waiver; 4] = [
    Waiver::UnexpectedExit,
    Waiver::RemainingExperiments,
    Waiver::FailingWrites,
    Waiver::NothingReadBack,
];
/// How many operations a notice names.
const NAMES_MAX: usize = 8;
const FAILS_ALONE: &str = "succeeded among other requests, but not in experiments, which send only \
                           the operations that the arguments come from";

fn reason_of(finding: &Finding) -> &str {
    finding.signature.rsplit('/').next().unwrap_or_default()
}

/// Puts lost data before the other new failures.
pub(in crate::commands::sweep) fn sort_groups(groups: &mut [Finding]) {
    groups.sort_by_key(|group| !(group.is_new_failure() && reason_of(group) == "write-lost"));
}

fn notice(severity: Severity, message: &str) -> Notice {
    Notice { severity, code: None, message: message.to_string() }
}

fn describe_unconfirmed(Finding { signature, sentence, .. }: &Finding) -> Notice {
    let advice = "The next test begins with the wait for that; raise --for if it does not end";
    notice(Severity::Undecided, &format!("unconfirmed {signature}: {sentence} {advice}"))
}

impl TestResult {
    pub(super) fn list_unconfirmed(&self) -> impl Iterator<Item = &Finding> {
        self.unconfirmed.iter().filter(|violation| !violation.known)
    }

    fn list_writes(&self) -> impl Iterator<Item = (&String, &CoveredOperation)> {
        self.coverage.operations.iter().filter(|(_, operation)| operation.writes)
    }

    /// Returns true if there are writes, and each one has been seen to fail.
    pub(super) fn has_only_failing_writes(&self) -> bool {
        self.list_writes().next().is_some()
            && self.list_writes().all(|(_, write)| write.works == Some(false))
    }

    /// Returns true if the test has races and faults. Otherwise its pass rests on the seeds.
    fn has_comparisons(&self) -> bool {
        self.has_experiments && !self.has_only_outages
    }

    pub(super) fn has_remaining(&self) -> bool {
        let total = self.coverage.total();
        self.has_experiments && (total.done < total.planned || !self.coverage.is_surveyed)
    }

    /// Returns why a test without failures has not passed either.
    fn find_emptiness(&self, summary: &Summary) -> Option<Notice> {
        let has_compared =
            if self.has_comparisons() { self.coverage.has_compared } else { self.seeds > 0 };
        if self.is_trial_unfinished {
            Some(notice(
                Severity::Undecided,
                "the test ended during the API trial; the next test continues it",
            ))
        } else if self.has_only_failing_writes() {
            let message = "no write succeeds on its own; to show a login and a write, add --api \
                           flow.sh; see `squall help guide setup`";
            Some(notice(Severity::Vacuous, message))
        } else if has_compared {
            None
        } else if self.has_remaining() || !self.has_comparisons() {
            let message = match (self.coverage.first_pass.outages.done, self.has_comparisons()) {
                (0, _) => "the test ended before anything was compared; raise --for",
                (_, true) => "the test ended before a race or a fault was compared; raise --for",
                (_, false) => "the test ended before its first seed; raise --for",
            };
            Some(notice(Severity::Undecided, message))
        } else {
            // Another shard may have the experiments that compare something.
            let message = "no experiment has tested anything; add a read that shows the writes";
            has_all_shards(summary).then(|| notice(Severity::Vacuous, message))
        }
    }

    fn list_coverage_notices(&self) -> Vec<Notice> {
        let mut notices = Vec::new();
        let mut add = |code: Waiver, problem: String| {
            let code = code.name().to_string();
            if !self.allowed.contains(&code) {
                let is_denied = self.denied.contains(&code);
                let severity = if is_denied { Severity::Denied } else { Severity::Warning };
                let message = format!("{code}: {problem}");
                notices.push(Notice { severity, code: Some(code), message });
            }
        };
        for crash in &self.unrepeated_crashes {
            add(
                Waiver::UnexpectedExit,
                format!("in the API trial, {crash}; no separate run has repeated that"),
            );
        }
        if self.has_remaining() {
            let total = self.coverage.total();
            let left = match (total.planned.saturating_sub(total.done), self.coverage.is_surveyed) {
                (0, _) => "the experiments of some operations".to_string(),
                (count, true) => format_count(count, "experiment"),
                (count, false) => format!("at least {}", format_count(count, "experiment")),
            };
            let problem = format!("{left} had no turn; the same command continues with them");
            add(Waiver::RemainingExperiments, problem);
        }
        for (fails_alone, problem) in [(false, "never succeeded"), (true, FAILS_ALONE)] {
            let failing = self.list_writes().filter(|(_, write)| {
                write.works == Some(false) && write.fails_alone == fails_alone
            });
            let mut names = Vec::from_iter(failing.map(|(name, _)| self.label(name)));
            let count = format_count(names.len() as u64, "write");
            if names.len() > NAMES_MAX {
                let more = names.drain(NAMES_MAX..).count();
                names.push(format!("and {more} more"));
            }
            if !names.is_empty() {
                add(Waiver::FailingWrites, format!("{count} {problem}: {}", names.join(", ")));
            }
        }
        if self.list_writes().any(|(_, write)| write.works == Some(true))
            && (self.coverage.is_surveyed || !self.has_comparisons())
            && !self.list_writes().any(|(_, write)| write.is_read_back)
        {
            let problem = "no read shows the effect of a write, so lost writes go unnoticed; add a \
                           `GET`, or name a read in `config.compare.reads`";
            add(Waiver::NothingReadBack, problem.to_string());
        }
        notices
    }

    /// Lists the gaps and the warnings of the sweep's runs.
    fn list_run_notices(&self, summary: &Summary, has_failed: bool) -> Vec<Notice> {
        let mut notices: Vec<Notice> = Vec::new();
        for (index, lane) in summary.lanes.iter().enumerate().filter(|(_, own)| own.tally.runs > 0)
        {
            let is_experiments = self.has_experiments && index == 0;
            if !is_experiments && lacks_expected_violation(summary, lane) {
                notices.push(notice(Severity::Vacuous, "the expected violation did not occur"));
            }
            for gap in select_gaps(&lane.tally, coverage_gaps(summary, lane), has_failed) {
                let waiver = gap.waiver.map(|waiver| waiver.name().to_string());
                let code = if gap.is_run_warning { Some(gap.label.clone()) } else { waiver };
                // A few seeds can miss by chance what the experiments have covered.
                let is_required = !self.has_comparisons() || code.is_none();
                let severity = match (gap.is_denied, gap.is_vacuous && is_required) {
                    (true, _) => Severity::Denied,
                    (false, true) => Severity::Vacuous,
                    (false, false) => Severity::Warning,
                };
                let is_superseded = is_experiments && !gap.is_run_warning
                    || code.as_deref().is_some_and(|code| self.replaces_notice(code, severity));
                if !is_superseded {
                    notices.push(Notice { severity, code, message: gap.message() });
                }
            }
        }
        notices
    }

    /// Returns true if the test's own warnings or notices stand for a gap with this code.
    fn replaces_notice(&self, code: &str, severity: Severity) -> bool {
        let warnings = Vec::from_iter(self.warnings.iter().filter(|own| reason_of(own) == code));
        let is_listed = severity != Severity::Denied || warnings.iter().all(|own| own.known);
        !warnings.is_empty() && is_listed || code == Waiver::NothingReadBack.name()
    }

    fn describe_runs(&self) -> String {
        let (total, seeds) = (self.coverage.total(), format_count(self.seeds, "seed"));
        if !self.has_comparisons() && total.planned == 0 {
            return format!("{seeds} and no experiments");
        }
        let bound = if self.coverage.is_surveyed { "" } else { "at least " };
        let planned = format_count(total.planned, "experiment");
        format!("{} of {bound}{planned} and {seeds}", format_number(total.done))
    }

    fn describe_operations(&self) -> String {
        let operations = &self.coverage.operations;
        let working = operations.values().filter(|own| own.works == Some(true)).count() as u64;
        match operations.len() as u64 {
            0 if self.is_trial_unfinished => "no operation is ready".to_string(),
            0 => "there are no operations".to_string(),
            all if self.is_trial_unfinished => {
                format!("none of {} is ready", format_count(all, "operation"))
            }
            all => format!("{} of {} work", format_number(working), format_count(all, "operation")),
        }
    }

    fn describe_findings(&self, summary: &Summary) -> String {
        let is_violation = |group: &Finding| {
            matches!(group.judgement, RunVerdict::Violated | RunVerdict::Otherwise)
        };
        let (violations, undecided): (Vec<&Finding>, _) = summary
            .groups
            .iter()
            .filter(|own| own.is_new_failure())
            .partition(|own| is_violation(own));
        let mut parts = vec![match violations.len() as u64 {
            0 if summary.groups.iter().any(|group| group.known) => "no new failure".to_string(),
            0 => "no failure".to_string(),
            count => format_count(count, "failure"),
        }];
        let warnings = self.warnings.iter().filter(|warning| !warning.known).count();
        for (count, noun) in [
            (self.list_unconfirmed().count(), "unconfirmed violation"),
            (undecided.len(), "undecided group"),
            (warnings, "warning"),
        ] {
            parts.extend((count > 0).then(|| format_count(count as u64, noun)));
        }
        if self.has_unrepeated_findings {
            parts.push("unchecked findings of earlier tests".to_string());
        }
        match parts.split_last() {
            Some((last, others @ [_, ..])) => format!("{} and {last}", others.join(", ")),
            _ => parts.concat(),
        }
    }

    /// Sets the notices and the headline, and returns the exit code.
    pub(super) fn decide(&mut self, summary: &Summary) -> Exit {
        let new_groups = summary.groups.iter().filter(|group| group.is_new_failure());
        let mut exit =
            new_groups.fold(Exit::Fine, |exit, group| exit.max_severity(group.judgement.into()));
        let mut notices = Vec::from_iter(self.list_unconfirmed().map(describe_unconfirmed));
        if summary.groups.is_empty() {
            notices.extend(self.find_emptiness(summary));
        }
        notices.extend(self.list_coverage_notices());
        if self.has_experiments && self.coverage.has_compared && self.seeds == 0 {
            let message =
                "no seed has finished, so the scenario's own faults and checks are untested";
            notices.push(notice(Severity::Warning, message));
        }
        notices.extend(self.list_run_notices(summary, exit != Exit::Fine));
        let failing = notices.iter().find(|notice| notice.severity != Severity::Warning);
        let prefix = match failing.filter(|_| exit == Exit::Fine) {
            _ if summary.state == SweepStatus::Interrupted => "incomplete: ".to_string(),
            Some(notice) => format!("{}: ", notice.severity.name()),
            None => String::new(),
        };
        for notice in &notices {
            exit = exit.max_severity(match notice.severity {
                Severity::Warning => Exit::Fine,
                Severity::Denied | Severity::Vacuous => Exit::Violated,
                Severity::Undecided => Exit::Undecided,
            });
        }
        let (findings, runs) = (self.describe_findings(summary), self.describe_runs());
        let writes = if self.has_only_failing_writes() { "no write succeeds; " } else { "" };
        self.headline =
            format!("{prefix}{writes}{findings} in {runs}; {}", self.describe_operations());
        self.notices = notices;
        exit
    }

    /// Adds the result of another shard.
    pub(in crate::commands::sweep) fn merge(&mut self, other: &TestResult) {
        self.coverage.merge(&other.coverage);
        self.seeds = self.seeds.saturating_add(other.seeds);
        self.is_trial_unfinished |= other.is_trial_unfinished;
        for warning in &other.warnings {
            match self.warnings.iter_mut().find(|own| own.stem == warning.stem) {
                Some(own) => own.runs = own.runs.saturating_add(warning.runs),
                None => self.warnings.push(warning.clone()),
            }
        }
        self.unconfirmed.extend_from_slice(&other.unconfirmed);
        self.lines.extend(other.lines.clone());
        self.notes.extend(other.notes.iter().cloned());
        self.limits.extend(other.limits.iter().cloned());
        for heading in &other.headings {
            if self.headings.iter().all(|known| known.stem != heading.stem) {
                self.headings.push(heading.clone());
            }
        }
        for (field, operations) in &other.failed {
            self.failed.entry(field.clone()).or_default().extend(operations.iter().cloned());
        }
        for (excuse, operations) in &other.excused {
            self.excused.entry(excuse.clone()).or_default().extend(operations.iter().cloned());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::operations::Inventory;
    use super::*;
    use crate::commands::sweep::output::SummaryBuilder;
    use squall_explore::Tally;
    use squall_explore::sweep::{Shard, SweepParams};

    #[test]
    fn write_that_succeeded_in_the_trial_is_not_said_never_to_succeed() {
        let (mut inventory, mut result) = (Inventory::default(), TestResult::default());
        for (name, derived) in [("add", true), ("edit", false)] {
            let declaration = serde_json::json!({ "http": "POST /items", "derived": derived });
            let declaration = serde_json::from_value(declaration).unwrap();
            inventory.config.operations.insert(name.to_string(), declaration);
            let failed = CoveredOperation { works: Some(false), ..CoveredOperation::default() };
            result.coverage.operations.insert(name.to_string(), failed);
        }
        inventory.complete(&mut result.coverage, &Tally::default());
        let notices = result.list_coverage_notices();
        let expected = ["never succeeded: edit".to_string(), format!("{FAILS_ALONE}: add")];
        assert_eq!(
            Vec::from_iter(notices.into_iter().map(|notice| notice.message)),
            expected.map(|problem| format!("failing-writes: 1 write {problem}"))
        );
    }

    fn empty_summary(state: SweepStatus) -> Summary {
        let swept =
            SweepParams { first_seed: 0, last_seed: 0, strategy: "test".into(), sets: Vec::new() };
        let builder = SummaryBuilder { swept: &swept, shards: &[Shard::WHOLE], variants: &[] };
        builder.build_summary(&Default::default(), Default::default(), state)
    }

    #[test]
    fn headline_says_that_earlier_findings_are_unchecked() {
        let mut result = TestResult { has_unrepeated_findings: true, ..TestResult::default() };
        result.decide(&empty_summary(SweepStatus::Interrupted));
        let expected = "incomplete: no failure and unchecked findings of earlier tests in 0 seeds";
        assert!(result.headline.starts_with(expected), "{}", result.headline);
    }

    #[test]
    fn experiments_without_a_finished_seed_pass_with_a_notice() {
        let message = "no seed has finished, so the scenario's own faults and checks are untested";
        for (seeds, expected) in [(0, vec![message]), (1, Vec::new())] {
            let mut result = TestResult { has_experiments: true, seeds, ..TestResult::default() };
            result.coverage.has_compared = true;
            result.coverage.is_surveyed = true;
            assert_eq!(result.decide(&empty_summary(SweepStatus::Finished)), Exit::Fine);
            let messages = result.notices.iter().map(|notice| notice.message.as_str());
            assert_eq!(Vec::from_iter(messages), expected);
        }
    }
}
