//! Monitors for Consul's cluster-wide guarantees and for mutual exclusion under the lock.

use super::catalogue::Overwritten;
use super::operation::SessionId;
use super::{Consul, Participant, Server};
use squall::prelude::*;
use squall_shared::lasting::Lasting;
use squall_shared::watches::Revision;
use std::collections::BTreeMap;

type Verdict = Result<(), Breach>;
type Cluster<'a> = &'a dyn World<Consul>;

pub(super) fn properties() -> Properties<Consul> {
    let mut sessions = Lasting::of("session");
    let (mut delays, mut listed) = (Delays::default(), Listed::default());
    let mut written = BTreeMap::new();
    Properties::none()
        .always(
            "session-lasts",
            "A live node's session never ends before its TTL has elapsed since its owner requested the last renewal. Does not apply to scenarios with clock drift.",
            move |world, moment| watch_sessions(&mut sessions, world, moment),
        )
        .always(
            "lock-delay",
            "After the lock holder's session ends, no server that knows this grants the lock for `lock_delay`. Does not apply to scenarios with clock drift.",
            move |world, moment| delays.watch(world, moment),
        )
        .always(
            "instance-stays",
            "An instance stays in the catalogue while the agent on its machine restarts.",
            move |world, moment| listed.watch(world, moment),
        )
        .always(
            "no-lost-update",
            "Every write to the protected value replaces the value that the writer read. Consul does not guarantee this with `sequencer = false`.",
            move |world, moment| no_lost_update(&mut written, world, moment),
        )
        .eventually("lock-is-acquired", "An agent acquires the lock during the calm.", |_, moment| {
            matches!(moment, Moment::Mark(_, "locked"))
        })
        .eventually(
            "consumers-know",
            "Every consumer knows the instances on all machines that are up, and no others.",
            |world, _| consumers_know(world),
        )
}

fn server<'a>(world: Cluster<'a>, moment: Moment) -> Option<&'a Server> {
    match moment.rested(world)? {
        (_, Participant::Server(server)) => Some(server),
        _ => None,
    }
}

/// Checks that no update of the protected value was lost. `first_seen` maps each version to the
/// event at which a server first applied it.
fn no_lost_update(
    written: &mut BTreeMap<u64, EventId>,
    world: Cluster<'_>,
    moment: Moment,
) -> Verdict {
    let Some(server) = server(world, moment) else { return Ok(()) };
    let lock = server.catalogue().lock();
    written.entry(lock.value).or_insert(world.event());
    let Some(Overwritten { value, read }) = lock.overwritten else { return Ok(()) };
    let sentence = format!(
        "version {value} of the protected value was overwritten by an agent that had read version {read}."
    );
    let both = [read, value].into_iter().filter_map(|version| written.get(&version).copied());
    Err(Breach::new("overwritten", sentence).witnessed(both))
}

fn watch_sessions(
    sessions: &mut Lasting<SessionId>,
    world: Cluster<'_>,
    moment: Moment,
) -> Verdict {
    match moment.rested(world) {
        Some((id, Participant::Agent(agent))) => {
            if let Some(session) = agent.session() {
                sessions.look_at_owner(world, id, session);
            }
            Ok(())
        }
        Some((_, Participant::Server(server))) => {
            let (catalogue, ttl) = (server.catalogue(), world.config().session_ttl);
            let lasts = |session| !catalogue.has_expired(session);
            sessions.look_at_server(world, (server.raft.applied().count(), ttl), lasts)
        }
        _ => Ok(()),
    }
}

/// Checks that each running server enforces the lock delay after the holder's session ends.
#[derive(Default)]
struct Delays(BTreeMap<NodeId, Delay>);

struct Delay {
    /// The index at which the lock was last lost. `seen` has the time and event, if the server
    /// observed the loss.
    lost: Revision,
    seen: Option<(Time, EventId)>,
    let_through: u64,
}

impl Delays {
    fn watch(&mut self, world: Cluster<'_>, moment: Moment) -> Verdict {
        if let Moment::Down(id) = moment {
            self.0.remove(&id);
        }
        let Some((id, Participant::Server(server))) = moment.rested(world) else { return Ok(()) };
        let (lost, let_through) = (server.catalogue().lock().lost, server.let_through);
        let known = self.0.entry(id).or_insert(Delay { lost, seen: None, let_through });
        if lost > known.lost {
            (known.lost, known.seen) = (lost, Some((world.time(), world.event())));
        }
        if std::mem::replace(&mut known.let_through, let_through) == let_through {
            return Ok(());
        }
        let Some((since, event)) = known.seen else { return Ok(()) };
        let (after, delay) = (world.time().since(since), world.config().lock_delay);
        if after >= delay {
            return Ok(());
        }
        let after = Span::millis(after.as_nanos() / 1_000_000);
        let sentence = format!(
            "{} let an agent acquire the lock {after} after it saw the holder's session end; the lock delay is {delay}.",
            world.name(id)
        );
        Err(Breach::new("too-soon", sentence).witnessed([event]))
    }
}

/// Checks that registered instances stay in the catalogue. `machines` maps each machine to the
/// event at which its instance first appeared.
#[derive(Default)]
struct Listed {
    machines: BTreeMap<NodeId, EventId>,
    /// The highest number of entries that any server has applied.
    furthest: u64,
}

impl Listed {
    fn watch(&mut self, world: Cluster<'_>, moment: Moment) -> Verdict {
        let Some(server) = server(world, moment) else { return Ok(()) };
        if server.raft.applied().count() < self.furthest {
            return Ok(());
        }
        self.furthest = server.raft.applied().count();
        let has = |machine: &NodeId| server.catalogue().has_instance(*machine);
        for machine in (0..world.size()).map(NodeId::node).filter(has) {
            self.machines.entry(machine).or_insert(world.event());
        }
        let Some((machine, since)) = self.machines.iter().find(|(machine, _)| !has(machine)) else {
            return Ok(());
        };
        let sentence = format!(
            "the instance on {} is running but is no longer in the catalogue.",
            world.name(*machine)
        );
        Err(Breach::new("deregistered", sentence).witnessed([*since]))
    }
}

fn consumers_know(world: Cluster<'_>) -> bool {
    let agents: Vec<NodeId> = at_rest(world)
        .filter(|(_, node)| matches!(node, Participant::Agent(_)))
        .map(|(id, _)| id)
        .collect();
    at_rest(world).all(|(_, node)| match node {
        Participant::Consumer(consumer) => consumer.instances() == agents,
        Participant::Server(_) | Participant::Agent(_) => true,
    })
}
