//! Reads the directory of a sweep, and formats its groups and failures as lines.

use squall_check::markup::{format_count, format_number};
use squall_engine::sorted::VecSet;
use squall_explore::RunVerdict;
use squall_explore::sweep::failures::{CommonTrait, DIRECTORY, FailureIndex};
use squall_explore::sweep::{Finding, KnownFailures, SweepStatus, read_summary};
use squall_explore::text::{shell_quote_path, to_single_line, truncate_middle};
use std::path::{Path, PathBuf};

const HEADLINE_MAX: usize = 160;
pub(crate) const GROUP_HEADINGS: &str = "status     runs   rate  failure";
pub(crate) const FAILURE_HEADINGS: &str = "    seed    events  faults and message";

/// The failure groups of a sweep, which may still be running.
#[derive(Debug)]
pub struct SweepListing {
    pub(crate) dir: PathBuf,
    pub(crate) title: String,
    pub(crate) is_running: bool,
    pub(crate) baseline: Option<String>,
    pub(crate) groups: Vec<Group>,
}

#[derive(Debug)]
pub(crate) struct Group {
    /// The group's own finding, followed by its variants.
    pub(crate) findings: Vec<Finding>,
    /// The total number of runs of the group's scenario.
    scenario_runs: u64,
    pub(crate) common: Vec<CommonTrait>,
    /// The repros of `findings`, followed by the original, unshrunk runs.
    pub(crate) failures: Vec<Failure>,
    /// The seeds of the original, unshrunk runs.
    seeds: VecSet<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Failure {
    path: PathBuf,
    /// Where the browser writes the shrunk repro.
    pub(crate) small_path: PathBuf,
    pub(crate) sentence: String,
    pub(crate) line: String,
}

impl Failure {
    fn new(
        dir: &Path,
        path: PathBuf,
        (seed, events): (u64, u64),
        label: &str,
        sentence: &str,
    ) -> Failure {
        let stem = path.file_stem().unwrap_or_default().to_string_lossy();
        // Add a suffix, since a later sweep may reuse the name of a group's repro.
        let run =
            if path.parent() == Some(dir) { format!("-{seed}-{events}") } else { String::new() };
        let small_path = dir.join(DIRECTORY).join(format!("{stem}{run}-small.json"));
        let line = format!("{seed:>8} {:>9}  {label} · {sentence}", format_number(events));
        Failure {
            path,
            small_path,
            sentence: to_single_line(sentence),
            line: to_single_line(&line),
        }
    }

    /// Returns the smallest repro of this failure.
    pub(crate) fn repro(&self) -> &Path {
        if self.small_path.exists() { &self.small_path } else { &self.path }
    }
}

impl Group {
    fn new(
        dir: &Path,
        index: &FailureIndex,
        own: &Finding,
        scenario_runs: u64,
    ) -> Result<Group, String> {
        let findings: Vec<Finding> = index.with_variants(own).cloned().collect();
        let mut failures = Vec::new();
        for Finding { stem, seed, events, sentence, shrunk, .. } in &findings {
            if stem.contains(std::path::is_separator) {
                return Err(format!("{}: `{stem}` is not a file name", dir.display()));
            }
            let label = if shrunk.is_some() { "(shrunk)" } else { "(shortest)" };
            let path = dir.join(format!("{stem}.json"));
            failures.push(Failure::new(dir, path, (*seed, *events), label, sentence));
        }
        for run in index.failures(own) {
            let faults =
                if run.faults.is_empty() { "no faults".into() } else { run.faults.join(" ") };
            failures.push(Failure::new(
                dir,
                run.path(dir),
                (run.seed, run.events),
                &faults,
                &run.sentence,
            ));
        }
        let seeds = index.failures(own).map(|run| run.seed).collect();
        Ok(Group { seeds, findings, scenario_runs, common: index.common_traits(own), failures })
    }

    pub(crate) fn is_new(&self) -> bool {
        self.findings[0].is_new_failure()
    }

