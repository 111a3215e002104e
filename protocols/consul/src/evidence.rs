//! Records changes to the lock, the catalogue and the agents, and describes violations with them.

use super::catalogue::{Catalogue, LostUpdate};
use super::operation::{Operation, SessionId};
use super::{Agent, Consul, Participant};
use squall::prelude::*;
use squall::sorted::{VecMap, VecSet};
use squall_shared::watches::Revision;
use std::collections::BTreeMap;

type Cluster<'a> = &'a dyn World<Consul>;
type Explanation = (String, Vec<EventId>);

/// The events that Consul's violations cite. A property sees them up to the previous moment.
#[derive(Default)]
pub(super) struct Evidence {
    nodes: Vec<NodeRecord>,
    lock_index: Revision,
    /// The lock's holder, and the event at which that last changed.
    holder: Option<SessionId>,
    holder_changed: Option<EventId>,
    /// The protected value, and the event at which a server first applied it.
    value: u64,
    value_changed: Option<EventId>,
    /// The sessions that ended while they held the lock.
    ended: BTreeMap<SessionId, EventId>,
    machines_index: Revision,
}

#[derive(Clone, Default)]
struct NodeRecord {
    booted: Option<EventId>,
    crashed: Option<EventId>,
    /// The boot at which an agent last reported that it has no instance.
    deregistered: Option<EventId>,
    /// When a server first applied the latest grant of the lock to an agent.
    locked: Option<(Time, EventId)>,
    write: Option<PendingWrite>,
    /// Whether the catalogue lists an agent's instance as healthy, and when that last changed.
    is_healthy: bool,
    health_changed: Option<EventId>,
    /// A consumer's instances, and the event at which they last changed.
    instances: Vec<NodeId>,
    instances_changed: Option<EventId>,
}

/// An agent's unanswered write of the protected value.
#[derive(Clone, Copy)]
struct PendingWrite {
    value: u64,
    session: Option<SessionId>,
    locked: EventId,
    sent: EventId,
    /// The time from the acquisition of the lock to the write.
    delay: Span,
}

impl Evidence {
    pub(super) fn observe(&mut self, world: Cluster<'_>, moment: Moment) {
        self.nodes.resize_with(world.size() as usize, NodeRecord::default);
        let event = world.event();
        match moment {
            Moment::Mark(..) => {}
            Moment::Down(id) => {
                let record = &mut self.nodes[id.index()];
                (record.booted, record.crashed) = (None, Some(event));
            }
            Moment::Rest(id) => {
                let record = &mut self.nodes[id.index()];
                match world.node(id) {
                    Some(Participant::Agent(agent)) => record.observe_agent(world, agent),
                    Some(Participant::Consumer(it)) if it.instances() != record.instances => {
                        record.instances = it.instances().to_vec();
                        record.instances_changed = Some(event);
                    }
                    Some(Participant::Server(it)) => self.observe_catalogue(world, it.catalogue()),
                    Some(Participant::Consumer(_)) | None => {}
                }
            }
        }
    }

    /// Records the changes that a server is the first to apply.
    fn observe_catalogue(&mut self, world: Cluster<'_>, catalogue: &Catalogue) {
        let (lock, event) = (catalogue.lock(), world.event());
        if lock.modified > self.lock_index {
            self.lock_index = lock.modified;
            if let Some(holder) = self.holder.filter(|holder| !catalogue.has_session(*holder)) {
                self.ended.insert(holder, event);
            }
            if std::mem::replace(&mut self.holder, lock.holder) != lock.holder {
                self.holder_changed = Some(event);
                if let Some(holder) = lock.holder {
                    self.nodes[holder.node.index()].locked = Some((world.time(), event));
                }
            }
            if std::mem::replace(&mut self.value, lock.value) != lock.value {
                self.value_changed = Some(event);
            }
        }
        let index = catalogue.modify_index(&Operation::Instances(Revision(0)));
        if index > self.machines_index {
            self.machines_index = index;
            for (id, record) in (0..).map(NodeId::node).zip(&mut self.nodes) {
                let is_healthy = catalogue.has_instance(id) && catalogue.is_alive(id) == Some(true);
                if std::mem::replace(&mut record.is_healthy, is_healthy) != is_healthy {
                    record.health_changed = Some(event);
                }
            }
        }
    }

    fn records(&self) -> impl Iterator<Item = (NodeId, &NodeRecord)> {
        (0..).map(NodeId::node).zip(&self.nodes)
    }

