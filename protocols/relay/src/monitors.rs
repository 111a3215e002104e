//! The cluster-wide properties of the relay protocol.

use super::{Member, Proxy, Relay};
use squall::prelude::*;

pub(super) fn properties() -> Properties<Relay> {
    Properties::none()
        .always(
            "answered-once",
            "Each request to a proxy is either answered once or still waiting for its backend.",
            |world, moment| match proxy(world, moment) {
                Some((id, proxy)) if proxy.asked != proxy.told + proxy.waiting() => {
                    let (asked, told, waiting) = (proxy.asked, proxy.told, proxy.waiting());
                    let name = world.name(id);
                    let sentence = format!(
                        "{name} received {asked} requests and sent {told} responses, but {waiting} are pending."
                    );
                    Err(Breach::new("out-of-balance", sentence))
                }
                Some(_) | None => Ok(()),
            },
        )
        .sometimes("uneven", "One backend has at least three more requests than another.", |world, moment| {
            proxy(world, moment).is_some_and(|(_, proxy)| proxy.spread() >= 3)
        })
}

/// Returns the node that has just become idle, if that node is a proxy.
fn proxy(world: &dyn World<Relay>, moment: Moment) -> Option<(NodeId, &Proxy)> {
    match moment.rested(world)? {
        (id, Member::Proxy(proxy)) => Some((id, proxy)),
        (_, Member::Backend(_)) => None,
    }
}
