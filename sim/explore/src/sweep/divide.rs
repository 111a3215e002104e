//! Shrinks the shortest runs of each failure group after a sweep, and splits groups whose runs
//! shrink to different fingerprints.
//!
//! Invariant: the result depends only on the runs, unless the time limit interrupts shrinking,
//! which is then reported.

use super::findings::{Finding, Findings, Sample, Smaller, rank};
use super::known::Known;
use super::sample::{ShrunkSample, shrink_sample};
use super::workers::Outside;
use crate::fingerprint::Fingerprint;
use crate::judgement::Judgement;
use crate::repro::Repro;
use crate::shrink::{Effort, Ended, Shrunk};
use crate::threads::{lock, on_each};
use squall_engine::plan::Plan;
use squall_engine::subject::Subject;
use squall_engine::trace::Reader;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

/// Number of runs to shrink in a group whose violation is expected.
const EXPECTED_SAMPLES: usize = 1;

/// A failure group with its repro and shrunk plan.
#[derive(Clone, Debug)]
pub struct Kept {
    /// The failure group.
    pub finding: Finding,
    /// The repro of the original failing run.
    pub repro: Arc<Repro>,
    /// The shrunk plan, if the run was shrunk.
    pub smaller: Option<Plan>,
}

/// The failure groups of a sweep after shrinking and splitting.
#[derive(Clone, Debug)]
pub struct Divided {
    /// The failure groups, most severe first.
    pub groups: Vec<Kept>,
    /// Number of runs scheduled for shrinking, excluding runs that no longer reproduce their
    /// failure.
    pub wanted: u64,
    /// Number of runs whose shrinking finished before the time limit.
    pub done: u64,
}

/// Configuration for shrinking the failures of a sweep.
pub struct Shrinker<'a> {
    /// Number of runs to shrink in parallel.
    pub jobs: usize,
    /// Looks up the protocol for a plan.
    pub subject: &'a (dyn Fn(&Plan) -> Option<&'a dyn Subject> + Sync),
    /// The host that provides the clock and the stop signal.
    pub outside: &'a dyn Outside,
}

/// Shrinks the shortest runs of each group and splits the groups by fingerprint. Calls
/// `on_progress` periodically with the number of finished runs and the total.
pub fn divide(
    findings: &Findings,
    shrinker: &Shrinker<'_>,
    look: &mut dyn FnMut(u64, u64),
) -> Divided {
    let groups = findings.sampled();
    let tasks = tasks(&groups);
    let shared = Shared {
        shrinker,
        known: findings.known(),
        groups: &groups,
        tasks: &tasks,
        next: AtomicUsize::new(0),
        done: AtomicU64::new(0),
        shrunk: Mutex::new(BTreeMap::new()),
    };
    let jobs = shrinker.jobs.clamp(1, tasks.len().max(1));
    on_each(jobs, &|thread| work(&shared, thread), &mut || {
        look(shared.done.load(Ordering::Relaxed), tasks.len() as u64);
    });
    let mut shrunk = std::mem::take(&mut *lock(&shared.shrunk));
    let done = shrunk.values().filter(|one| one.shrunk.ended != Ended::Stopped).count() as u64;
    let changed = shared.done.load(Ordering::Relaxed) - shrunk.len() as u64;
    let mut divided: Vec<Kept> = Vec::new();
    for (index, (finding, samples)) in groups.iter().enumerate() {
        let own: Vec<Option<ShrunkSample>> =
            (0..samples.len()).map(|sample| shrunk.remove(&(index, sample))).collect();
        let legacy = own.iter().flatten().filter(|one| one.has_legacy_entry);
        let legacy: Vec<Fingerprint> = legacy.map(|one| one.shrunk.fingerprints.1).collect();
        let own = own.into_iter().map(|one| Some(one?.shrunk)).collect();
        for mut kept in one_group(finding, samples, own) {
            // A group shrunk by an earlier sweep has already been compared with that sweep's
            // baseline.
            if finding.shrunk.is_none() && kept.finding.shrunk.is_some() {
                let finding = &mut kept.finding;
                let is_legacy = finding.fingerprint().is_some_and(|own| legacy.contains(&own));
                finding.known = is_legacy || findings.knows(finding);
            }
            divided.push(kept);
        }
    }
    divided.sort_by_key(|kept| rank(&kept.finding));
    Divided { groups: divided, wanted: tasks.len() as u64 - changed, done }
}

