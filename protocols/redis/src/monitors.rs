//! Monitors for the cluster-wide properties of Redis with Sentinel, and the measure of lost writes.

use super::data::{Position, ReplicationId};
use super::message::Epoch;
use super::{LOST, Member, Redis, Sentinel, Server};
use squall::prelude::*;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;

type Verdict = Result<(), Breach>;
type Cluster<'a> = &'a dyn World<Redis>;

pub(super) fn properties() -> Properties<Redis> {
    let (mut leaders, mut primaries) = (Leaders::default(), Primaries::default());
    let (mut links, mut prints) = (Links::default(), Prints::default());
    let mut writes = Writes::default();
    let has_lost = Rc::clone(&writes.has_lost);
    Properties::none()
        .always(
            "one-leader-per-epoch",
            "At most one Sentinel leads a failover in an epoch.",
            move |world, moment| leaders.watch(world, moment),
        )
        .always(
            "one-primary-per-epoch",
            "Sentinels with the same configuration epoch agree on the primary.",
            move |world, moment| primaries.watch(world, moment),
        )
        .always(
            "fresh-replica-promoted",
            "A promoted replica was disconnected from the primary for at most ten times `down_after`, plus the time that the primary has been down.",
            move |world, moment| links.watch(world, moment),
        )
        .always(
            "same-history-same-data",
            "Servers at the same offset of one replication id have applied the same commands.",
            move |world, moment| prints.watch(world, moment),
        )
        .eventually(
            "replicas-converge",
            "All running servers follow one primary and have its data, and all running Sentinels \
             know it.",
            converged,
        )
        .sometimes("write-lost", "An acknowledged write is lost.", move |_, _| has_lost.get())
        .measured(move |world, moment, gauge| writes.watch(world, moment, gauge))
}

fn server<'a>(world: Cluster<'a>, moment: Moment) -> Option<(NodeId, &'a Server)> {
    match moment.rested(world)? {
        (id, Member::Server(server)) => Some((id, server)),
        (_, Member::Sentinel(_)) => None,
    }
}

fn sentinel<'a>(world: Cluster<'a>, moment: Moment) -> Option<(NodeId, &'a Sentinel)> {
    match moment.rested(world)? {
        (id, Member::Sentinel(sentinel)) => Some((id, sentinel)),
        (_, Member::Server(_)) => None,
    }
}

/// Checks that each epoch has one failover leader. Stores the first leader observed and its event.
#[derive(Default)]
struct Leaders(BTreeMap<Epoch, (NodeId, EventId)>);

impl Leaders {
    fn watch(&mut self, world: Cluster<'_>, moment: Moment) -> Verdict {
        let Some((id, sentinel)) = sentinel(world, moment) else { return Ok(()) };
        let Some((epoch, ..)) = sentinel.leads() else { return Ok(()) };
        let (first, event) = *self.0.entry(epoch).or_insert((id, world.event()));
        if first == id {
            return Ok(());
        }
        let (first, second) = (world.name(first), world.name(id));
        let sentence = format!("{first} and {second} both led the failover of epoch {epoch}.");
        Err(Breach::new("two-leaders", sentence).witnessed([event]))
    }
}

/// Checks that Sentinels agree on the primary of each epoch. Stores the primary, the first Sentinel
/// that reported it, and the event.
#[derive(Default)]
struct Primaries(BTreeMap<Epoch, (NodeId, NodeId, EventId)>);

impl Primaries {
    fn watch(&mut self, world: Cluster<'_>, moment: Moment) -> Verdict {
        let Some((id, sentinel)) = sentinel(world, moment) else { return Ok(()) };
        let (epoch, primary) = sentinel.configuration();
        let (first, by, event) = *self.0.entry(epoch).or_insert((primary, id, world.event()));
        if first == primary {
            return Ok(());
        }
        let (one, other) = (world.name(by), world.name(id));
        let (first, second) = (world.name(first), world.name(primary));
        let sentence =
            format!("In epoch {epoch}, {one} has {first} as primary, but {other} has {second}.");
        Err(Breach::new("two-primaries", sentence).witnessed([event]))
    }
}

/// The maximum age of a Sentinel's information about a replica's link.
const REPORT: Span = Span::secs(6);

/// Checks that Sentinels do not promote a replica that has been disconnected for too long.
#[derive(Default)]
struct Links {
    down_since: BTreeMap<NodeId, (Time, EventId)>,
    /// The replica selections that have already been checked.
    judged: BTreeMap<(NodeId, Epoch), NodeId>,
}

impl Links {
    fn watch(&mut self, world: Cluster<'_>, moment: Moment) -> Verdict {
        if let Moment::Down(id) = moment {
            self.down_since.remove(&id);
        }
        match moment.rested(world) {
            Some((id, Member::Server(server))) => {
                self.note(id, server, (world.time(), world.event()));
                Ok(())
            }
            Some((id, Member::Sentinel(sentinel))) => self.judge(world, id, sentinel),
            None => Ok(()),
        }
    }

    fn note(&mut self, id: NodeId, server: &Server, now: (Time, EventId)) {
        if server.upstream.as_ref().is_some_and(|upstream| !upstream.is_up()) {
            self.down_since.entry(id).or_insert(now);
        } else {
            self.down_since.remove(&id);
        }
    }

    /// Checks the replica that a Sentinel has selected for promotion.
    fn judge(&mut self, world: Cluster<'_>, id: NodeId, sentinel: &Sentinel) -> Verdict {
        let Some((epoch, Some(chosen), limit)) = sentinel.leads() else { return Ok(()) };
        if self.judged.insert((id, epoch), chosen).is_some() {
            return Ok(());
        }
        let Some((since, event)) = self.down_since.get(&chosen) else { return Ok(()) };
        let down = world.time().since(*since);
        if down <= limit + REPORT {
            return Ok(());
        }
        let (name, replica) = (world.name(id), world.name(chosen));
        let sentence = format!(
            "{name} chose {replica} in epoch {epoch}, whose link to the primary had been down for \
             {down}; the limit was {limit}."
        );
        Err(Breach::new("stale-replica", sentence).witnessed([*event]))
    }
}

