//! The cluster-wide properties of SWIM.
//!
//! A monitor inspects only the records that the last handler changed. Only boots, crashes and
//! leaves take time proportional to the cluster size.

use super::Swim;
use super::agent::Agent;
use super::config::Config;
use super::evidence::{Evidence, MemberRecord};
use super::message::{Incarnation, Status};
use super::scale;
use squall::prelude::*;
use squall::sorted::{VecMap, VecSet, sort_small};
use std::cell::RefCell;
use std::rc::Rc;

type Cluster<'a> = &'a dyn World<Swim>;

pub(super) fn properties() -> Properties<Swim> {
    let evidence = Rc::new(RefCell::new(Evidence::default()));
    let (for_order, for_convergence) = (evidence.clone(), evidence.clone());
    let mut crashes = CrashDetectionMonitor { evidence: evidence.clone(), ..Default::default() };
    let (mut convergence, mut false_positives) =
        (ConvergenceMonitor::default(), FalsePositiveCounter::default());
    Properties::none()
        .observe(move |world, moment| evidence.borrow_mut().observe(world, moment))
        .measure(move |world, moment, gauge| false_positives.observe(world, moment, gauge))
        .always(
            "incarnation-order",
            "No node goes back to an older incarnation of a member, nor, within one incarnation, \
             from suspect or dead to alive (SWIM §4.2).",
            move |world, moment| check_incarnation_order(world, moment, &for_order.borrow()),
        )
        .always(
            "crash-known",
            "All running nodes detect a crash within a bound derived from the configuration. \
             Does not apply to scenarios that partition the network.",
            move |world, moment| crashes.observe(world, moment),
        )
        .checks_deadline()
        .eventually(
            "membership-converges",
            "All members agree that the membership is exactly the set of running nodes.",
            move |world, moment| convergence.observe(world, moment),
        )
        .explain_with_witnesses(move |world| explain_disagreement(world, &for_convergence.borrow()))
}

/// Counts false positives. Stores, for each pair of nodes, the incarnation in which the first last
/// declared the second dead.
#[derive(Default)]
struct FalsePositiveCounter(Vec<Vec<Option<Incarnation>>>);

impl FalsePositiveCounter {
    fn observe(&mut self, world: Cluster<'_>, moment: Moment, gauge: &mut Gauge) {
        self.0.resize_with(world.size() as usize, Vec::new);
        let id = match moment {
            Moment::Rest(id) => id,
            Moment::Down(id) => return self.0[id.index()].clear(),
            Moment::Mark(..) => return,
        };
        let Some(agent) = world.node(id) else { return };
        let row = &mut self.0[id.index()];
        for node in agent.changed_members() {
            let Some(incarnation) = agent.declared_dead_incarnation(*node) else { continue };
            row.resize(row.len().max(node.index() + 1), None);
            let before = row[node.index()].replace(incarnation);
            if before != Some(incarnation) && world.is_up(*node) {
                gauge.count("false-positives", 1);
            }
        }
    }
}

/// Returns an upper bound on the time until every node has detected a crash.
///
/// Some survivor probes the crashed node within 2n − 1 periods, since each has probed all others by
/// then (SWIM §4.3). With probability at least 1 − 10^-9 this also happens within 21 periods: in
/// each period, each of the n − 1 survivors picks the node with probability 1 / (n − 1), so the
/// probability that none does is below 1 / e (§3.1). A period with a failed probe is lengthened by
/// the prober's health multiplier, once for each node that is down. The bound then adds the maximum
/// suspicion timeout and the time to gossip the death.
fn detection_bound(config: &Config, size: u32, down: u32) -> Span {
    let periods = u64::from((2 * size).saturating_sub(1).min(21));
    let extra_periods = u64::from(config.awareness_max_multiplier.get()) * u64::from(down);
    let probe_time = config.probe_interval * (periods + extra_periods);
    let gossip_time = config.gossip_interval * u64::from(scale::retransmit_limit(config, size));
    probe_time + scale::max_suspicion_timeout(config, size) + gossip_time
}

/// Checks `incarnation-order` by comparing the records that a node changed with their previous
/// states.
fn check_incarnation_order(
    world: Cluster<'_>,
    moment: Moment,
    evidence: &Evidence,
) -> Result<(), PropertyFailure> {
    let Some((id, agent)) = moment.node_at_rest(world) else { return Ok(()) };
    for node in agent.changed_members() {
        if let Some(record @ MemberRecord { state: Some(before), since }) =
            evidence.member(id, *node)
            && let Some(now) = agent.member_state(*node)
            && now < before
        {
            let reason = if now.0 < before.0 { "older-incarnation" } else { "milder-claim" };
            let replacement = MemberRecord { state: Some(now), since: world.event() };
            let message = format!(
                "{} {}, but then went back and {}.",
                world.name(id),
                record.describe(&world.name(*node)),
                replacement.describe("it")
            );
            return Err(
                PropertyFailure::new(reason, message).with_witnesses([since, world.event()])
            );
        }
    }
    Ok(())
}