/// A group index and the index of a sample within the group.
type Task = (usize, usize);

/// Lists the runs to shrink in priority order: the shortest run of every group (most severe group
/// first), then the second shortest, and so on.
fn tasks(groups: &[(Finding, Vec<Sample>)]) -> Vec<Task> {
    let most = groups.iter().map(|(_, samples)| samples.len()).max().unwrap_or(0);
    let wanted = |(finding, samples): &(Finding, Vec<Sample>)| match finding.judgement {
        _ if finding.shrunk.is_some() => 0,
        Judgement::Undecided | Judgement::OutOfSteps => 0,
        Judgement::AsExpected => samples.len().min(EXPECTED_SAMPLES),
        // Shrink known failures too, because a new bug may have the same signature.
        Judgement::Violated | Judgement::Otherwise => samples.len(),
        Judgement::Passed | Judgement::NotCome => 0,
    };
    let row = |sample: usize| {
        let rows = groups.iter().enumerate().filter(move |(_, group)| sample < wanted(group));
        rows.map(move |(index, _)| (index, sample))
    };
    (0..most).flat_map(row).collect()
}

/// State shared by the shrinking threads.
struct Shared<'a, 'b> {
    shrinker: &'a Shrinker<'b>,
    known: &'a Known,
    groups: &'a [(Finding, Vec<Sample>)],
    tasks: &'a [Task],
    next: AtomicUsize,
    done: AtomicU64,
    shrunk: Mutex<BTreeMap<Task, ShrunkSample>>,
}

/// Shrinks queued runs until the queue is empty or the host requests a stop.
fn work(shared: &Shared<'_, '_>, thread: usize) {
    let outside = shared.shrinker.outside;
    let mut watchdog = outside.watchdog(thread);
    while !outside.enough() {
        let index = shared.next.fetch_add(1, Ordering::Relaxed);
        let Some(task) = shared.tasks.get(index) else { break };
        let sample = &shared.groups[task.0].1[task.1];
        let Some(subject) = (shared.shrinker.subject)(&sample.repro.plan) else { continue };
        let mut run = |plan: &Plan, reader: Option<&mut dyn Reader>| {
            outside.run(subject, plan.clone(), reader, &mut watchdog)
        };
        let effort = Effort { stop: &|| outside.enough(), ..Effort::SHORT };
        let known = shared.known.fingerprints(&sample.finding);
        // If the run no longer fails, the code has changed or is nondeterministic. The caller
        // determines which.
        if let Some(shrunk) = shrink_sample(subject, sample, &known, effort, &mut run) {
            lock(&shared.shrunk).insert(*task, shrunk);
        }
        shared.done.fetch_add(1, Ordering::Relaxed);
    }
}

/// Splits a group into one group per fingerprint of its shrunk runs. Runs whose shrinking timed out
/// have no fingerprint. Every run is counted exactly once; unshrunk runs count towards the first
/// group.
fn one_group(finding: &Finding, samples: &[Sample], shrunk: Vec<Option<Shrunk>>) -> Vec<Kept> {
    let ended = shrunk.iter().flatten().filter(|one| one.ended != Ended::Stopped);
    let of = ended.clone().count() as u64;
    let mut shapes: BTreeMap<Fingerprint, (u64, usize, &Shrunk)> = BTreeMap::new();
    for (place, one) in shrunk.iter().enumerate() {
        let Some(one) = one.as_ref().filter(|one| one.ended != Ended::Stopped) else { continue };
        let shape = shapes.entry(one.fingerprints.1).or_insert((0, place, one));
        shape.0 += 1;
        if length(one) < length(shape.2) {
            (shape.1, shape.2) = (place, one);
        }
    }
    if shapes.is_empty() {
        let first = shrunk.first().and_then(Option::as_ref);
        let Some(first) = first else {
            let repro = samples[0].repro.clone();
            return vec![Kept { finding: finding.clone(), repro, smaller: None }];
        };
        return vec![smaller(finding, &samples[0], first, (0, 0))];
    }
    let mut shapes: Vec<(u64, usize, &Shrunk)> = shapes.into_values().collect();
    shapes.sort_by_key(|(alike, place, one)| (std::cmp::Reverse(*alike), length(one), *place));
    let others: u64 = shapes.iter().skip(1).map(|(alike, ..)| alike).sum();
    let kept = |(number, (alike, place, one)): (usize, (u64, usize, &Shrunk))| {
        let mut kept = smaller(finding, &samples[place], one, (alike, of));
        if number > 0 {
            kept.finding.stem.push_str(&format!("+{}", one.fingerprints.1));
            kept.finding.runs = alike;
        } else {
            kept.finding.runs = finding.runs.saturating_sub(others);
        }
        kept
    };
    shapes.into_iter().enumerate().map(kept).collect()
}

