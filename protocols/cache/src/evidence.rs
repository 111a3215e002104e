//! Records the leases, writes and invalidations of each key, and describes violations with them.

use super::server::Update;
use super::{Cache, Lease, Member};
use squall::prelude::*;
use squall::sorted::{VecMap, sort_small, sort_small_by_key};

/// A web server's read of the store to fill the cache.
#[derive(Clone, Copy)]
pub(super) struct Fill {
    pub(super) web: NodeId,
    pub(super) lease: Lease,
    pub(super) began: EventId,
}

/// The events that the cache's violations cite.
#[derive(Default)]
pub(super) struct Evidence {
    /// Every change to a cache, in order.
    updates: Vec<(NodeId, Update, Time, EventId)>,
    /// Every write to a store, in order.
    writes: Vec<(NodeId, Key, u64, EventId)>,
    nodes: Vec<NodeRecord>,
}

#[derive(Clone, Copy, Default)]
struct NodeRecord {
    last_update: Option<u64>,
    last_write: Option<(Key, u64)>,
    crashed: Option<EventId>,
}

impl Evidence {
    pub(super) fn observe(&mut self, world: &dyn World<Cache>, moment: Moment) {
        self.nodes.resize(world.size() as usize, NodeRecord::default());
        let event = world.event();
        if let Moment::Down(id) = moment {
            self.nodes[id.index()] = NodeRecord { crashed: Some(event), ..NodeRecord::default() };
        }
        let Some((id, member)) = moment.node_at_rest(world) else { return };
        let record = &mut self.nodes[id.index()];
        match member {
            Member::Web(_) => {}
            Member::Cache(cache) => {
                if let Some((number, update)) = cache.last_update
                    && record.last_update.replace(number) != Some(number)
                {
                    self.updates.push((id, update, world.time(), event));
                }
            }
            Member::Store(store) => {
                if let Some((key, value)) = store.last_write
                    && record.last_write.replace((key, value)) != Some((key, value))
                {
                    self.writes.push((id, key, value, event));
                }
            }
        }
    }

    /// Returns the cache, time and event of the latest `update` before the event `before`.
    fn find_update(&self, update: Update, before: EventId) -> Option<(NodeId, Time, EventId)> {
        let found = self.updates.iter().rfind(|(_, it, _, event)| *it == update && *event < before);
        found.map(|(cache, _, time, event)| (*cache, *time, *event))
    }

    /// Returns true if the earlier lease of `fills` was no longer valid when the cache granted the
    /// later one. A lease lapses when it expires or when the cache crashes.
    pub(super) fn had_lease_lapsed(
        &self,
        world: &dyn World<Cache>,
        key: Key,
        fills: [Fill; 2],
    ) -> bool {
        let grants =
            fills.map(|fill| self.find_update(Update::Granted(key, fill.lease), fill.began));
        let [Some((_, one_at, _)), Some((_, other_at, _))] = grants else { return false };
        fills[0].lease.cache_restarts() != fills[1].lease.cache_restarts()
            || one_at.max(other_at).since(one_at.min(other_at)) >= world.config().lease
    }

    /// Describes two concurrent fills of `key`.
    pub(super) fn explain_herd(
        &self,
        world: &dyn World<Cache>,
        key: Key,
        mut fills: [Fill; 2],
    ) -> (String, Vec<EventId>) {
        sort_small_by_key(&mut fills, |fill| fill.began);
        let [first, second] = fills;
        let mut message = format!(
            "{} began to read {key} from the store at {}, and {} began a second read at {}, before \
             the first had finished.",
            world.name(first.web),
            first.began,
            world.name(second.web),
            second.began
        );
        let mut witnesses = vec![first.began, second.began];
        let grants =
            fills.map(|fill| self.find_update(Update::Granted(key, fill.lease), fill.began));
        if let [Some((cache, one_at, one)), Some((_, other_at, other))] = grants {
            message += &format!(
                " {} had granted each a lease on {key}, at {one} and {other}, {} apart; a lease \
                 lasts {}.",
                world.name(cache),
                one_at.max(other_at).since(one_at.min(other_at)),
                world.config().lease
            );
            witnesses.extend([one, other]);
        }
        sort_small(&mut witnesses);
        (message, witnesses)
    }

