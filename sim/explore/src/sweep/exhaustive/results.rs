//! Collects the results of an exhaustive search, in the order of its walk.

use super::choices::Choice;
use super::tree::{Node, Tree};
use super::{ExhaustiveOptions, Level};
use crate::store::repro::Repro;
use crate::sweep::{
    CrashPointResult, Finding, Findings, Progress, Sweep, SweepEnvironment, SweepError, Variant,
};
use crate::{BoundedCoverage, CrashCounts, CrashCoverage, RunVerdict, Tally};
use squall_engine::plan::Plan;
use squall_engine::subject::ProgramPlan;
use std::collections::BTreeMap;

/// The results of the runs of a level that begin with the same deviation.
pub(super) struct Batch {
    level: Level,
    tally: Tally,
    excluded: BTreeMap<String, u64>,
    /// The first failure of each group and length. Its `runs` counts the others too.
    failures: BTreeMap<(String, u64), (Finding, Plan)>,
    /// The row for the table of crash points. Set only if the batch is one run with one crash.
    pub(super) point: Option<CrashPointResult>,
    pub(super) recovery: CrashCounts,
    /// Whether all of the runs were tried.
    pub(super) is_complete: Result<bool, SweepError>,
}

impl Batch {
    pub(super) fn new(level: Level, variant: &Variant<'_>) -> Batch {
        Batch {
            level,
            tally: Tally::for_planner(&variant.planner),
            excluded: BTreeMap::new(),
            failures: BTreeMap::new(),
            point: None,
            recovery: CrashCounts::default(),
            is_complete: Ok(false),
        }
    }

    pub(super) fn add(&mut self, node: &Node, variant: &Variant<'_>) {
        if let Some(reason) = &node.excluded {
            *self.excluded.entry(reason.clone()).or_default() += 1;
            return;
        }
        self.tally.add(&node.run);
        if let Some(finding) = Finding::from_run(&variant.called, &node.run) {
            let entry = self.failures.entry((finding.stem.clone(), finding.events));
            entry
                .and_modify(|(first, _)| first.runs += 1)
                .or_insert_with(|| (finding, node.run.plan.clone()));
        }
    }
}

/// The results of all batches so far.
pub(super) struct Results {
    tallies: Vec<Tally>,
    findings: Findings,
    /// The results at the crash points of the base runs, in no particular order.
    pub(super) points: Vec<CrashPointResult>,
    /// The batches of this level that wait for an earlier one, by index.
    waiting: BTreeMap<usize, Batch>,
    /// Number of batches of this level that were added, and number of those that are complete.
    added: usize,
    complete: usize,
    error: Option<SweepError>,
}

