//! The cluster-wide properties of the relay protocol.

use super::{Member, Proxy, Relay};
use squall::prelude::*;
use squall::sorted::VecMap;

pub(super) fn properties() -> Properties<Relay> {
    let mut arrivals = Arrivals::default();
    Properties::none()
        .always(
            "answered-once",
            "Each request to a proxy is either answered once or still waiting for its backend.",
            move |world, moment| arrivals.check_answered_once(world, moment),
        )
        .sometimes(
            "uneven",
            "One backend has at least three more requests than another.",
            |world, moment| {
                idle_proxy(world, moment).is_some_and(|(_, proxy)| proxy.load_spread() >= 3)
            },
        )
}

/// The event at which each proxy received each request since its last boot.
#[derive(Default)]
struct Arrivals(VecMap<NodeId, Vec<EventId>>);

impl Arrivals {
    fn check_answered_once(
        &mut self,
        world: &dyn World<Relay>,
        moment: Moment,
    ) -> Result<(), PropertyFailure> {
        let Some((id, proxy)) = idle_proxy(world, moment) else { return Ok(()) };
        let (received, replied, pending) =
            (proxy.requests_received, proxy.replies_sent, proxy.pending_count());
        let arrivals = self.0.entry(id).or_default();
        arrivals.resize(received as usize, world.event());
        if received == replied + pending {
            return Ok(());
        }
        let (name, now) = (world.name(id), world.event());
        let mut message = format!(
            "{name} received {received} requests and sent {replied} responses, but {pending} are \
             pending."
        );
        let arrival = proxy.answered_but_pending().map(|number| arrivals[number as usize]);
        if let Some(arrival) = arrival {
            message += &format!(
                " The request that arrived at {arrival} was answered at {now}, and is still \
                 pending."
            );
        }
        Err(PropertyFailure::new("out-of-balance", message).with_witnesses(arrival))
    }
}

/// Returns the node that has just become idle, if that node is a proxy.
fn idle_proxy(world: &dyn World<Relay>, moment: Moment) -> Option<(NodeId, &Proxy)> {
    match moment.node_at_rest(world)? {
        (id, Member::Proxy(proxy)) => Some((id, proxy)),
        (_, Member::Backend(_)) => None,
    }
}
