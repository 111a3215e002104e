//! Records how locks are acquired, used and lost, and describes violations with those events.

use super::resource::{Access, LostUpdate};
use super::{Locks, Member, Value};
use squall::prelude::*;
use squall::sorted::{sort_small, sort_small_by_key};

/// The events that the lock's violations cite.
#[derive(Default)]
pub(super) struct Evidence {
    log: Vec<Entry>,
    nodes: Vec<NodeRecord>,
    /// The worker and event of the latest attempt that did not get the lock.
    last_failed_attempt: Option<(NodeId, EventId)>,
}

#[derive(Clone, Copy)]
struct Entry {
    node: NodeId,
    step: Step,
    event: EventId,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Step {
    Acquired,
    /// The worker's lock ran out while it was waiting for the resource.
    GaveUp,
    Accessed(Access),
    /// The store replaced this attempt's grant, after this much true time.
    Expired(Value, Span),
    /// The store restarted without this attempt's grant.
    Forgot(Value),
    ResourceCrashed,
}

#[derive(Clone, Copy, Default)]
struct NodeRecord {
    grant: Option<Grant>,
    last_access: Option<Access>,
    /// The node's crash, until it is at rest again.
    crashed: Option<EventId>,
}

#[derive(Clone, Copy)]
struct Grant {
    attempt: Value,
    at: Time,
    event: EventId,
}

impl Evidence {
    pub(super) fn observe(&mut self, world: &dyn World<Locks>, moment: Moment) {
        let (Moment::Rest(node) | Moment::Mark(node, _) | Moment::Down(node)) = moment;
        if self.nodes.len() <= node.index() {
            self.nodes.resize(node.index() + 1, NodeRecord::default());
        }
        let record = &mut self.nodes[node.index()];
        let step = match moment {
            Moment::Rest(_) => world.node(node).and_then(|member| record.update(world, member)),
            Moment::Mark(_, "acquired") => Some(Step::Acquired),
            Moment::Mark(_, "too-late") => Some(Step::GaveUp),
            Moment::Mark(_, "not-acquired") => {
                self.last_failed_attempt = Some((node, world.event()));
                None
            }
            Moment::Mark(..) => None,
            Moment::Down(_) => {
                record.crashed = Some(world.event());
                record.last_access.take().map(|_| Step::ResourceCrashed)
            }
        };
        if let Some(step) = step {
            self.log.push(Entry { node, step, event: world.event() });
        }
    }

    /// Describes the write of the current event, which replaced a version that it had not read.
    pub(super) fn explain_lost_update(
        &self,
        world: &dyn World<Locks>,
        lost: LostUpdate,
    ) -> (String, Vec<EventId>) {
        let (worker, replaced, now) = (world.name(lost.worker), lost.replaced.0, world.event());
        let mut witnesses = vec![now];
        let mut message = format!("{worker} read version {}", lost.read.0);
        if let Some(read) = self.find_read(lost.attempt) {
            message += &format!(" at {}", read.event);
            witnesses.push(read.event);
        }
        message += &format!(" and at {now} overwrote version {replaced}");
        let last_change = self.log.iter().rfind(|entry| match entry.step {
            Step::Accessed(access) => access.is_write,
            step => step == Step::ResourceCrashed,
        });
        match last_change {
            Some(Entry { step: Step::Accessed(write), event, .. }) => {
                message += &format!(", which {} wrote at {event}.", world.name(write.worker));
                witnesses.push(*event);
                if let Some((text, events)) =
                    self.explain_overlap(world, [lost.attempt, write.attempt])
                {
                    message += &text;
                    witnesses.extend(events);
                }
            }
            Some(Entry { node, event, .. }) => {
                message +=
                    &format!(": {} lost its data in the crash at {event}.", world.name(*node));
                witnesses.push(*event);
            }
            None => message.push('.'),
        }
        sort_small(&mut witnesses);
        (message, witnesses)
    }

    fn find_read(&self, attempt: Value) -> Option<&Entry> {
        self.log.iter().find(|entry| match entry.step {
            Step::Accessed(access) => access.attempt == attempt && !access.is_write,
            _ => false,
        })
    }

    /// Returns the acquisition of an attempt that went on to read the resource.
    fn find_acquisition(&self, attempt: Value) -> Option<&Entry> {
        let read = self.find_read(attempt)?;
        let Step::Accessed(Access { worker, .. }) = read.step else { return None };
        self.log.iter().rfind(|entry| {
            entry.step == Step::Acquired && entry.node == worker && entry.event < read.event
        })
    }

