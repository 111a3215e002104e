//! The hop between a client and its client program, which is not part of the network.
//!
//! Any delay there would lengthen operations in the history, and so hide stale reads.

use super::Message;
use crate::config::{Client, Config};
use squall::engine::scenario::Scenario;
use squall::prelude::*;

/// A program that responds at once takes no virtual time, so closed-loop clients need a pace.
const PACE: SpanRange = SpanRange::new(Span::millis(1), Span::millis(10));

/// Delivers requests and responses at once, whatever the links and faults are.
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
    // The programs of a cluster with a single kind are its servers.
    let kind = if config.programs.len() > 1 { config.target_kind() } else { None };
    scenario.cluster.client_kind.get_or_insert_with(|| kind.unwrap_or_default().to_string());
    scenario.workload.pace.get_or_insert(PACE);
}
