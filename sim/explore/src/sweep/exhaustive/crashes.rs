//! Lists the deviations of a search that only injects crashes. Such a search is used for real
//! programs, and whenever `crash_nodes` is set.

use super::ExhaustiveOptions;
use super::choices::{Choice, Course, PROMPT_DOWNTIME, Position};
use super::deviation::{Deviation, postpone_phases};
use crate::sweep::CrashPointResult;
use crate::{CrashCounts, RunVerdict};
use squall_engine::crash_points::{CrashPoint, CrashSite, CrashSurvey};
use squall_engine::ids::{NodeId, Time};
use squall_engine::plan::Plan;
use squall_engine::scenario::Roster;
use squall_engine::scenario::fault::{Crash, Unsynced};
use squall_engine::sim::ChoicePoint;
use squall_engine::units::{Span, SpanRange};
use std::collections::BTreeSet;

/// The name of a plan's first crash. For a Rust node, it also selects the crash's random stream.
pub(in crate::sweep) const FAULT_NAME: &str = "crash-point";
/// How long a Rust node stays down.
const DOWNTIME: Span = Span::secs(1);
const IN_CALM: &str = "the storm is over";
const DUPLICATE: &str = "same disk and acknowledged operations as at an earlier point";

/// The settings of a base run that determine the possible crashes.
pub(super) struct CrashChoices {
    roster: Roster,
    nodes: Vec<NodeId>,
    /// The duration of the base run's storm.
    storm: Span,
    /// The maximum number of power-loss outcomes per crash point. `None` for Rust nodes.
    limit: Option<u32>,
    keeps_duplicates: bool,
    has_clients: bool,
}

/// The crashes that can be added to a run.
#[derive(Default)]
pub(super) struct CrashList {
    pub(super) choices: Vec<Choice>,
    pub(super) counts: CrashCounts,
    /// The crash points at which no crash is tried.
    pub(super) skipped: Vec<CrashPointResult>,
}

/// A node's first attempt at a step. A plan cannot refer to later attempts at the same step.
pub(in crate::sweep) struct FirstAttempt {
    /// The index of the choice point.
    index: usize,
    pub(in crate::sweep) node: NodeId,
    pub(in crate::sweep) step: u64,
    at: Time,
}

pub(in crate::sweep) fn first_attempts(points: &[ChoicePoint]) -> Vec<FirstAttempt> {
    let (mut attempts, mut seen) = (Vec::new(), BTreeSet::new());
    for (index, point) in points.iter().enumerate() {
        if let ChoicePoint::Step { node, number, at } = *point
            && seen.insert((node, number))
        {
            attempts.push(FirstAttempt { index, node, step: number, at });
        }
    }
    attempts
}

impl CrashChoices {
    /// Returns an error if `options` name a node that does not exist.
    pub(super) fn new(
        base: &Plan,
        kinds: &[&str],
        options: &ExhaustiveOptions,
        has_programs: bool,
    ) -> Result<CrashChoices, String> {
        let roster = Roster::new(&base.cluster, kinds);
        let find = |name: &String| roster.find(name).ok_or(format!("has no node named `{name}`"));
        let nodes = match &options.crash_nodes {
            Some(names) => names.iter().map(find).collect::<Result<_, _>>()?,
            None => roster.nodes().filter(|node| !roster.is_client_program(*node)).collect(),
        };
        Ok(CrashChoices {
            roster,
            nodes,
            storm: base.scenario.duration.saturating_sub(base.scenario.calm),
            limit: has_programs.then_some(options.crash_states),
            keeps_duplicates: options.keeps_duplicates,
            has_clients: base.cluster.clients > 0,
        })
    }

    /// Returns which crash points a run of real programs must record. The base run records all of
    /// them. A run with the crash `last` records only the crashed node's later points.
    pub(super) fn survey(&self, last: Option<&Choice>) -> Option<CrashSurvey> {
        let mut survey = CrashSurvey::default();
        (survey.limit, survey.nodes) = (self.limit?, self.nodes.clone());
        if let Some(choice) = last {
            let (name, _) = choice.deviation.crash_point()?;
            survey.nodes = self.roster.find(name).into_iter().collect();
            survey.from = choice.next.at + Span::nanos(1);
        }
        Some(survey)
    }

    /// For real programs, extends the storm after a crash at `at`, so that the node can crash again
    /// while it recovers. At least half of the base run's storm duration remains after `at`.
    pub(super) fn leave_time_for_recovery(&self, plan: &mut Plan, at: Time) {
        let (at, scenario) = (at.since(Time::ZERO), &mut plan.scenario);
        let storm = scenario.duration.saturating_sub(scenario.calm);
        let extra = (at + self.storm / 2).saturating_sub(storm);
        if self.limit.is_some() {
            scenario.duration += extra;
            postpone_phases(plan, at, extra);
        }
    }