fn length(one: &Shrunk) -> (u64, u64, u64) {
    (one.after.operations + one.after.faults, one.after.events, one.before.events)
}

/// Builds the group that represents a shrunk sample.
fn smaller(group: &Finding, sample: &Sample, shrunk: &Shrunk, (alike, of): (u64, u64)) -> Kept {
    let run = &sample.finding;
    let finding = Finding {
        seed: run.seed,
        varied: run.varied.clone(),
        panicked_at: run.panicked_at.clone(),
        events: shrunk.after.events,
        sentence: shrunk.sentence.clone(),
        shrunk: Some(Smaller {
            fingerprint: (shrunk.ended != Ended::Stopped).then_some(shrunk.fingerprints.1),
            before: shrunk.before,
            after: shrunk.after,
            alike,
            of,
            complete: shrunk.ended == Ended::Complete,
            changed: shrunk.changed.clone(),
        }),
        ..group.clone()
    };
    Kept { finding, repro: sample.repro.clone(), smaller: Some(shrunk.plan.clone()) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shrink::Size;
    use crate::sweep::findings::tests::{finding, repro};

    fn shrunk(fingerprint: u64, events: u64, ended: Ended) -> Option<Shrunk> {
        let size = Size {
            events,
            faults: 1,
            operations: 2,
            nodes: 3,
            clients: 1,
            messages: 0,
            simulated_ns: 7,
        };
        Some(Shrunk {
            plan: repro().plan,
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
    type Told<'a> = (Option<u64>, u64, (u64, u64), &'a str);

    fn check(shrunk: Vec<Option<Shrunk>>, want: &[Told<'_>]) {
        let mut findings = Findings::default();
        for (seed, _) in shrunk.iter().enumerate() {
            findings.add(finding("p/r", seed as u64, 900), repro);
        }
        let [(group, samples)] = findings.sampled().try_into().expect("one group");
        let kept = one_group(&group, &samples, shrunk);
        let told = kept.iter().map(|Kept { finding, .. }| {
            let smaller = finding.shrunk.as_ref().expect("the run was shrunk");
            let shape = smaller.fingerprint.map(|shape| shape.0);
            let end = finding.stem.strip_prefix(&group.stem).expect("the stem keeps its prefix");
            (shape, finding.events, (smaller.alike, smaller.of), end)
        });
        assert_eq!(told.collect::<Vec<_>>(), want);
    }

    #[test]
    fn runs_of_one_shape_are_one_group_with_the_smallest() {
        let all = [30, 20, 40].map(|events| shrunk(5, events, Ended::Complete));
        check(all.into(), &[(Some(5), 20, (3, 3), "")]);
    }

    #[test]
    fn runs_of_different_shapes_are_groups_of_their_own() {
        let all = [(5, 30), (6, 10), (5, 20)];
        let all = all.map(|(shape, events)| shrunk(shape, events, Ended::Complete));
        let want = [(Some(5), 20, (2, 3), ""), (Some(6), 10, (1, 3), "+0000000000000006")];
        check(all.into(), &want);
    }

    #[test]
    fn every_run_counts_for_one_shape() {
        let mut findings = Findings::default();
        for seed in 0..100 {
            findings.add(finding("p/r", seed, 900), repro);
        }
        let [(group, samples)] = findings.sampled().try_into().expect("one group");
        let shrunk = [6, 5, 5].map(|shape| shrunk(shape, 20, Ended::Complete));
        let runs = one_group(&group, &samples, shrunk.into()).into_iter();
        assert_eq!(runs.map(|kept| kept.finding.runs).collect::<Vec<_>>(), [99, 1]);
    }

    #[test]
    fn what_the_clock_ended_has_no_shape() {
        check(vec![shrunk(5, 30, Ended::Stopped), None], &[(None, 30, (0, 0), "")]);
        let all = vec![shrunk(5, 30, Ended::Stopped), shrunk(6, 40, Ended::Spent)];
        check(all, &[(Some(6), 40, (1, 1), "")]);
    }
}
