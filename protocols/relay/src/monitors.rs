//! The cluster-wide properties of the relay protocol.

use super::{Member, Proxy, Relay};
use squall::prelude::*;

pub(super) fn properties() -> Properties<Relay> {
    Properties::none()
        .always(
            "answered-once",
            "Each request to a proxy is either answered once or still waiting for its backend.",
            |world, moment| match idle_proxy(world, moment) {
                Some((id, proxy))
                    if proxy.requests_received != proxy.replies_sent + proxy.pending_count() =>
                {
                    let (received, replied, pending) =
                        (proxy.requests_received, proxy.replies_sent, proxy.pending_count());
                    let name = world.name(id);
                    let message = format!(
                        "{name} received {received} requests and sent {replied} responses, but \
                         {pending} are pending."
                    );
                    Err(PropertyFailure::new("out-of-balance", message))
                }
                Some(_) | None => Ok(()),
            },
        )
        .sometimes(
            "uneven",
            "One backend has at least three more requests than another.",
            |world, moment| {
                idle_proxy(world, moment).is_some_and(|(_, proxy)| proxy.load_spread() >= 3)
            },
        )
}

/// Returns the node that has just become idle, if that node is a proxy.
fn idle_proxy(world: &dyn World<Relay>, moment: Moment) -> Option<(NodeId, &Proxy)> {
    match moment.node_at_rest(world)? {
        (id, Member::Proxy(proxy)) => Some((id, proxy)),
        (_, Member::Backend(_)) => None,
    }
}
