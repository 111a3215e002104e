//! Monitors for the cluster-wide properties of Redis with Sentinel, and the measure of lost writes.

use super::convergence::Standings;
use super::data::{Position, ReplicationId};
use super::lost_writes::LostWrites;
use super::message::{Epoch, Vote};
use super::{LOST_WRITES, Member, Redis, Sentinel, Server};
use squall::prelude::*;
use squall::sorted::VecMap;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

type Verdict = Result<(), PropertyFailure>;
pub(super) type Cluster<'a> = &'a dyn World<Redis>;

pub(super) fn properties() -> Properties<Redis> {
    let (mut leaders, mut primaries) =
        (OneLeaderPerEpoch::default(), OnePrimaryPerEpoch::default());
    let (mut links, mut checksums) = (ReplicaFreshness::default(), SameHistorySameData::default());
    let writes = Rc::new(RefCell::new(LostWrites::default()));
    let [missed_writes, final_writes] = [(); 2].map(|()| Rc::clone(&writes));
    let standings = Rc::new(RefCell::new(Standings::default()));
    let observed = Rc::clone(&standings);
    Properties::none()
        .observe(move |world, moment| observed.borrow_mut().observe(world, moment))
        .always(
            "one-leader-per-epoch",
            "At most one Sentinel leads a failover in an epoch.",
            move |world, moment| leaders.observe(world, moment),
        )
        .always(
            "one-primary-per-epoch",
            "Sentinels with the same configuration epoch agree on the primary.",
            move |world, moment| primaries.observe(world, moment),
        )
        .always(
            "fresh-replica-promoted",
            "A promoted replica was disconnected from the primary for at most ten times \
             `down_after`, plus the time that the primary has been down.",
            move |world, moment| links.observe(world, moment),
        )
        .always(
            "same-history-same-data",
            "Servers at the same offset of one replication id have applied the same commands.",
            move |world, moment| checksums.observe(world, moment),
        )
        .eventually(
            "replicas-converge",
            "All running servers follow one primary and have its data, and all running Sentinels \
             know it.",
            has_converged,
        )
        .explain_with_witnesses(move |world| standings.borrow().explain(world))
        .sometimes("write-lost", "The primary lacks an acknowledged write.", move |_, _| {
            missed_writes.borrow().has_missed_write
        })
        .observe(move |world, moment| {
            if let Some((id, member)) = moment.node_at_rest(world) {
                writes.borrow_mut().observe(id, member);
            }
        })
        .measure_at_end(move |_, history, gauge| {
            gauge.count(LOST_WRITES, final_writes.borrow().count(history));
        })
}

fn idle_server<'a>(world: Cluster<'a>, moment: Moment) -> Option<(NodeId, &'a Server)> {
    match moment.node_at_rest(world)? {
        (id, Member::Server(server)) => Some((id, server)),
        (_, Member::Sentinel(_)) => None,
    }
}

fn idle_sentinel<'a>(world: Cluster<'a>, moment: Moment) -> Option<(NodeId, &'a Sentinel)> {
    match moment.node_at_rest(world)? {
        (id, Member::Sentinel(sentinel)) => Some((id, sentinel)),
        (_, Member::Server(_)) => None,
    }
}

/// Checks that each epoch has one failover leader. Votes are recorded to explain a violation.
#[derive(Default)]
struct OneLeaderPerEpoch {
    /// The first leader of each epoch, and the event at which it was observed.
    leaders: VecMap<Epoch, (NodeId, EventId)>,
    votes: VecMap<NodeId, Vec<(Vote, EventId)>>,
}

