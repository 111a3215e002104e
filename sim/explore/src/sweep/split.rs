//! Shrinks the shortest runs of each failure group after a sweep, and splits groups whose runs
//! shrink to different fingerprints.
//!
//! Invariant: the result depends only on the runs, unless the time limit interrupts shrinking,
//! which is then reported.

use super::baseline::KnownFailures;
use super::findings::{Finding, Findings, Sample, ShrinkSummary, severity_key};
use super::sample::{ShrunkSample, shrink_sample};
use super::variants::{Circumstances, merge_variants};
use super::workers::SweepEnvironment;
use crate::RunHandles;
use crate::exec::executor::is_cancelled;
use crate::exec::threads::{lock, run_on_threads};
use crate::results::fingerprint::Fingerprint;
use crate::results::verdict::RunVerdict;
use crate::shrink::{Obstacle, ShrinkLimits, ShrinkResult, StopReason};
use crate::store::repro::Repro;
use squall_engine::plan::Plan;
use squall_engine::subject::Subject;
use squall_engine::trace::Reader;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// Number of runs to shrink in a group whose violation is expected.
const EXPECTED_SAMPLES: usize = 1;

/// A failure group with its repro and shrunk plan.
#[derive(Clone, Debug)]
pub struct FailureGroup {
    /// The failure group.
    pub finding: Finding,
    /// The repro of the original failing run.
    pub repro: Arc<Repro>,
    /// The shrunk plan, if the run was shrunk.
    pub smaller: Option<Plan>,
}

/// The failure groups of a sweep after shrinking and splitting.
#[derive(Clone, Debug)]
pub struct SplitGroups {
    /// The failure groups, most severe first.
    pub groups: Vec<FailureGroup>,
    /// Number of runs scheduled for shrinking, excluding runs that no longer reproduce their
    /// failure.
    pub wanted: u64,
    /// Number of runs whose shrinking finished before the time limit.
    pub done: u64,
}

/// The failure groups of a sweep after shrinking. Variants of the same bug are merged.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct MergedGroups {
    /// The failure groups, most severe first, each with its variants. The runs of a group include
    /// those of its variants.
    pub groups: Vec<(FailureGroup, Vec<FailureGroup>)>,
    /// Number of runs whose shrinking did not finish before the time limit.
    pub unshrunk: u64,
    /// The notable obstacles to shrinking each group, indexed by the group's file stem.
    pub obstacles: BTreeMap<String, Vec<Obstacle>>,
}

/// Configuration for shrinking the failures of a sweep.
pub struct ShrinkOptions<'a> {
    /// Number of runs to shrink in parallel.
    pub jobs: usize,
    /// Looks up the protocol for a plan.
    pub subject: &'a (dyn Fn(&Plan) -> Option<&'a dyn Subject> + Sync),
    /// The host that provides the clock and the stop signal.
    pub outside: &'a dyn SweepEnvironment,
}

/// Shrinks the shortest runs of each group and splits the groups by fingerprint. Calls
/// `on_progress` periodically with the number of finished runs and the total.
pub fn shrink_and_split(
    findings: &Findings,
    options: &ShrinkOptions<'_>,
    on_progress: &mut dyn FnMut(u64, u64),
) -> SplitGroups {
    shrink_and_split_with_obstacles(findings, options, on_progress).0
}

/// Like [`shrink_and_split`], but also returns the notable obstacles to shrinking each group,
/// indexed by the group's file stem.
pub fn shrink_and_split_with_obstacles(
    findings: &Findings,
    options: &ShrinkOptions<'_>,
    on_progress: &mut dyn FnMut(u64, u64),
) -> (SplitGroups, BTreeMap<String, Vec<Obstacle>>) {
    let (split, details) = shrink_groups(findings, options, on_progress);
    (split, details.obstacles)
}

