//! The report of `squall test`.

use super::verdict::sort_groups;
use crate::commands::sweep::github::Problem;
use crate::commands::sweep::junit::{CaseStatus, TestCase, run_count};
use crate::commands::sweep::report::{self, NextCommand, Report, ReportOptions};
use crate::commands::sweep::same_lines::{self, Lines};
use crate::host::console::OutputStyle;
use crate::host::exit::Exit;
use crate::ops::finding_numbers::DEFAULT_OUT_DIR;
use crate::ops::test_result::{Notice, Severity, TestResult};
use crate::options::LimitArgs;
use crate::output::formatting::shell_quote_path;
use crate::output::json::VERSION;
use serde::Serialize;
use serde_json::{Map, Value, json};
use squall_explore::RunVerdict;
use squall_explore::sweep::{Finding, OutputDir, OutputDirError, Summary, SweepStatus};
use std::path::Path;

impl Report for TestResult {
    fn conclude(&mut self, summary: &mut Summary, lines: &mut Lines) -> Exit {
        self.lines.append(lines);
        lines.clone_from(&self.lines);
        sort_groups(&mut summary.groups);
        same_lines::gather(lines, &mut summary.groups);
        same_lines::gather(lines, &mut self.warnings);
        self.number_findings(summary);
        let exit = self.decide(summary);
        if summary.state != SweepStatus::Interrupted {
            summary.exit = exit.code();
        }
        exit
    }

    fn warnings(&self) -> &[Finding] {
        &self.warnings
    }

    fn headline(&self) -> Option<&str> {
        Some(&self.headline)
    }

    fn format_text(
        &self,
        summary: &Summary,
        options: &ReportOptions<'_>,
        paint: OutputStyle,
    ) -> Vec<String> {
        let (all, mut lines) = (self.list_numbered(summary), Vec::new());
        for (index, numbered) in all.iter().enumerate() {
            if numbered.number > self.printed && (self.is_verbose || !numbered.finding.known) {
                lines.extend(numbered.format_whole(&all[..index], &self.lines, options.out, paint));
            }
        }
        lines.extend(self.format_unconfirmed(paint));
        let mut details = self.format_dependencies(paint);
        if self.is_verbose {
            details.extend(self.format_details(summary, paint));
        }
        for section in [details, self.format_summary(summary, paint)] {
            let is_first = self.printed == 0 && lines.is_empty();
            lines.extend((!is_first && !section.is_empty()).then(String::new));
            lines.extend(section);
        }
        lines.extend(report::unshrunk_warning(summary, "`squall shrink REPRO` continues"));
        lines
    }

    fn list_next_commands(
        &self,
        summary: &Summary,
        options: &ReportOptions<'_>,
        program: &str,
    ) -> Vec<NextCommand> {
        let flags = options.limit.map(LimitArgs::format_flags).unwrap_or_default();
        let mut commands = Vec::new();
        let mut add = |label, command| commands.push(NextCommand { label, command });
        let mut new = self.list_numbered(summary);
        new.retain(|numbered| {
            numbered.finding.is_new_failure()
                && Path::new(&numbered.repro_path(options.out)).is_file()
        });
        new.sort_by_key(|numbered| numbered.heading.is_warning);
        let has_failed = new.first().is_some_and(|first| !first.heading.is_warning);
        if let Some(first) = new.first() {
            let mut repro = first.number.to_string();
            if options.out != DEFAULT_OUT_DIR || Path::new(&repro).exists() {
                repro = shell_quote_path(&first.repro_path(options.out));
            }
            add("watch", format!("{program} replay {repro}{flags}"));
            if has_failed && first.finding.judgement == RunVerdict::Violated {
                add("issue", format!("{program} export {repro} --format markdown{flags}"));
                add("fixed?", format!("{program} verify {repro}{flags}"));
                return commands;
            }
        }
        if self.has_remaining() || !has_failed && summary.exit != Exit::Fine.code() {
            add("again", options.command.clone());
        }
        add("report", format!("{program} report {}", shell_quote_path(options.out)));
        commands
    }

