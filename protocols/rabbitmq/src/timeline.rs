//! Records the path of each message from the queue to a consumer and back, so that a violation can
//! cite those events.

use super::consumer::Delivery;
use super::monitors::Cluster;
use super::operation::{Channel, Operation, Tag};
use super::{Broker, Consumer, Participant};
use squall::prelude::*;
use squall::sorted::VecMap;

/// A clause without a full stop, and the events that it cites. The last event did the damage.
type Explanation = (String, Vec<EventId>);

/// The steps of all nodes, in the order in which they happened.
#[derive(Default)]
pub(super) struct Timeline {
    steps: Vec<Step>,
    consumers: VecMap<NodeId, ObservedConsumer>,
    /// Whether each node is a leader, indexed by node.
    leads: Vec<bool>,
    /// The highest number of entries that any broker has applied.
    applied: u64,
    /// The highest tag that the queue has assigned on each open channel.
    last_tags: VecMap<Channel, Tag>,
}

#[derive(Default)]
struct ObservedConsumer {
    channel: Option<Channel>,
    delivery: Option<Delivery>,
    response: Option<(Operation, u64)>,
    message: Option<u64>,
    unprocessed: Vec<u64>,
}

struct Step {
    node: NodeId,
    event: EventId,
    action: Action,
}

/// Messages are identified by their value.
#[derive(PartialEq)]
enum Action {
    Elected,
    SteppedDown,
    Assigned(Channel, Tag),
    Closed(Channel),
    Received(Delivery),
    /// The consumer sent an ack or a nack for the message.
    Responded(Operation, u64),
    Finished(u64),
    Reconnected,
    Crashed,
}

impl Timeline {
    pub(super) fn observe(&mut self, world: Cluster<'_>, moment: Moment) {
        if let Moment::Down(node) = moment {
            self.consumers.remove(&node);
            if let Some(leads) = self.leads.get_mut(node.index()) {
                *leads = false;
            }
            self.steps.push(Step { node, event: world.event(), action: Action::Crashed });
        }
        match moment.node_at_rest(world) {
            Some((id, Participant::Broker(broker))) => {
                self.observe_broker(id, broker, world.event());
            }
            Some((id, Participant::Consumer(consumer))) => {
                self.observe_consumer(id, consumer, world.event());
            }
            None => {}
        }
    }

    fn observe_broker(&mut self, node: NodeId, broker: &Broker, event: EventId) {
        let mut record = |action| self.steps.push(Step { node, event, action });
        if self.leads.len() <= node.index() {
            self.leads.resize(node.index() + 1, false);
        }
        let leads = broker.raft.is_leader();
        if std::mem::replace(&mut self.leads[node.index()], leads) != leads {
            record(if leads { Action::Elected } else { Action::SteppedDown });
        }
        let applied = broker.raft.applied().count();
        if applied <= self.applied {
            return;
        }
        self.applied = applied;
        self.last_tags.retain(|channel, _| {
            let is_open = broker.queue().consumers().any(|(open, _)| open == *channel);
            if !is_open {
                record(Action::Closed(*channel));
            }
            is_open
        });
        for (channel, consumer) in broker.queue().consumers() {
            let last = self.last_tags.entry(channel).or_default();
            for (tag, _) in consumer.unacked.range(Tag(last.0 + 1)..) {
                record(Action::Assigned(channel, *tag));
                *last = *tag;
            }
        }
    }

    fn observe_consumer(&mut self, node: NodeId, consumer: &Consumer, event: EventId) {
        let mut record = |action| self.steps.push(Step { node, event, action });
        let now = ObservedConsumer {
            channel: Some(consumer.channel),
            delivery: consumer.last_delivery,
            response: consumer.last_response.clone(),
            message: consumer.current_message(),
            unprocessed: consumer.unprocessed_messages().collect(),
        };
        let before = self.consumers.entry(node).or_default();
        if before.channel.is_some() && before.channel != now.channel {
            record(Action::Reconnected);
        }
        if before.delivery != now.delivery
            && let Some(delivery) = now.delivery
        {
            record(Action::Received(delivery));
        }
        if before.message != now.message
            && let Some(message) = before.message
        {
            record(Action::Finished(message));
        }
        if before.response != now.response
            && let Some((operation, message)) = now.response.clone()
        {
            record(Action::Responded(operation, message));
        }
        *before = now;
    }

