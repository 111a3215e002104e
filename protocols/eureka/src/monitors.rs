//! Monitors for Eureka's cluster-wide guarantees.

use super::{Eureka, Participant};
use squall::prelude::*;
use std::collections::{BTreeMap, BTreeSet};

type Verdict = Result<(), Breach>;
type Cluster<'a> = &'a dyn World<Eureka>;

pub(super) fn properties() -> Properties<Eureka> {
    let mut cancelled = Cancelled::default();
    Properties::none()
        .always(
            "preserves-itself",
            "No registry evicts instances while the share that renewed in the last two minutes is at or below the renewal threshold.",
            preserves_itself,
        )
        .always(
            "cancelled-stays-away",
            "Once a registry has removed an instance that cancelled its lease, the instance reappears in that registry only after a restart.",
            move |world, moment| cancelled.watch(world, moment),
        )
        .eventually(
            "registries-agree",
            "Every registry lists exactly the running instances.",
            |world, _| registries_agree(world),
        )
}

fn preserves_itself(world: Cluster<'_>, moment: Moment) -> Verdict {
    let Some((id, Participant::Registry(registry))) = moment.rested(world) else { return Ok(()) };
    let Some(eviction) = registry.eviction() else { return Ok(()) };
    let kept = u64::from(world.config().renewal_percent_threshold.as_ppm());
    let renew = (eviction.known - eviction.silent) as u64 * 1_000_000;
    if renew > eviction.known as u64 * kept || !world.config().enable_self_preservation {
        return Ok(());
    }
    let sentence = format!(
        "{} evicted instances although {} of {} had not renewed for two minutes, which suggests a network partition.",
        world.name(id),
        eviction.silent,
        eviction.known,
    );
    Err(Breach::new("evicted", sentence))
}

/// Checks that a cancelled instance does not reappear in a registry that removed it. Both
/// collections are keyed by (registry, instance).
#[derive(Default)]
struct Cancelled {
    known: BTreeSet<(NodeId, NodeId)>,
    forgotten: BTreeMap<(NodeId, NodeId), EventId>,
}

impl Cancelled {
    fn watch(&mut self, world: Cluster<'_>, moment: Moment) -> Verdict {
        if let Moment::Down(id) = moment {
            self.known.retain(|(registry, _)| *registry != id);
            self.forgotten.retain(|(registry, _), _| *registry != id);
        }
        let Some((id, Participant::Registry(registry))) = moment.rested(world) else {
            return Ok(());
        };
        for (node, instance) in at_rest(world) {
            let Participant::Instance(instance) = instance else { continue };
            let (pair, knows) = ((id, node), registry.knows(node));
            let forgotten = self.forgotten.get(&pair).copied().filter(|_| !instance.runs());
            if let (Some(event), true) = (forgotten, knows) {
                let (registry, node) = (world.name(id), world.name(node));
                let sentence =
                    format!("{node} cancelled its lease but reappeared in {registry}.");
                return Err(Breach::new("came-back", sentence).witnessed([event]));
            }
            if instance.runs() {
                self.forgotten.remove(&pair);
            }
            if knows {
                self.known.insert(pair);
            } else if self.known.remove(&pair) && !instance.runs() {
                self.forgotten.insert(pair, world.event());
            }
        }
        Ok(())
    }
}

fn registries_agree(world: Cluster<'_>) -> bool {
    let runs = |node: &Participant| matches!(node, Participant::Instance(it) if it.runs());
    let running: Vec<NodeId> =
        at_rest(world).filter(|(_, node)| runs(node)).map(|(id, _)| id).collect();
    at_rest(world).all(|(_, node)| match node {
        Participant::Registry(registry) => registry.instances().eq(running.iter().copied()),
        Participant::Instance(_) | Participant::Consumer(_) => true,
    })
}