impl OneLeaderPerEpoch {
    fn observe(&mut self, world: Cluster<'_>, moment: Moment) -> Verdict {
        let Some((id, sentinel)) = idle_sentinel(world, moment) else { return Ok(()) };
        if let Some(vote) = sentinel.vote() {
            let votes = self.votes.entry(id).or_default();
            if votes.last().is_none_or(|(last, _)| *last != vote) {
                votes.push((vote, world.event()));
            }
        }
        let Some((epoch, ..)) = sentinel.leader_state() else { return Ok(()) };
        let (first, event) = *self.leaders.entry(epoch).or_insert((id, world.event()));
        if first == id {
            return Ok(());
        }
        let (one, other, now) = (world.name(first), world.name(id), world.event());
        let mut message = format!(
            "{one} (from {event}) and {other} (from {now}) both led the failover of epoch {epoch}."
        );
        let mut witnesses = vec![event];
        let double_vote = self.votes.iter().find_map(|(voter, votes)| {
            let find = |leader| votes.iter().find(|(vote, _)| *vote == Vote { leader, epoch });
            Some((*voter, find(first)?.1, find(id)?.1))
        });
        if let Some((voter, for_one, for_other)) = double_vote {
            message += &format!(
                " In that epoch, {} voted for {one} at {for_one} and for {other} at {for_other}.",
                world.name(voter)
            );
            witnesses.extend([for_one.min(for_other), for_one.max(for_other)]);
        }
        Err(PropertyFailure::new("two-leaders", message).with_witnesses(witnesses))
    }
}

/// Checks that Sentinels agree on the primary of each epoch. Stores the primary, the first Sentinel
/// that reported it, and the event.
#[derive(Default)]
struct OnePrimaryPerEpoch(VecMap<Epoch, (NodeId, NodeId, EventId)>);

impl OnePrimaryPerEpoch {
    fn observe(&mut self, world: Cluster<'_>, moment: Moment) -> Verdict {
        let Some((id, sentinel)) = idle_sentinel(world, moment) else { return Ok(()) };
        let (epoch, primary) = sentinel.configuration();
        let (first, by, event) = *self.0.entry(epoch).or_insert((primary, id, world.event()));
        if first == primary {
            return Ok(());
        }
        let (one, other) = (world.name(by), world.name(id));
        let (first, second) = (world.name(first), world.name(primary));
        let message = format!(
            "In epoch {epoch}, {one} took {first} as the primary at {event}, but {other} took \
             {second} at {}.",
            world.event()
        );
        Err(PropertyFailure::new("two-primaries", message).with_witnesses([event]))
    }
}

/// The maximum age of a Sentinel's information about a replica's link.
const MAX_INFO_AGE: Span = Span::secs(6);

/// Checks that Sentinels do not promote a replica that has been disconnected for too long.
#[derive(Default)]
struct ReplicaFreshness {
    down_since: VecMap<NodeId, (Time, EventId)>,
    /// The replica selections that have already been checked.
    checked: VecMap<(Epoch, NodeId), NodeId>,
}

impl ReplicaFreshness {
    fn observe(&mut self, world: Cluster<'_>, moment: Moment) -> Verdict {
        if let Moment::Down(id) = moment {
            self.down_since.remove(&id);
        }
        match moment.node_at_rest(world) {
            Some((id, Member::Server(server))) => {
                self.record_link_state(id, server, (world.time(), world.event()));
                Ok(())
            }
            Some((id, Member::Sentinel(sentinel))) => self.check_selection(world, id, sentinel),
            None => Ok(()),
        }
    }

    fn record_link_state(&mut self, id: NodeId, server: &Server, now: (Time, EventId)) {
        if server.upstream.as_ref().is_some_and(|upstream| !upstream.is_up()) {
            self.down_since.entry(id).or_insert(now);
        } else {
            self.down_since.remove(&id);
        }
    }

