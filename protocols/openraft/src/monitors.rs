//! The cluster-wide properties of openraft: one leader per term, and equal state machines.

use crate::OpenRaft;
use crate::server::ServerStatus;
use openraft::ServerState;
use squall::prelude::*;
use squall::sorted::{VecMap, VecSet};
use std::cell::RefCell;
use std::rc::Rc;

type Cluster<'a> = &'a dyn World<OpenRaft>;

pub(crate) fn properties() -> Properties<OpenRaft> {
    let mut leaders = VecMap::new();
    let mut first_leader = None;
    let history = Rc::new(RefCell::new(ApplyHistory::default()));
    let observer = history.clone();
    Properties::none()
        .observe(move |world, moment| observer.borrow_mut().observe(world, moment))
        .always("election-safety", "No term has two leaders.", move |world, _| {
            check_election_safety(world, &mut leaders)
        })
        .sometimes("leader-change", "A second server is elected.", move |_, moment| {
            let Moment::Mark(id, "leader-elected") = moment else { return false };
            *first_leader.get_or_insert(id) != id
        })
        .eventually("all-applied", "All servers have applied the same entries.", |world, _| {
            let mut applied = server_statuses(world).map(|(_, status)| status.machine.borrow());
            let Some(first) = applied.next() else { return false };
            first.last.is_some() && applied.all(|other| *other == *first)
        })
        .explain_with_witnesses(move |world| history.borrow().explain_difference(world))
}

/// Returns the status of each running server that is at rest.
fn server_statuses(world: Cluster<'_>) -> impl Iterator<Item = (NodeId, &ServerStatus)> {
    at_rest(world).filter_map(|(id, node)| Some((id, node.exposed::<ServerStatus>()?)))
}

/// Checks the current leaders against `leaders`, the first leader of each term.
fn check_election_safety(
    world: Cluster<'_>,
    leaders: &mut VecMap<u64, (NodeId, EventId)>,
) -> Result<(), PropertyFailure> {
    for (id, status) in server_statuses(world) {
        let (ServerState::Leader, term) = status.role.get() else { continue };
        let now = world.event();
        let (first, since) = *leaders.entry(term).or_insert((id, now));
        if first != id {
            let (first, second) = (world.name(first), world.name(id));
            let message = format!(
                "{first} became leader of term {term} at {since}, and {second} became leader of \
                 the same term at {now}."
            );
            return Err(PropertyFailure::new("two-leaders", message).with_witnesses([since, now]));
        }
    }
    Ok(())
}

/// Returns the index of the last entry that a server has applied.
fn applied_index(status: &ServerStatus) -> Option<u64> {
    status.machine.borrow().last.as_ref().map(|last| last.index)
}

/// The events at which servers applied log entries.
#[derive(Default)]
struct ApplyHistory {
    /// Each server's last applied index, and the event at which that last changed.
    latest: VecMap<NodeId, (Option<u64>, EventId)>,
    /// Each new highest applied index, with the server and event that reached it.
    frontier: Vec<(Option<u64>, NodeId, EventId)>,
}

impl ApplyHistory {
    fn observe(&mut self, world: Cluster<'_>, moment: Moment) {
        let Some((id, node)) = moment.node_at_rest(world) else { return };
        let Some(status) = node.exposed::<ServerStatus>() else { return };
        let index = applied_index(status);
        if self.latest.get(&id).is_none_or(|(before, _)| *before != index) {
            self.latest.insert(id, (index, world.event()));
        }
        if index > self.frontier.last().and_then(|(highest, ..)| *highest) {
            self.frontier.push((index, id, world.event()));
        }
    }

    /// Describes the server that is furthest behind, or else two servers whose states differ.
    fn explain_difference(&self, world: Cluster<'_>) -> (String, Vec<EventId>) {
        let behind = server_statuses(world).min_by_key(|(_, status)| applied_index(status));
        let Some((id, status)) = behind else {
            return ("no server is running".to_string(), Vec::new());
        };
        let (index, since) = self.latest.get(&id).copied().unwrap_or((None, world.event()));
        let (name, (role, term)) = (world.name(id), status.role.get());
        let role = format!("{role:?}").to_lowercase();
        let applied =
            index.map_or("no entry".to_string(), |it| format!("nothing after entry {it}"));
        let mut message =
            format!("{name} ({role} in term {term}) has applied {applied} since {since}");
        let mut witnesses = VecSet::from([since]);
        let differs = |(_, other): &(NodeId, &ServerStatus)| other.machine != status.machine;
        if let Some((_, other, event)) = self.frontier.iter().find(|(next, ..)| *next > index) {
            message += &format!(", but {} applied the next entry at {event}", world.name(*other));
            witnesses.insert(*event);
        } else if let Some((other, _)) = server_statuses(world).find(differs)
            && let Some((_, event)) = self.latest.get(&other)
        {
            let other = world.name(other);
            message += &format!("; {other} got as far at {event}, but with a different state");
            witnesses.insert(*event);
        }
        if !server_statuses(world).any(|(_, status)| status.role.get().0 == ServerState::Leader) {
            message += "; no server is leader";
        }
        (message, witnesses.into_iter().collect())
    }
}
