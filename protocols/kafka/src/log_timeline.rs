//! Records the changes to the brokers' logs, so that a violation can cite the events at which a
//! record was stored and lost.

use super::log::{EntryPayload, Epoch, Partition};
use super::monitors::{Cluster, Explanation};
use super::replica::Replica;
use super::{Broker, Member};
use squall::prelude::*;
use squall::sorted::{VecMap, VecSet};

/// The changes to all replicas, in the order in which they happened.
#[derive(Default)]
pub(super) struct LogTimeline {
    steps: Vec<Step>,
    /// Indexed by node.
    brokers: Vec<ObservedBroker>,
}

#[derive(Default)]
struct ObservedBroker {
    /// Indexed by partition.
    replicas: Vec<ObservedReplica>,
    /// The crash from which the broker has not recovered yet.
    crash: Option<EventId>,
}

#[derive(Clone, Copy, Default)]
struct ObservedReplica {
    end: u64,
    high_watermark: u64,
    leads_in: Option<Epoch>,
}

#[derive(Clone, Copy)]
struct Step {
    broker: NodeId,
    partition: Partition,
    event: EventId,
    change: LogChange,
}

#[derive(Clone, Copy)]
enum LogChange {
    /// `value` is `None` for an entry of the offsets partition.
    Stored {
        offset: u64,
        epoch: Epoch,
        value: Option<u64>,
    },
    Truncated {
        end: u64,
    },
    LostInCrash {
        end: u64,
    },
    Elected {
        epoch: Epoch,
        end: u64,
    },
    SteppedDown,
    CrashedAsLeader,
}

/// The first time that any broker stored a record at an offset.
#[derive(Clone, Copy)]
pub(super) struct Append {
    pub(super) broker: NodeId,
    pub(super) partition: Partition,
    pub(super) offset: u64,
    pub(super) event: EventId,
    epoch: Epoch,
    value: u64,
}

impl Step {
    fn stores(&self, append: &Append) -> bool {
        matches!(self.change, LogChange::Stored { offset, value, .. }
            if (offset, value) == (append.offset, Some(append.value)))
    }

    fn removes(&self, append: &Append) -> bool {
        matches!(self.change, LogChange::Truncated { end } | LogChange::LostInCrash { end }
            if end <= append.offset)
    }

    fn describe_removal(&self, world: Cluster<'_>) -> String {
        let (name, event) = (world.name(self.broker), self.event);
        match self.change {
            LogChange::LostInCrash { .. } => format!("{name} lost it in its crash at {event}"),
            _ => format!("{name} truncated it at {event}"),
        }
    }
}

impl LogTimeline {
    pub(super) fn observe(&mut self, world: Cluster<'_>, moment: Moment) {
        if let Moment::Down(id) = moment {
            self.observe_crash(id, world.event());
        } else if let Some((id, Member::Broker(broker))) = moment.node_at_rest(world) {
            self.observe_broker(id, broker, world.event());
        }
    }

    fn observe_crash(&mut self, broker: NodeId, event: EventId) {
        let Some(observed) = self.brokers.get_mut(broker.index()) else { return };
        observed.crash.get_or_insert(event);
        for (partition, replica) in (0..).map(Partition).zip(&mut observed.replicas) {
            if replica.leads_in.take().is_some() {
                let change = LogChange::CrashedAsLeader;
                self.steps.push(Step { broker, partition, event, change });
            }
        }
    }

    fn observe_broker(&mut self, id: NodeId, broker: &Broker, event: EventId) {
        if self.brokers.len() <= id.index() {
            self.brokers.resize_with(id.index() + 1, ObservedBroker::default);
        }
        let observed = &mut self.brokers[id.index()];
        if let Some(crash) = observed.crash.take() {
            // A partition of which nothing was on disk has no replica after the restart.
            for (partition, known) in (0..).map(Partition).zip(&mut observed.replicas) {
                let end = broker.replicas.get(&partition).map_or(0, |it| it.log.end_offset());
                if end < known.end {
                    known.end = end;
                    let change = LogChange::LostInCrash { end };
                    self.steps.push(Step { broker: id, partition, event: crash, change });
                }
            }
        }
        for (&partition, replica) in &broker.replicas {
            let index = partition.0 as usize;
            if observed.replicas.len() <= index {
                observed.replicas.resize(index + 1, ObservedReplica::default());
            }
            observed.replicas[index].update(replica, |change| {
                self.steps.push(Step { broker: id, partition, event, change });
            });
        }
    }

    fn steps_of(&self, partition: Partition) -> impl DoubleEndedIterator<Item = &Step> {
        self.steps.iter().filter(move |step| step.partition == partition)
    }

    /// Returns the first append of the record with this value at `offset`, or at any offset.
    pub(super) fn find_append(&self, value: u64, offset: Option<u64>) -> Option<Append> {
        self.steps.iter().find_map(|&Step { broker, partition, event, change }| match change {
            LogChange::Stored { offset: stored_at, epoch, value: stored }
                if stored == Some(value) && offset.is_none_or(|offset| offset == stored_at) =>
            {
                Some(Append { broker, partition, offset: stored_at, event, epoch, value })
            }
            _ => None,
        })
    }