/// Checks `crash-known` by tracking each node's uptime and the deadline for detecting each crash.
#[derive(Default)]
struct CrashDetectionMonitor {
    nodes: Vec<NodeUptime>,
    down: u32,
    /// Maps each detection deadline and crashed node to the time of the crash.
    deadlines: VecMap<(Time, NodeId), Time>,
    evidence: Rc<RefCell<Evidence>>,
}

/// The observed up or down state of one node.
#[derive(Clone, Copy, Default)]
struct NodeUptime {
    up: bool,
    /// Time since which the node has been down, or has been running without a pause.
    since: Time,
    /// Time at which the node last became idle.
    last_idle: Time,
    /// The event of the node's last crash.
    crash: EventId,
}

impl CrashDetectionMonitor {
    fn observe(&mut self, world: Cluster<'_>, moment: Moment) -> Result<(), PropertyFailure> {
        self.nodes.resize(world.size() as usize, NodeUptime::default());
        let now = world.time();
        match moment {
            Moment::Rest(id) => self.on_node_idle(world.config(), id, now),
            Moment::Down(id) => self.on_node_crash(world, id, now),
            Moment::Mark(..) => {}
        }
        while let Some((&(due, node), &at)) = self.deadlines.first_key_value()
            && due <= now
        {
            self.deadlines.pop_first();
            self.check_crash_detected(world, node, at)?;
        }
        Ok(())
    }

    fn on_node_idle(&mut self, config: &Config, id: NodeId, now: Time) {
        let uptime = &mut self.nodes[id.index()];
        // A running node gossips regularly. A longer gap means that the node was paused and may
        // have missed updates.
        let paused = now.since(uptime.last_idle) > config.gossip_interval * 2;
        if !uptime.up {
            self.down = self.down.saturating_sub(1);
        }
        if !uptime.up || paused {
            uptime.since = now;
        }
        (uptime.up, uptime.last_idle) = (true, now);
    }

    fn on_node_crash(&mut self, world: Cluster<'_>, id: NodeId, now: Time) {
        let uptime = &mut self.nodes[id.index()];
        if uptime.up {
            *uptime = NodeUptime { up: false, since: now, last_idle: now, crash: world.event() };
            self.down += 1;
            let due = now + detection_bound(world.config(), world.size(), self.down);
            self.deadlines.insert((due, id), now);
        }
    }

    /// Checks that every node that has been running long enough has detected the crash of `node`.
    /// Schedules another check for the remaining nodes.
    fn check_crash_detected(
        &mut self,
        world: Cluster<'_>,
        node: NodeId,
        at: Time,
    ) -> Result<(), PropertyFailure> {
        let crash = self.nodes[node.index()];
        if crash.up || crash.since != at {
            return Ok(());
        }
        let now = world.time();
        let bound = detection_bound(world.config(), world.size(), self.down);
        let mut recheck_at = None;
        for (index, uptime) in self.nodes.iter().enumerate().filter(|(_, uptime)| uptime.up) {
            let id = NodeId::node(index as u32);
            let due = uptime.since.max(at) + bound;
            match world.node(id) {
                _ if due > now => recheck_at = recheck_at.max(Some(due)),
                None => recheck_at = recheck_at.max(Some(now + world.config().gossip_interval)),
                Some(agent) if agent.is_member() && lists_member(agent, node) => {
                    return Err(self.undetected_crash(world, id, node));
                }
                Some(_) => {}
            }
        }
        if let Some(later) = recheck_at {
            self.deadlines.insert((later, node), at);
        }
        Ok(())
    }

    /// Builds the violation for an `observer` that still lists the crashed `node`.
    fn undetected_crash(
        &self,
        world: Cluster<'_>,
        observer: NodeId,
        node: NodeId,
    ) -> PropertyFailure {
        let NodeUptime { since, crash, .. } = self.nodes[node.index()];
        let (name, crashed) = (world.name(observer), world.name(node));
        let elapsed = world.time().since(since);
        let mut message =
            format!("{crashed} crashed at {crash}, {elapsed} ago, but {name} still lists it.");
        let mut witnesses = VecSet::from([crash]);
        if let Some(record) = self.evidence.borrow().member(observer, node) {
            message += &format!(" {name} last {}.", record.describe("it"));
            witnesses.insert(record.since);
        }
        PropertyFailure::new("unknown", message).with_witnesses(witnesses)
    }
}

/// Returns true if `agent` lists `node` as alive or suspect.
fn lists_member(agent: &Agent, node: NodeId) -> bool {
    let status = agent.member_state(node).map(|(_, status)| status);
    matches!(status, Some(Status::Alive | Status::Suspect))
}

