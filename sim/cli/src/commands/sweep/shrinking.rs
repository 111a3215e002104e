//! Shrinks the shortest failing runs of a sweep and writes them as repro files.

use super::host::SweepHost;
use crate::catalogue::Catalogue;
use crate::host::console::Console;
use crate::host::exit::CliError;
use crate::output::formatting::format_count;
use squall_engine::subject::{PlanKey, ProgramPlan};
use squall_explore::Executor;
use squall_explore::repro::{Origin, Repro};
use squall_explore::shrink::Obstacle;
use squall_explore::sweep::{
    FailureGroup, Finding, Findings, MergedGroups, Sample, ShrinkOptions, SweepEnvironment,
    shrink_and_merge,
};
use std::collections::BTreeMap;
use std::time::Duration;

/// Shrinks and saves the findings after all seeds have run.
pub(super) struct Finalizer<'a> {
    pub(super) catalogue: &'a Catalogue,
    pub(super) host: &'a SweepHost<'a>,
    pub(super) jobs: usize,
    pub(super) mode: ShrinkMode,
}

/// How the shortest runs of each failure group are processed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ShrinkMode {
    /// Shrink the runs, within the given time limit.
    Shrink(Duration),
    /// Save only the shortest run of each group, without shrinking it.
    Disabled,
    /// Save all sampled runs, so that `squall merge` can shrink them later.
    Deferred,
}

/// The other symptoms of each group's bug, indexed by the group's file stem.
pub(super) type Variants = BTreeMap<String, Vec<Finding>>;

/// Returns the groups, followed by their variants. Each has its own files and baseline entry.
pub(super) fn with_variants(groups: &[Finding], variants: &Variants) -> Vec<Finding> {
    groups.iter().chain(variants.values().flatten()).cloned().collect()
}

/// The final failure groups, and the number of runs that could not be shrunk in time.
#[derive(Debug, Default)]
pub(super) struct FinalGroups {
    pub(super) groups: Vec<Finding>,
    pub(super) unshrunk: u64,
    /// The reasons why each group's run is no smaller, indexed by the group's file stem.
    pub(super) obstacles: BTreeMap<String, Vec<Obstacle>>,
    /// The number of faults in each shrunk run, including dropped messages, by file stem.
    pub(super) faults: BTreeMap<String, u64>,
    pub(super) variants: Variants,
}

impl Finalizer<'_> {
    /// Shrinks the findings if the mode requires it, and writes their repro files.
    pub(super) fn finalize(
        &self,
        findings: &Findings,
        console: &mut Console<'_>,
    ) -> Result<FinalGroups, CliError> {
        let groups = findings.groups_with_samples();
        let is_experiment = |samples: &[Sample]| {
            samples.iter().all(|sample| ProgramPlan(&sample.repro.plan).has(PlanKey::Experiment))
        };
        if !groups.iter().any(|(_, samples)| is_experiment(samples)) {
            return self.shrink_and_write(findings, console);
        }
        // An experiment is as small as it can be.
        let mut experiments = findings.clone();
        let mut others = findings.clone();
        experiments.retain(&is_experiment);
        others.retain(&|samples| !is_experiment(samples));
        let mut finished = self.shrink_and_write(&others, console)?;
        finished.groups.splice(0..0, self.write_unshrunk(&experiments, 1)?.groups);
        finished.groups.sort_by_key(|group| !group.is_new_failure());
        Ok(finished)
    }

    fn shrink_and_write(
        &self,
        findings: &Findings,
        console: &mut Console<'_>,
    ) -> Result<FinalGroups, CliError> {
        let time_limit = match self.mode {
            ShrinkMode::Shrink(time_limit) => time_limit,
            ShrinkMode::Disabled => return self.write_unshrunk(findings, 1),
            ShrinkMode::Deferred => return self.write_unshrunk(findings, usize::MAX),
        };
        let deadline = Some((self.host.clock)().saturating_add(time_limit));
        let host = SweepHost { deadline, ..*self.host };
        let subject =
            |plan: &squall_engine::plan::Plan| self.catalogue.subject(&plan.scenario.protocol);
        let shrinker = ShrinkOptions { jobs: self.jobs, subject: &subject, outside: &host };
        let MergedGroups { groups, unshrunk, obstacles, .. } =
            shrink_and_merge(findings, &shrinker, &mut |done, total_runs| {
                let runs = format_count(total_runs, "run");
                console.show_progress(&format!("shrinking, {done} of {runs}"));
            });
        console.show_progress("");
        let (mut faults, mut variants) = (BTreeMap::new(), Variants::new());
        for (group, others) in &groups {
            self.write_group_repro(group)?;
            for variant in others {
                self.write_group_repro(variant)?;
                variants
                    .entry(group.finding.stem.clone())
                    .or_default()
                    .push(variant.finding.clone());
            }
            if let (Some(shrunk), Some(plan)) = (&group.finding.shrunk, &group.smaller) {
                faults.insert(group.finding.stem.clone(), shrunk.after.all_faults(plan));
            }
        }
        let groups = groups.into_iter().map(|(group, _)| group.finding).collect();
        Ok(FinalGroups { groups, unshrunk, obstacles, faults, variants })
    }

    /// Writes up to `limit` of each group's shortest runs without shrinking them.
    fn write_unshrunk(&self, findings: &Findings, limit: usize) -> Result<FinalGroups, CliError> {
        let (dir, sampled) = (self.host.dir, findings.groups_with_samples());
        for (finding, samples) in &sampled {
            for (index, sample) in samples.iter().take(limit).enumerate() {
                let stem = match index {
                    0 => finding.stem.clone(),
                    _ => sample_stem(&finding.stem, index),
                };
                dir.record_error(dir.write_repro(&stem, &sample.repro));
            }
            for index in samples.len().min(limit)..samples.len() {
                dir.record_error(dir.remove_repro(&sample_stem(&finding.stem, index)));
            }
        }
        let groups = sampled.into_iter().map(|(finding, _)| finding).collect();
        Ok(FinalGroups { groups, ..FinalGroups::default() })
    }

    fn write_group_repro(&self, group: &FailureGroup) -> Result<(), CliError> {
        let FailureGroup { finding, repro, smaller } = group;
        let subject = self.catalogue.subject(&repro.plan.scenario.protocol);
        let repro = match (smaller, subject) {
            (Some(plan), Some(subject)) => {
                let origin = Origin { seed: finding.seed.to_string(), ..repro.origin.clone() };
                let watchdog = self.host.watchdog(0);
                let recorded = Executor::new(subject, self.host.clock, watchdog)
                    .with_handles(&self.host.handles())
                    .record_repro(plan.clone(), origin.clone());
                &match recorded {
                    // The shrinker has confirmed the plan, so only its digests are missing.
                    Err(_) if self.host.is_cancelled() => {
                        let Finding { signature, sentence, .. } = finding;
                        Repro::from_violation(plan.clone(), origin, signature, sentence)
                    }
                    result => result?,
                }
            }
            _ => &**repro,
        };
        let dir = self.host.dir;
        dir.record_error(dir.write_repro(&finding.stem, repro));
        Ok(())
    }
}

/// Returns the file stem for one of a group's additional saved runs. `index` is the run's
/// zero-based position when the runs are sorted by length.
pub(super) fn sample_stem(stem: &str, index: usize) -> String {
    format!("{stem}+{}", index + 1)
}
