//! The hop between a client and its client program, which is no part of the network.
//!
//! Any delay there would lengthen operations in the history, and so hide stale reads.

use crate::config::{Client, Config};
use crate::machine::Run;
use crate::node::Message;
use squall::engine::scenario::Scenario;
use squall::engine::units::SpanRange;
use squall::prelude::*;

/// A program that answers at once takes no virtual time, so closed-loop clients need a pace.
const PACE: SpanRange = SpanRange::new(Span::millis(1), Span::millis(10));

/// Delivers requests and answers at once, whatever the links and faults are.
pub(crate) struct DirectHop;

impl NetworkModel<Message> for DirectHop {
    fn fate(
        &mut self,
        envelope: Envelope<'_, Message>,
        _: [u32; 4],
        fate: DeliveryDecision<Message>,
    ) -> DeliveryDecision<Message> {
        if is_direct(envelope.message) {
            DeliveryDecision { arrival: Ok(0), copy: None, replace: None }
        } else {
            fate
        }
    }
}

pub(crate) fn is_direct(message: &Message) -> bool {
    matches!(message, Message::Ask(_) | Message::Answer(_)) && Run::has_direct_hop()
}

/// Sets the defaults of a scenario with client programs.
pub(crate) fn complete(scenario: &mut Scenario, config: &Config) {
    if config.client != Client::Lines || scenario.cluster.clients == 0 {
        return;
    }
    // The programs of a cluster with a single kind are its servers.
    let kind = if config.programs.len() > 1 { config.asked() } else { None };
    scenario.cluster.client_kind.get_or_insert_with(|| kind.unwrap_or_default().to_string());
    scenario.workload.pace.get_or_insert(PACE);
}
