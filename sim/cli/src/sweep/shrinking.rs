//! Shrinks the shortest failing runs of a sweep and writes them as repro files.

use super::outside::Machine;
use crate::catalogue::Catalogue;
use crate::console::Console;
use crate::exit::Stop;
use squall_explore::Executor;
use squall_explore::repro::Origin;
use squall_explore::sweep::{Divided, Finding, Findings, Kept, Outside, Shrinker, divide};
use std::time::Duration;

/// Shrinks and saves the findings after all seeds have run.
pub(super) struct Finishing<'a> {
    pub(super) catalogue: &'a Catalogue,
    pub(super) machine: &'a Machine<'a>,
    pub(super) jobs: usize,
    pub(super) how: How,
}

/// How the shortest runs of each failure group are processed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum How {
    /// Shrink the runs, within the given time limit.
    Shrink(Duration),
    /// Save only the shortest run of each group, without shrinking it.
    Leave,
    /// Save all sampled runs, so that `squall merge` can shrink them later.
    Keep,
}

/// The final failure groups, and the number of runs that could not be shrunk in time.
#[derive(Debug)]
pub(super) struct Finished {
    pub(super) groups: Vec<Finding>,
    pub(super) unshrunk: u64,
}

impl Finishing<'_> {
    /// Shrinks the findings if the mode requires it, and writes their repro files.
    pub(super) fn finish(
        &self,
        findings: &Findings,
        console: &mut Console<'_>,
    ) -> Result<Finished, Stop> {
        let lasts = match self.how {
            How::Shrink(lasts) => lasts,
            How::Leave => return self.as_found(findings, 1),
            How::Keep => return self.as_found(findings, usize::MAX),
        };
        let deadline = Some((self.machine.clock)().saturating_add(lasts));
        let machine = Machine { deadline, ..*self.machine };
        let subject =
            |plan: &squall_engine::plan::Plan| self.catalogue.subject(&plan.scenario.protocol);
        let shrinker = Shrinker { jobs: self.jobs, subject: &subject, outside: &machine };
        let Divided { groups, wanted, done } = divide(findings, &shrinker, &mut |done, of| {
            console.progress(&format!("shrinking, {done} of {of} runs"));
        });
        console.progress("");
        for kept in &groups {
            self.write(kept)?;
        }
        let groups = groups.into_iter().map(|kept| kept.finding).collect();
        Ok(Finished { groups, unshrunk: wanted - done })
    }

    /// Writes up to `limit` of each group's shortest runs without shrinking them.
    fn as_found(&self, findings: &Findings, most: usize) -> Result<Finished, Stop> {
        let (folder, sampled) = (self.machine.folder, findings.sampled());
        for (finding, samples) in &sampled {
            for (index, sample) in samples.iter().take(most).enumerate() {
                let stem = match index {
                    0 => finding.stem.clone(),
                    _ => sample_stem(&finding.stem, index),
                };
                folder.note(folder.write_repro(&stem, &sample.repro));
            }
            for index in samples.len().min(most)..samples.len() {
                folder.note(folder.remove_repro(&sample_stem(&finding.stem, index)));
            }
        }
        let groups = sampled.into_iter().map(|(finding, _)| finding).collect();
        Ok(Finished { groups, unshrunk: 0 })
    }

    fn write(&self, kept: &Kept) -> Result<(), Stop> {
        let Kept { finding, repro, smaller } = kept;
        let subject = self.catalogue.subject(&repro.plan.scenario.protocol);
        let repro = match (smaller, subject) {
            (Some(plan), Some(subject)) => {
                let origin = Origin { seed: finding.seed.to_string(), ..repro.origin.clone() };
                let watchdog = self.machine.watchdog(0);
                &Executor::new(subject, self.machine.clock, watchdog)
                    .record_repro(plan.clone(), origin)?
            }
            _ => &**repro,
        };
        let folder = self.machine.folder;
        folder.note(folder.write_repro(&finding.stem, repro));
        Ok(())
    }
}

/// Returns the file stem of an additional run in a group. `index` is the run's zero-based rank by
/// length.
pub(super) fn sample_stem(stem: &str, index: usize) -> String {
    format!("{stem}+{}", index + 1)
}