/// Like [`shrink_and_split`], but then merges the groups that are variants of one bug.
pub fn shrink_and_merge(
    findings: &Findings,
    options: &ShrinkOptions<'_>,
    on_progress: &mut dyn FnMut(u64, u64),
) -> MergedGroups {
    let (SplitGroups { groups, wanted, done }, GroupDetails { obstacles, circumstances }) =
        shrink_groups(findings, options, on_progress);
    let has_programs = |group: &FailureGroup| {
        (options.subject)(&group.repro.plan).is_some_and(|subject| subject.starts_programs())
    };
    MergedGroups {
        groups: merge_variants(groups, &circumstances, &has_programs),
        unshrunk: wanted - done,
        obstacles,
    }
}

/// What shrinking has found out about each group, indexed by the group's file stem.
#[derive(Default)]
struct GroupDetails {
    obstacles: BTreeMap<String, Vec<Obstacle>>,
    circumstances: BTreeMap<String, Circumstances>,
}

/// A shrunk run. Its circumstances are set only if there is another run to compare it with.
type ExaminedSample = (ShrunkSample, Option<Circumstances>);

impl GroupDetails {
    /// Records the details of `group`, given its representative run `own` and `all` shrunk runs.
    fn add(&mut self, group: &Finding, own: &ExaminedSample, all: &[Option<ExaminedSample>]) {
        self.obstacles.insert(group.stem.clone(), own.0.obstacles.clone());
        let Some(mut circumstances) = own.1.clone() else { return };
        for (sample, other) in all.iter().flatten() {
            if let Some(other) = other
                && group.fingerprint() == Some(sample.shrunk.fingerprints.1)
            {
                circumstances.add_last_steps_of(other);
            }
        }
        self.circumstances.insert(group.stem.clone(), circumstances);
    }
}

fn shrink_groups(
    findings: &Findings,
    options: &ShrinkOptions<'_>,
    on_progress: &mut dyn FnMut(u64, u64),
) -> (SplitGroups, GroupDetails) {
    let groups = findings.groups_with_samples();
    let tasks = list_shrink_tasks(&groups);
    let shared = SharedState {
        options,
        baseline: findings.baseline(),
        groups: &groups,
        tasks: &tasks,
        next: AtomicUsize::new(0),
        done: AtomicU64::new(0),
        shrunk: Mutex::new(BTreeMap::new()),
    };
    let jobs = options.jobs.clamp(1, tasks.len().max(1));
    let mut report = || on_progress(shared.done.load(Ordering::Relaxed), tasks.len() as u64);
    run_on_threads(jobs, &|thread| run_shrink_worker(&shared, thread, false), &mut report);
    if tasks.iter().any(|task| shared.was_stopped(task)) {
        shared.next.store(0, Ordering::Relaxed);
        run_on_threads(jobs, &|thread| run_shrink_worker(&shared, thread, true), &mut report);
    }
    let mut shrunk = std::mem::take(&mut *lock(&shared.shrunk));
    let done =
        shrunk.values().filter(|(it, _)| it.shrunk.ended != StopReason::Stopped).count() as u64;
    let changed = shared.done.load(Ordering::Relaxed) - shrunk.len() as u64;
    let mut split: Vec<FailureGroup> = Vec::new();
    let mut details = GroupDetails::default();
    for (index, (finding, samples)) in groups.iter().enumerate() {
        let results: Vec<Option<ExaminedSample>> =
            (0..samples.len()).map(|sample| shrunk.remove(&(index, sample))).collect();
        let legacy = results.iter().flatten().filter(|(sample, _)| sample.has_legacy_entry);
        let legacy: Vec<Fingerprint> = legacy.map(|(it, _)| it.shrunk.fingerprints.1).collect();
        let plans = results.iter().map(|sample| Some(sample.as_ref()?.0.shrunk.clone())).collect();
        for mut group in split_group(finding, samples, plans) {
            let position = samples.iter().position(|it| Arc::ptr_eq(&it.repro, &group.repro));
            if let Some(sample) = position.and_then(|position| results[position].as_ref()) {
                details.add(&group.finding, sample, &results);
            }
            // A group shrunk by an earlier sweep has already been compared with that sweep's
            // baseline.
            if finding.shrunk.is_none() && group.finding.shrunk.is_some() {
                let finding = &mut group.finding;
                let is_legacy =
                    finding.fingerprint().is_some_and(|fingerprint| legacy.contains(&fingerprint));
                finding.known = is_legacy || findings.is_known(finding);
            }
            split.push(group);
        }
    }
    split.sort_by_key(|group| severity_key(&group.finding));
    (SplitGroups { groups: split, wanted: tasks.len() as u64 - changed, done }, details)
}

