//! Service discovery: how a balancer fetches its backend list from the registries.
//!
//! Invariant: a balancer uses the last list that it received, even an empty one, until it receives
//! another.

use super::REGISTRY;
use super::balancer::Balancer;
use super::config::Source;
use super::message::{Message, News, Plan, Timer};
use squall::prelude::*;

/// The state of a balancer's requests to the registries.
#[derive(Debug, Default)]
pub(super) struct Listing {
    asked: u64,
    /// Index of the registry currently in use, modulo the number of registries.
    registry: usize,
    /// Whether the registry still owes a response to a request that does not block.
    silent: bool,
}

impl Balancer {
    /// Requests the backend list, switching to the next registry if the last request got no
    /// response. If `known` is set, the registry responds only when a different plan is active.
    pub(super) fn fetch(&mut self, cx: &mut Context<'_, Balancer>, known: Option<Plan>) {
        let (Some(discovery), Some(listing)) = (self.config.discovery, &mut self.listing) else {
            return;
        };
        cx.set_timer(Timer::Fetch, discovery.refresh);
        listing.asked += 1;
        listing.registry += usize::from(listing.silent);
        listing.silent = known.is_none();
        let registries = cx.members(REGISTRY);
        if !registries.is_empty() {
            let registry = registries[listing.registry % registries.len()];
            cx.send(registry, Message::Registry(News::Fetch { number: listing.asked, known }));
        }
    }

    /// Applies a backend list received from a registry.
    pub(super) fn on_news(&mut self, cx: &mut Context<'_, Balancer>, news: &News) {
        let News::List { number, plan, backends } = news else { return };
        let (Some(discovery), Some(listing)) = (self.config.discovery, &mut self.listing) else {
            return;
        };
        if *number != listing.asked {
            return;
        }
        listing.silent = false;
        let keeps = self.config.checks.is_some() && !discovery.ignore_health_on_host_removal;
        for backend in 0..self.all.len() {
            let one = &mut self.all[backend];
            let was_out = one.is_out();
            one.list(backends.contains(&one.node), keeps);
            match (was_out, one.is_out()) {
                (false, true) => self.redistribute(cx, backend),
                (true, false) => self.give_next(cx, backend),
                _ => {}
            }
        }
        if discovery.source == Source::Push {
            self.fetch(cx, Some(*plan));
        }
    }
}
