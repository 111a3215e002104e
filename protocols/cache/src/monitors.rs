//! Cache properties: no thundering herds, and eventual agreement between the cache and the store.

use super::server::Server;
use super::store::Store;
use super::{Cache, Member};
use squall::prelude::*;
use std::collections::{BTreeMap, BTreeSet};

pub(super) fn properties() -> Properties<Cache> {
    let mut herds = HerdMonitor::default();
    Properties::none()
        .always(
            "one-fill",
            "Only one web server at a time reads the store for a key that is never written.",
            move |world, moment| match moment {
                Moment::Rest(_) => herds.check(world),
                Moment::Mark(..) | Moment::Down(_) => Ok(()),
            },
        )
        .eventually(
            "cache-agrees",
            "While no web server is busy, the cache has no value that the store does not have.",
            |world, _| cache_matches_store(world).unwrap_or(false),
        )
        .explain_failure(|world| {
            describe_stale_entry(world)
                .unwrap_or_else(|| "some node was always busy or down".into())
        })
}

/// Detects thundering herds by tracking the fills in progress and the event at which each began.
#[derive(Default)]
struct HerdMonitor {
    fills: BTreeMap<(NodeId, Key), EventId>,
    /// Keys that have ever been written. These are exempt: a write revokes the lease, so a second
    /// web server may start a fill before the first has finished.
    written: BTreeSet<Key>,
}

impl HerdMonitor {
    fn check(&mut self, world: &dyn World<Cache>) -> Result<(), PropertyFailure> {
        let mut fills = Vec::new();
        for (id, member) in at_rest(world) {
            let Member::Web(web) = member else { continue };
            fills.extend(web.keys_being_filled().map(|key| (id, key)));
            self.written.extend(web.keys_being_written());
        }
        self.fills.retain(|fill, _| fills.contains(fill));
        let mut first: BTreeMap<Key, NodeId> = BTreeMap::new();
        for (id, key) in &fills {
            let since = *self.fills.entry((*id, *key)).or_insert(world.event());
            let Some(other) = first.insert(*key, *id) else { continue };
            if !self.written.contains(key) {
                let since = self.fills.get(&(other, *key)).copied().unwrap_or(since);
                let message = if other == *id {
                    format!("{} reads {key} from the store twice concurrently.", world.name(other))
                } else {
                    let (one, other) = (world.name(other), world.name(*id));
                    format!("{one} and {other} both read {key} from the store to fill the cache.")
                };
                return Err(PropertyFailure::new("herd", message).with_witnesses([since]));
            }
        }
        Ok(())
    }
}

/// Returns whether all cached values match the store, or `None` while a node is busy or down.
fn cache_matches_store(world: &dyn World<Cache>) -> Option<bool> {
    let (cache, store) = idle_cache_and_store(world)?;
    Some(cache.values().all(|(key, value)| value == store.value(key)))
}

/// Describes a cached value that differs from the store, if there is one.
fn describe_stale_entry(world: &dyn World<Cache>) -> Option<String> {
    let (cache, store) = idle_cache_and_store(world)?;
    let (key, value) = cache.values().find(|(key, value)| *value != store.value(*key))?;
    let format_value =
        |value: Option<u64>| value.map_or("nothing".to_string(), |value| value.to_string());
    let (cached, stored) = (format_value(value), format_value(store.value(key)));
    Some(format!("for {key} the cache has {cached}, the store {stored}"))
}

/// Returns the cache and the store if all nodes are up and idle.
fn idle_cache_and_store(world: &dyn World<Cache>) -> Option<(&Server, &Store)> {
    let (mut cache, mut store, mut idle) = (None, None, true);
    for id in (0..world.size()).map(NodeId::node) {
        match world.node(id)? {
            Member::Web(web) => idle &= web.is_idle(),
            Member::Cache(server) => cache = Some(server),
            Member::Store(node) => store = Some(node),
        }
    }
    idle.then_some((cache?, store?))
}
