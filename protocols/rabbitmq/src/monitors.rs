//! Properties of the queue: those that RabbitMQ guarantees, and one that users often wrongly
//! assume.

use super::consumer::PROCESSED_LOG;
use super::operation::{Answer, Operation};
use super::timeline::Timeline;
use super::{Broker, Consumer, DEAD_LETTERS, Participant, REPROCESSED_MESSAGES, Rabbitmq};
use squall::prelude::*;
use squall::sorted::VecMap;
use squall_raft::Command;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

pub(super) type Cluster<'a> = &'a dyn World<Rabbitmq>;
type Verdict = Result<(), PropertyFailure>;

pub(super) fn properties() -> Properties<Rabbitmq> {
    let (mut acked, mut started) = (AckHistory::default(), VecMap::new());
    let timeline = Rc::new(RefCell::new(Timeline::default()));
    let [observed, losses, acks, closes] = [(); 4].map(|()| Rc::clone(&timeline));
    Properties::none()
        .observe(move |world, moment| observed.borrow_mut().observe(world, moment))
        .always_at_end(
            "messages-kept",
            "A confirmed message is in the queue, unless it was processed or is a dead letter.",
            move |world, history| check_no_message_lost(world, history, &losses.borrow()),
        )
        .always(
            "acked-stays-gone",
            "An acknowledged message does not return to the queue.",
            move |world, moment| acked.check_acked_not_requeued(world, moment, &acks),
        )
        .always(
            "one-at-a-time",
            "No two consumers process the same message at once. RabbitMQ does not guarantee \
             this: a disconnected consumer may still be processing it.",
            move |world, moment| check_exclusive_processing(&mut started, world, moment, &closes),
        )
        .eventually("queue-drains", "In the calm the queue is empty.", |world, _| {
            queue_depth(world) == Some(0)
        })
        .explain_with_witnesses(move |world| explain_backlog(world, &timeline.borrow()))
        .measure_at_end(record_measures)
}

fn brokers_at_rest<'a>(world: Cluster<'a>) -> impl Iterator<Item = &'a Broker> {
    at_rest(world).filter_map(|(_, node)| match node {
        Participant::Broker(broker) => Some(&**broker),
        Participant::Consumer(_) => None,
    })
}

fn consumers_at_rest<'a>(world: Cluster<'a>) -> impl Iterator<Item = (NodeId, &'a Consumer)> {
    at_rest(world).filter_map(|(id, node)| match node {
        Participant::Consumer(consumer) => Some((id, &**consumer)),
        Participant::Broker(_) => None,
    })
}

/// Returns the number of unacknowledged messages according to the leader, or `None` if there is no
/// leader.
fn queue_depth(world: Cluster<'_>) -> Option<usize> {
    let leader = brokers_at_rest(world).find(|broker| broker.raft.is_leader())?;
    Some(leader.queue().pending_messages().count())
}

fn explain_backlog(world: Cluster<'_>, timeline: &Timeline) -> (String, Vec<EventId>) {
    let (problem, cause) = match brokers_at_rest(world).find(|broker| broker.raft.is_leader()) {
        Some(leader) => {
            let problem = match leader.queue().pending_messages().count() {
                1 => "1 message is not acknowledged".to_string(),
                count => format!("{count} messages are not acknowledged"),
            };
            (problem, timeline.explain_backlog(world, leader))
        }
        None => ("the queue has no leader".to_string(), timeline.explain_no_leader(world)),
    };
    match cause {
        Some((cause, witnesses)) => (format!("{problem}. {cause}"), witnesses),
        None => (problem, Vec::new()),
    }
}

/// Returns the values of all messages that consumers have processed, in no particular order.
fn processed_messages(world: Cluster<'_>) -> impl Iterator<Item = u64> {
    (0..world.size())
        .flat_map(|index| world.disk(NodeId::node(index)).durable_log::<u64>(PROCESSED_LOG))
}

