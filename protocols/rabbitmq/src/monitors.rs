//! Properties of the queue: those that RabbitMQ guarantees, and one that users often wrongly
//! assume.

use super::consumer::DONE;
use super::operation::{Answer, Operation};
use super::{AGAIN, Broker, Consumer, DEAD, Participant, Rabbitmq};
use squall::prelude::*;
use squall_raft::Command;
use std::collections::{BTreeMap, BTreeSet};

type Cluster<'a> = &'a dyn World<Rabbitmq>;
type Verdict = Result<(), Breach>;

pub(super) fn properties() -> Properties<Rabbitmq> {
    let (mut acked, mut begun) = (Acked::default(), BTreeMap::new());
    Properties::none()
        .always_at_end(
            "messages-kept",
            "A confirmed message is in the queue, unless it was processed or is a dead letter.",
            judge_kept,
        )
        .always(
            "acked-stays-gone",
            "An acknowledged message does not return to the queue.",
            move |world, moment| acked.watch(world, moment),
        )
        .always(
            "one-at-a-time",
            "No two consumers process the same message at once. RabbitMQ does not guarantee this: a disconnected consumer may still be processing it.",
            move |world, moment| judge_alone(&mut begun, world, moment),
        )
        .eventually("queue-drains", "In the calm the queue is empty.", |world, _| {
            waiting(world) == Some(0)
        })
        .hindered_by(|world| match waiting(world) {
            Some(messages) => format!("{messages} messages are not acknowledged"),
            None => "the queue has no leader".to_string(),
        })
        .measured_at_end(measure)
}

fn brokers<'a>(world: Cluster<'a>) -> impl Iterator<Item = &'a Broker> {
    at_rest(world).filter_map(|(_, node)| match node {
        Participant::Broker(broker) => Some(&**broker),
        Participant::Consumer(_) => None,
    })
}

fn consumers<'a>(world: Cluster<'a>) -> impl Iterator<Item = (NodeId, &'a Consumer)> {
    at_rest(world).filter_map(|(id, node)| match node {
        Participant::Consumer(consumer) => Some((id, &**consumer)),
        Participant::Broker(_) => None,
    })
}

/// Returns the number of unacknowledged messages according to the leader, or `None` if there is no
/// leader.
fn waiting(world: Cluster<'_>) -> Option<usize> {
    let leader = brokers(world).find(|broker| broker.raft.is_leader())?;
    Some(leader.queue().open().count())
}

/// Returns the values of all messages that consumers have processed, in no particular order.
fn done(world: Cluster<'_>) -> impl Iterator<Item = u64> {
    (0..world.size()).flat_map(|index| world.disk(NodeId::node(index)).durable_log::<u64>(DONE))
}

fn judge_kept(world: Cluster<'_>, published: &HistoryOf<Rabbitmq>) -> Verdict {
    let mut kept: BTreeSet<u64> = done(world).collect();
    kept.extend(consumers(world).flat_map(|(_, consumer)| consumer.held()));
    for broker in brokers(world) {
        let queue = broker.queue();
        kept.extend(queue.open().chain(queue.dead()).map(|message| message.value));
        // Followers learn of commits later than the leader, so count unapplied entries too.
        for entry in broker.raft.log().from(broker.raft.applied().next(), u64::MAX) {
            if let Command::Operate { operation: Operation::Publish(value), .. } = &entry.command {
                kept.insert(*value);
            }
        }
    }
    let lost = published.operations.iter().find_map(|call| match call.operation {
        Operation::Publish(value) if call.answer() == Some(&Answer::Done) => {
            (!kept.contains(&value)).then_some((value, call))
        }
        _ => None,
    });
    let Some((value, call)) = lost else { return Ok(()) };
    let sentence = format!("message {value} was confirmed, but was lost without being processed.");
    let events = [Some(call.invoked), call.completed()];
    Err(Breach::new("lost", sentence).witnessed(events.into_iter().flatten().map(EventId)))
}

/// Tracks the messages whose acknowledgement was confirmed to a consumer, with the event of each
/// confirmation.
#[derive(Default)]
struct Acked {
    known: BTreeMap<u64, EventId>,
    /// The highest number of entries that any broker has applied.
    furthest: u64,
}

impl Acked {
    fn watch(&mut self, world: Cluster<'_>, moment: Moment) -> Verdict {
        match moment.rested(world) {
            Some((_, Participant::Consumer(consumer))) => {
                if let Some(message) = consumer.acked {
                    self.known.entry(message).or_insert(world.event());
                }
                Ok(())
            }
            Some((_, Participant::Broker(broker))) => {
                let applied = broker.raft.applied().count();
                if applied <= self.furthest {
                    return Ok(());
                }
                self.furthest = applied;
                let mut open = broker.queue().open();
                let back = open.find_map(|message| {
                    self.known.get(&message.value).map(|event| (message.value, *event))
                });
                let Some((value, event)) = back else { return Ok(()) };
                let sentence = format!(
                    "message {value} is in the queue, although its acknowledgement was confirmed at {event}."
                );
                Err(Breach::new("back", sentence).witnessed([event]))
            }
            None => Ok(()),
        }
    }
}

/// Checks that no two consumers process the same message at the same time. `started` records each
/// consumer's latest message and the event at which processing began.
fn judge_alone(
    begun: &mut BTreeMap<NodeId, (u64, EventId)>,
    world: Cluster<'_>,
    moment: Moment,
) -> Verdict {
    let Some((id, Participant::Consumer(consumer))) = moment.rested(world) else { return Ok(()) };
    let Some(message) = consumer.at_work_on() else { return Ok(()) };
    if begun.get(&id).is_none_or(|(known, _)| *known != message) {
        begun.insert(id, (message, world.event()));
    }
    let mut others = consumers(world).filter(|(other, _)| *other != id);
    match others.find(|(_, consumer)| consumer.at_work_on() == Some(message)) {
        None => Ok(()),
        Some((other, _)) => {
            let since = begun.get(&other).map(|(_, event)| *event);
            let (one, other) = (world.name(id), world.name(other));
            let sentence = format!("{one} and {other} are both processing message {message}.");
            Err(Breach::new("two-at-work", sentence).witnessed(since))
        }
    }
}

fn measure(world: Cluster<'_>, _: &HistoryOf<Rabbitmq>, gauge: &mut Gauge) {
    let all: Vec<u64> = done(world).collect();
    let different: BTreeSet<&u64> = all.iter().collect();
    gauge.count(AGAIN, (all.len() - different.len()) as u64);
    let dead = brokers(world).map(|broker| broker.queue().dead().len()).max();
    gauge.count(DEAD, dead.unwrap_or_default() as u64);
}