    /// Checks the replica that a Sentinel has selected for promotion.
    fn check_selection(&mut self, world: Cluster<'_>, id: NodeId, sentinel: &Sentinel) -> Verdict {
        let Some((epoch, Some(chosen), limit)) = sentinel.leader_state() else { return Ok(()) };
        if self.checked.insert((epoch, id), chosen).is_some() {
            return Ok(());
        }
        let Some((since, event)) = self.down_since.get(&chosen) else { return Ok(()) };
        let down = world.time().since(*since);
        if down <= limit + MAX_INFO_AGE {
            return Ok(());
        }
        let (name, replica) = (world.name(id), world.name(chosen));
        let message = format!(
            "{name} chose {replica} for promotion at {}, in epoch {epoch}. {replica}'s link to the \
             primary had been down since {event}, for {down}; the limit was {limit}.",
            world.event()
        );
        Err(PropertyFailure::new("stale-replica", message).with_witnesses([*event]))
    }
}

/// Checks that servers at the same position have applied the same commands.
#[derive(Default)]
struct SameHistorySameData {
    /// The first command hash observed at each position, with its server and event.
    checksums: BTreeMap<Position, (u64, NodeId, EventId)>,
    /// How each server came to its current replication id.
    adoptions: VecMap<NodeId, Adoption>,
    /// The first adoption of each replication id.
    origins: VecMap<ReplicationId, Adoption>,
}

#[derive(Clone, Copy)]
struct Adoption {
    server: NodeId,
    id: ReplicationId,
    /// The position up to which the server kept the data of its previous history.
    kept: Option<Position>,
    event: EventId,
}

impl SameHistorySameData {
    fn observe(&mut self, world: Cluster<'_>, moment: Moment) -> Verdict {
        let Some((id, server)) = idle_server(world, moment) else { return Ok(()) };
        let (position, checksum) = (server.history.position(), server.history.checksum);
        let now = world.event();
        if self.adoptions.get(&id).is_none_or(|adoption| adoption.id != position.id) {
            let kept = server.history.previous;
            let adoption = Adoption { server: id, id: position.id, kept, event: now };
            self.adoptions.insert(id, adoption);
            self.origins.entry(position.id).or_insert(adoption);
        }
        let (first, other, event) = *self.checksums.entry(position).or_insert((checksum, id, now));
        if first == checksum {
            return Ok(());
        }
        let (one, two) = (world.name(other), world.name(id));
        let mut message =
            format!("{one} (at {event}) and {two} (at {now}) have different data at {position}.");
        let mut witnesses = vec![event];
        let (origin, own) = (self.origins[&position.id], self.adoptions[&id]);
        let adoptions = [(origin, "began"), (own, "joined")];
        for (adoption, verb) in &adoptions[..if own.event == origin.event { 1 } else { 2 }] {
            let Adoption { server, kept, event, .. } = *adoption;
            let kept = kept.map(|kept| format!(", keeping its data up to {kept}"));
            let (name, kept) = (world.name(server), kept.unwrap_or_default());
            message += &format!(" {name} {verb} that history at {event}{kept}.");
            witnesses.push(event);
        }
        Err(PropertyFailure::new("diverged", message).with_witnesses(witnesses))
    }
}

/// Returns true if all running nodes agree on one primary and all replicas have its data.
fn has_converged(world: Cluster<'_>, _: Moment) -> bool {
    let mut all = (0..world.size()).map(NodeId::node);
    if all.any(|id| world.is_up(id) && world.node(id).is_none()) {
        return false;
    }
    let mut primary = None;
    for (id, member) in at_rest(world) {
        if let Member::Server(server) = member
            && server.is_primary()
            && primary.replace((id, server)).is_some()
        {
            return false;
        }
    }
    let Some((primary, primary_server)) = primary else { return false };
    at_rest(world).all(|(id, member)| match member {
        Member::Sentinel(sentinel) => sentinel.configuration().1 == primary,
        Member::Server(server) => {
            let follows = server.upstream.as_ref();
            let follows =
                follows.is_some_and(|upstream| upstream.primary == primary && upstream.is_up());
            let same = server.history.position() == primary_server.history.position()
                && server.history.data == primary_server.history.data;
            id == primary || (follows && same)
        }
    })
}
