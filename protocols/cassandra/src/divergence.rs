//! Finds rows whose replicas differ, and describes how they came to.

use super::Cassandra;
use super::table::Cell;
use squall::prelude::*;
use squall::sorted::{VecSet, sort_small};

type Cluster<'a> = &'a dyn World<Cassandra>;

/// Returns a row and its replicas, if they differ or one of them is not at rest.
pub(super) fn find_divergent_row(world: Cluster<'_>) -> Option<(Key, Vec<NodeId>)> {
    let keys: VecSet<Key> =
        at_rest(world).flat_map(|(_, server)| server.rows.keys()).copied().collect();
    let ring = &at_rest(world).next()?.1.ring;
    keys.into_iter().find_map(|key| {
        let replicas = ring.replicas(key);
        let row = |id: &NodeId| world.node(*id).map(|server| server.row(key));
        let first = row(replicas.first()?);
        let agree = first.is_some() && replicas.iter().all(|id| row(id) == first);
        (!agree).then_some((key, replicas))
    })
}

/// The latest change of each row on each node, and each node's latest crash. Clones share them.
#[derive(Clone, Default)]
pub(super) struct RowHistory {
    changed: WitnessLog<(NodeId, Key)>,
    crashed: WitnessLog<NodeId>,
}

impl RowHistory {
    pub(super) fn observe(&self, world: Cluster<'_>, moment: Moment) {
        if let Moment::Down(id) = moment {
            self.crashed.record_latest(id, world.event());
        }
        let Some((id, server)) = moment.node_at_rest(world) else { return };
        for key in &server.observed.changed_rows {
            self.changed.record_latest((id, *key), world.event());
        }
    }

    /// Describes the newest and the oldest replica of a divergent row.
    pub(super) fn explain_divergence(&self, world: Cluster<'_>) -> (String, Vec<EventId>) {
        let Some((key, replicas)) = find_divergent_row(world) else {
            return ("some write was always in progress".to_string(), Vec::new());
        };
        let mut rows: Vec<(Option<Cell>, NodeId)> = Vec::new();
        for id in replicas {
            let Some(server) = world.node(id) else {
                let replica = format!("{}, a replica of {key},", world.name(id));
                return match self.crashed.get(&id).filter(|_| !world.is_up(id)) {
                    Some(event) => (format!("{replica} has been down since {event}"), vec![event]),
                    None => (format!("{replica} is not at rest"), Vec::new()),
                };
            };
            rows.push((server.row(key), id));
        }
        sort_small(&mut rows);
        let mut witnesses = VecSet::new();
        let (oldest, newest) = (rows[0], rows[rows.len() - 1]);
        let [ahead, behind] = [newest, oldest].map(|(cell, id)| {
            let cell = cell.map_or("nothing".to_string(), |cell| cell.to_string());
            let mut text = format!("{} has {cell}", world.name(id));
            if let Some(event) = self.changed.get(&(id, key)) {
                text += &format!(" (last changed at {event})");
                witnesses.insert(event);
            }
            text
        });
        let mut message = format!("for {key}, {ahead}, but {behind}");
        let lagging = oldest.1;
        if let Some(event) = self.crashed.get(&lagging) {
            message += &format!(" and crashed at {event}");
            witnesses.insert(event);
        }
        let hinted = at_rest(world)
            .find(|(_, server)| server.hints.get(&lagging).is_some_and(|it| it.contains_key(&key)));
        let holder = hinted.map_or("no node".to_string(), |(id, _)| world.name(id));
        message += &format!("; {holder} holds a hint for it");
        if world.config().repair_every.is_none() {
            message += ", and no repair is scheduled";
        }
        (message, witnesses.into_iter().collect())
    }
}