    /// Returns the brokers that had stored a record by `event`.
    pub(super) fn brokers_with(&self, append: &Append, event: EventId) -> VecSet<NodeId> {
        let steps = self.steps_of(append.partition).filter(|step| step.event <= event);
        steps.filter(|step| step.stores(append)).map(|step| step.broker).collect()
    }

    /// Explains how a partition got a leader without the record, if it did.
    pub(super) fn explain_loss(&self, world: Cluster<'_>, append: &Append) -> Option<Explanation> {
        let mut holders = VecSet::new();
        let mut removals: VecMap<NodeId, &Step> = VecMap::new();
        let mut election = None;
        for step in self.steps_of(append.partition) {
            if step.stores(append) {
                holders.insert(step.broker);
            } else if step.removes(append) && holders.remove(&step.broker) {
                removals.insert(step.broker, step);
            } else if let LogChange::Elected { epoch, end } = step.change
                && epoch > append.epoch
                && !holders.contains(&step.broker)
                && election.is_none()
            {
                election = Some((step, end, removals.get(&step.broker).copied()));
            }
        }
        let (&Step { broker, event, .. }, end, own_removal) = election?;
        let elected = format!("became leader at {event} with a log that ends at offset {end}");
        if let Some(removal) = own_removal {
            let text = format!("{}, and {elected}", removal.describe_removal(world));
            return Some((text, vec![event, removal.event]));
        }
        let elected = format!("{}, which never had it, {elected}", world.name(broker));
        Some(match removals.values().min_by_key(|removal| removal.event) {
            Some(removal) => (
                format!("{elected}, and {}", removal.describe_removal(world)),
                vec![removal.event, event],
            ),
            None => (elected, vec![event]),
        })
    }

    /// Describes a truncation that has not been observed yet, and the events that led to it.
    pub(super) fn explain_truncation(
        &self,
        world: Cluster<'_>,
        (broker, partition): (NodeId, Partition),
        offset: u64,
    ) -> Explanation {
        let name = world.name(broker);
        let (mut text, mut witnesses) = (String::new(), Vec::new());
        let stored = self.steps_of(partition).rfind(|step| {
            step.broker == broker
                && matches!(step.change, LogChange::Stored { offset: at, .. } if at == offset)
        });
        let observed = self.brokers.get(broker.index());
        let observed = observed.and_then(|observed| observed.replicas.get(partition.0 as usize));
        if let (Some(Step { event, .. }), Some(observed)) = (stored, observed) {
            let high_watermark = observed.high_watermark;
            text += &format!(
                " {name} had stored it at {event}, and its own high watermark was {high_watermark}."
            );
            witnesses.push(*event);
        }
        if let Some((Step { broker, event, .. }, end)) = self.last_election(partition) {
            let leader = world.name(broker);
            text += &format!(
                " {leader} became leader at {event} with a log that ends at offset {end}."
            );
            witnesses.push(event);
        }
        (text, witnesses)
    }

    /// Returns the latest election of a partition's leader, and the end of the leader's log.
    fn last_election(&self, partition: Partition) -> Option<(Step, u64)> {
        self.steps_of(partition).rev().find_map(|step| match step.change {
            LogChange::Elected { end, .. } => Some((*step, end)),
            _ => None,
        })
    }

    /// Explains how a partition lost its last leader.
    pub(super) fn explain_no_leader(
        &self,
        world: Cluster<'_>,
        partition: Partition,
    ) -> Option<Explanation> {
        let (elected, _) = self.last_election(partition)?;
        let later = |step: &&Step| step.broker == elected.broker && step.event > elected.event;
        let (verb, event) =
            self.steps_of(partition).filter(later).find_map(|step| match step.change {
                LogChange::SteppedDown => Some(("stepped down", step.event)),
                LogChange::CrashedAsLeader => Some(("crashed", step.event)),
                _ => None,
            })?;
        let (name, elected) = (world.name(elected.broker), elected.event);
        let text = format!("{name} became its last leader at {elected} and {verb} at {event}");
        Some((text, vec![elected, event]))
    }
}

impl ObservedReplica {
    /// Reports how `replica` has changed since the previous call.
    fn update(&mut self, replica: &Replica, mut report: impl FnMut(LogChange)) {
        let end = replica.log.end_offset();
        if end < self.end {
            report(LogChange::Truncated { end });
        }
        for (offset, entry) in (self.end..).zip(replica.log.range(self.end, end)) {
            let value = match entry.content {
                EntryPayload::Record { value, .. } => Some(value),
                EntryPayload::Generation(..) | EntryPayload::Commit(..) => None,
            };
            report(LogChange::Stored { offset, epoch: entry.epoch, value });
        }
        let leads_in = replica.leader_state.as_ref().map(|_| replica.state.epoch);
        if leads_in != self.leads_in {
            report(match leads_in {
                Some(epoch) => LogChange::Elected { epoch, end },
                None => LogChange::SteppedDown,
            });
        }
        *self = ObservedReplica { end, high_watermark: replica.high_watermark, leads_in };
    }
}
