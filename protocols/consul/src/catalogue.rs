//! The replicated state machine: nodes and their instances, sessions, the lock, and the clients'
//! key-value data.
//!
//! Invariant: only a live session can hold the lock, and a session ends when its node fails.

use super::operation::{Answer, Operation, Outcome, Sequencer, SessionId};
use squall::prelude::*;
use squall::sorted::{VecMap, VecSet};
use squall_raft::Service;
use squall_shared::watches::Revision;
use std::collections::BTreeSet;

/// The catalogue entry of one machine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Machine {
    /// Whether gossip reports the machine as alive.
    alive: bool,
    /// Whether a service instance is registered on the machine.
    instance: bool,
}

/// The lock and the value that it protects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Lock {
    /// The session that holds the lock.
    pub holder: Option<SessionId>,
    /// Number of times the lock has been acquired.
    pub lock_index: u64,
    /// The value protected by the lock.
    pub value: u64,
    /// The most recent index at which a session ended while holding the lock.
    pub lost: Revision,
    /// The index at which the lock or its value was last modified.
    pub modified: Revision,
    /// The first lost update, if any.
    pub overwritten: Option<LostUpdate>,
}

/// A lost update: a write that replaced a value other than the one the writer had read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct LostUpdate {
    /// The value that was overwritten.
    pub value: u64,
    /// The value that the writer had read.
    pub read: u64,
}

/// The state machine that each Consul server replicates.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Catalogue {
    index: Revision,
    machines: VecMap<NodeId, Machine>,
    /// The index at which `machines` was last modified.
    machines_index: Revision,
    sessions: VecSet<SessionId>,
    /// Sessions that expired because they were not renewed.
    expired: BTreeSet<SessionId>,
    lock: Lock,
    values: VecMap<Key, u64>,
}

impl Catalogue {
    /// Returns the state of the lock.
    #[must_use]
    pub fn lock(&self) -> &Lock {
        &self.lock
    }

    /// Returns true if `session` exists and has not ended.
    #[must_use]
    pub fn has_session(&self, session: SessionId) -> bool {
        self.sessions.contains(&session)
    }

    /// Returns the ids of all live sessions.
    pub fn sessions(&self) -> impl Iterator<Item = SessionId> {
        self.sessions.iter().copied()
    }

    /// Returns true if `session` expired because it was not renewed.
    #[must_use]
    pub fn has_expired(&self, session: SessionId) -> bool {
        self.expired.contains(&session)
    }

    /// Returns whether the leader last reported `node` as alive, or `None` if the catalogue has no
    /// entry for the node.
    #[must_use]
    pub fn is_alive(&self, node: NodeId) -> Option<bool> {
        self.machines.get(&node).map(|machine| machine.alive)
    }

    /// Returns true if a service instance is registered on `node`.
    #[must_use]
    pub fn has_instance(&self, node: NodeId) -> bool {
        self.machines.get(&node).is_some_and(|machine| machine.instance)
    }

    /// Returns the live nodes on which a service instance is registered.
    pub(super) fn healthy_instances(&self) -> impl Iterator<Item = NodeId> {
        let healthy = self.machines.iter().filter(|(_, machine)| machine.alive && machine.instance);
        healthy.map(|(node, _)| *node)
    }

    /// Returns the index at which the data read by `operation` was last modified. The result is at
    /// least 1, because a query with index 0 does not block.
    #[must_use]
    pub fn modify_index(&self, operation: &Operation) -> Revision {
        let changed = match operation {
            Operation::Instances(_) => self.machines_index,
            Operation::Look(_) => self.lock.modified,
            _ => self.index,
        };
        changed.max(Revision(1))
    }

    fn update_machine(&mut self, node: NodeId, update: impl FnOnce(&mut Machine)) -> Outcome {
        let machine = self.machines.entry(node).or_default();
        let before = *machine;
        update(machine);
        if *machine != before {
            self.machines_index = self.index;
        }
        Outcome::Done
    }

    /// Ends the sessions that match the predicate. If one of them holds the lock, the lock is freed
    /// and recorded as lost, which starts the lock delay.
    fn invalidate_sessions(&mut self, should_end: impl Fn(SessionId) -> bool) -> Outcome {
        self.sessions.retain(|session| !should_end(*session));
        if let Some(holder) = self.lock.holder
            && !self.has_session(holder)
        {
            self.lock.holder = None;
            (self.lock.lost, self.lock.modified) = (self.index, self.index);
        }
        Outcome::Done
    }

    fn acquire_lock(&mut self, session: SessionId) -> Outcome {
        let free = self.lock.holder.is_none_or(|holder| holder == session);
        if !free || !self.has_session(session) {
            return Outcome::Refused;
        }
        if self.lock.holder.replace(session).is_none() {
            self.lock.lock_index += 1;
            self.lock.modified = self.index;
        }
        self.lock_status()
    }

    fn lock_status(&self) -> Outcome {
        let Lock { holder, lock_index, value, .. } = self.lock;
        Outcome::Lock { holder, lock_index, value }
    }

    fn write_protected_value(&mut self, value: u64, sequencer: Option<Sequencer>) -> Outcome {
        let Lock { holder, lock_index, .. } = self.lock;
        let is_current =
            |token: Sequencer| Some(token.session) == holder && token.lock_index == lock_index;
        if !sequencer.is_none_or(is_current) {
            return Outcome::Refused;
        }
        if value != self.lock.value + 1 {
            let overwritten = LostUpdate { value: self.lock.value, read: value - 1 };
            self.lock.overwritten.get_or_insert(overwritten);
        }
        (self.lock.value, self.lock.modified) = (value, self.index);
        Outcome::Done
    }