    /// Lists the possible crashes in a run, starting at `first`. If a real program has already
    /// crashed, lists only the crashes during its recovery.
    pub(super) fn list(
        &self,
        (plan, course): (&Plan, &Course),
        first: Position,
        has_crashed: bool,
    ) -> CrashList {
        let mut list = CrashList::default();
        // After the planned end, only the final checks are active.
        let end = Time::ZERO + plan.scenario.duration;
        let calm_start = Time::ZERO + plan.scenario.duration.saturating_sub(plan.scenario.calm);
        for FirstAttempt { index, node, step, at } in first_attempts(&course.points) {
            if !self.nodes.contains(&node) {
                continue;
            }
            if at >= calm_start {
                list.counts.in_calm += u64::from(at < end);
                list.skipped.push(self.skipped(node, step, at, IN_CALM));
            } else if self.limit.is_none() && index >= first.point {
                let crash = Crash { down: Some(SpanRange::exactly(DOWNTIME)), ..Crash::default() };
                let deviation = Deviation::Crash { node: self.roster.name(node), step, crash };
                list.counts.points += 1;
                list.choices.push(Choice::new(deviation, index, at));
            }
        }
        let (mut seen, mut acknowledged_at_restart) = (BTreeSet::new(), None);
        for (index, point) in nameable_points(course) {
            self.add_states(index, point, &mut seen, &mut list);
            let before = *acknowledged_at_restart.get_or_insert(point.acknowledged);
            if has_crashed && self.has_recovered(point, before) {
                list.counts.in_calm = 0;
                break;
            }
        }
        list
    }

    /// Returns true if a restarted program is ready and a client has been served since the restart.
    /// Without a readiness condition or clients, the recovery lasts until the calm.
    fn has_recovered(&self, point: &CrashPoint, acknowledged_at_restart: u64) -> bool {
        if self.has_clients {
            point.states.is_ready != Some(false) && point.acknowledged > acknowledged_at_restart
        } else {
            point.states.is_ready == Some(true)
        }
    }

    /// Adds the crash states of `point` to `list`, except for duplicates of those in `seen`.
    fn add_states(
        &self,
        index: usize,
        point: &CrashPoint,
        seen: &mut BTreeSet<[u64; 6]>,
        list: &mut CrashList,
    ) {
        let CrashPoint { node, step, at, site, sent, acknowledged, ref states, .. } = *point;
        let (counts, listed) = (&mut list.counts, list.choices.len());
        counts.points += 1;
        counts.sampled += u64::from(states.is_sampled);
        counts.has_mapped_stores |= states.has_mapped_stores;
        *match site {
            CrashSite::Change => &mut counts.changes,
            CrashSite::Sync => &mut counts.syncs,
            CrashSite::Send => &mut counts.sends,
            _ => &mut counts.ends,
        } += 1;
        let losses = states.power_losses.iter().map(|(digest, choices)| (*digest, Some(choices)));
        for (digest, outcome) in [(states.kill, None)].into_iter().chain(losses) {
            let (is_kill, ended) = (outcome.is_none(), states.ended_commands);
            let key = [node.index() as u64, digest, is_kill.into(), sent, acknowledged, ended];
            if !seen.insert(key) && !self.keeps_duplicates {
                counts.duplicates += 1;
                continue;
            }
            *(if is_kill { &mut counts.kills } else { &mut counts.power_losses }) += 1;
            let unsynced = if is_kill { Unsynced::Keep } else { Unsynced::Random };
            let down = Some(SpanRange::exactly(PROMPT_DOWNTIME));
            let deviation = Deviation::ProgramCrash {
                node: self.roster.name(node),
                step,
                at: (site == CrashSite::End).then_some(at),
                crash: Crash { down, for_good: false, unsynced },
                outcome: outcome.cloned(),
            };
            list.choices.push(Choice::new(deviation, index, at));
        }
        if list.choices.len() == listed {
            list.skipped.push(self.skipped(node, step, at, DUPLICATE));
        }
    }

    fn skipped(&self, node: NodeId, step: u64, at: Time, reason: &str) -> CrashPointResult {
        CrashPointResult {
            node: self.roster.name(node),
            step,
            at_ns: at.as_nanos(),
            skipped: Some(reason.to_string()),
            judgement: RunVerdict::Passed,
            signature: None,
        }
    }
}

/// Returns the crash points that a plan can refer to, each with its index in `course.points`.
fn nameable_points(course: &Course) -> impl Iterator<Item = (usize, &CrashPoint)> {
    let steps: Vec<usize> = first_attempts(&course.points).iter().map(|it| it.index).collect();
    course.points.iter().enumerate().filter_map(move |(index, point)| {
        let ChoicePoint::Crash(point) = point else { return None };
        // Except at the end, a crash point directly follows the choice point of its step.
        let can_name = point.site == CrashSite::End || steps.binary_search(&(index - 1)).is_ok();
        can_name.then_some((index, &**point))
    })
}

/// Sorts results by node (in the order of `nodes`), then by step. Keeps each step's worst result.
pub(super) fn merge_by_step(results: &mut Vec<CrashPointResult>, nodes: &[String]) {
    let rank = |result: &CrashPointResult| match result.judgement {
        _ if result.skipped.is_some() => 4,
        RunVerdict::Violated | RunVerdict::Otherwise => 0,
        RunVerdict::AsExpected => 1,
        RunVerdict::Undecided | RunVerdict::OutOfSteps => 2,
        RunVerdict::Passed | RunVerdict::NotCome => 3,
    };
    results.sort_by_key(|it| (nodes.iter().position(|node| *node == it.node), it.step, rank(it)));
    results.dedup_by(|later, first| (&later.node, later.step) == (&first.node, first.step));
}