    /// Describes how the earlier of two attempts lost the lock to the later.
    fn explain_overlap(
        &self,
        world: &dyn World<Locks>,
        attempts: [Value; 2],
    ) -> Option<(String, [EventId; 2])> {
        let [one, other] = attempts.map(|attempt| Some((attempt, self.find_acquisition(attempt)?)));
        let mut attempts = [one?, other?];
        sort_small_by_key(&mut attempts, |(_, acquisition)| acquisition.event);
        let [(attempt, first), (_, second)] = attempts;
        let loss = self.log.iter().find(|entry| match entry.step {
            Step::Expired(lost, _) | Step::Forgot(lost) => lost == attempt,
            Step::GaveUp => entry.node == first.node && entry.event > first.event,
            Step::Acquired | Step::Accessed(_) | Step::ResourceCrashed => false,
        });
        let loss = loss.filter(|loss| loss.event < second.event).unwrap_or(second);
        let (node, event) = (world.name(loss.node), loss.event);
        let ending = match loss.step {
            Step::Expired(_, after) => format!(
                "{node} treated that lock as expired at {event}, {after} after granting it for {}",
                world.config().ttl
            ),
            Step::Forgot(_) => format!("{node} restarted without that lock at {event}"),
            Step::GaveUp => format!("it gave up waiting and released the lock at {event}"),
            _ => format!("{node} acquired it too at {event}"),
        };
        let holder = world.name(first.node);
        let text = format!(" {holder} had acquired the lock at {}, but {ending}.", first.event);
        Some((text, [first.event, event]))
    }

    /// Explains why no worker acquired the lock.
    pub(super) fn explain_unavailable_lock(
        &self,
        world: &dyn World<Locks>,
    ) -> (String, Vec<EventId>) {
        let (mut clauses, mut witnesses) = (Vec::new(), Vec::new());
        match self.log.iter().rfind(|entry| entry.step == Step::Acquired) {
            Some(Entry { node, event, .. }) => {
                clauses.push(format!("{} last acquired the lock, at {event}", world.name(*node)));
                witnesses.push(*event);
            }
            None => clauses.push("no worker has ever acquired the lock".to_string()),
        }
        let (now, config) = (world.time(), world.config());
        if let Some((worker, event)) = self.last_failed_attempt {
            clauses.push(format!(
                "at {event} {} got no majority of grants in time (`patience` is {}, `ttl` is {})",
                world.name(worker),
                config.patience,
                config.ttl
            ));
            witnesses.push(event);
        }
        let nodes = || (0..).map(NodeId::node).zip(&self.nodes);
        let down = nodes().find_map(|(id, node)| Some((id, node.crashed?)));
        let grants = nodes().filter_map(|(id, node)| Some((id, node.grant?)));
        if let Some((node, event)) = down {
            clauses.push(format!("{} has been down since {event}", world.name(node)));
            witnesses.push(event);
        } else if let Some((store, grant)) = grants.min_by_key(|(_, grant)| grant.event) {
            clauses.push(format!(
                "{} still holds the lock that it granted at {}, {} ago",
                world.name(store),
                grant.event,
                now.since(grant.at)
            ));
            witnesses.push(grant.event);
        }
        (clauses.join("; "), witnesses)
    }
}

impl NodeRecord {
    /// Updates the record from a node at rest. Returns the step that the node took, if any.
    fn update(&mut self, world: &dyn World<Locks>, member: &Member) -> Option<Step> {
        let has_restarted = self.crashed.take().is_some();
        match member {
            Member::Worker(_) => None,
            Member::Resource(resource) => {
                let access = resource.last_access?;
                (self.last_access.replace(access) != Some(access)).then_some(Step::Accessed(access))
            }
            Member::Store(store) => {
                let attempt = store.granted_attempt();
                if attempt == self.grant.map(|grant| grant.attempt) {
                    return None;
                }
                let (at, event) = (world.time(), world.event());
                let grant = attempt.map(|attempt| Grant { attempt, at, event });
                let before = std::mem::replace(&mut self.grant, grant)?;
                if has_restarted {
                    return Some(Step::Forgot(before.attempt));
                }
                grant.map(|_| Step::Expired(before.attempt, at.since(before.at)))
            }
        }
    }
}
