//! Monitors for Eureka's cluster-wide guarantees.

use super::evidence::Evidence;
use super::registry::renewal_threshold;
use super::{Dirty, Eureka, Participant};
use squall::prelude::*;
use squall::sorted::{VecMap, VecSet};
use std::cell::RefCell;
use std::rc::Rc;

type Verdict = Result<(), PropertyFailure>;
type Cluster<'a> = &'a dyn World<Eureka>;

pub(super) fn properties() -> Properties<Eureka> {
    let mut cancellations = CancellationMonitor::default();
    let evidence = Rc::new(RefCell::new(Evidence::default()));
    let [for_evictions, for_cancellations, for_agreement] = [(); 3].map(|()| evidence.clone());
    Properties::none()
        .observe(move |world, moment| evidence.borrow_mut().observe(world, moment))
        .always(
            "preserves-itself",
            "No registry evicts instances while the renewals of its last full minute are at or \
             below the threshold's share of those that its registered instances should send.",
            move |world, moment| check_self_preservation(world, moment, &for_evictions.borrow()),
        )
        .always(
            "cancelled-stays-away",
            "Once a registry has removed an instance that cancelled its lease, the instance \
             reappears in that registry only after a restart or a failover.",
            move |world, moment| cancellations.check(world, moment, &for_cancellations.borrow()),
        )
        .eventually(
            "registries-agree",
            "Every registry lists exactly the running instances.",
            // Skip marks: they can occur inside a handler, where the node's state is not visible.
            |world, moment| !matches!(moment, Moment::Mark(..)) && registries_agree(world),
        )
        .explain_with_witnesses(move |world| {
            for_agreement.borrow().explain_disagreement(world, &running_instances(world))
        })
}

fn check_self_preservation(world: Cluster<'_>, moment: Moment, evidence: &Evidence) -> Verdict {
    let Some((id, Participant::Registry(registry))) = moment.node_at_rest(world) else {
        return Ok(());
    };
    let Some(eviction) = registry.last_eviction() else { return Ok(()) };
    // The registry only assumes an interval. This is the one that the instances use.
    let config = world.config();
    let threshold =
        renewal_threshold(config, eviction.registered as u64, config.lease_renewal_interval);
    let (renewals, _) = eviction.renewals;
    if renewals > threshold || !config.enable_self_preservation {
        return Ok(());
    }
    let (message, witnesses) = evidence.explain_eviction(world, id, eviction);
    Err(PropertyFailure::new("evicted", message).with_witnesses(witnesses))
}

/// Checks that a cancelled instance does not reappear in a registry that removed it. The keys of
/// both maps are `(registry, instance)`.
#[derive(Default)]
struct CancellationMonitor {
    /// The instances that have switched registries. They are exempt from the check: Eureka forgets
    /// cancellations, so a registration that another registry relays late can undo a cancellation.
    failed_over: VecSet<NodeId>,
    /// The version of each registration. A removal counts only if it removes the instance's current
    /// version. After an older version is removed, the current one may still be in flight.
    registered: VecMap<(NodeId, NodeId), Dirty>,
    removed: VecMap<(NodeId, NodeId), EventId>,
}

impl CancellationMonitor {
    fn check(&mut self, world: Cluster<'_>, moment: Moment, evidence: &Evidence) -> Verdict {
        if let Moment::Down(id) = moment {
            self.registered.retain(|(registry, _), _| *registry != id);
            self.removed.retain(|(registry, _), _| *registry != id);
        }
        let (id, registry) = match moment.node_at_rest(world) {
            Some((id, Participant::Registry(registry))) => (id, registry),
            Some((id, Participant::Instance(instance))) => {
                if instance.failover.has_moved(id) {
                    self.failed_over.insert(id);
                }
                if instance.is_running() {
                    self.removed.retain(|(_, other), _| *other != id);
                }
                return Ok(());
            }
            _ => return Ok(()),
        };
        for (node, instance) in at_rest(world).filter(|(node, _)| !self.failed_over.contains(node))
        {
            let Participant::Instance(instance) = instance else { continue };
            let (pair, is_registered) = ((id, node), registry.is_registered(node));
            let removed = self.removed.get(&pair).copied().filter(|_| !instance.is_running());
            if let (Some(event), true) = (removed, is_registered) {
                let (message, witnesses) =
                    evidence.explain_return(world, (id, registry), (node, event));
                return Err(PropertyFailure::new("came-back", message).with_witnesses(witnesses));
            }
            let was_evicted =
                || registry.last_eviction().is_some_and(|it| it.evicted.contains(&node));
            if let Some(version) = registry.version_of(node) {
                self.registered.insert(pair, version);
            } else if self.registered.remove(&pair) == Some(instance.dirty)
                && !instance.is_running()
                && !was_evicted()
            {
                self.removed.insert(pair, world.event());
            }
        }
        Ok(())
    }
}

fn running_instances(world: Cluster<'_>) -> Vec<NodeId> {
    let is_running_instance = |node: &Participant| match node {
        Participant::Instance(instance) => instance.is_running(),
        _ => false,
    };
    at_rest(world).filter(|(_, node)| is_running_instance(node)).map(|(id, _)| id).collect()
}

fn registries_agree(world: Cluster<'_>) -> bool {
    let running = running_instances(world);
    at_rest(world).all(|(_, node)| match node {
        Participant::Registry(registry) => registry.instances().eq(running.iter().copied()),
        Participant::Instance(_) | Participant::Consumer(_) => true,
    })
}
