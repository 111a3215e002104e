//! Records when instances start and stop and when their leases change, and describes violations
//! with those events.

use super::registry::{Eviction, Registry};
use super::{Eureka, Participant};
use squall::prelude::*;
use squall::sorted::VecSet;

type Cluster<'a> = &'a dyn World<Eureka>;
type Explanation = (String, Vec<EventId>);

/// The events that Eureka's violations cite. A property sees them up to the previous moment.
#[derive(Default)]
pub(super) struct Evidence(Vec<NodeRecord>);

#[derive(Default)]
struct NodeRecord {
    /// How the node last started or stopped.
    life: Option<(Life, EventId)>,
    /// A registry's leases, indexed by instance.
    leases: Vec<Option<LeaseRecord>>,
    lease_count: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Life {
    Started,
    Stopped,
    Down,
}

#[derive(Clone, Copy)]
struct LeaseRecord {
    renewed_at: LocalTime,
    renewed: EventId,
    removed: Option<EventId>,
}

impl Evidence {
    pub(super) fn observe(&mut self, world: Cluster<'_>, moment: Moment) {
        self.0.resize_with(world.size() as usize, NodeRecord::default);
        let event = world.event();
        if let Moment::Down(id) = moment {
            let life = Some((Life::Down, event));
            self.0[id.index()] = NodeRecord { life, ..NodeRecord::default() };
        }
        let Some((id, node)) = moment.node_at_rest(world) else { return };
        let record = &mut self.0[id.index()];
        let life = match node {
            Participant::Instance(instance) if !instance.is_running() => Life::Stopped,
            Participant::Instance(_) | Participant::Consumer(_) => Life::Started,
            Participant::Registry(registry) => {
                record.observe_leases(world, registry);
                Life::Started
            }
        };
        if record.life.is_none_or(|(before, _)| before != life) {
            record.life = Some((life, event));
        }
    }

    fn lease(&self, registry: NodeId, instance: NodeId) -> Option<LeaseRecord> {
        *self.0.get(registry.index())?.leases.get(instance.index())?
    }

    /// Says how a node last started or stopped, and adds that event to `witnesses`.
    fn cite_life(&self, node: NodeId, witnesses: &mut VecSet<EventId>) -> String {
        let Some((life, event)) = self.0.get(node.index()).and_then(|record| record.life) else {
            return "has not started".to_string();
        };
        witnesses.insert(event);
        match life {
            Life::Started => format!("started at {event}"),
            Life::Stopped => format!("shut down and cancelled its lease at {event}"),
            Life::Down => format!("went down at {event}"),
        }
    }

    /// Describes the eviction that `registry` made in the current event.
    pub(super) fn explain_eviction(
        &self,
        world: Cluster<'_>,
        registry: NodeId,
        eviction: &Eviction,
    ) -> Explanation {
        let Eviction { registered, evicted, renewals: (renewals, threshold) } = eviction;
        let mut witnesses = VecSet::from([world.event()]);
        let mut message = format!(
            "{} evicted {} of {registered} instances at {}",
            world.name(registry),
            evicted.len(),
            world.event()
        );
        let leases = evicted.iter().filter_map(|instance| self.lease(registry, *instance));
        if let Some(last) = leases.map(|lease| lease.renewed).max() {
            message += &format!(" (last renewed at {last})");
            witnesses.insert(last);
        }
        let interval = world.config().lease_renewal_interval;
        let expected = *registered as u64 * Span::secs(60).as_nanos() / interval.as_nanos();
        message += &format!(
            ". It counted {renewals} renewals in a minute, against a self-preservation threshold \
             of {threshold}; {registered} instances that renew every {interval} send {expected}."
        );
        (message, witnesses.into_iter().collect())
    }

    /// Describes the return of an instance that the registry had removed at the event `removed`.
    pub(super) fn explain_return(
        &self,
        world: Cluster<'_>,
        (id, registry): (NodeId, &Registry),
        (instance, removed): (NodeId, EventId),
    ) -> Explanation {
        let mut witnesses = VecSet::from([removed, world.event()]);
        let name = world.name(id);
        let message = format!(
            "{} {}, and {name} removed it at {removed}. It has not started again, but at {} {name} \
             lists it once more, after a registration from {}.",
            world.name(instance),
            self.cite_life(instance, &mut witnesses),
            world.event(),
            world.name(registry.source_of(instance).unwrap_or(instance))
        );
        (message, witnesses.into_iter().collect())
    }

    /// Explains why a registry never listed exactly the instances `running`.
    pub(super) fn explain_disagreement(
        &self,
        world: Cluster<'_>,
        running: &[NodeId],
    ) -> Explanation {
        let wrong = at_rest(world).find_map(|(id, node)| {
            let Participant::Registry(registry) = node else { return None };
            let is_wrong = |it: &NodeId| running.contains(it) != registry.is_registered(*it);
            Some((
                id,
                registry,
                registry.instances().chain(running.iter().copied()).find(is_wrong)?,
            ))
        });
        let Some((id, registry, instance)) = wrong else {
            return ("no node was at rest".to_string(), Vec::new());
        };
        let (name, mut witnesses) = (world.name(id), VecSet::new());
        let is_listed = registry.is_registered(instance);
        let mut message = format!(
            "{name} {} {}, which {}; ",
            if is_listed { "still lists" } else { "does not list" },
            world.name(instance),
            self.cite_life(instance, &mut witnesses)
        );
        match self.lease(id, instance) {
            Some(LeaseRecord { removed: Some(event), .. }) => {
                message += &format!("{name} removed its lease at {event}");
                witnesses.insert(event);
            }
            Some(LeaseRecord { renewed, .. }) => {
                message += &format!("its lease was last renewed at {renewed}");
                witnesses.insert(renewed);
            }
            None => {
                let life = self.cite_life(id, &mut witnesses);
                message += &format!("{name} {life} and has had no lease for it since");
            }
        }
        if is_listed && registry.is_in_self_preservation() {
            let (renewals, threshold) = registry.renewals_and_threshold();
            message += &format!(
                ". {name} evicts nothing: its {renewals} renewals a minute do not exceed the \
                 self-preservation threshold of {threshold}"
            );
        }
        (message, witnesses.into_iter().collect())
    }
}

impl NodeRecord {
    fn observe_leases(&mut self, world: Cluster<'_>, registry: &Registry) {
        self.leases.resize(world.size() as usize, None);
        let (event, mut count) = (world.event(), 0);
        for (instance, renewed_at) in registry.renewal_times() {
            let lease = &mut self.leases[instance.index()];
            if lease.is_none_or(|it| it.renewed_at != renewed_at || it.removed.is_some()) {
                *lease = Some(LeaseRecord { renewed_at, renewed: event, removed: None });
            }
            count += 1;
        }
        // No handler both adds and removes leases.
        if count < std::mem::replace(&mut self.lease_count, count) {
            for (instance, lease) in (0..).map(NodeId::node).zip(&mut self.leases) {
                if let Some(lease) = lease.as_mut().filter(|_| !registry.is_registered(instance)) {
                    lease.removed.get_or_insert(event);
                }
            }
        }
    }
}