    fn to_json(&self, summary: &Summary, options: &ReportOptions<'_>) -> Vec<Value> {
        let mut line = json!(self);
        line["version"] = VERSION.into();
        line["kind"] = "test".into();
        // The notices in the test's own line stand for the gaps.
        vec![line, report::summary_json(summary, Map::new(), options)]
    }

    /// Returns a case with the coverage, and one for each finding that is not known.
    fn list_test_cases(&self, summary: &Summary) -> Vec<TestCase> {
        let scenario = summary.lanes.first().map_or("", |lane| &lane.scenario);
        let failing = self.notices.iter().find(|notice| notice.severity != Severity::Warning);
        let (status, kind) = match failing.map(|notice| notice.severity) {
            _ if summary.state == SweepStatus::Interrupted => (CaseStatus::Error, "incomplete"),
            Some(severity @ Severity::Undecided) => (CaseStatus::Error, severity.name()),
            Some(severity) => (CaseStatus::Failure, severity.name()),
            None => (CaseStatus::Passed, ""),
        };
        let notices = Vec::from_iter(self.notices.iter().map(|notice| notice.message.as_str()));
        let mut cases = vec![TestCase {
            name: format!("{scenario}: coverage"),
            seconds: summary.lanes.iter().map(|lane| lane.tally.wall_ns as f64 / 1e9).sum(),
            status,
            failure_text: [kind.to_string(), self.headline.clone(), notices.join("\n")],
        }];
        let failures = summary.groups.iter().map(|group| match group.judgement {
            RunVerdict::Undecided | RunVerdict::OutOfSteps => (group, CaseStatus::Error),
            _ => (group, CaseStatus::Failure),
        });
        let warnings = self.warnings.iter().map(|warning| (warning, CaseStatus::Passed));
        for (finding, status) in
            failures.chain(warnings).filter(|(finding, _)| finding.is_new_failure())
        {
            let Finding { signature, cause, sentence, runs, .. } = finding.clone();
            let cause = cause.map(|cause| format!(": {cause}")).unwrap_or_default();
            let name = format!("{scenario}: {signature}{cause}");
            let failure_text = [signature, sentence, run_count(runs)];
            cases.push(TestCase { name, seconds: 0.0, status, failure_text });
        }
        cases
    }

