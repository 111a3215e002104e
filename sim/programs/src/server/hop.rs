//! Delivers messages between a simulated client and its client program directly, bypassing the
//! network.
//!
//! A delay between the two would make operations last longer in the history, which could hide stale
//! reads.

use super::Message;
use crate::config::{Client, Config};
use squall::engine::scenario::Scenario;
use squall::prelude::*;

/// The default pause between a client's operations. A program can respond in zero virtual time, so
/// a closed-loop client without a pause would never advance the clock.
const PACE: SpanRange = SpanRange::new(Span::millis(1), Span::millis(10));

/// A network model that delivers client requests and responses without delay, regardless of links
/// and faults.
pub(super) struct DirectHop;

impl NetworkModel<Message> for DirectHop {
    fn fate(
        &mut self,
        envelope: Envelope<'_, Message>,
        _: [u32; 4],
        decision: DeliveryDecision<Message>,
    ) -> DeliveryDecision<Message> {
        if envelope.message.has_packets() {
            return decision;
        }
        DeliveryDecision { arrival: Ok(0), copy: None, replace: None }
    }
}

/// Sets the defaults of a scenario with client programs.
pub(super) fn apply_defaults(scenario: &mut Scenario, config: &Config) {
    if config.client != Client::Lines || scenario.cluster.clients == 0 {
        return;
    }
    // With only one kind of node, the client programs are also the servers: `client_kind` is empty.
    let kind = if config.programs.len() > 1 { config.target_kind() } else { None };
    scenario.cluster.client_kind.get_or_insert_with(|| kind.unwrap_or_default().to_string());
    scenario.workload.pace.get_or_insert(PACE);
}
