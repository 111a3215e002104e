//! Cache properties: no thundering herds, and eventual agreement between the cache and the store.

use super::evidence::{Evidence, Fill};
use super::{Cache, Lease, Member};
use squall::prelude::*;
use squall::sorted::{VecMap, VecSet};
use std::cell::RefCell;
use std::rc::Rc;

pub(super) fn properties() -> Properties<Cache> {
    let mut herds = HerdMonitor::default();
    let evidence = Rc::new(RefCell::new(Evidence::default()));
    let (for_herds, for_agreement) = (evidence.clone(), evidence.clone());
    Properties::none()
        .observe(move |world, moment| evidence.borrow_mut().observe(world, moment))
        .always(
            "one-fill",
            "Only one web server at a time reads the store for a key that is never written, unless \
             its lease has expired or the cache has crashed.",
            move |world, moment| match moment {
                Moment::Rest(_) => herds.check(world, &for_herds.borrow()),
                Moment::Mark(..) | Moment::Down(_) => Ok(()),
            },
        )
        .eventually(
            "cache-agrees",
            "The cache has the store's value for each of its keys that is not being written.",
            |world, _| cache_matches_store(world).unwrap_or(false),
        )
        .explain_with_witnesses(move |world| for_agreement.borrow().explain_disagreement(world))
}

/// Detects thundering herds by tracking the fills in progress and the event at which each began.
#[derive(Default)]
struct HerdMonitor {
    fills: VecMap<(NodeId, Key, Lease), EventId>,
    /// Keys that have ever been written. These are exempt: a write revokes the lease, so a second
    /// web server may start a fill before the first has finished.
    written: VecSet<Key>,
}

impl HerdMonitor {
    fn check(
        &mut self,
        world: &dyn World<Cache>,
        evidence: &Evidence,
    ) -> Result<(), PropertyFailure> {
        let mut fills = Vec::new();
        for (id, member) in at_rest(world) {
            let Member::Web(web) = member else { continue };
            fills.extend(web.keys_being_filled().map(|(key, lease)| (id, key, lease)));
            self.written.extend(web.keys_being_written());
        }
        self.fills.retain(|fill, _| fills.contains(fill));
        let mut first: VecMap<Key, Fill> = VecMap::new();
        for (web, key, lease) in fills {
            let began = *self.fills.entry((web, key, lease)).or_insert(world.event());
            let fill = Fill { web, lease, began };
            let Some(other) = first.insert(key, fill) else { continue };
            if !self.written.contains(&key) && !evidence.had_lease_lapsed(world, key, [other, fill])
            {
                let (message, witnesses) = evidence.explain_herd(world, key, [other, fill]);
                return Err(PropertyFailure::new("herd", message).with_witnesses(witnesses));
            }
        }
        Ok(())
    }
}

/// Returns whether the cached values match the store, or `None` while a node is busy or down. Does
/// not wait for the web servers' requests to end: a read can block until an unused lease expires.
fn cache_matches_store(world: &dyn World<Cache>) -> Option<bool> {
    let (mut cache, mut store, mut being_written) = (None, None, Vec::new());
    for id in (0..world.size()).map(NodeId::node) {
        match world.node(id)? {
            Member::Web(web) => being_written.extend(web.keys_being_written()),
            Member::Cache(server) => cache = Some(server),
            Member::Store(node) => store = Some(node),
        }
    }
    let (cache, store) = (cache?, store?);
    Some(
        cache
            .values()
            .all(|(key, value)| value == store.value(key) || being_written.contains(&key)),
    )
}
