//! Safety and liveness properties of the lock. Safety is checked by looking for lost updates at the
//! resource, regardless of which workers believe that they hold the lock.

use super::resource::LostUpdate;
use super::{Locks, Member, Version};
use squall::prelude::*;
use std::collections::BTreeMap;

pub(super) fn properties() -> Properties<Locks> {
    let mut updates = UpdateHistory::default();
    Properties::none()
        .always(
            "no-lost-update",
            "A worker that writes the resource has read the version that it replaces.",
            move |world, moment| updates.check_lost_update(world, moment),
        )
        .eventually("lock-is-acquired", "In the calm a worker acquires the lock.", |_, moment| {
            matches!(moment, Moment::Mark(_, "acquired"))
        })
}

/// The event at which each version of the resource was written.
#[derive(Default)]
struct UpdateHistory(BTreeMap<Version, EventId>);

impl UpdateHistory {
    fn check_lost_update(
        &mut self,
        world: &dyn World<Locks>,
        moment: Moment,
    ) -> Result<(), PropertyFailure> {
        let Some((_, Member::Resource(resource))) = moment.node_at_rest(world) else {
            return Ok(());
        };
        self.0.entry(resource.version).or_insert(world.event());
        let Some(LostUpdate { worker, replaced, read }) = resource.lost_update else {
            return Ok(());
        };
        let (worker, written) = (world.name(worker), self.0.get(&replaced).copied());
        let (replaced, read) = (replaced.0, read.0);
        let message =
            format!("{worker} overwrote version {replaced}, but had read version {read}.");
        Err(PropertyFailure::new("overwritten", message).with_witnesses(written))
    }
}