    fn list_problems<'a>(&self, summary: &'a Summary) -> Vec<Problem<'a>> {
        let Some(lane) = summary.lanes.first() else { return Vec::new() };
        let to_problem = |notice: &Notice| Problem {
            scenario: &lane.scenario,
            is_failure: notice.severity != Severity::Warning,
            heading: notice.severity.name(),
            message: notice.message.clone(),
            summary: notice.message.clone(),
        };
        self.notices.iter().map(to_problem).collect()
    }

    fn write_summary(&self, summary: &Summary, dir: &OutputDir) -> Result<(), OutputDirError> {
        #[derive(Serialize)]
        struct TestSummary<'a> {
            #[serde(flatten)]
            summary: &'a Summary,
            test: &'a TestResult,
        }
        let text = squall_explore::pretty(&TestSummary { summary, test: self }) + "\n";
        dir.write("summary.json", text.as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::sweep::output::SummaryBuilder;
    use crate::ops::test_result::Heading;
    use squall_experiments::Count;
    use squall_explore::sweep::{Shard, SweepParams};

    fn to_finding(stem: &str, signature: &str) -> Finding {
        Finding {
            scenario: "compose.yaml".to_string(),
            signature: signature.to_string(),
            cause: Some(format!("getOrder/status, after {}", "placeOrder+".repeat(9))),
            judgement: RunVerdict::Violated,
            known: false,
            runs: 1,
            seed: 0,
            varied: Vec::new(),
            events: 0,
            sentence: "The order stays pending.".to_string(),
            panicked_at: None,
            stem: stem.to_string(),
            shrunk: None,
        }
    }

    fn to_summary(groups: Vec<Finding>) -> Summary {
        let swept =
            SweepParams { first_seed: 0, last_seed: 0, strategy: "test".into(), sets: Vec::new() };
        let builder = SummaryBuilder { swept: &swept, shards: &[Shard::WHOLE], variants: &[] };
        let empty =
            builder.build_summary(&Default::default(), Default::default(), SweepStatus::Finished);
        Summary { groups, ..empty }
    }

    #[test]
    fn summary_of_five_findings_leaves_room_for_its_commands_on_80_by_24() {
        let groups = ["a", "b", "c"].map(|stem| to_finding(stem, "workload/stuck"));
        let warnings = ["d", "e"].map(|stem| to_finding(stem, "workload/partial-effect"));
        let mut result = TestResult {
            has_experiments: true,
            warnings: warnings.into(),
            ..TestResult::default()
        };
        let (pass, count) =
            (&mut result.coverage.first_pass, Count { done: 1_000, planned: 2_000 });
        (pass.pairs, pass.places, pass.outages, pass.runs) = (count, count, count, count);
        result.coverage.has_compared = true;
        let mut summary = to_summary(groups.into());
        result.conclude(&mut summary, &mut Lines::new());
        let lines = result.format_summary(&summary, OutputStyle::with_width(80));
        assert!(lines.iter().all(|line| line.chars().count() <= 80), "{lines:#?}");
        // An empty line, three commands and the prompt follow.
        assert!(lines.len() + 5 <= 24, "{lines:#?}");
        let text = lines.join("\n");
        for part in
            ["3  failure  Work never finishes", "5  warning  Half-done request", "incomplete"]
        {
            assert!(text.contains(part), "{text}");
        }
    }

    fn format_summary(mut result: TestResult, groups: Vec<Finding>) -> String {
        let mut summary = to_summary(groups);
        result.conclude(&mut summary, &mut Lines::new());
        result.format_summary(&summary, OutputStyle::with_width(200)).join("\n")
    }

    #[test]
    fn incomplete_pass_with_all_its_places_counts_its_runs() {
        let mut result = TestResult {
            has_experiments: true,
            warnings: vec![to_finding("b", "workload/partial-effect")],
            unconfirmed: vec![to_finding("c", "workload/write-lost")],
            ..TestResult::default()
        };
        result.coverage.first_pass.places = Count { done: 31, planned: 31 };
        result.coverage.first_pass.runs = Count { done: 72, planned: 113 };
        let text = format_summary(result, vec![to_finding("a", "workload/stuck")]);
        assert!(text.contains("only 72 of 113 runs"), "{text}");
        assert!(text.starts_with("1 failure, 1 unconfirmed violation and 1 warning in"), "{text}");
    }

    #[test]
    fn unfinished_trial_does_not_ask_for_an_api() {
        for is_trial_unfinished in [false, true] {
            let result = TestResult { is_trial_unfinished, ..TestResult::default() };
            let text = format_summary(result, Vec::new());
            assert_eq!(text.contains("add --api"), !is_trial_unfinished, "{text}");
        }
    }

    #[test]
    fn finding_keeps_its_number_when_shrinking_renames_it_and_others_precede_it() {
        let (crash, stuck) =
            (to_finding("crash", "runs/ended"), to_finding("stuck", "workload/stuck"));
        let headings = [&crash, &stuck].map(|finding| Heading::new(finding, false));
        let mut result = TestResult { headings: headings.into(), ..TestResult::default() };
        let groups = vec![
            stuck,
            to_finding("shrunk", "runs/ended"),
            to_finding("lost", "workload/write-lost"),
        ];
        result.conclude(&mut to_summary(groups), &mut Lines::new());
        let stems = Vec::from_iter(result.headings.iter().map(|heading| heading.stem.as_str()));
        assert_eq!(stems, ["shrunk", "stuck", "lost"]);
    }
}
