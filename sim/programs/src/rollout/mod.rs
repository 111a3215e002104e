//! Directs the `restart` faults that have `rollout`, and judges the requests during them.

mod blame;
mod controls;
mod rates;
mod steps;
mod traffic;
mod verdict;

pub(crate) use controls::Control;
pub(crate) use traffic::Traffic;

use crate::config::{Config, initial_nodes_of, kind_of};
use crate::host::{Run, Status};
use squall::engine::machine::{RolloutPoll, RolloutStep};
use squall::engine::plan::Plan;
use squall::engine::scenario::Roster;
use squall::engine::scenario::fault::Fault;
use squall::prelude::*;
use squall::sorted::{VecMap, VecSet};
use std::collections::VecDeque;
use std::ops::Range;
use steps::{Phase, Step};

const POLL_INTERVAL: Span = Span::millis(20);

pub(crate) fn has_rollout(faults: &[Fault]) -> bool {
    faults.iter().any(squall_config::programs::rollout::is_rollout)
}

/// The progress and the history of a run's rollouts.
#[derive(Default)]
pub(crate) struct Rollouts {
    config: Config,
    is_planned: bool,
    /// The remaining steps of each fault that has begun.
    steps: VecMap<u32, VecDeque<Step>>,
    /// The surge nodes that boot without their program.
    standby: VecSet<NodeId>,
    phases: Vec<(Time, Phase)>,
    /// When each node got a version, and whether that was the new one.
    versions: Vec<(NodeId, Time, bool)>,
    /// From each stop signal until the node was ready again.
    absences: Vec<(NodeId, Range<Time>)>,
}

impl Rollouts {
    pub(crate) fn new(plan: &Plan, config: &Config, roster: &Roster) -> Rollouts {
        let is_surge = |node: &NodeId| {
            config.programs.get(kind_of(*node, roster)).is_some_and(|it| it.surge_of.is_some())
        };
        let standby: VecSet<NodeId> = roster.nodes().filter(is_surge).collect();
        let absences = standby.iter().map(|node| (*node, Time::ZERO..Time::MAX)).collect();
        Rollouts {
            config: config.clone(),
            is_planned: has_rollout(&plan.faults),
            standby,
            absences,
            ..Rollouts::default()
        }
    }

    pub(crate) fn is_standby(&self, node: NodeId) -> bool {
        self.standby.contains(&node)
    }

    /// Returns true if a rollout has started `node`, and its service has ever listened on a port.
    pub(crate) fn replaces_server(&self, run: &Run, node: NodeId) -> bool {
        self.versions.iter().any(|it| it.0 == node)
            && initial_nodes_of(self.service_of(node, &run.roster), &run.roster)
                .any(|it| run.health().network.is_reachable(it))
    }

    /// Removes a container, or a replica that is being replaced, from the name server.
    pub(crate) fn on_down(&self, run: &Run, node: NodeId) {
        let is_container =
            self.config.programs.get(kind_of(node, &run.roster)).is_some_and(|it| it.has_image());
        if run.rules.stops_like_docker
            && (is_container || self.is_absent(node, run.cluster().time()))
        {
            run.addresses.borrow_mut().set_listed(node, false);
        }
    }

    pub(crate) fn view(&self, node: NodeId, view: &mut View) {
        if self.is_planned {
            let version =
                if self.is_standby(node) { "none" } else { self.version(node, Time::MAX) };
            view.field("version", version);
        }
    }

    fn version(&self, node: NodeId, time: Time) -> &'static str {
        let latest = self.versions.iter().rfind(|it| it.0 == node && it.1 <= time);
        if latest.is_some_and(|it| it.2) { "new" } else { "old" }
    }

    fn is_absent(&self, node: NodeId, time: Time) -> bool {
        self.absences.iter().any(|it| it.0 == node && it.1.contains(&time))
    }

    /// Returns the kind of a node, or the kind to which it adds a replica.
    fn service_of<'a>(&'a self, node: NodeId, roster: &'a Roster) -> &'a str {
        let kind = kind_of(node, roster);
        self.config.programs.get(kind).and_then(|it| it.surge_of.as_deref()).unwrap_or(kind)
    }

    pub(crate) fn poll(&mut self, run: &Run, poll: &RolloutPoll) -> Vec<RolloutStep> {
        let mut actions = Vec::new();
        let mut steps =
            self.steps.remove(&poll.fault).unwrap_or_else(|| steps::list(run, &self.config, poll));
        while !poll.is_over
            && !matches!(actions.last(), Some(RolloutStep::Wait(_)))
            && let Some(step) = steps.front()
        {
            if self.perform(step, run, poll.now, &mut actions) {
                steps.pop_front();
            } else {
                actions.push(RolloutStep::Wait(POLL_INTERVAL));
            }
        }
        self.steps.insert(poll.fault, steps);
        actions
    }

    /// Returns false if the step must be tried again.
    fn perform(
        &mut self,
        step: &Step,
        run: &Run,
        now: Time,
        actions: &mut Vec<RolloutStep>,
    ) -> bool {
        match *step {
            Step::Enter(phase) => {
                self.phases.push((now, phase));
                actions.push(RolloutStep::Announce(phase.describe().to_string()));
            }
            Step::Wait(span) => actions.push(RolloutStep::Wait(span)),
            Step::SendRequests => {
                actions.extend(run.external().hasten(run).into_iter().map(RolloutStep::Wake))
            }
            Step::Stop(node) => {
                self.absences.push((node, now..Time::MAX));
                actions.push(RolloutStep::Stop(node));
            }
            Step::SendRequestsLate(node, _) if run.cluster().status(node) == Status::Down => {}
            Step::SendRequestsLate(node, after) => {
                let due = self
                    .absences
                    .iter()
                    .rfind(|it| it.0 == node)
                    .map_or(now, |it| it.1.start + after);
                if now < due {
                    actions.push(RolloutStep::Wait(due.since(now).min(POLL_INTERVAL)));
                }
                return due <= now && self.perform(&Step::SendRequests, run, now, actions);
            }
            Step::AwaitDown(node) => return run.cluster().status(node) == Status::Down,
            Step::Start { node, is_new } => {
                self.standby.remove(&node);
                self.versions.push((node, now, is_new));
                run.containers.borrow_mut().remove(node);
                run.cluster().clear_shortcut(node);
                let (name, version) = (run.roster.name(node), self.version(node, now));
                actions.push(RolloutStep::Announce(format!("{name} gets the {version} version")));
                actions.push(RolloutStep::Start { node, is_new });
            }
            Step::Retire(node) => {
                self.standby.insert(node);
                actions.push(RolloutStep::Start { node, is_new: self.version(node, now) == "new" });
            }
            Step::AwaitReady(node) if run.cluster().status(node) != Status::Ready => return false,
            Step::AwaitReady(node) => {
                let own = self.absences.iter_mut().filter(|it| it.0 == node);
                own.for_each(|(_, period)| period.end = period.end.min(now));
            }
            Step::AwaitExit(node) => return run.health().exits.completed.contains(&node),
            Step::ForgetExit(node) => _ = run.health().exits.completed.remove(&node),
        }
        true
    }
}