    /// Explains why the cache and the store were never seen to agree.
    pub(super) fn explain_disagreement(&self, world: &dyn World<Cache>) -> (String, Vec<EventId>) {
        if let Some(explanation) = self.explain_stale_entry(world) {
            return explanation;
        }
        for (id, record) in (0..).map(NodeId::node).zip(&self.nodes) {
            let name = world.name(id);
            if let Some(event) = record.crashed.filter(|_| !world.is_up(id)) {
                return (format!("{name} has been down since {event}"), vec![event]);
            }
        }
        ("some node was always busy or down".into(), Vec::new())
    }

    /// Describes a cached value that differs from the store and that no web server is replacing.
    fn explain_stale_entry(&self, world: &dyn World<Cache>) -> Option<(String, Vec<EventId>)> {
        let (mut cache, mut store, mut being_written) = (None, None, Vec::new());
        for (id, member) in at_rest(world) {
            match member {
                Member::Web(web) => being_written.extend(web.keys_being_written()),
                Member::Cache(server) => cache = Some(server),
                Member::Store(node) => store = Some((id, node)),
            }
        }
        let (store_id, store) = store?;
        let (key, cached) = cache?
            .values()
            .find(|(key, value)| *value != store.value(*key) && !being_written.contains(key))?;
        let steps = self.key_history(world, key, store_id);
        let clauses: Vec<String> =
            steps.iter().map(|(event, step)| format!("{step} at {event}")).collect();
        let message = format!(
            "for {key} the cache has {}, the store {}. {}",
            format_value(cached),
            format_value(store.value(key)),
            clauses.join(", then ")
        );
        Some((message, steps.into_keys().collect()))
    }

    /// Returns the latest fill and write of `key`, and the invalidation that followed the write.
    fn key_history(
        &self,
        world: &dyn World<Cache>,
        key: Key,
        store: NodeId,
    ) -> VecMap<EventId, String> {
        let mut steps = VecMap::new();
        let fill = self.updates.iter().rev().find_map(|(cache, update, _, event)| match *update {
            Update::Stored(stored, value, lease) if stored == key => {
                Some((world.name(*cache), value, lease, *event))
            }
            _ => None,
        });
        if let Some((cache, value, lease, event)) = fill {
            if let Some((.., granted)) = self.find_update(Update::Granted(key, lease), event) {
                steps.insert(granted, format!("{cache} granted lease {}", lease.0));
            }
            let value = format_value(value);
            steps.insert(event, format!("{cache} stored {value} under lease {}", lease.0));
        }
        let write = self.writes.iter().rfind(|(_, written, ..)| *written == key);
        if let Some((node, _, value, event)) = write {
            let step = format!("{} wrote {value}", world.name(*node));
            let is_invalidation = |(_, update, _, at): &&(NodeId, Update, Time, EventId)| {
                *update == Update::Invalidated(key) && at > event
            };
            if let Some((cache, .., invalidated)) = self.updates.iter().rfind(is_invalidation) {
                steps.insert(*event, step);
                steps.insert(*invalidated, format!("{} invalidated {key}", world.name(*cache)));
            } else {
                steps.insert(*event, format!("{step}, with no invalidation to follow,"));
            }
        }
        // A crash matters only if it changed the value that the store has.
        let Some(Member::Store(node)) = world.node(store) else { return steps };
        if let Some(crashed) = self.nodes[store.index()].crashed
            && node.value(key) != write.map(|(_, _, value, _)| *value)
        {
            steps.insert(crashed, format!("{} crashed", world.name(store)));
        }
        steps
    }
}

fn format_value(value: Option<u64>) -> String {
    value.map_or("nothing".to_string(), |value| value.to_string())
}