fn check_no_message_lost(
    world: Cluster<'_>,
    published: &HistoryOf<Rabbitmq>,
    timeline: &Timeline,
) -> Verdict {
    let mut accounted_for: BTreeSet<u64> = processed_messages(world).collect();
    accounted_for.extend(timeline.unprocessed_messages());
    for broker in brokers_at_rest(world) {
        let queue = broker.queue();
        accounted_for.extend(
            queue.pending_messages().chain(queue.dead_letters()).map(|message| message.value),
        );
        // Followers learn of commits later than the leader, so count unapplied entries too.
        for entry in broker.raft.log().entries_from(broker.raft.applied().next(), u64::MAX) {
            if let Command::Operate { operation: Operation::Publish(value), .. } = &entry.command {
                accounted_for.insert(*value);
            }
        }
    }
    let lost = published.operations.iter().find_map(|call| match call.operation {
        Operation::Publish(value) if call.answer() == Some(&Answer::Done) => {
            (!accounted_for.contains(&value)).then_some((value, call))
        }
        _ => None,
    });
    let Some((value, call)) = lost else { return Ok(()) };
    let confirmed = EventId(call.completed().unwrap_or(call.invoked));
    let (cause, events) = timeline.explain_loss(world, value, EventId(call.invoked));
    let description = format!(
        "Message {value} was confirmed at {confirmed}, but left the queue unprocessed. {cause}."
    );
    Err(PropertyFailure::new("lost", description)
        .with_witnesses([confirmed].into_iter().chain(events)))
}

/// Tracks the messages whose acknowledgement was confirmed to a consumer, with the event of each
/// confirmation.
#[derive(Default)]
struct AckHistory {
    confirmed_at: BTreeMap<u64, EventId>,
    /// The highest number of entries that any broker has applied.
    max_applied: u64,
}

impl AckHistory {
    fn check_acked_not_requeued(
        &mut self,
        world: Cluster<'_>,
        moment: Moment,
        timeline: &RefCell<Timeline>,
    ) -> Verdict {
        match moment.node_at_rest(world) {
            Some((_, Participant::Consumer(consumer))) => {
                if let Some(message) = consumer.last_acked {
                    self.confirmed_at.entry(message).or_insert(world.event());
                }
                Ok(())
            }
            Some((_, Participant::Broker(broker))) => {
                let applied = broker.raft.applied().count();
                if applied <= self.max_applied {
                    return Ok(());
                }
                self.max_applied = applied;
                let mut pending = broker.queue().pending_messages();
                let requeued = pending.find_map(|message| {
                    self.confirmed_at.get(&message.value).map(|event| (message.value, *event))
                });
                let Some((value, event)) = requeued else { return Ok(()) };
                let mut description = format!(
                    "Message {value} is in the queue, although its acknowledgement was confirmed \
                     at {event}."
                );
                let mut witnesses = vec![event];
                if let Some((ack, events)) = timeline.borrow().explain_ack(world, value, event) {
                    description += &format!(" {ack}.");
                    witnesses.extend(events);
                }
                Err(PropertyFailure::new("back", description).with_witnesses(witnesses))
            }
            None => Ok(()),
        }
    }
}

/// Checks that no two consumers process the same message at the same time. `started` records each
/// consumer's latest message and the event at which processing began.
fn check_exclusive_processing(
    started: &mut VecMap<NodeId, (u64, EventId)>,
    world: Cluster<'_>,
    moment: Moment,
    timeline: &RefCell<Timeline>,
) -> Verdict {
    let Some((id, Participant::Consumer(consumer))) = moment.node_at_rest(world) else {
        return Ok(());
    };
    let Some(message) = consumer.current_message() else { return Ok(()) };
    if started.get(&id).is_none_or(|(previous, _)| *previous != message) {
        started.insert(id, (message, world.event()));
    }
    let mut others = consumers_at_rest(world).filter(|(other, _)| *other != id);
    match others.find(|(_, consumer)| consumer.current_message() == Some(message)) {
        None => Ok(()),
        Some((other, _)) => {
            let since = started.get(&other).map(|(_, event)| *event);
            let close = timeline.borrow().find_close(other, message);
            let (one, other, now) = (world.name(id), world.name(other), world.event());
            let began = since.map(|since| format!(" since {since}")).unwrap_or_default();
            let mut description = format!(
                "{other} has been processing message {message}{began}, and {one} began to process \
                 it too at {now}."
            );
            if let Some(close) = close {
                description +=
                    &format!(" The queue had closed {other}'s channel and requeued it at {close}.");
            }
            let witnesses = since.into_iter().chain(close);
            Err(PropertyFailure::new("two-at-work", description).with_witnesses(witnesses))
        }
    }
}

fn record_measures(world: Cluster<'_>, _: &HistoryOf<Rabbitmq>, gauge: &mut Gauge) {
    let processed: Vec<u64> = processed_messages(world).collect();
    let distinct: BTreeSet<u64> = processed.iter().copied().collect();
    gauge.count(REPROCESSED_MESSAGES, (processed.len() - distinct.len()) as u64);
    let dead = brokers_at_rest(world).map(|broker| broker.queue().dead_letters().len()).max();
    gauge.count(DEAD_LETTERS, dead.unwrap_or_default() as u64);
}