impl Results {
    pub(super) fn new(sweep: &Sweep<'_>, options: &ExhaustiveOptions) -> Results {
        let tally = |variant: &Variant<'_>| {
            let mut tally = Tally::for_planner(&variant.planner);
            if let Some(exercised) = &mut tally.coverage.exercised {
                let coverage = exercised.bounded.insert(BoundedCoverage::new(options.bound));
                coverage.node_deviations = options.node_deviations;
                let has_programs = variant.planner.subject().capabilities().external_processes;
                if has_programs || options.crash_nodes.is_some() {
                    let nodes = options.crash_nodes.clone();
                    let limit = has_programs.then_some(options.crash_states);
                    coverage.crashes = Some(CrashCoverage { nodes, limit, ..Default::default() });
                }
            }
            tally
        };
        Results {
            tallies: sweep.lanes.iter().map(tally).collect(),
            findings: sweep.findings.clone(),
            points: Vec::new(),
            waiting: BTreeMap::new(),
            added: 0,
            complete: 0,
            error: None,
        }
    }

    pub(super) fn coverage(&mut self, lane: usize) -> &mut BoundedCoverage {
        let exercised = self.tallies[lane].coverage.exercised.as_mut();
        exercised.and_then(|it| it.bounded.as_mut()).expect("`new` creates the coverage")
    }

    pub(super) fn progress(&self) -> Progress {
        let runs = self.tallies.iter().map(|tally| tally.runs).sum();
        Progress { runs, tallies: self.tallies.clone(), findings: self.findings.clone() }
    }

    pub(super) fn begin_level(&mut self, level: Level, tree: &Tree) {
        let most = &mut self.coverage(level.lane).operations_in_calm;
        *most = tree.operations_in_calm().max(*most);
        (self.added, self.complete) = (0, 0);
        if level.deviations == 1
            && let Some(list) = tree.crashes_after(&tree.root)
            && let Some(crashes) = &mut self.coverage(level.lane).crashes
        {
            crashes.first.add(&list.counts);
            crashes.skips_startup |=
                crashes.limit.is_some() && ProgramPlan(&tree.root.run.plan).starts_when_ready();
            if crashes.nodes.is_some() {
                self.points.extend(list.skipped);
            }
        }
    }

    /// Returns the number of complete batches in the level, or its first error.
    pub(super) fn end_level(&mut self) -> Result<usize, SweepError> {
        self.error.take().map_or(Ok(self.complete), Err)
    }

    /// Adds the batch with the given index, as soon as all earlier ones are added. Returns true if
    /// the search must stop.
    pub(super) fn add(
        &mut self,
        index: usize,
        batch: Batch,
        sweep: &Sweep<'_>,
        host: &dyn SweepEnvironment,
    ) -> bool {
        self.waiting.insert(index, batch);
        while let Some(batch) = self.waiting.remove(&self.added) {
            self.added += 1;
            if let Err(error) = self.add_next(batch, sweep, host) {
                self.error.get_or_insert(error);
            }
        }
        self.error.is_some()
            || sweep.stop_after.is_some_and(|limit| self.findings.new_failure_count() >= limit)
    }

    fn add_next(
        &mut self,
        batch: Batch,
        sweep: &Sweep<'_>,
        host: &dyn SweepEnvironment,
    ) -> Result<(), SweepError> {
        let Level { lane, seed, deviations } = batch.level;
        self.tallies[lane].merge(&batch.tally);
        self.points.extend(batch.point);
        let coverage = self.coverage(lane);
        if let Some(crashes) = &mut coverage.crashes {
            crashes.recovery.add(&batch.recovery);
        }
        coverage.runs[deviations as usize] += batch.tally.runs;
        for failures in batch.tally.failures.values() {
            let is_decided = is_decided(failures.judgement);
            let counts = if is_decided { &mut coverage.failed } else { &mut coverage.undecided };
            counts[deviations as usize] += failures.runs;
        }
        for (reason, count) in batch.excluded {
            *coverage.excluded.entry(reason).or_default() += count;
        }
        for (finding, plan) in batch.failures.into_values() {
            let ends_search = is_decided(finding.judgement) && !self.findings.is_known(&finding);
            self.coverage(lane).found_violation |= ends_search;
            let (signature, message) = (finding.signature.clone(), finding.sentence.clone());
            let origin = || sweep.lanes[lane].origin(seed, &sweep.sets);
            let repro = || Repro::from_violation(plan, origin(), &signature, &message);
            if let Some((group, repro)) = self.findings.add(finding, repro) {
                host.found(&group, &repro).map_err(SweepError::Words)?;
            }
        }
        self.complete += usize::from(batch.is_complete?);
        Ok(())
    }
}

/// Returns the result of the run `node` if its only deviation, `choice`, is a crash.
pub(super) fn crash_point_result(choice: &Choice, node: &Node) -> Option<CrashPointResult> {
    let (name, step) = choice.deviation.crash_point()?;
    Some(CrashPointResult {
        node: name.to_string(),
        step,
        at_ns: choice.next.at.as_nanos(),
        skipped: node.excluded.clone(),
        judgement: node.run.judgement,
        signature: node.run.signature(),
    })
}

fn is_decided(verdict: RunVerdict) -> bool {
    !matches!(verdict, RunVerdict::Undecided | RunVerdict::OutOfSteps)
}