    /// Returns the messages that each running consumer held when it was last at rest. Monitors
    /// cannot read the current state of a consumer while it waits for its disk.
    pub(super) fn unprocessed_messages(&self) -> impl Iterator<Item = u64> {
        self.consumers.values().flat_map(|consumer| &consumer.unprocessed).copied()
    }

    fn find(&self, action: &Action) -> Option<&Step> {
        self.steps.iter().find(|step| step.action == *action)
    }

    /// Returns the later steps of the node that took `step`.
    fn steps_after(&self, step: &Step) -> impl Iterator<Item = &Step> + Clone {
        let (node, event) = (step.node, step.event);
        self.steps.iter().filter(move |later| later.node == node && later.event > event)
    }

    fn deliveries_of(&self, message: u64) -> impl DoubleEndedIterator<Item = (&Step, Delivery)> {
        self.steps.iter().filter_map(move |step| match step.action {
            Action::Received(it) if it.message.value == message => Some((step, it)),
            _ => None,
        })
    }

    fn election_after(&self, event: EventId) -> Option<&Step> {
        self.steps.iter().find(|step| step.action == Action::Elected && step.event > event)
    }

    /// Explains how a message that was published at `published` left the queue unprocessed.
    pub(super) fn explain_loss(
        &self,
        world: Cluster<'_>,
        message: u64,
        published: EventId,
    ) -> Explanation {
        let Some((received, delivery)) = self.deliveries_of(message).next_back() else {
            let text = "No consumer received it".to_string();
            let Some(Step { node, event, .. }) = self.election_after(published) else {
                return (text, Vec::new());
            };
            let name = world.name(*node);
            return (format!("{text}; {name} became leader at {event}"), vec![*event]);
        };
        let name = world.name(received.node);
        let mut text = format!("{name} received it at {}", received.event);
        let mut witnesses = vec![received.event];
        let ack = Operation::Ack(delivery.channel, delivery.tag);
        let acknowledged = self.steps.iter().find_map(|step| match &step.action {
            Action::Responded(operation, meant) if *operation == ack => Some((step.event, *meant)),
            _ => None,
        });
        match acknowledged {
            Some((event, _)) if event == received.event => text += ", acknowledged it at once",
            Some((event, meant)) => {
                text += &format!(", acknowledged its tag for message {meant} at {event}");
                witnesses.push(event);
            }
            None => {}
        }
        let mut later = self.steps_after(received);
        let has_finished = later.clone().any(|step| step.action == Action::Finished(message));
        let end = later.find_map(|step| match step.action {
            Action::Finished(it) if it == message => Some(("failed to process it", step.event)),
            Action::Crashed => Some(("crashed before it had processed it", step.event)),
            Action::Reconnected if !has_finished => Some(("dropped it to reconnect", step.event)),
            _ => None,
        });
        if let Some((what, event)) = end {
            text += &format!(", and at {event} {what}");
            witnesses.push(event);
        }
        (text, witnesses)
    }

    /// Describes the delivery of a message, and its last acknowledgement before `confirmed`.
    pub(super) fn explain_ack(
        &self,
        world: Cluster<'_>,
        message: u64,
        confirmed: EventId,
    ) -> Option<Explanation> {
        let earlier = self.steps.iter().rev().filter(|step| step.event < confirmed);
        let (ack, channel, tag) = earlier.into_iter().find_map(|step| match step.action {
            Action::Responded(Operation::Ack(channel, tag), it) if it == message => {
                Some((step, channel, tag))
            }
            _ => None,
        })?;
        let (received, delivery) = self.deliveries_of(message).rfind(|(step, delivery)| {
            step.node == ack.node && step.event <= ack.event && delivery.tag == tag
        })?;
        let (name, tag) = (world.name(ack.node), tag.0);
        let mut text = format!("{name} received it with tag {tag} at {}", received.event);
        let mut witnesses = vec![received.event];
        let reconnect = self.steps_after(received).find(|step| step.action == Action::Reconnected);
        if delivery.channel != channel
            && let Some(Step { event, .. }) = reconnect
        {
            text += &format!(
                ", opened a new channel at {event}, and acknowledged tag {tag} on the new channel"
            );
            witnesses.push(*event);
        } else {
            text += " and acknowledged it";
        }
        witnesses.push(ack.event);
        Some((format!("{text} at {}", ack.event), witnesses))
    }

