//! Finds the ports that leave HTTP requests such as `POST` unanswered. A probe cannot repeat these,
//! and a server whose writes hang often still answers `GET`.

use super::outage::Outage;
use super::service::{Endpoint, PASSIVE_ROLES};
use super::{Timeline, allow_hint};
use squall::engine::scenario::{Roster, Waiver};
use squall::engine::sim::ProtocolWarning;
use squall::prelude::NodeId;
use squall::sorted::{VecMap, VecSet};
use std::net::SocketAddrV4;

#[derive(Default)]
struct Unanswered {
    /// The requests since the endpoint last answered one.
    outage: Outage,
    /// The connections that wait for a response.
    clients: VecSet<SocketAddrV4>,
}

#[derive(Default)]
pub(super) struct Updates(VecMap<Endpoint, Unanswered>);

impl Updates {
    pub(super) fn record_start(&mut self, node: NodeId) {
        self.0.retain(|endpoint, _| endpoint.node != node);
    }

    pub(super) fn record_request(&mut self, at: Endpoint, from: SocketAddrV4, role: &'static str) {
        if !PASSIVE_ROLES.contains(&role) {
            let unanswered = self.0.entry(at).or_default();
            unanswered.outage.record(role);
            unanswered.clients.insert(from);
        }
    }

    pub(super) fn record_response(&mut self, at: Endpoint, to: SocketAddrV4) {
        if let Some(unanswered) = self.0.get_mut(&at)
            && unanswered.clients.remove(&to)
        {
            unanswered.outage = Outage::default();
        }
    }

    /// Returns the connections of which one must get a response for `at` to avoid a warning.
    pub(super) fn overdue(&self, at: Endpoint, timeline: &Timeline) -> Vec<SocketAddrV4> {
        let unanswered = self.0.get(&at).filter(|it| it.outage.unexplained(timeline).is_some());
        unanswered.map_or_else(Vec::new, |it| it.clients.iter().copied().collect())
    }

    pub(super) fn warning(
        &self,
        node: NodeId,
        roster: &Roster,
        timeline: &Timeline,
    ) -> Option<ProtocolWarning> {
        let mut own = self.0.iter().filter(|(endpoint, _)| endpoint.node == node);
        own.find_map(|(endpoint, unanswered)| {
            let (first, _) = unanswered.outage.unexplained(timeline)?;
            let sentence = format!(
                "{} answered no request other than GET on port {} from {} ms on, without a \
                 fault; if that is intended, {}",
                roster.name(node),
                endpoint.port?,
                first.at,
                allow_hint(Waiver::IdleNodes)
            );
            Some(first.warning(Waiver::IdleNodes.name(), sentence, 1))
        })
    }
}
