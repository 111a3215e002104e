//! Monitors for Consul's cluster-wide guarantees and for mutual exclusion under the lock.

use super::catalogue::LostUpdate;
use super::operation::SessionId;
use super::{Consul, Participant, Server};
use squall::prelude::*;
use squall_shared::lease_monitor::LeaseMonitor;
use squall_shared::watches::Revision;
use std::collections::BTreeMap;

type Verdict = Result<(), PropertyFailure>;
type Cluster<'a> = &'a dyn World<Consul>;

pub(super) fn properties() -> Properties<Consul> {
    let mut sessions = LeaseMonitor::new("session");
    let (mut delays, mut registrations) =
        (LockDelayMonitor::default(), RegistrationMonitor::default());
    let mut first_seen = BTreeMap::new();
    Properties::none()
        .always(
            "session-lasts",
            "A live node's session never ends before its TTL has elapsed since its owner \
             requested the last renewal. Does not apply to scenarios with clock drift.",
            move |world, moment| check_session_ttls(&mut sessions, world, moment),
        )
        .always(
            "lock-delay",
            "After the lock holder's session ends, no server that knows this grants the lock for \
             `lock_delay`. Does not apply to scenarios with clock drift.",
            move |world, moment| delays.check(world, moment),
        )
        .always(
            "instance-stays",
            "An instance stays in the catalogue while the agent on its machine restarts.",
            move |world, moment| registrations.check(world, moment),
        )
        .always(
            "no-lost-update",
            "Every write to the protected value replaces the value that the writer read. Consul \
             does not guarantee this with `sequencer = false`.",
            move |world, moment| check_no_lost_update(&mut first_seen, world, moment),
        )
        .eventually(
            "lock-is-acquired",
            "An agent acquires the lock during the calm.",
            |_, moment| matches!(moment, Moment::Mark(_, "locked")),
        )
        .eventually(
            "consumers-know",
            "Every consumer knows the instances on all machines that are up, and no others.",
            |world, _| consumers_are_up_to_date(world),
        )
}

fn server_at_rest<'a>(world: Cluster<'a>, moment: Moment) -> Option<&'a Server> {
    match moment.node_at_rest(world)? {
        (_, Participant::Server(server)) => Some(server),
        _ => None,
    }
}

/// Checks that no update of the protected value was lost. `first_seen` maps each version to the
/// event at which a server first applied it.
fn check_no_lost_update(
    first_seen: &mut BTreeMap<u64, EventId>,
    world: Cluster<'_>,
    moment: Moment,
) -> Verdict {
    let Some(server) = server_at_rest(world, moment) else { return Ok(()) };
    let lock = server.catalogue().lock();
    first_seen.entry(lock.value).or_insert(world.event());
    let Some(LostUpdate { value, read }) = lock.overwritten else { return Ok(()) };
    let message = format!(
        "version {value} of the protected value was overwritten by an agent that had read \
         version {read}."
    );
    let witnesses =
        [read, value].into_iter().filter_map(|version| first_seen.get(&version).copied());
    Err(PropertyFailure::new("overwritten", message).with_witnesses(witnesses))
}

fn check_session_ttls(
    sessions: &mut LeaseMonitor<SessionId>,
    world: Cluster<'_>,
    moment: Moment,
) -> Verdict {
    match moment.node_at_rest(world) {
        Some((id, Participant::Agent(agent))) => {
            if let Some(session) = agent.session() {
                sessions.observe_owner(world, id, session);
            }
            Ok(())
        }
        Some((_, Participant::Server(server))) => {
            let (catalogue, ttl) = (server.catalogue(), world.config().session_ttl);
            let is_live = |session| !catalogue.has_expired(session);
            sessions.check_server(world, (server.raft.applied().count(), ttl), is_live)
        }
        _ => Ok(()),
    }
}

/// Checks that each running server enforces the lock delay after the holder's session ends.
#[derive(Default)]
struct LockDelayMonitor(BTreeMap<NodeId, LockDelayState>);

struct LockDelayState {
    /// The index at which the lock was last lost. `seen` has the time and event, if the server
    /// observed the loss.
    lost: Revision,
    seen: Option<(Time, EventId)>,
    admitted: u64,
}

impl LockDelayMonitor {
    fn check(&mut self, world: Cluster<'_>, moment: Moment) -> Verdict {
        if let Moment::Down(id) = moment {
            self.0.remove(&id);
        }
        let Some((id, Participant::Server(server))) = moment.node_at_rest(world) else {
            return Ok(());
        };
        let (lost, admitted) = (server.catalogue().lock().lost, server.admitted_lock_requests);
        let state = self.0.entry(id).or_insert(LockDelayState { lost, seen: None, admitted });
        if lost > state.lost {
            (state.lost, state.seen) = (lost, Some((world.time(), world.event())));
        }
        if std::mem::replace(&mut state.admitted, admitted) == admitted {
            return Ok(());
        }
        let Some((since, event)) = state.seen else { return Ok(()) };
        let (after, delay) = (world.time().since(since), world.config().lock_delay);
        if after >= delay {
            return Ok(());
        }
        let after = Span::millis(after.as_nanos() / 1_000_000);
        let message = format!(
            "{} let an agent acquire the lock {after} after it saw the holder's session end; the \
             lock delay is {delay}.",
            world.name(id)
        );
        Err(PropertyFailure::new("too-soon", message).with_witnesses([event]))
    }
}

/// Checks that registered instances stay in the catalogue. `machines` maps each machine to the
/// event at which its instance first appeared.
#[derive(Default)]
struct RegistrationMonitor {
    machines: BTreeMap<NodeId, EventId>,
    /// The highest number of entries that any server has applied.
    max_applied: u64,
}

impl RegistrationMonitor {
    fn check(&mut self, world: Cluster<'_>, moment: Moment) -> Verdict {
        let Some(server) = server_at_rest(world, moment) else { return Ok(()) };
        if server.raft.applied().count() < self.max_applied {
            return Ok(());
        }
        self.max_applied = server.raft.applied().count();
        let is_registered = |machine: &NodeId| server.catalogue().has_instance(*machine);
        for machine in (0..world.size()).map(NodeId::node).filter(is_registered) {
            self.machines.entry(machine).or_insert(world.event());
        }
        let Some((machine, since)) =
            self.machines.iter().find(|(machine, _)| !is_registered(machine))
        else {
            return Ok(());
        };
        let message = format!(
            "the instance on {} is running but is no longer in the catalogue.",
            world.name(*machine)
        );
        Err(PropertyFailure::new("deregistered", message).with_witnesses([*since]))
    }
}

fn consumers_are_up_to_date(world: Cluster<'_>) -> bool {
    let agents: Vec<NodeId> = at_rest(world)
        .filter(|(_, node)| matches!(node, Participant::Agent(_)))
        .map(|(id, _)| id)
        .collect();
    at_rest(world).all(|(_, node)| match node {
        Participant::Consumer(consumer) => consumer.instances() == agents,
        Participant::Server(_) | Participant::Agent(_) => true,
    })
}