/// A group index and the index of a sample within the group.
type ShrinkTask = (usize, usize);

/// Lists the runs to shrink in priority order: the shortest run of every group (most severe group
/// first), then the second shortest, and so on.
fn list_shrink_tasks(groups: &[(Finding, Vec<Sample>)]) -> Vec<ShrinkTask> {
    let max_samples = groups.iter().map(|(_, samples)| samples.len()).max().unwrap_or(0);
    let wanted = |(finding, samples): &(Finding, Vec<Sample>)| match finding.judgement {
        _ if finding.shrunk.is_some() => 0,
        RunVerdict::Undecided | RunVerdict::OutOfSteps => 0,
        RunVerdict::AsExpected => samples.len().min(EXPECTED_SAMPLES),
        // Shrink known failures too, because a new bug may have the same signature.
        RunVerdict::Violated | RunVerdict::Otherwise => samples.len(),
        RunVerdict::Passed | RunVerdict::NotCome => 0,
    };
    let row = |sample: usize| {
        let rows = groups.iter().enumerate().filter(move |(_, group)| sample < wanted(group));
        rows.map(move |(index, _)| (index, sample))
    };
    (0..max_samples).flat_map(row).collect()
}

/// State shared by the shrinking threads.
struct SharedState<'a, 'b> {
    options: &'a ShrinkOptions<'b>,
    baseline: &'a KnownFailures,
    groups: &'a [(Finding, Vec<Sample>)],
    tasks: &'a [ShrinkTask],
    next: AtomicUsize,
    done: AtomicU64,
    shrunk: Mutex<BTreeMap<ShrinkTask, ExaminedSample>>,
}

impl SharedState<'_, '_> {
    fn was_stopped(&self, task: &ShrinkTask) -> bool {
        lock(&self.shrunk).get(task).is_some_and(|(it, _)| it.shrunk.ended == StopReason::Stopped)
    }

    /// Returns the deadline of the task at `index`. The remaining time is divided equally among the
    /// tasks that are left in the same round.
    fn deadline_of(&self, index: usize) -> Option<Duration> {
        let (host, turn) = (self.options.outside, self.tasks[index].1);
        let waiting = self.tasks[index..].iter().filter(|task| task.1 == turn).count();
        let (end, now) = (host.deadline()?, host.clock());
        Some(now + end.saturating_sub(now) / waiting.div_ceil(self.options.jobs.max(1)) as u32)
    }
}

/// Shrinks queued runs until the queue is empty or the host requests a stop. With `is_retry`, takes
/// only the runs that timed out earlier, and sets no deadline per run.
fn run_shrink_worker(shared: &SharedState<'_, '_>, thread: usize, is_retry: bool) {
    let host = shared.options.outside;
    let mut watchdog = host.watchdog(thread);
    while !host.enough() {
        let index = shared.next.fetch_add(1, Ordering::Relaxed);
        let Some(task) = shared.tasks.get(index) else { break };
        if is_retry && !shared.was_stopped(task) {
            continue;
        }
        let sample = &shared.groups[task.0].1[task.1];
        let Some(subject) = (shared.options.subject)(&sample.repro.plan) else { continue };
        let handles = RunHandles::with_new_cache().with_job(host.job());
        let mut run = |plan: &Plan, reader: Option<&mut dyn Reader>| {
            host.run_with_handles(subject, plan.clone(), reader, &mut watchdog, &handles)
        };
        let deadline = if is_retry { None } else { shared.deadline_of(index) };
        let stop = || host.enough() || deadline.is_some_and(|deadline| deadline <= host.clock());
        let limits = ShrinkLimits { stop: &stop, ..ShrinkLimits::SHORT };
        let baseline_fingerprints = shared.baseline.fingerprints(&sample.finding);
        // If the run no longer fails, the code has changed or is nondeterministic. The caller
        // determines which.
        if let Some(shrunk) =
            shrink_sample(subject, sample, &baseline_fingerprints, limits, &handles, &mut run)
        {
            let _bypass = handles.bypass_cache();
            let has_peer = shared.tasks.iter().any(|other| {
                other != task && shared.groups[other.0].0.scenario == sample.finding.scenario
            });
            let is_comparable = has_peer && shrunk.shrunk.ended != StopReason::Stopped;
            let circumstances = is_comparable.then(|| shrunk.examine(subject, &mut run)).flatten();
            let mut results = lock(&shared.shrunk);
            let is_larger =
                |old: &ExaminedSample| size_key(&shrunk.shrunk) < size_key(&old.0.shrunk);
            if shrunk.shrunk.ended != StopReason::Stopped || results.get(task).is_none_or(is_larger)
            {
                results.insert(*task, (shrunk, circumstances));
            }
        } else if is_cancelled(&handles) {
            break;
        }
        shared.done.fetch_add(u64::from(!is_retry), Ordering::Relaxed);
    }
}

