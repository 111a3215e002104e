//! Monitors for Consul's cluster-wide guarantees and for mutual exclusion under the lock.

use super::evidence::Evidence;
use super::operation::SessionId;
use super::{CONSUMER, Consul, Participant, Server};
use squall::prelude::*;
use squall::sorted::{VecMap, VecSet};
use squall_shared::lease_monitor::LeaseMonitor;
use squall_shared::watches::Revision;
use std::cell::RefCell;
use std::rc::Rc;

type Verdict = Result<(), PropertyFailure>;
type Cluster<'a> = &'a dyn World<Consul>;

pub(super) fn properties() -> Properties<Consul> {
    let mut sessions = LeaseMonitor::new("session");
    let (mut delays, mut registrations) =
        (LockDelayMonitor::default(), RegistrationMonitor::default());
    let evidence = Rc::new(RefCell::new(Evidence::default()));
    let [for_instances, for_updates, for_lock, for_consumers] = [(); 4].map(|()| evidence.clone());
    Properties::none()
        .observe(move |world, moment| evidence.borrow_mut().observe(world, moment))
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
            move |world, moment| registrations.check(world, moment, &for_instances.borrow()),
        )
        .always(
            "no-lost-update",
            "Every write to the protected value replaces the value that the writer read. Consul \
             does not guarantee this with `sequencer = false`.",
            move |world, moment| check_no_lost_update(world, moment, &for_updates.borrow()),
        )
        .eventually(
            "lock-is-acquired",
            "An agent acquires the lock during the calm.",
            |_, moment| matches!(moment, Moment::Mark(_, "locked")),
        )
        .explain_with_witnesses(move |world| for_lock.borrow().explain_unavailable_lock(world))
        .eventually(
            "consumers-know",
            "Every consumer knows the instances on all machines that are up, and no others.",
            // Skip marks: they can occur inside a handler, where the node's state is not visible.
            |world, moment| !matches!(moment, Moment::Mark(..)) && consumers_are_up_to_date(world),
        )
        .requires_kind(CONSUMER)
        .explain_with_witnesses(move |world| {
            for_consumers.borrow().explain_outdated_consumer(world, &agents_at_rest(world))
        })
}

fn server_at_rest<'a>(world: Cluster<'a>, moment: Moment) -> Option<(NodeId, &'a Server)> {
    match moment.node_at_rest(world)? {
        (id, Participant::Server(server)) => Some((id, server)),
        _ => None,
    }
}

/// Checks that no update of the protected value was lost.
fn check_no_lost_update(world: Cluster<'_>, moment: Moment, evidence: &Evidence) -> Verdict {
    let Some((_, server)) = server_at_rest(world, moment) else { return Ok(()) };
    let Some(lost) = server.catalogue().lock().overwritten else { return Ok(()) };
    let (message, witnesses) = evidence.explain_lost_update(world, lost);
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
        Some((id, Participant::Server(server))) => {
            sessions.observe_server(world, id, server.raft.is_leader(), &server.expired_sessions);
            let (catalogue, ttl) = (server.catalogue(), world.config().session_ttl);
            let is_live = |session| !catalogue.has_expired(session);
            sessions.check_server(world, (server.raft.applied().count(), ttl), is_live)
        }
        _ => Ok(()),
    }
}

/// Checks that each running server enforces the lock delay after the holder's session ends.
#[derive(Default)]
struct LockDelayMonitor(VecMap<NodeId, LockDelayState>);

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
            "{} saw the lock holder's session end at {event}, and let an agent acquire the lock \
             {after} later, at {}; `lock_delay` is {delay}.",
            world.name(id),
            world.event()
        );
        let witnesses = VecSet::from([event, world.event()]);
        Err(PropertyFailure::new("too-soon", message).with_witnesses(witnesses))
    }
}

/// Checks that registered instances stay in the catalogue. `machines` maps each machine to the
/// event at which its instance first appeared.
#[derive(Default)]
struct RegistrationMonitor {
    machines: VecMap<NodeId, EventId>,
    /// The highest number of entries that any server has applied.
    max_applied: u64,
}

impl RegistrationMonitor {
    fn check(&mut self, world: Cluster<'_>, moment: Moment, evidence: &Evidence) -> Verdict {
        let Some((id, server)) = server_at_rest(world, moment) else { return Ok(()) };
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
        let (message, witnesses) = evidence.explain_deregistration(world, id, (*machine, *since));
        Err(PropertyFailure::new("deregistered", message).with_witnesses(witnesses))
    }
}

fn agents_at_rest(world: Cluster<'_>) -> Vec<NodeId> {
    let agents = at_rest(world).filter(|(_, node)| matches!(node, Participant::Agent(_)));
    agents.map(|(id, _)| id).collect()
}

fn consumers_are_up_to_date(world: Cluster<'_>) -> bool {
    let agents = agents_at_rest(world);
    at_rest(world).all(|(_, node)| match node {
        Participant::Consumer(consumer) => consumer.instances() == agents,
        Participant::Server(_) | Participant::Agent(_) => true,
    })
}
