//! The cluster-wide properties of foca: a down identity stays down, and membership converges.

use super::{Foca, MemberId};
use ::foca::State;
use squall::prelude::*;
use squall::sorted::{VecMap, VecSet};
use std::cell::RefCell;
use std::rc::Rc;

type Cluster<'a> = &'a dyn World<Foca>;

pub(super) fn properties() -> Properties<Foca> {
    let mut down_monitor = DownIsFinalMonitor::default();
    let history = Rc::new(RefCell::new(MembershipHistory::default()));
    let observer = history.clone();
    Properties::none()
        .observe(move |world, moment| observer.borrow_mut().observe(world, moment))
        .always(
            "down-is-final",
            "Once a node has declared a member's identity down, the member never comes back \
             with that identity or an earlier one.",
            move |world, moment| down_monitor.check(world, moment),
        )
        .eventually(
            "membership-converges",
            "The member list of every running node contains exactly the running nodes.",
            // Skip marks: they can occur inside a handler, where the node's state is not visible.
            |world, moment| !matches!(moment, Moment::Mark(..)) && membership_converged(world),
        )
        .explain_with_witnesses(move |world| history.borrow().explain_disagreement(world))
}

/// Checks that an identity that was declared down never becomes alive again. For each node, stores
/// the latest down identity of every peer and the event that declared it down.
#[derive(Default)]
struct DownIsFinalMonitor(Vec<VecMap<NodeId, (MemberId, EventId)>>);

impl DownIsFinalMonitor {
    fn check(&mut self, world: Cluster<'_>, moment: Moment) -> Result<(), PropertyFailure> {
        self.0.resize_with(world.size() as usize, VecMap::new);
        if let Moment::Down(id) = moment {
            self.0[id.index()].clear();
        }
        let Some((id, host)) = moment.node_at_rest(world) else { return Ok(()) };
        let Some(library) = &host.member else { return Ok(()) };
        let down = &mut self.0[id.index()];
        for member in library.iter_membership_state() {
            let name = *member.id();
            if member.state() == State::Down {
                let latest = down.entry(name.node).or_insert((name, world.event()));
                if name > latest.0 {
                    *latest = (name, world.event());
                }
            } else if let Some((latest, since)) = down.get(&name.node)
                && name <= *latest
            {
                let (observer, peer, now) = (world.name(id), world.name(name.node), world.event());
                let message = format!(
                    "{observer} declared identity {} of {peer} down at {since}, but at {now} \
                     considers it alive again, with identity {}.",
                    latest.label(),
                    name.label()
                );
                return Err(PropertyFailure::new("risen", message).with_witnesses([*since, now]));
            }
        }
        Ok(())
    }
}

/// Returns true if the member list of every running node contains exactly the running nodes.
fn membership_converged(world: Cluster<'_>) -> bool {
    let nodes = (0..world.size()).map(NodeId::node);
    let up: Vec<NodeId> = nodes.filter(|node| world.is_up(*node)).collect();
    up.iter().all(|node| {
        world.node(*node).is_none_or(|host| {
            let mut members: Vec<NodeId> = host.members().collect();
            members.sort_unstable();
            members == up
        })
    })
}

/// Each node's latest crash and boot, and the latest change to its record of each peer.
#[derive(Default)]
struct MembershipHistory(Vec<NodeRecord>);

#[derive(Default)]
struct NodeRecord {
    crashed: Option<EventId>,
    booted: Option<(MemberId, EventId)>,
    peers: Vec<Option<PeerRecord>>,
}

#[derive(Clone, Copy)]
struct PeerRecord {
    identity: MemberId,
    is_down: bool,
    since: EventId,
}

impl MembershipHistory {
    fn observe(&mut self, world: Cluster<'_>, moment: Moment) {
        let (size, since) = (world.size() as usize, world.event());
        self.0.resize_with(size, NodeRecord::default);
        if let Moment::Down(id) = moment {
            self.0[id.index()] = NodeRecord { crashed: Some(since), ..NodeRecord::default() };
        }
        let Some((id, host)) = moment.node_at_rest(world) else { return };
        let record = &mut self.0[id.index()];
        record.booted.get_or_insert((host.name, since));
        record.peers.resize(size, None);
        for member in host.member.iter().flat_map(|library| library.iter_membership_state()) {
            let (identity, is_down) = (*member.id(), member.state() == State::Down);
            let Some(peer) = record.peers.get_mut(identity.node.index()) else { continue };
            if peer.is_none_or(|it| (it.identity, it.is_down) != (identity, is_down)) {
                *peer = Some(PeerRecord { identity, is_down, since });
            }
        }
    }

    fn peer(&self, observer: NodeId, node: NodeId) -> Option<PeerRecord> {
        *self.0.get(observer.index())?.peers.get(node.index())?
    }

    /// Describes the oldest incorrect entry in any member list.
    fn explain_disagreement(&self, world: Cluster<'_>) -> (String, Vec<EventId>) {
        let wrong = at_rest(world).flat_map(|(id, host)| {
            let is_wrong = move |it: &NodeId| host.members().any(|m| m == *it) != world.is_up(*it);
            (0..world.size()).map(NodeId::node).filter(is_wrong).map(move |node| (id, node))
        });
        let age = |(id, node): &(NodeId, NodeId)| {
            self.peer(*id, *node).map_or(EventId(u64::MAX), |peer| peer.since)
        };
        let Some((id, node)) = wrong.min_by_key(age) else {
            return ("no node was at rest".to_string(), Vec::new());
        };
        let (observer, name) = (world.name(id), world.name(node));
        let mut message = if world.is_up(node) {
            format!("{observer} does not list {name}, which is running")
        } else {
            format!("{observer} lists {name}, which is not running")
        };
        let mut witnesses = VecSet::new();
        if let Some(PeerRecord { identity, is_down, since }) = self.peer(id, node) {
            let (identity, state) = (identity.label(), if is_down { "down" } else { "alive" });
            message +=
                &format!(". {observer} has had its identity {identity} as {state} since {since}");
            witnesses.insert(since);
        } else if let Some((_, booted)) = self.0[id.index()].booted {
            message += &format!(". {observer} has not heard of it since it booted at {booted}");
            witnesses.insert(booted);
        }
        let NodeRecord { crashed, booted, .. } = &self.0[node.index()];
        if let Some(crashed) = crashed {
            message += &format!("; {name} crashed at {crashed}");
            witnesses.insert(*crashed);
            if let Some((identity, booted)) = booted {
                message +=
                    &format!(" and restarted with identity {} at {booted}", identity.label());
                witnesses.insert(*booted);
            }
        }
        (message, witnesses.into_iter().collect())
    }
}