    /// Formats the columns of [`GROUP_HEADINGS`].
    pub(crate) fn line(&self) -> String {
        let Finding { known, judgement, runs, signature, cause, sentence, .. } = &self.findings[0];
        let status = match judgement {
            _ if *known => "known",
            RunVerdict::AsExpected => "expected",
            RunVerdict::Undecided | RunVerdict::OutOfSteps => "undecided",
            _ => "new",
        };
        let percent = 100.0 * *runs as f64 / self.scenario_runs.max(1) as f64;
        let rate = if percent < 0.1 { "<0.1%".to_string() } else { format!("{percent:.1}%") };
        let (runs, headline) = (
            format_number(*runs),
            truncate_middle(cause.as_ref().unwrap_or(sentence), HEADLINE_MAX),
        );
        let property = signature.split('/').next().unwrap_or_default();
        to_single_line(&format!("{status:<9}{runs:>6} {rate:>6}  {property}: {headline}"))
    }
}

impl SweepListing {
    /// Reads the directory of a sweep.
    ///
    /// # Errors
    /// Returns a message if its summary is missing, or that or its index is invalid.
    pub fn read(dir: &Path) -> Result<SweepListing, String> {
        let summary = read_summary(dir).map_err(|error| error.to_string())?;
        let (index, mut groups) = (FailureIndex::read(dir)?, Vec::new());
        for own in &summary.groups {
            let lanes = summary.lanes.iter().filter(|lane| lane.scenario == own.scenario);
            groups.push(Group::new(dir, &index, own, lanes.map(|lane| lane.tally.runs).sum())?);
        }
        let state = match summary.state {
            SweepStatus::Running => " · still running, or killed",
            SweepStatus::Interrupted => " · interrupted",
            SweepStatus::Finished if groups.is_empty() && summary.exit != 0 => {
                " · not passed; `report` says why"
            }
            SweepStatus::Finished => "",
        };
        let (runs, count) =
            (format_count(summary.runs, "run"), format_count(groups.len() as u64, "failure group"));
        Ok(SweepListing {
            dir: dir.to_path_buf(),
            title: to_single_line(&format!("{count} in {runs}{state} · {}", dir.display())),
            is_running: summary.state == SweepStatus::Running,
            baseline: index.baseline,
            groups,
        })
    }

    /// Returns the repro that the browser has shrunk in place of a group's own `repro`.
    #[must_use]
    pub fn find_shrunk(&self, repro: &Path) -> Option<&Path> {
        let is_own = |failure: &Failure| failure.path == repro;
        let group = self.groups.iter().find(|group| group.failures.iter().any(is_own))?;
        // Another run of the group may belong to another variant.
        let runs = group.failures.iter().filter(|it| is_own(it) || group.findings.len() == 1);
        runs.map(|failure| &*failure.small_path).find(|path| path.exists())
    }

    /// Lists the other groups that share seeds with `group`. A seed can be in several groups,
    /// because a run continues after a failed assertion.
    pub(crate) fn describe_overlaps(&self, group: &Group) -> Vec<String> {
        let (own, mut lines) = (&group.findings[0], Vec::new());
        for (number, other) in (1..).zip(&self.groups) {
            let Finding { scenario, signature, cause, .. } = &other.findings[0];
            if *scenario != own.scenario || (signature, cause) == (&own.signature, &own.cause) {
                continue;
            }
            let shared = group.seeds.iter().filter(|seed| other.seeds.contains(*seed)).count();
            if shared > 0 {
                let all = format_count(group.seeds.len() as u64, "seed");
                lines.push(format!("also in group {number}: {shared} of {all}"));
            }
        }
        lines
    }

    pub(crate) fn mark_known(&mut self, known: &KnownFailures) {
        for group in &mut self.groups {
            let is_known = group.findings.iter().all(|finding| known.covers(finding));
            group.findings[0].known |= is_known;
        }
    }

    pub(super) fn lines(&self) -> Vec<String> {
        let mut lines = vec![self.title.clone()];
        lines.extend(self.groups.first().map(|_| GROUP_HEADINGS.to_string()));
        for group in &self.groups {
            lines.push(group.line());
            let common = group.common.iter().map(|it| format!("{}: {}", it.description, it.counts));
            let repro = shell_quote_path(&group.failures[0].repro().to_string_lossy());
            lines.extend(
                common
                    .chain(self.describe_overlaps(group))
                    .chain([repro])
                    .map(|it| format!("    {}", to_single_line(&it))),
            );
        }
        lines
    }
}