    /// Returns the event at which the queue closed the channel on which `consumer` got a message.
    pub(super) fn find_close(&self, consumer: NodeId, message: u64) -> Option<EventId> {
        let deliveries = self.deliveries_of(message).filter(|(step, _)| step.node == consumer);
        let close = deliveries.rev().find_map(|(_, it)| self.find(&Action::Closed(it.channel)));
        close.map(|step| step.event)
    }

    /// Explains how the queue lost its last leader.
    pub(super) fn explain_no_leader(&self, world: Cluster<'_>) -> Option<Explanation> {
        let elected = self.steps.iter().rfind(|step| step.action == Action::Elected)?;
        let (verb, event) = self.steps_after(elected).find_map(|step| match step.action {
            Action::SteppedDown => Some(("stepped down", step.event)),
            Action::Crashed => Some(("crashed", step.event)),
            _ => None,
        })?;
        let (name, elected) = (world.name(elected.node), elected.event);
        let text = format!("{name} became its last leader at {elected} and {verb} at {event}");
        Some((text, vec![elected, event]))
    }

    /// Explains why one of the messages in the leader's queue has not been acknowledged.
    pub(super) fn explain_backlog(
        &self,
        world: Cluster<'_>,
        leader: &Broker,
    ) -> Option<Explanation> {
        self.explain_rejections(world, leader)
            .or_else(|| self.explain_oldest_delivery(world, leader))
            .or_else(|| {
                let (channel, event) = self.steps.iter().rev().find_map(|it| match it.action {
                    Action::Closed(channel) => Some((channel, it.event)),
                    _ => None,
                })?;
                let name = world.name(channel.consumer);
                let text = format!("No consumer has them; {name}'s channel was closed at {event}");
                Some((text, vec![event]))
            })
    }

    fn explain_rejections(&self, world: Cluster<'_>, leader: &Broker) -> Option<Explanation> {
        let message = leader.queue().pending_messages().max_by_key(|message| message.returns)?;
        let (value, returns) = (message.value, message.returns);
        let rejected = self.steps.iter().find(|step| {
            matches!(step.action, Action::Responded(Operation::Requeue(..), it) if it == value)
        })?;
        let (first, _) = self.deliveries_of(value).next()?;
        let (again, _) = self.deliveries_of(value).find(|(step, _)| step.event > rejected.event)?;
        let text = format!(
            "Message {value} was first delivered at {}, rejected by {} at {} and redelivered at \
             {}; it has been requeued {returns} times",
            first.event,
            world.name(rejected.node),
            rejected.event,
            again.event
        );
        Some((text, vec![first.event, again.event, rejected.event]))
    }

    fn explain_oldest_delivery(&self, world: Cluster<'_>, leader: &Broker) -> Option<Explanation> {
        let (assigned, delivery) = self.steps.iter().find_map(|step| {
            let Action::Assigned(channel, tag) = step.action else { return None };
            let (_, consumer) = leader.queue().consumers().find(|(open, _)| *open == channel)?;
            Some((step, Delivery { channel, tag, message: *consumer.unacked.get(&tag)? }))
        })?;
        let mut text = format!(
            "{} assigned message {} to {} at {}",
            world.name(assigned.node),
            delivery.message.value,
            world.name(delivery.channel.consumer),
            assigned.event
        );
        let mut witnesses = vec![assigned.event];
        if let Some(Step { event, .. }) = self.find(&Action::Received(delivery)) {
            text += &format!(", which received it at {event}");
            witnesses.push(*event);
        } else if let Some(Step { node, event, .. }) = self.election_after(assigned.event) {
            let name = world.name(*node);
            text += &format!(", but it never arrived, even after {name} became leader at {event}");
            witnesses.push(*event);
        } else {
            text += ", but it never arrived";
        }
        Some((text, witnesses))
    }
}
