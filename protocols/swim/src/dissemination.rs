//! Dissemination of updates: gossip, push/pull state exchange, joining, leaving and rejoining.
//!
//! Invariant: a state exchange never marks a member dead. A member that the sender considers dead
//! is only suspected by the receiver, so that the member can refute.

use super::agent::{Agent, Cx, JoinState, Timer};
use super::members::Member;
use super::message::{Claim, Message, PacketKind, Record, Status, Update};
use super::scale;
use squall::prelude::*;
use std::rc::Rc;

impl Agent {
    /// Sends any queued updates to a few random members.
    pub(super) fn gossip(&mut self, cx: &mut Cx<'_>) {
        cx.set_timer(Timer::Gossip, self.config.gossip_interval);
        if self.broadcasts.is_empty() {
            return;
        }
        let (id, now, dead_gossip_period) = (self.id, cx.now(), self.config.gossip_to_the_dead);
        let chosen = self.members.choose_random(
            self.config.gossip_nodes.get(),
            cx.random(),
            |node, member| {
                let eligible = member.is_active() || now.since(member.since) < dead_gossip_period;
                node != id && eligible
            },
        );
        for node in chosen {
            if !self.broadcasts.is_empty() {
                let gossip = self.build_packet(PacketKind::Gossip, None);
                cx.send(node, gossip);
            }
        }
    }

    /// Exchanges the full state with a random live member.
    pub(super) fn push_pull(&mut self, cx: &mut Cx<'_>) {
        cx.set_timer(Timer::PushPull, scale::push_pull_interval(&self.config, self.members.len()));
        let id = self.id;
        let chosen = self.members.choose_random(1, cx.random(), |node, member| {
            node != id && member.status == Status::Alive
        });
        if self.is_member() {
            self.push_state(cx, &chosen);
        }
    }

    /// Exchanges the full state with the seed nodes, retrying until one responds.
    pub(super) fn join(&mut self, cx: &mut Cx<'_>) {
        if self.seeds.is_empty() {
            self.join_state = JoinState::Joined;
        }
        if self.join_state == JoinState::Joining {
            let seeds = std::mem::take(&mut self.seeds);
            self.push_state(cx, &seeds);
            self.seeds = seeds;
            cx.set_timer(Timer::Join, self.config.retry_join);
        }
    }

    /// Tries to reconnect to a dead member with probability `dead / alive`, so that the whole
    /// cluster contacts each dead member about once per interval (Serf's `handleReconnect`).
    pub(super) fn reconnect(&mut self, cx: &mut Cx<'_>) {
        cx.set_timer(Timer::Reconnect, self.config.reconnect_interval);
        let (now, timeout) = (cx.now(), self.config.reconnect_timeout);
        self.failed.retain(|_, member| now.since(member.since) < timeout);
        let (dead, alive) = (self.failed.len() as u64, self.members.count(Status::Alive));
        if self.is_member() && cx.random().below(alive.max(1).into()) < dead {
            let chosen = cx.random().below(dead) as usize;
            let chosen: Vec<NodeId> = self.failed.keys().copied().skip(chosen).take(1).collect();
            self.push_state(cx, &chosen);
        }
    }

    fn push_state(&mut self, cx: &mut Cx<'_>, nodes: &[NodeId]) {
        if nodes.is_empty() {
            return;
        }
        let state = self.local_state();
        nodes.iter().for_each(|node| cx.send(*node, Message::Push(Rc::clone(&state))));
    }

    /// Returns a snapshot of the member list for a push/pull exchange.
    pub(super) fn local_state(&self) -> Rc<[Record]> {
        self.members.records().collect()
    }

    /// Handles a peer's response to a push, which contains the peer's full state.
    pub(super) fn on_pull(&mut self, cx: &mut Cx<'_>, state: &[Record]) {
        if self.join_state == JoinState::Joining {
            self.join_state = JoinState::Joined;
            cx.cancel_timer(Timer::Join);
            cx.mark("joined");
        }
        self.merge_state(cx, state);
    }

    /// Merges a peer's state into the member list, keeping the newer information.
    pub(super) fn merge_state(&mut self, cx: &mut Cx<'_>, state: &[Record]) {
        for Record { node, incarnation, boot, status } in state.iter().copied() {
            let claim = match status {
                Status::Alive => Claim::Alive { boot },
                Status::Suspect | Status::Dead => Claim::Suspect { by: self.id },
                Status::Left => Claim::Dead { by: node },
            };
            self.apply_update(cx, Update { node, incarnation, claim });
        }
    }

    /// Handles an operator's request to add or remove a node. Only the affected node can carry out
    /// the change.
    pub(super) fn reconfigure(&mut self, cx: &mut Cx<'_>, operator: NodeId, change: Change) {
        let response = match change {
            Change::Add(node) | Change::Remove(node) if node != self.id => {
                let present = self.members.get(node).is_some_and(|member| member.is_active());
                if present == matches!(change, Change::Add(_)) {
                    Reconfigured::Done(change)
                } else {
                    Reconfigured::Ask(node)
                }
            }
            Change::Add(_) => self.rejoin(cx, change),
            Change::Remove(_) => self.leave(cx, change),
        };
        cx.send(operator, Message::Reconfigured(response));
    }

    fn rejoin(&mut self, cx: &mut Cx<'_>, change: Change) -> Reconfigured {
        match self.join_state {
            JoinState::Joined => return Reconfigured::Done(change),
            JoinState::Joining => return Reconfigured::Refused(change),
            JoinState::Leaving | JoinState::Left => {}
        }
        cx.cancel_timer(Timer::Leave);
        self.join_state = JoinState::Joining;
        if let Some((last, _)) = self.member_state(self.id) {
            self.announce_alive(cx, last);
        }
        self.join(cx);
        Reconfigured::Refused(change)
    }

    fn leave(&mut self, cx: &mut Cx<'_>, change: Change) -> Reconfigured {
        if self.has_left() {
            return Reconfigured::Done(change);
        }
        self.begin_leave(cx);
        Reconfigured::Refused(change)
    }

    /// Returns true if the agent has left the cluster and has finished announcing that.
    #[must_use]
    pub fn has_left(&self) -> bool {
        self.join_state == JoinState::Left
    }

    /// Announces for `leave_delay` that this node leaves the cluster. Returns false, and does
    /// nothing, if the node has not joined or is already leaving.
    pub fn begin_leave(&mut self, cx: &mut Context<'_, Agent>) -> bool {
        // Peers would ignore the leave until this node has learnt its pre-crash incarnation.
        if self.join_state != JoinState::Joined {
            return false;
        }
        self.join_state = JoinState::Leaving;
        cx.set_timer(Timer::Leave, self.config.leave_delay);
        cx.mark("left");
        let now = cx.now();
        if let Some(own) = self.members.get(self.id).copied() {
            self.members.set(self.id, Member { status: Status::Left, since: now, ..own });
            let (node, incarnation) = (self.id, own.incarnation);
            self.broadcasts.push(Update { node, incarnation, claim: Claim::Dead { by: node } });
            self.mark_changed(self.id);
        }
        true
    }
}
