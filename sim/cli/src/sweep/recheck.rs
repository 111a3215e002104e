//! Reruns the failures that the parts of a sweep have stored, before they are merged: the protocol
//! may have changed since.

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

/// The folder of one part, and what is in it.
pub(super) struct Part<'a> {
    pub(super) name: &'a str,
    pub(super) remains: Remains,
}

/// The failures of all parts.
#[derive(Default)]
pub(super) struct Rechecked<'a> {
    /// Every stored run, as a group with its repro.
    pub(super) samples: Vec<(Finding, &'a Repro)>,
    /// The repros whose run is not the recorded one, each with the trace that was recorded.
    pub(super) changed: Vec<(&'a Repro, PathBuf)>,
    /// How they have changed, for the user.
    pub(super) remarks: Vec<String>,
    /// Whether two runs of one repro differed now.
    pub(super) diverged: bool,
}

impl Part<'_> {
    /// Checks the plan of every repro that merging will run.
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

    /// The stems and repros of a group's runs, the shortest first.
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
    /// Adds a part that has been checked.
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
                let subject = subject.expect("the part has been checked");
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

    /// Compares the run of a group's repro with what was recorded of it.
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

/// One of a group's longer runs, if it still fails in that way. It is counted with the shortest.
fn further_sample(group: &Finding, repro: &Repro, ran: &Ran) -> Option<Finding> {
    if !group.is_shown_by(ran) {
        return None;
    }
    let now = Finding::of(&group.scenario, ran)?;
    let Finding { cause, stem, known, .. } = group.clone();
    // A shrunk plan has a seed of its own.
    let seed = repro.origin.seed.parse().unwrap_or(now.seed);
    Some(Finding { runs: 0, seed, cause, stem, known, ..now })
}
