//! Service discovery: how a balancer fetches its backend list from the registries.
//!
//! Invariant: a balancer uses the last list that it received, even an empty one, until it receives
//! another.

use super::REGISTRY;
use super::balancer::Balancer;
use super::config::Source;
use super::message::{Message, Plan, RegistryMessage, Timer};
use squall::prelude::*;

/// The state of a balancer's requests to the registries.
#[derive(Debug, Default)]
pub(super) struct DiscoveryState {
    request_number: u64,
    /// Index of the registry currently in use, modulo the number of registries.
    registry: usize,
    /// Whether the registry still owes a response to a request that does not block.
    awaiting_response: bool,
}

impl Balancer {
    /// Requests the backend list, switching to the next registry if the last request got no
    /// response. If `known` is set, the registry responds only when a different plan is active.
    pub(super) fn fetch_backend_list(
        &mut self,
        cx: &mut Context<'_, Balancer>,
        known: Option<Plan>,
    ) {
        let (Some(discovery), Some(listing)) = (self.config.discovery, &mut self.listing) else {
            return;
        };
        cx.set_timer(Timer::Fetch, discovery.refresh);
        listing.request_number += 1;
        listing.registry += usize::from(listing.awaiting_response);
        listing.awaiting_response = known.is_none();
        let registries = cx.members(REGISTRY);
        if !registries.is_empty() {
            let registry = registries[listing.registry % registries.len()];
            cx.send(
                registry,
                Message::Registry(RegistryMessage::Fetch { number: listing.request_number, known }),
            );
        }
    }

    /// Applies a backend list received from a registry.
    pub(super) fn on_registry_message(
        &mut self,
        cx: &mut Context<'_, Balancer>,
        message: &RegistryMessage,
    ) {
        let RegistryMessage::List { number, plan, backends } = message else { return };
        let (Some(discovery), Some(listing)) = (self.config.discovery, &mut self.listing) else {
            return;
        };
        if *number != listing.request_number {
            return;
        }
        listing.awaiting_response = false;
        let keep_while_healthy =
            self.config.checks.is_some() && !discovery.ignore_health_on_host_removal;
        for backend in 0..self.upstreams.len() {
            let upstream = &mut self.upstreams[backend];
            let was_out = upstream.is_out_of_rotation();
            upstream.set_listed(backends.contains(&upstream.node), keep_while_healthy);
            match (was_out, upstream.is_out_of_rotation()) {
                (false, true) => self.redistribute(cx, backend),
                (true, false) => self.dispatch_queued(cx, backend),
                _ => {}
            }
        }
        if discovery.source == Source::Push {
            self.fetch_backend_list(cx, Some(*plan));
        }
    }
}