/// Splits a group into one group per fingerprint of its shrunk runs. Runs whose shrinking timed out
/// have no fingerprint. Every run is counted exactly once; unshrunk runs count towards the first
/// group.
fn split_group(
    finding: &Finding,
    samples: &[Sample],
    shrunk: Vec<Option<ShrinkResult>>,
) -> Vec<FailureGroup> {
    let ended = shrunk.iter().flatten().filter(|result| result.ended != StopReason::Stopped);
    let total = ended.clone().count() as u64;
    let mut by_fingerprint: BTreeMap<Fingerprint, (u64, usize, &ShrinkResult)> = BTreeMap::new();
    for (index, result) in shrunk.iter().enumerate() {
        let Some(result) = result.as_ref().filter(|result| result.ended != StopReason::Stopped)
        else {
            continue;
        };
        let entry = by_fingerprint.entry(result.fingerprints.1).or_insert((0, index, result));
        entry.0 += 1;
        if size_key(result) < size_key(entry.2) {
            (entry.1, entry.2) = (index, result);
        }
    }
    if by_fingerprint.is_empty() {
        let first = shrunk.first().and_then(Option::as_ref);
        let Some(first) = first else {
            let repro = samples[0].repro.clone();
            return vec![FailureGroup { finding: finding.clone(), repro, smaller: None }];
        };
        return vec![build_shrunk_group(finding, &samples[0], first, (0, 0))];
    }
    let mut by_fingerprint: Vec<(u64, usize, &ShrinkResult)> =
        by_fingerprint.into_values().collect();
    by_fingerprint.sort_by_key(|(matching, index, result)| {
        (std::cmp::Reverse(*matching), size_key(result), *index)
    });
    let others: u64 = by_fingerprint.iter().skip(1).map(|(matching, ..)| matching).sum();
    let build_group =
        |(position, (matching, index, result)): (usize, (u64, usize, &ShrinkResult))| {
            let mut group = build_shrunk_group(finding, &samples[index], result, (matching, total));
            if position > 0 {
                group.finding.stem.push_str(&format!("+{}", result.fingerprints.1));
                // Cap the count, because samples resumed from a killed sweep do not count as runs.
                group.finding.runs = matching.min(finding.runs);
            } else {
                group.finding.runs = finding.runs.saturating_sub(others);
            }
            group
        };
    by_fingerprint.into_iter().enumerate().map(build_group).collect()
}

fn size_key(result: &ShrinkResult) -> (u64, u64, u64) {
    (result.after.operations + result.after.faults, result.after.events, result.before.events)
}

