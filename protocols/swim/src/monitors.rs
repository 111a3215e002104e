//! The cluster-wide properties of SWIM.
//!
//! A monitor inspects only the records that the last handler changed. Only boots, crashes and
//! leaves take time proportional to the cluster size.

use super::Swim;
use super::agent::Agent;
use super::config::Config;
use super::message::{Incarnation, Status};
use super::scale;
use squall::prelude::*;
use std::collections::BTreeMap;

type Cluster<'a> = &'a dyn World<Swim>;

pub(super) fn properties() -> Properties<Swim> {
    let (mut beliefs, mut crashes) = (Beliefs::default(), Crashes::default());
    let (mut view, mut verdicts) = (Common::default(), Verdicts::default());
    Properties::none()
        .measured(move |world, moment, gauge| verdicts.watch(world, moment, gauge))
        .always(
            "incarnation-order",
            "No node goes back to an older incarnation of a member, nor, within one incarnation, \
             from suspect or dead to alive (SWIM §4.2).",
            move |world, moment| beliefs.watch(world, moment),
        )
        .always(
            "crash-known",
            "All running nodes detect a crash within a bound derived from the configuration. Does not apply to scenarios that partition the network.",
            move |world, moment| crashes.watch(world, moment),
        )
        .eventually(
            "membership-converges",
            "All members agree that the membership is exactly the set of running nodes.",
            move |world, moment| view.watch(world, moment),
        )
        .hindered_by(mistaken)
}

/// Counts false positives. Stores, for each pair of nodes, the incarnation in which the first last
/// declared the second dead.
#[derive(Default)]
struct Verdicts(Vec<Vec<Option<Incarnation>>>);

