//! Records the progress of the consumers, so that a violation can cite the events at which the
//! group skipped a record or fell behind.

use super::log::Partition;
use super::monitors::{Cluster, Explanation};
use super::{Consumer, Member};
use squall::prelude::*;
use squall::sorted::VecMap;

/// The steps of all consumers, in the order in which they happened.
#[derive(Default)]
pub(super) struct GroupTimeline {
    steps: Vec<Step>,
    consumers: VecMap<NodeId, ObservedConsumer>,
}

#[derive(Default)]
struct ObservedConsumer {
    generation: Option<u32>,
    unprocessed: usize,
    /// The committed offset of each partition that the consumer reads in this generation.
    committed: VecMap<Partition, Option<u64>>,
}

#[derive(Clone, Copy)]
struct Step {
    consumer: NodeId,
    event: EventId,
    time: Time,
    action: Action,
    /// The number of records that the consumer had polled but not processed.
    unprocessed: usize,
}

#[derive(Clone, Copy)]
enum Action {
    Started { partition: Partition, offset: u64, has_commit: bool },
    Polled,
    Committed { partition: Partition, offset: u64 },
    Left,
    Crashed,
}

impl Step {
    /// Returns the offset at which the consumer started to read `partition` in this step.
    fn start_offset(&self, partition: Partition) -> Option<u64> {
        match self.action {
            Action::Started { partition: own, offset, .. } if own == partition => Some(offset),
            _ => None,
        }
    }

    fn departure_verb(&self) -> Option<&'static str> {
        match self.action {
            Action::Left => Some("left the group"),
            Action::Crashed => Some("crashed"),
            _ => None,
        }
    }
}

impl GroupTimeline {
    pub(super) fn observe(&mut self, world: Cluster<'_>, moment: Moment) {
        if let Moment::Down(consumer) = moment
            && let Some(ObservedConsumer { unprocessed, .. }) = self.consumers.remove(&consumer)
        {
            let (event, time, action) = (world.event(), world.time(), Action::Crashed);
            self.steps.push(Step { consumer, event, time, action, unprocessed });
        } else if let Some((consumer, Member::Consumer(state))) = moment.node_at_rest(world) {
            let unprocessed = state.unprocessed_count();
            self.consumers.entry(consumer).or_default().update(state, |action| {
                let (event, time) = (world.event(), world.time());
                self.steps.push(Step { consumer, event, time, action, unprocessed });
            });
        }
    }

    /// Explains how the group got past `offset` without processing the record there.
    pub(super) fn explain_skip(
        &self,
        world: Cluster<'_>,
        partition: Partition,
        offset: u64,
    ) -> Option<Explanation> {
        let (index, resumed_at) = self.steps.iter().enumerate().find_map(|(index, step)| {
            step.start_offset(partition).filter(|start| *start > offset).map(|start| (index, start))
        })?;
        let (earlier, start) = (&self.steps[..index], self.steps[index]);
        let started = format!(
            "{} started reading at offset {resumed_at} at {}",
            world.name(start.consumer),
            start.event
        );
        if matches!(start.action, Action::Started { has_commit: false, .. }) {
            let text = format!("The group had no committed offset, and {started}");
            return Some((text, vec![start.event]));
        }
        let commit = earlier.iter().find_map(|step| match step.action {
            Action::Committed { partition: own, offset: to } if own == partition && to > offset => {
                Some((step, to))
            }
            _ => None,
        });
        let Some((commit, to)) = commit else { return Some((started, vec![start.event])) };
        let mut text = format!(
            "{} committed offset {to} at {} with {} polled records unprocessed",
            world.name(commit.consumer),
            commit.event,
            commit.unprocessed
        );
        let mut witnesses = vec![start.event, commit.event];
        let mut later = earlier
            .iter()
            .filter(|step| step.consumer == commit.consumer && step.event > commit.event);
        if let Some(crash) = later.find(|step| matches!(step.action, Action::Crashed)) {
            text += &format!(" and crashed at {}", crash.event);
            witnesses.insert(0, crash.event);
        }
        Some((format!("{text}; {started}"), witnesses))
    }

    /// Describes the group's latest progress in a partition, and what interrupted it.
    pub(super) fn explain_lag(
        &self,
        world: Cluster<'_>,
        partition: Partition,
    ) -> Option<Explanation> {
        let starts = || self.steps.iter().filter_map(|it| Some((it, it.start_offset(partition)?)));
        let (start, offset) = starts().next_back()?;
        // A consumer that keeps restarting at one offset is explained by its first attempt.
        let (first, _) = starts().find(|(_, other)| *other == offset)?;
        let attempts = starts().filter(|(_, other)| *other == offset).count();
        let name = world.name(first.consumer);
        let mut text = format!("{name} started at offset {offset} at {}", first.event);
        let mut witnesses = vec![first.event];
        let later =
            self.steps.iter().filter(|it| it.consumer == first.consumer && it.event > first.event);
        let departure = later.clone().find_map(|step| Some((step, step.departure_verb()?)));
        let mut attempt = later.filter(|it| departure.is_none_or(|(end, _)| it.event < end.event));
        let poll = attempt.rfind(|step| matches!(step.action, Action::Polled));
        if let Some(Step { event, unprocessed, .. }) = poll {
            text += &format!(", polled {unprocessed} records at {event}");
            witnesses.push(*event);
        }
        if let Some((Step { event, time, unprocessed, .. }, verb)) = departure {
            let delay = poll.map(|poll| format!(" {} later", time.since(poll.time)));
            let delay = delay.unwrap_or_default();
            text += &format!(", and {verb}{delay} at {event} with {unprocessed} unprocessed");
            witnesses.push(*event);
        }
        if attempts > 1 {
            text += &format!("; the group started there {attempts} times, last at {}", start.event);
            witnesses.insert(0, start.event);
        }
        Some((text, witnesses))
    }
}

impl ObservedConsumer {
    /// Reports what `consumer` has done since the previous call.
    fn update(&mut self, consumer: &Consumer, mut report: impl FnMut(Action)) {
        let generation = consumer.generation();
        if generation != self.generation {
            if self.generation.is_some() {
                report(Action::Left);
            }
            self.generation = generation;
            self.committed.clear();
        }
        let unprocessed = consumer.unprocessed_count();
        if unprocessed > std::mem::replace(&mut self.unprocessed, unprocessed) {
            report(Action::Polled);
        }
        if generation.is_none() {
            return;
        }
        for (partition, offset, committed) in consumer.read_offsets() {
            match (self.committed.insert(partition, committed), committed) {
                (None, _) => {
                    report(Action::Started { partition, offset, has_commit: committed.is_some() });
                }
                (Some(before), Some(offset)) if before != committed => {
                    report(Action::Committed { partition, offset });
                }
                (Some(_), _) => {}
            }
        }
    }
}
