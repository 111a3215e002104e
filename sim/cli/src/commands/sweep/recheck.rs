//! Reruns the failures saved by each shard before merging, because the protocol may have changed
//! since the sweep.

use super::host::SweepHost;
use super::resume::rerun_saved_repros;
use super::shrinking::sample_stem;
use crate::catalogue::Catalogue;
use crate::host::exit::CliError;
use crate::ops::determinism::Cause;
use crate::ops::repro_file;
use crate::output::formatting::format_count;
use squall_explore::repro::Repro;
use squall_explore::sweep::{Finding, StoredSweep, SweepEnvironment, SweepStatus};
use squall_explore::{Executor, FinishedRun};
use std::path::{Path, PathBuf};

/// The path and contents of one shard's output directory.
pub(super) struct ShardResult<'a> {
    pub(super) name: &'a str,
    pub(super) remains: StoredSweep,
}

/// The results of rerunning the saved failures of all shards.
#[derive(Default)]
pub(super) struct RecheckResults<'a> {
    /// The finding and the repro of every saved run.
    pub(super) samples: Vec<(Finding, &'a Repro)>,
    /// Repros that no longer reproduce their recorded run, each with the path of the original
    /// trace.
    pub(super) changed: Vec<(&'a Repro, PathBuf)>,
    /// Messages that describe how each changed run differs from its recording.
    pub(super) warnings: Vec<String>,
    /// Set if rerunning the same repro twice gave different results.
    pub(super) divergence: Option<Cause>,
}

impl ShardResult<'_> {
    /// Validates the plan of every repro that the merge will run.
    pub(super) fn validate_repros(&self, catalogue: &Catalogue) -> Result<(), CliError> {
        let StoredSweep { summary, repros } = &self.remains;
        let stems: Vec<String> = if summary.state == SweepStatus::Running {
            repros.iter().map(|(stem, _)| stem.clone()).collect()
        } else {
            let samples = summary.groups.iter().flat_map(|group| self.group_samples(group));
            samples.map(|(stem, _)| stem).collect()
        };
        stems
            .iter()
            .try_for_each(|stem| repro_file::read(catalogue, &self.repro_path(stem)).map(drop))
    }

    /// Returns the file stem and repro of each saved run in a group, shortest run first.
    fn group_samples(&self, group: &Finding) -> impl Iterator<Item = (String, &Repro)> {
        let others = (1..).map(|index| sample_stem(&group.stem, index));
        std::iter::once(group.stem.clone()).chain(others).map_while(|stem| {
            let (_, repro) = self.remains.repros.iter().find(|(other, _)| *other == stem)?;
            Some((stem, repro))
        })
    }

    fn repro_path(&self, stem: &str) -> String {
        Path::new(self.name).join(format!("{stem}{}", repro_file::EXTENSION)).display().to_string()
    }
}

impl<'a> RecheckResults<'a> {
    /// Reruns a shard's saved failures and adds them to the results. The shard's repros must
    /// already be validated.
    pub(super) fn recheck_shard(
        &mut self,
        catalogue: &Catalogue,
        shard_result: &'a ShardResult<'_>,
        host: &SweepHost<'_>,
    ) -> Result<(), CliError> {
        if shard_result.remains.summary.state == SweepStatus::Running {
            self.samples.extend(rerun_saved_repros(catalogue, &shard_result.remains, host)?);
            return Ok(());
        }
        let mut watchdog = host.watchdog(0);
        for group in &shard_result.remains.summary.groups {
            for (stem, repro) in shard_result.group_samples(group) {
                let subject = catalogue.subject(&repro.plan.scenario.protocol);
                let subject = subject.expect("the shard's repros were validated");
                let mut executor = Executor::new(subject, host.clock, &mut watchdog);
                let run = executor.run_without_history(repro.plan.clone(), None)?;
                if stem == group.stem {
                    self.compare_with_recording(
                        group,
                        (&shard_result.repro_path(&stem), repro),
                        &run,
                        &mut executor,
                    )?;
                    self.samples.push((group.clone(), repro));
                } else if let Some(finding) = recheck_extra_sample(group, repro, &run) {
                    self.samples.push((finding, repro));
                }
            }
        }
        Ok(())
    }

    /// Compares a fresh run of a group's repro with the recorded run, and notes any differences.
    fn compare_with_recording(
        &mut self,
        group: &Finding,
        (file, repro): (&str, &'a Repro),
        run: &FinishedRun,
        executor: &mut Executor<'_>,
    ) -> Result<(), CliError> {
        let mut changes = repro_file::describe_changes(repro, run, |reader| {
            Ok(executor.run_without_history(repro.plan.clone(), Some(reader))?.report)
        })?;
        let events = run.report.outcome.events;
        if !group.is_reproduced_by(run) || events != group.events {
            let current =
                run.symptom().map_or("no violation".into(), |symptom| symptom.to_string());
            changes.push(format!(
                "this run has changed since it was recorded: it showed {} after {}, and now shows \
                 {current} after {}",
                group.signature,
                format_count(group.events, "event"),
                format_count(events, "event"),
            ));
        }
        if changes.is_empty() || Cause::is_excused(group.cause.as_deref()) {
            return Ok(());
        }
        if executor.first_difference(run)?.is_some() {
            self.divergence = Some(Cause::find(executor.subject(), Some(&run.report.outcome)));
        } else {
            self.warnings.extend(changes.iter().map(|change| format!("{file}: {change}")));
        }
        self.changed.push((repro, Path::new(file).with_extension("trace")));
        Ok(())
    }
}

/// Returns the finding for a saved run other than the group's shortest, if it still fails in the
/// same way. The finding's run count is 0, because the group's total is stored with the shortest
/// run.
fn recheck_extra_sample(group: &Finding, repro: &Repro, run: &FinishedRun) -> Option<Finding> {
    if !group.is_reproduced_by(run) {
        return None;
    }
    let current = Finding::from_run(&group.scenario, run)?;
    let Finding { cause, stem, known, .. } = group.clone();
    // Shrinking may have changed the plan's seed, so report the original seed.
    let seed = repro.origin.seed.parse().unwrap_or(current.seed);
    Some(Finding { runs: 0, seed, cause, stem, known, ..current })
}