    fn apply_kv(&mut self, operation: KvOp) -> KvAnswer {
        let current = self.values.get(&operation.key()).copied();
        let (key, value, result) = match operation {
            KvOp::Read { .. } => return KvAnswer::Value(current),
            KvOp::Write { key, value } => (key, value, KvAnswer::Written),
            KvOp::Cas { key, expected, new } if current == Some(expected) => {
                (key, new, KvAnswer::Swapped(true))
            }
            KvOp::Cas { .. } => return KvAnswer::Swapped(false),
        };
        self.values.insert(key, value);
        result
    }
}

impl Service for Catalogue {
    type Operation = Operation;
    type Answer = Answer;

    fn is_read(operation: &Operation) -> bool {
        matches!(
            operation,
            Operation::Kv(KvOp::Read { .. })
                | Operation::Instances(_)
                | Operation::Renew(_)
                | Operation::Look(_)
        )
    }

    fn read(&self, operation: &Operation) -> Answer {
        let result = match operation {
            Operation::Kv(operation) => {
                Outcome::Kv(KvAnswer::Value(self.values.get(&operation.key()).copied()))
            }
            Operation::Instances(_) => Outcome::Instances(self.healthy_instances().collect()),
            Operation::Renew(session) if !self.has_session(*session) => Outcome::Refused,
            Operation::Look(_) => self.lock_status(),
            _ => Outcome::Done,
        };
        Answer { index: self.modify_index(operation), result }
    }

    fn apply(&mut self, operation: &Operation) -> Answer {
        self.index = self.index.next();
        let result = match *operation {
            Operation::Kv(operation) => Outcome::Kv(self.apply_kv(operation)),
            Operation::Register(node) => {
                self.update_machine(node, |machine| machine.instance = true)
            }
            Operation::Deregister(node) => {
                self.update_machine(node, |machine| machine.instance = false)
            }
            Operation::SerfHealth(node, alive) => {
                if !alive {
                    self.invalidate_sessions(|session| session.node == node);
                }
                self.update_machine(node, |machine| machine.alive = alive)
            }
            Operation::Open(session) if self.is_alive(session.node) != Some(true) => {
                Outcome::Refused
            }
            Operation::Open(session) => {
                self.sessions.insert(session);
                Outcome::Done
            }
            Operation::Close(session) => {
                self.expired.insert(session);
                self.invalidate_sessions(|other| other == session)
            }
            Operation::Lock(session) => self.acquire_lock(session),
            Operation::Unlock(session) if self.lock.holder == Some(session) => {
                (self.lock.holder, self.lock.modified) = (None, self.index);
                Outcome::Done
            }
            Operation::Unlock(_) => Outcome::Refused,
            Operation::Write(value, sequencer) => self.write_protected_value(value, sequencer),
            Operation::Instances(_) | Operation::Renew(_) | Operation::Look(_) => {
                return self.read(operation);
            }
        };
        Answer { index: self.index, result }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE: NodeId = NodeId::node(3);

    fn apply_and_format(catalogue: &mut Catalogue, operation: Operation) -> String {
        catalogue.apply(&operation).to_string()
    }

    #[test]
    fn lock_is_exclusive_and_freed_on_node_failure() {
        let mut catalogue = Catalogue::default();
        let session = |number| SessionId { node: NODE, number };
        let (one, other) = (session(1), session(2));
        assert_eq!(
            apply_and_format(&mut catalogue, Operation::Open(one)),
            "refused",
            "the node is unknown"
        );
        apply_and_format(&mut catalogue, Operation::SerfHealth(NODE, true));
        apply_and_format(&mut catalogue, Operation::Open(one));
        apply_and_format(&mut catalogue, Operation::Open(other));
        assert_eq!(
            apply_and_format(&mut catalogue, Operation::Lock(one)),
            "0, session n4.1 has the lock"
        );
        assert_eq!(apply_and_format(&mut catalogue, Operation::Lock(other)), "refused");
        let sequencer = Some(Sequencer { session: one, lock_index: 1 });
        assert_eq!(apply_and_format(&mut catalogue, Operation::Write(1, sequencer)), "ok");
        apply_and_format(&mut catalogue, Operation::SerfHealth(NODE, false));
        assert_eq!(catalogue.sessions().count(), 0);
        assert_eq!(apply_and_format(&mut catalogue, Operation::Write(2, sequencer)), "refused");
        assert_eq!((catalogue.lock().value, catalogue.lock().holder), (1, None));
        assert!(catalogue.lock().lost > Revision(0));
    }

    #[test]
    fn instance_is_healthy_only_on_live_node() {
        let mut catalogue = Catalogue::default();
        apply_and_format(&mut catalogue, Operation::Register(NODE));
        assert_eq!(apply_and_format(&mut catalogue, Operation::Instances(Revision(0))), "@1");
        apply_and_format(&mut catalogue, Operation::SerfHealth(NODE, true));
        assert_eq!(apply_and_format(&mut catalogue, Operation::Instances(Revision(0))), "n4 @3");
        let same = Operation::Register(NODE);
        apply_and_format(&mut catalogue, same);
        assert_eq!(catalogue.modify_index(&Operation::Instances(Revision(0))), Revision(3));
    }
}