/// Checks that servers at the same position have applied the same commands. Stores the first
/// command hash observed at each position, with its server and event.
#[derive(Default)]
struct Prints(BTreeMap<Position, (u64, NodeId, EventId)>);

impl Prints {
    fn watch(&mut self, world: Cluster<'_>, moment: Moment) -> Verdict {
        let Some((id, server)) = server(world, moment) else { return Ok(()) };
        let (position, print) = (server.history.position(), server.history.print);
        let now = (print, id, world.event());
        let (first, other, event) = *self.0.entry(position).or_insert(now);
        if first == print {
            return Ok(());
        }
        let (one, two) = (world.name(other), world.name(id));
        let sentence = format!("{one} and {two} have different data at {position}.");
        Err(Breach::new("diverged", sentence).witnessed([event]))
    }
}

/// Returns true if all running nodes agree on one primary and all replicas have its data.
fn converged(world: Cluster<'_>, _: Moment) -> bool {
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
    let Some((primary, leading)) = primary else { return false };
    at_rest(world).all(|(id, member)| match member {
        Member::Sentinel(sentinel) => sentinel.configuration().1 == primary,
        Member::Server(server) => {
            let follows = server.upstream.as_ref();
            let follows = follows.is_some_and(|one| one.primary == primary && one.is_up());
            let same = server.history.position() == leading.history.position()
                && server.history.data == leading.history.data;
            id == primary || (follows && same)
        }
    })
}

/// Counts the acknowledged writes that the primary has lost, using the fork point of each history.
#[derive(Default)]
struct Writes {
    parents: BTreeMap<ReplicationId, Option<Position>>,
    /// The epoch and primary of the newest configuration on any Sentinel.
    configured: Option<(Epoch, NodeId)>,
    /// The servers that act as primaries, each with its promotion epoch and replication id.
    primaries: BTreeMap<NodeId, (Epoch, ReplicationId)>,
    /// The replication id of the configured primary.
    leading: Option<ReplicationId>,
    /// The positions of the acknowledged writes that have not been lost.
    acknowledged: BTreeMap<ReplicationId, Vec<Position>>,
    /// Shared with the property `write-lost`.
    has_lost: Rc<Cell<bool>>,
}

impl Writes {
    fn watch(&mut self, world: Cluster<'_>, moment: Moment, gauge: &mut Gauge) {
        let Some((id, member)) = moment.rested(world) else { return };
        let mut stale = false;
        match member {
            Member::Sentinel(sentinel) => {
                let (epoch, primary) = sentinel.configuration();
                if self.configured.is_none_or(|(latest, _)| epoch > latest) {
                    self.configured = Some((epoch, primary));
                }
            }
            Member::Server(server) if server.is_primary() => {
                let history = server.history.id;
                self.parents.entry(history).or_insert(server.history.parent);
                self.primaries.insert(id, (server.epoch, history));
                for position in server.acknowledged() {
                    self.acknowledged.entry(position.id).or_default().push(*position);
                    stale |= Some(history) != self.leading;
                }
            }
            Member::Server(_) => stale = self.primaries.remove(&id).is_some(),
        }
        let primary = self.configured.map(|(_, primary)| primary);
        let leading = match primary {
            Some(primary) => self.primaries.get(&primary),
            None => self.primaries.values().next(),
        };
        let leading = leading.map(|(_, history)| *history).or(self.leading);
        if leading != self.leading || stale {
            self.leading = leading;
            let lost = self.drop_lost();
            self.has_lost.set(self.has_lost.get() || lost > 0);
            gauge.count(LOST, lost);
        }
    }

    /// Returns true if `history` belongs to a server promoted by an unfinished failover, so that
    /// its writes may still survive.
    fn is_pending(&self, history: ReplicationId) -> bool {
        let latest = self.configured.map_or(Epoch::default(), |(epoch, _)| epoch);
        self.primaries.values().any(|(epoch, own)| *own == history && *epoch > latest)
    }

    /// Removes the writes that are missing from the primary's history, and returns their number.
    fn drop_lost(&mut self) -> u64 {
        let kept = self.kept();
        let pending: Vec<ReplicationId> =
            self.acknowledged.keys().copied().filter(|history| self.is_pending(*history)).collect();
        let mut lost = 0;
        for (history, writes) in &mut self.acknowledged {
            let before = writes.len();
            match kept.get(history) {
                _ if pending.contains(history) => {}
                None => writes.clear(),
                Some(None) => {}
                Some(Some(end)) => writes.retain(|write| write.offset <= end.offset),
            }
            lost += (before - writes.len()) as u64;
        }
        lost
    }

    /// Returns the position up to which the primary has inherited each ancestor history. The
    /// primary's own history maps to `None`.
    fn kept(&self) -> BTreeMap<ReplicationId, Option<Position>> {
        let mut kept = BTreeMap::new();
        let mut next = self.leading.map(|history| (history, None));
        while let Some((history, end)) = next {
            if kept.contains_key(&history) {
                break;
            }
            kept.insert(history, end);
            let parent = self.parents.get(&history).copied().flatten();
            next = parent.map(|parent| {
                // An ancestor is inherited only up to the lowest fork offset of its descendants.
                let end = end.map_or(parent.offset, |end: Position| end.offset.min(parent.offset));
                (parent.id, Some(Position { offset: end, ..parent }))
            });
        }
        kept
    }
}