/// Builds the group that represents a shrunk sample.
fn build_shrunk_group(
    group: &Finding,
    sample: &Sample,
    shrunk: &ShrinkResult,
    (matching, total): (u64, u64),
) -> FailureGroup {
    let run = &sample.finding;
    let finding = Finding {
        seed: run.seed,
        varied: run.varied.clone(),
        panicked_at: run.panicked_at.clone(),
        events: shrunk.after.events,
        sentence: shrunk.sentence.clone(),
        shrunk: Some(ShrinkSummary {
            fingerprint: (shrunk.ended != StopReason::Stopped).then_some(shrunk.fingerprints.1),
            before: shrunk.before,
            after: shrunk.after,
            alike: matching,
            of: total,
            complete: shrunk.ended == StopReason::Complete,
            changed: shrunk.changed.clone(),
        }),
        ..group.clone()
    };
    FailureGroup { finding, repro: sample.repro.clone(), smaller: Some(shrunk.plan.clone()) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shrink::Size;
    use crate::sweep::findings::tests::{example_finding, example_repro};

    fn shrink_result(fingerprint: u64, events: u64, ended: StopReason) -> Option<ShrinkResult> {
        let size = Size {
            events,
            faults: 1,
            operations: 2,
            nodes: 3,
            clients: 1,
            messages: 0,
            simulated_ns: 7,
        };
        Some(ShrinkResult {
            plan: example_repro().plan,
            signature: "p/r".to_string(),
            before: Size { events: 900, ..size },
            after: size,
            fingerprints: (Fingerprint(0), Fingerprint(fingerprint)),
            runs: 1,
            sentence: format!("after {events}"),
            ended,
            changed: Vec::new(),
        })
    }

    /// Fingerprint, event count, (matching runs, shrunk runs), and file stem suffix.
    type ExpectedGroup<'a> = (Option<u64>, u64, (u64, u64), &'a str);

    fn assert_split(shrunk: Vec<Option<ShrinkResult>>, want: &[ExpectedGroup<'_>]) {
        let mut findings = Findings::default();
        for (seed, _) in shrunk.iter().enumerate() {
            findings.add(example_finding("p/r", seed as u64, 900), example_repro);
        }
        let [(group, samples)] = findings.groups_with_samples().try_into().expect("one group");
        let groups = split_group(&group, &samples, shrunk);
        let actual = groups.iter().map(|FailureGroup { finding, .. }| {
            let summary = finding.shrunk.as_ref().expect("the run was shrunk");
            let fingerprint = summary.fingerprint.map(|fingerprint| fingerprint.0);
            let suffix = finding.stem.strip_prefix(&group.stem).expect("the stem keeps its prefix");
            (fingerprint, finding.events, (summary.alike, summary.of), suffix)
        });
        assert_eq!(actual.collect::<Vec<_>>(), want);
    }

    #[test]
    fn runs_with_same_fingerprint_form_one_group_that_keeps_smallest_run() {
        let all = [30, 20, 40].map(|events| shrink_result(5, events, StopReason::Complete));
        assert_split(all.into(), &[(Some(5), 20, (3, 3), "")]);
    }

    #[test]
    fn different_fingerprints_yield_separate_groups() {
        let all = [(5, 30), (6, 10), (5, 20)];
        let all = all
            .map(|(fingerprint, events)| shrink_result(fingerprint, events, StopReason::Complete));
        let want = [(Some(5), 20, (2, 3), ""), (Some(6), 10, (1, 3), "+0000000000000006")];
        assert_split(all.into(), &want);
    }

    #[test]
    fn split_preserves_total_run_count() {
        let mut findings = Findings::default();
        for seed in 0..100 {
            findings.add(example_finding("p/r", seed, 900), example_repro);
        }
        let [(group, samples)] = findings.groups_with_samples().try_into().expect("one group");
        let shrunk =
            [6, 5, 5].map(|fingerprint| shrink_result(fingerprint, 20, StopReason::Complete));
        let runs = split_group(&group, &samples, shrunk.into()).into_iter();
        assert_eq!(runs.map(|group| group.finding.runs).collect::<Vec<_>>(), [99, 1]);
    }

    #[test]
    fn interrupted_shrink_has_no_fingerprint() {
        assert_split(
            vec![shrink_result(5, 30, StopReason::Stopped), None],
            &[(None, 30, (0, 0), "")],
        );
        let all = vec![
            shrink_result(5, 30, StopReason::Stopped),
            shrink_result(6, 40, StopReason::Spent),
        ];
        assert_split(all, &[(Some(6), 40, (1, 1), "")]);
    }
}