    /// Describes the write that the current event applied, which replaced a value it had not read.
    pub(super) fn explain_lost_update(&self, world: Cluster<'_>, lost: LostUpdate) -> Explanation {
        let (LostUpdate { value, read }, now) = (lost, world.event());
        let mut witnesses = VecSet::from([now]);
        let mut message = format!("version {value} of the protected value");
        if let Some(event) = self.value_changed.filter(|_| self.value == value) {
            message += &format!(", written at {event},");
            witnesses.insert(event);
        }
        message += &format!(" was overwritten at {now} by ");
        let writes = self.records().filter_map(|(id, record)| Some((id, record.write?)));
        let stale = writes.filter(|(_, it)| it.value == read + 1).max_by_key(|(_, it)| it.sent);
        let Some((agent, PendingWrite { session, locked, sent, delay, .. })) = stale else {
            message += &format!("an agent that had read version {read}.");
            return (message, witnesses.into_iter().collect());
        };
        message += &format!(
            "{}, which had read version {read} when it was granted the lock at {locked}. It sent \
             the write {delay} later, at {sent}",
            world.name(agent)
        );
        witnesses.extend([locked, sent]);
        if let Some(ended) = session.and_then(|session| self.ended.get(&session)) {
            message += &format!("; its session lost the lock at {ended}");
            witnesses.insert(*ended);
        }
        (message + ".", witnesses.into_iter().collect())
    }

    /// Describes how `server` came to remove the instance on `machine` in the current event.
    pub(super) fn explain_deregistration(
        &self,
        world: Cluster<'_>,
        server: NodeId,
        (machine, registered): (NodeId, EventId),
    ) -> Explanation {
        let (name, now) = (world.name(machine), world.event());
        let mut witnesses = VecSet::from([registered, now]);
        let mut message = format!(
            "the instance on {name}, registered at {registered}, is still running, but {} removed \
             it from the catalogue at {now}.",
            world.name(server)
        );
        if let Some(event) = self.nodes.get(machine.index()).and_then(|it| it.deregistered) {
            message += &format!(
                " {name} had restarted at {event} without a record of the instance, and reported \
                 that it has none."
            );
            witnesses.insert(event);
        }
        (message, witnesses.into_iter().collect())
    }

    /// Explains why no agent acquired the lock.
    pub(super) fn explain_unavailable_lock(&self, world: Cluster<'_>) -> Explanation {
        let (mut clauses, mut witnesses) = (Vec::new(), Vec::new());
        let acquisitions = self.records().filter_map(|(id, record)| Some((record.locked?.1, id)));
        if let Some((event, agent)) = acquisitions.max() {
            clauses.push(format!("{} last acquired the lock, at {event}", world.name(agent)));
            witnesses.push(event);
        } else {
            clauses.push("no agent has ever acquired the lock".to_string());
        }
        if let Some(event) = self.holder_changed {
            let ended = self.ended.values().any(|ended| *ended == event);
            clauses.push(match self.holder {
                Some(it) => {
                    format!("a session of {} has held it since {event}", world.name(it.node))
                }
                None if ended => format!(
                    "the holder's session ended at {event}, and `lock_delay` is {}",
                    world.config().lock_delay
                ),
                None => format!("it has been free since {event}"),
            });
            witnesses.push(event);
        }
        let leads =
            |node: &Participant| matches!(node, Participant::Server(it) if it.raft.is_leader());
        if !at_rest(world).any(|(_, node)| leads(node)) {
            clauses.push("no server is leader".to_string());
        }
        (clauses.join("; "), witnesses)
    }

    /// Explains why a consumer never had the list `expected`.
    pub(super) fn explain_outdated_consumer(
        &self,
        world: Cluster<'_>,
        expected: &[NodeId],
    ) -> Explanation {
        let wrong = at_rest(world).find_map(|(id, node)| {
            let Participant::Consumer(consumer) = node else { return None };
            let is_wrong =
                |it: &&NodeId| expected.contains(it) != consumer.instances().contains(it);
            Some((id, *expected.iter().chain(consumer.instances()).find(is_wrong)?))
        });
        let Some((consumer, agent)) = wrong else {
            return ("no node was at rest".to_string(), Vec::new());
        };
        let (record, name) = (&self.nodes[agent.index()], world.name(agent));
        let verb = if expected.contains(&agent) { "does not list" } else { "lists" };
        let life = match record.booted {
            Some(event) => Some((event, format!("{name} booted"))),
            None => record.crashed.map(|event| (event, format!("{name} crashed"))),
        };
        let health = if record.is_healthy { "healthy" } else { "failed or absent" };
        let catalogue =
            record.health_changed.map(|event| (event, format!("the catalogue marked it {health}")));
        let list = self.nodes[consumer.index()].instances_changed;
        let list = list.map(|event| (event, "the consumer's list last changed".to_string()));
        let steps: VecMap<EventId, String> =
            [life, catalogue, list].into_iter().flatten().collect();
        let clauses: Vec<String> =
            steps.iter().map(|(event, step)| format!("{step} at {event}")).collect();
        let message =
            format!("{} {verb} {name}; {}", world.name(consumer), clauses.join(", then "));
        (message, steps.into_keys().collect())
    }
}

impl NodeRecord {
    fn observe_agent(&mut self, world: Cluster<'_>, agent: &Agent) {
        if self.booted.is_none() {
            self.booted = Some(world.event());
            if !agent.has_instance {
                self.deregistered = self.booted;
            }
        }
        let value = agent.pending_write();
        if value != self.write.map(|write| write.value) {
            self.write = value.zip(self.locked).map(|(value, (at, locked))| PendingWrite {
                value,
                session: agent.session().map(|held| held.key),
                locked,
                sent: world.event(),
                delay: world.time().since(at),
            });
        }
    }
}