impl Verdicts {
    fn watch(&mut self, world: Cluster<'_>, moment: Moment, gauge: &mut Gauge) {
        self.0.resize_with(world.size() as usize, Vec::new);
        let id = match moment {
            Moment::Rest(id) => id,
            Moment::Down(id) => return self.0[id.index()].clear(),
            Moment::Mark(..) => return,
        };
        let Some(agent) = world.node(id) else { return };
        let row = &mut self.0[id.index()];
        for node in agent.touched() {
            let Some(incarnation) = agent.condemned(*node) else { continue };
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
fn bound(config: &Config, size: u32, down: u32) -> Span {
    let periods = u64::from((2 * size).saturating_sub(1).min(21));
    let held_up = u64::from(config.awareness_max_multiplier.get()) * u64::from(down);
    let probed = config.probe_interval * (periods + held_up);
    let told = config.gossip_interval * u64::from(scale::transmits(config, size));
    probed + scale::suspicion_most(config, size) + told
}

/// Checks `incarnation-order`. Stores each node's latest state for every member, and the event that
/// set the state.
#[derive(Default)]
struct Beliefs(Vec<Vec<Option<(Belief, EventId)>>>);

type Belief = (Incarnation, Status);

impl Beliefs {
    fn watch(&mut self, world: Cluster<'_>, moment: Moment) -> Result<(), Breach> {
        self.0.resize_with(world.size() as usize, Vec::new);
        if let Moment::Down(id) = moment {
            self.0[id.index()].clear();
        }
        let Some((id, agent)) = moment.rested(world) else { return Ok(()) };
        let row = &mut self.0[id.index()];
        for node in agent.touched() {
            let now = agent.belief(*node).map(|belief| (belief, world.event()));
            row.resize(row.len().max(node.index() + 1), None);
            let before = std::mem::replace(&mut row[node.index()], now);
            if let (Some((before, event)), Some((now, _))) = (before, now)
                && now < before
            {
                return Err(went_back(world, (id, *node), before, now).witnessed([event]));
            }
        }
        Ok(())
    }
}

fn went_back(
    world: Cluster<'_>,
    (id, node): (NodeId, NodeId),
    before: Belief,
    now: Belief,
) -> Breach {
    let words = |(incarnation, status): Belief| {
        let word = match status {
            Status::Alive => "alive",
            Status::Suspect => "suspect",
            Status::Dead => "dead",
            Status::Left => "left",
        };
        format!("{word} in incarnation {}", incarnation.0)
    };
    let (name, node) = (world.name(id), world.name(node));
    let reason = if now.0 < before.0 { "older-incarnation" } else { "milder-claim" };
    let sentence = format!("{name} had {node} as {}, but now as {}.", words(before), words(now));
    Breach::new(reason, sentence)
}

/// Checks `crash-known` by tracking each node's uptime and the deadline for detecting each crash.
#[derive(Default)]
struct Crashes {
    lives: Vec<Life>,
    down: u32,
    /// Maps each detection deadline and crashed node to the time of the crash.
    due: BTreeMap<(Time, NodeId), Time>,
}

/// The observed up or down state of one node.
#[derive(Clone, Copy, Default)]
struct Life {
    up: bool,
    /// Time since which the node has been down, or has been running without a pause.
    since: Time,
    /// Time at which the node last became idle.
    rested: Time,
    /// The event of the node's last crash.
    crash: EventId,
}

impl Crashes {
    fn watch(&mut self, world: Cluster<'_>, moment: Moment) -> Result<(), Breach> {
        self.lives.resize(world.size() as usize, Life::default());
        let now = world.time();
        match moment {
            Moment::Rest(id) => self.rested(world.config(), id, now),
            Moment::Down(id) => self.crashed(world, id, now),
            Moment::Mark(..) => {}
        }
        while let Some(first) = self.due.first_entry().filter(|first| first.key().0 <= now) {
            let ((_, node), at) = first.remove_entry();
            self.judge(world, node, at)?;
        }
        Ok(())
    }

    fn rested(&mut self, config: &Config, id: NodeId, now: Time) {
        let life = &mut self.lives[id.index()];
        // A running node gossips regularly. A longer gap means that the node was paused and may
        // have missed updates.
        let paused = now.since(life.rested) > config.gossip_interval * 2;
        if !life.up {
            self.down = self.down.saturating_sub(1);
        }
        if !life.up || paused {
            life.since = now;
        }
        (life.up, life.rested) = (true, now);
    }

    fn crashed(&mut self, world: Cluster<'_>, id: NodeId, now: Time) {
        let life = &mut self.lives[id.index()];
        if life.up {
            *life = Life { up: false, since: now, rested: now, crash: world.event() };
            self.down += 1;
            let due = now + bound(world.config(), world.size(), self.down);
            self.due.insert((due, id), now);
        }
    }

    /// Checks that every node that has been running long enough has detected the crash of `node`.
    /// Schedules another check for the remaining nodes.
    fn judge(&mut self, world: Cluster<'_>, node: NodeId, at: Time) -> Result<(), Breach> {
        let crash = self.lives[node.index()];
        if crash.up || crash.since != at {
            return Ok(());
        }
        let now = world.time();
        let bound = bound(world.config(), world.size(), self.down);
        let mut later = None;
        for (index, life) in self.lives.iter().enumerate().filter(|(_, life)| life.up) {
            let id = NodeId::node(index as u32);
            let due = life.since.max(at) + bound;
            match world.node(id) {
                _ if due > now => later = later.max(Some(due)),
                None => later = later.max(Some(now + world.config().gossip_interval)),
                Some(agent) if agent.is_present() && holds(agent, node) => {
                    let (name, crashed) = (world.name(id), world.name(node));
                    let late = now.since(at);
                    let sentence =
                        format!("{crashed} crashed {late} ago, and {name} still lists it.");
                    return Err(Breach::new("unknown", sentence).witnessed([crash.crash]));
                }
                Some(_) => {}
            }
        }
        if let Some(later) = later {
            self.due.insert((later, node), at);
        }
        Ok(())
    }
}

/// Returns true if `agent` lists `node` as alive or suspect.
fn holds(agent: &Agent, node: NodeId) -> bool {
    let status = agent.belief(node).map(|(_, status)| status);
    matches!(status, Some(Status::Alive | Status::Suspect))
}

/// Describes the first incorrect entry found in any node's member list.
fn mistaken(world: Cluster<'_>) -> String {
    let present = |id| world.node(id).is_some_and(Agent::is_present);
    let members = || at_rest(world).filter(|(_, agent)| agent.is_present());
    let nodes = || (0..world.size()).map(NodeId::node);
    let wrong = |(id, agent): (NodeId, &Agent)| {
        nodes()
            .find(|node| *node != id && holds(agent, *node) != present(*node))
            .map(|node| (id, node))
    };
    let Some((id, node)) = members().find_map(wrong) else { return "there are no members".into() };
    let (name, other) = (world.name(id), world.name(node));
    if present(node) {
        format!("{name} does not list {other}, which is a member")
    } else {
        format!("{name} lists {other}, which is not a member")
    }
}

/// Checks `membership-converges` by tracking which nodes consider themselves members and which
/// nodes each member lists.
#[derive(Default)]
struct Common {
    present: Vec<bool>,
    held: Vec<Vec<bool>>,
    /// Number of incorrect or missing entries across all members' lists.
    wrong: u64,
}

impl Common {
    fn watch(&mut self, world: Cluster<'_>, moment: Moment) -> bool {
        let size = world.size() as usize;
        self.present.resize(size, false);
        self.held.resize_with(size, || vec![false; size]);
        match moment {
            Moment::Rest(id) => {
                let Some(agent) = world.node(id) else { return false };
                self.appear(id.index(), agent.is_present());
                for node in agent.touched() {
                    self.hold(id.index(), node.index(), holds(agent, *node));
                }
            }
            Moment::Down(id) => {
                self.appear(id.index(), false);
                self.held[id.index()].fill(false);
            }
            Moment::Mark(..) => return false,
        }
        self.wrong == 0 && self.present.contains(&true)
    }

    /// Records whether `member` lists `node`, and updates the mismatch count.
    fn hold(&mut self, member: usize, node: usize, held: bool) {
        let before = std::mem::replace(&mut self.held[member][node], held);
        if self.present[member] && before != held {
            self.wrong += u64::from(held != self.present[node]);
            self.wrong -= u64::from(before != self.present[node]);
        }
    }

    /// Records whether `node` considers itself a member, and updates the mismatch count.
    fn appear(&mut self, node: usize, present: bool) {
        if self.present[node] == present {
            return;
        }
        if !present {
            self.wrong -= self.wrongly_held_by(node);
        }
        for member in (0..self.present.len()).filter(|member| *member != node) {
            if self.present[member] {
                let held = self.held[member][node];
                self.wrong += u64::from(held != present);
                self.wrong -= u64::from(held == present);
            }
        }
        self.present[node] = present;
        if present {
            self.wrong += self.wrongly_held_by(node);
        }
    }

    fn wrongly_held_by(&self, member: usize) -> u64 {
        let pairs = self.held[member].iter().zip(&self.present);
        pairs.filter(|(held, present)| held != present).count() as u64
    }
}
