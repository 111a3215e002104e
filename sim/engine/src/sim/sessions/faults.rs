//! Applies the `connection` fault and `network.idle_timeout` to the sessions of Rust nodes. Real
//! programs have their own connections, so their sessions with clients are never affected.

use super::Sessions;
use super::endpoints::Payload;
use crate::api::decider::Decider;
use crate::api::host::Host;
use crate::api::machine::{FaultNotice, FaultPhase};
use crate::api::protocol::Protocol;
use crate::base::ids::{EventId, NodeId};
use crate::faults::kinds::{ConnectionAction, KindSpec};
use crate::sim::Sim;

/// A `cut-response` fault that is active on one node.
#[derive(Debug)]
pub(super) struct ResponseCut {
    fault: u32,
    node: NodeId,
    peers: Vec<NodeId>,
    limit: u32,
    count: u32,
}

impl<M> Sessions<M> {
    /// Makes an endpoint's current session lose its inbound packets, its outbound packets, or both.
    fn drop_session(&mut self, endpoint: u32, (inbound, outbound): (bool, bool)) {
        let state = &self.endpoints[endpoint as usize];
        let (session, peer_endpoint) = (state.session, state.peer_endpoint);
        for (receiver, is_dropped) in [(endpoint, inbound), (peer_endpoint, outbound)] {
            if is_dropped {
                self.endpoints[receiver as usize].dropped_session = session;
            }
        }
    }

    /// Returns true if an endpoint is in a session that no fault has dropped.
    fn is_intact(&self, endpoint: u32) -> bool {
        let state = &self.endpoints[endpoint as usize];
        let peer = &self.endpoints[state.peer_endpoint as usize];
        ![0, state.dropped_session, peer.dropped_session].contains(&state.session)
    }

    /// Chooses up to `limit` endpoints of `node` that have an intact session with one of `peers`.
    fn choose_endpoints(&self, node: NodeId, peers: &[NodeId], limit: u32, seed: u64) -> Vec<u32> {
        let mut chosen = self.endpoints_of(node);
        chosen
            .retain(|it| self.is_intact(*it) && peers.contains(&self.endpoints[*it as usize].peer));
        if chosen.len() > limit as usize {
            let first = (seed % chosen.len() as u64) as usize;
            chosen.rotate_left(first);
            chosen.truncate(limit as usize);
        }
        chosen
    }
}

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Begins or ends a `connection` fault on a node. If it had no effect, returns the reason.
    pub(in crate::sim) fn break_sessions(
        &mut self,
        node: NodeId,
        notice: &FaultNotice,
        cause: EventId,
    ) -> Option<String> {
        let KindSpec::Connection(table) = &notice.kind else {
            unreachable!("validation allows Rust nodes no other fault of a machine")
        };
        if notice.phase != FaultPhase::Begin {
            let is_own = |cut: &ResponseCut| (cut.fault, cut.node) == (notice.index, node);
            let index = self.sessions.cuts.iter().position(is_own)?;
            let count = self.sessions.cuts[index].count;
            if notice.phase == FaultPhase::End {
                self.sessions.cuts.remove(index);
            }
            return (count == 0).then(|| "no matching response was sent".to_string());
        }
        let (peers, limit) = (table.peers_of(node, &self.core.roster), table.limit());
        if table.action == ConnectionAction::CutResponse {
            self.sessions.cuts.push(ResponseCut {
                fault: notice.index,
                node,
                peers,
                limit,
                count: 0,
            });
            return None;
        }
        let chosen = self.sessions.choose_endpoints(node, &peers, limit, notice.seed);
        for endpoint in &chosen {
            if table.action == ConnectionAction::Reset {
                self.note_session(*endpoint, cause, "is reset");
                self.reset_session(*endpoint, cause);
            } else {
                self.note_session(*endpoint, cause, "is dropped");
                self.sessions.drop_session(*endpoint, table.dropped_directions());
            }
        }
        chosen.is_empty().then(|| "no connection matches".to_string())
    }

    /// Called before an endpoint sends. Drops its session if that has been idle for too long.
    /// Otherwise resets the session if a `cut-response` fault is waiting for this response.
    #[cold]
    pub(super) fn intercept_send(&mut self, endpoint: u32, event: EventId) {
        if !self.sessions.is_intact(endpoint) {
            return;
        }
        let state = &self.sessions.endpoints[endpoint as usize];
        let peer = &self.sessions.endpoints[state.peer_endpoint as usize];
        let idle_time = self.core.now.since(state.last_packet.max(peer.last_packet));
        if self.sessions.idle_timeout.is_some_and(|timeout| idle_time >= timeout) {
            self.note_session(endpoint, event, "was dropped while it was idle");
            return self.sessions.drop_session(endpoint, (true, true));
        }
        let applies = |cut: &&mut ResponseCut| {
            cut.node == state.owner && cut.count < cut.limit && cut.peers.contains(&state.peer)
        };
        if state.owes_response
            && let Some(cut) = self.sessions.cuts.iter_mut().find(applies)
        {
            cut.count += 1;
            self.note_session(endpoint, event, "is cut before the response");
            self.reset_session(endpoint, event);
        }
    }

    fn reset_session(&mut self, endpoint: u32, cause: EventId) {
        let state = &self.sessions.endpoints[endpoint as usize];
        let session = state.session;
        let (stream_id, count) = self.next_message_key(state.owner);
        let random = self.decider.fate_words(stream_id, count);
        self.send_control_packet(endpoint, session, random, Payload::Reset);
        self.end_session(endpoint, cause);
    }

    fn note_session(&mut self, endpoint: u32, event: EventId, change: &str) {
        let state = &self.sessions.endpoints[endpoint as usize];
        let [owner, peer] = [state.owner, state.peer].map(|id| self.core.roster.name(id));
        self.core.annotate(event, &format!("the session of {owner} with {peer} {change}"));
    }
}
