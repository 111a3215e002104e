//! Safety and liveness properties of the lock. Safety is checked by looking for lost updates at the
//! resource, regardless of which workers believe that they hold the lock.

use super::evidence::Evidence;
use super::{Locks, Member};
use squall::prelude::*;
use std::cell::RefCell;
use std::rc::Rc;

pub(super) fn properties() -> Properties<Locks> {
    let evidence = Rc::new(RefCell::new(Evidence::default()));
    let (for_updates, for_liveness) = (evidence.clone(), evidence.clone());
    Properties::none()
        .observe(move |world, moment| evidence.borrow_mut().observe(world, moment))
        .always(
            "no-lost-update",
            "A worker that writes the resource has read the version that it replaces.",
            move |world, moment| {
                let Some((_, Member::Resource(resource))) = moment.node_at_rest(world) else {
                    return Ok(());
                };
                let Some(lost) = resource.lost_update else { return Ok(()) };
                let (message, witnesses) = for_updates.borrow().explain_lost_update(world, lost);
                Err(PropertyFailure::new("overwritten", message).with_witnesses(witnesses))
            },
        )
        .eventually("lock-is-acquired", "In the calm a worker acquires the lock.", |_, moment| {
            matches!(moment, Moment::Mark(_, "acquired"))
        })
        .explain_with_witnesses(move |world| for_liveness.borrow().explain_unavailable_lock(world))
}
