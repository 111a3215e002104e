//! Reruns the failures saved by each shard before merging, because the protocol may have changed
//! since the sweep.

use super::again;
use super::outside::Machine;
use super::shrinking::sample_stem;
use crate::catalogue::Catalogue;
use crate::exit::Stop;
use crate::repro_file;
use crate::words::count;
use squall_explore::repro::Repro;
use squall_explore::sweep::{Finding, Outside, Remains, State};
use squall_explore::{Executor, Ran};
use std::path::{Path, PathBuf};

/// The path and contents of one shard's output directory.
pub(super) struct Part<'a> {
    pub(super) name: &'a str,
    pub(super) remains: Remains,
}

/// The results of rerunning the saved failures of all shards.
#[derive(Default)]
pub(super) struct Rechecked<'a> {
    /// The finding and the repro of every saved run.
    pub(super) samples: Vec<(Finding, &'a Repro)>,
    /// Repros that no longer reproduce their recorded run, each with the path of the original
    /// trace.
    pub(super) changed: Vec<(&'a Repro, PathBuf)>,
    /// Messages that tell the user how each changed run differs from its recording.
    pub(super) remarks: Vec<String>,
    /// Whether rerunning the same repro twice gave different results.
    pub(super) diverged: bool,
}

impl Part<'_> {
    /// Validates the plan of every repro that the merge will run.
    pub(super) fn check(&self, catalogue: &Catalogue) -> Result<(), Stop> {
        let Remains { summary, repros } = &self.remains;
        let stems: Vec<String> = if summary.state == State::Running {
            repros.iter().map(|(stem, _)| stem.clone()).collect()
        } else {
            let samples = summary.groups.iter().flat_map(|group| self.samples(group));
            samples.map(|(stem, _)| stem).collect()
        };
        stems.iter().try_for_each(|stem| repro_file::read(catalogue, &self.file(stem)).map(drop))
    }

    /// Returns the file stem and repro of each saved run in a group, shortest run first.
    fn samples(&self, group: &Finding) -> impl Iterator<Item = (String, &Repro)> {
        let others = (1..).map(|index| sample_stem(&group.stem, index));
        std::iter::once(group.stem.clone()).chain(others).map_while(|stem| {
            let (_, repro) = self.remains.repros.iter().find(|(other, _)| *other == stem)?;
            Some((stem, repro))
        })
    }

    fn file(&self, stem: &str) -> String {
        Path::new(self.name).join(format!("{stem}{}", repro_file::END)).display().to_string()
    }
}

impl<'a> Rechecked<'a> {
    /// Reruns and adds the failures of a shard. The shard's repros must already be validated.
    pub(super) fn add(
        &mut self,
        catalogue: &Catalogue,
        part: &'a Part<'_>,
        machine: &Machine<'_>,
    ) -> Result<(), Stop> {
        if part.remains.summary.state == State::Running {
            self.samples.extend(again(catalogue, &part.remains, machine)?);
            return Ok(());
        }
        let mut watchdog = machine.watchdog(0);
        for group in &part.remains.summary.groups {
            for (stem, repro) in part.samples(group) {
                let subject = catalogue.subject(&repro.plan.scenario.protocol);
                let subject = subject.expect("the shard's repros were validated");
                let mut executor = Executor::new(subject, machine.clock, &mut watchdog);
                let ran = executor.search(repro.plan.clone(), None)?;
                if stem == group.stem {
                    self.compare(group, (&part.file(&stem), repro), &ran, &mut executor)?;
                    self.samples.push((group.clone(), repro));
                } else if let Some(finding) = further_sample(group, repro, &ran) {
                    self.samples.push((finding, repro));
                }
            }
        }
        Ok(())
    }

    /// Compares a fresh run of a group's repro with the recorded run, and notes any differences.
    fn compare(
        &mut self,
        group: &Finding,
        (file, repro): (&str, &'a Repro),
        ran: &Ran,
        executor: &mut Executor<'_>,
    ) -> Result<(), Stop> {
        let mut changes = repro_file::changes(repro, ran, |reader| {
            Ok(executor.search(repro.plan.clone(), Some(reader))?.report)
        })?;
        let events = ran.report.outcome.events;
        if !group.is_shown_by(ran) || events != group.events {
            let now = ran.symptom().map_or("no violation".into(), |symptom| symptom.to_string());
            changes.push(format!(
                "this run has changed since it was recorded: it showed {} after {}, and now shows \
                 {now} after {}",
                group.signature,
                count(group.events, "event"),
                count(events, "event"),
            ));
        }
        if changes.is_empty() {
            return Ok(());
        }
        if executor.first_difference(ran)?.is_some() {
            self.diverged = true;
        } else {
            self.remarks.extend(changes.iter().map(|change| format!("{file}: {change}")));
        }
        self.changed.push((repro, Path::new(file).with_extension("trace")));
        Ok(())
    }
}

/// Returns the finding for one of a group's longer runs, if the run still fails in the same way.
/// Its run count is 0, because the finding of the shortest run holds the group's total.
fn further_sample(group: &Finding, repro: &Repro, ran: &Ran) -> Option<Finding> {
    if !group.is_shown_by(ran) {
        return None;
    }
    let now = Finding::of(&group.scenario, ran)?;
    let Finding { cause, stem, known, .. } = group.clone();
    // Shrinking may have changed the plan's seed, so report the original seed.
    let seed = repro.origin.seed.parse().unwrap_or(now.seed);
    Some(Finding { runs: 0, seed, cause, stem, known, ..now })
}