/// Describes the first incorrect entry found in any node's member list.
fn explain_disagreement(world: Cluster<'_>, evidence: &Evidence) -> (String, Vec<EventId>) {
    let present = |id| world.node(id).is_some_and(Agent::is_member);
    let members = || at_rest(world).filter(|(_, agent)| agent.is_member());
    let nodes = || (0..world.size()).map(NodeId::node);
    let find_mismatch = |(id, agent): (NodeId, &Agent)| {
        nodes()
            .find(|node| *node != id && lists_member(agent, *node) != present(*node))
            .map(|node| (id, node))
    };
    let Some((id, node)) = members().find_map(find_mismatch) else {
        return ("there are no members".into(), Vec::new());
    };
    let (name, other) = (world.name(id), world.name(node));
    let (mut clauses, mut witnesses) = (Vec::new(), Vec::new());
    let mut cite = |event: Option<EventId>, describe: &dyn Fn(EventId) -> String| {
        clauses.extend(event.map(describe));
        witnesses.extend(event);
    };
    let record = evidence.member(id, node);
    match record {
        Some(record) => cite(Some(record.since), &|_| format!("{name} {}", record.describe("it"))),
        None => cite(evidence.node(id).and_then(|observer| observer.booted), &|event| {
            format!("{name} has not heard of it since it booted at {event}")
        }),
    }
    let life = evidence.node(node);
    let (crashed, left) = life.map_or((None, None), |life| (life.crashed, life.left));
    if present(node) {
        let restarted = crashed.and(life.and_then(|life| life.booted));
        cite(restarted, &|event| format!("{other} restarted at {event}"));
        let own = world.node(node).and_then(|agent| agent.member_state(node));
        let incarnation = own.map_or(0, |(incarnation, _)| incarnation.0);
        cite(life.and_then(|life| life.refuted), &|event| {
            format!("{other} last refuted a claim at {event}, and is in incarnation {incarnation}")
        });
        // The record that dropped the member did the damage.
        witnesses.reverse();
    } else {
        cite(crashed.filter(|_| !world.is_up(node)), &|event| {
            format!("{other} crashed at {event}")
        });
        cite(left, &|event| format!("{other} left at {event}"));
        sort_small(&mut witnesses);
    }
    let problem = if present(node) {
        format!("{name} does not list {other}, which is a member")
    } else {
        format!("{name} lists {other}, which is not a member")
    };
    (format!("{problem}. {}", clauses.join("; ")), witnesses)
}

/// Checks `membership-converges` by tracking which nodes consider themselves members and which
/// nodes each member lists.
#[derive(Default)]
struct ConvergenceMonitor {
    is_member: Vec<bool>,
    listed: Vec<Vec<bool>>,
    /// Number of incorrect or missing entries across all members' lists.
    mismatches: u64,
}

impl ConvergenceMonitor {
    fn observe(&mut self, world: Cluster<'_>, moment: Moment) -> bool {
        let size = world.size() as usize;
        self.is_member.resize(size, false);
        self.listed.resize_with(size, || vec![false; size]);
        match moment {
            Moment::Rest(id) => {
                let Some(agent) = world.node(id) else { return false };
                self.set_membership(id.index(), agent.is_member());
                for node in agent.changed_members() {
                    self.set_listed(id.index(), node.index(), lists_member(agent, *node));
                }
            }
            Moment::Down(id) => {
                self.set_membership(id.index(), false);
                self.listed[id.index()].fill(false);
            }
            Moment::Mark(..) => return false,
        }
        self.mismatches == 0 && self.is_member.contains(&true)
    }

    /// Records whether `member` lists `node`, and updates the mismatch count.
    fn set_listed(&mut self, member: usize, node: usize, listed: bool) {
        let before = std::mem::replace(&mut self.listed[member][node], listed);
        if self.is_member[member] && before != listed {
            self.mismatches += u64::from(listed != self.is_member[node]);
            self.mismatches -= u64::from(before != self.is_member[node]);
        }
    }

    /// Records whether `node` considers itself a member, and updates the mismatch count.
    fn set_membership(&mut self, node: usize, present: bool) {
        if self.is_member[node] == present {
            return;
        }
        if !present {
            self.mismatches -= self.count_mismatches(node);
        }
        for member in (0..self.is_member.len()).filter(|member| *member != node) {
            if self.is_member[member] {
                let listed = self.listed[member][node];
                self.mismatches += u64::from(listed != present);
                self.mismatches -= u64::from(listed == present);
            }
        }
        self.is_member[node] = present;
        if present {
            self.mismatches += self.count_mismatches(node);
        }
    }

    fn count_mismatches(&self, member: usize) -> u64 {
        let pairs = self.listed[member].iter().zip(&self.is_member);
        pairs.filter(|(listed, present)| listed != present).count() as u64
    }
}
