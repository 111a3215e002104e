//! The replicated state machine: nodes and their instances, sessions, the lock, and the clients'
//! key-value data.
//!
//! Invariant: only a live session can hold the lock, and a session ends when its node fails.

use super::operation::{Answer, Operation, Outcome, Sequencer, SessionId};
use squall::prelude::*;
use squall_raft::Service;
use squall_shared::watches::Revision;
use std::collections::{BTreeMap, BTreeSet};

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
    pub overwritten: Option<Overwritten>,
}

/// A lost update: a write that replaced a value other than the one the writer had read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Overwritten {
    /// The value that was overwritten.
    pub value: u64,
    /// The value that the writer had read.
    pub read: u64,
}

/// The state machine that each Consul server replicates.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Catalogue {
    index: Revision,
    machines: BTreeMap<NodeId, Machine>,
    /// The index at which `machines` was last modified.
    machines_index: Revision,
    sessions: BTreeSet<SessionId>,
    /// Sessions that expired because they were not renewed.
    expired: BTreeSet<SessionId>,
    lock: Lock,
    values: BTreeMap<Key, u64>,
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

    /// Returns the index at which the data read by `operation` was last modified. The result is at
    /// least 1, because a query with index 0 does not block.
    #[must_use]
    pub fn index_of(&self, operation: &Operation) -> Revision {
        let changed = match operation {
            Operation::Instances(_) => self.machines_index,
            Operation::Look(_) => self.lock.modified,
            _ => self.index,
        };
        changed.max(Revision(1))
    }

    fn change(&mut self, node: NodeId, change: impl FnOnce(&mut Machine)) -> Outcome {
        let machine = self.machines.entry(node).or_default();
        let before = *machine;
        change(machine);
        if *machine != before {
            self.machines_index = self.index;
        }
        Outcome::Done
    }

    /// Ends the sessions that match the predicate. If one of them holds the lock, the lock is freed
    /// and recorded as lost, which starts the lock delay.
    fn close(&mut self, ends: impl Fn(SessionId) -> bool) -> Outcome {
        self.sessions.retain(|session| !ends(*session));
        if let Some(holder) = self.lock.holder
            && !self.has_session(holder)
        {
            self.lock.holder = None;
            (self.lock.lost, self.lock.modified) = (self.index, self.index);
        }
        Outcome::Done
    }

    fn take_lock(&mut self, session: SessionId) -> Outcome {
        let free = self.lock.holder.is_none_or(|holder| holder == session);
        if !free || !self.has_session(session) {
            return Outcome::Refused;
        }
        if self.lock.holder.replace(session).is_none() {
            self.lock.lock_index += 1;
            self.lock.modified = self.index;
        }
        self.lock_as_told()
    }

    fn lock_as_told(&self) -> Outcome {
        let Lock { holder, lock_index, value, .. } = self.lock;
        Outcome::Lock { holder, lock_index, value }
    }

    fn write(&mut self, value: u64, sequencer: Option<Sequencer>) -> Outcome {
        let Lock { holder, lock_index, .. } = self.lock;
        let has = |it: Sequencer| Some(it.session) == holder && it.lock_index == lock_index;
        if !sequencer.is_none_or(has) {
            return Outcome::Refused;
        }
        if value != self.lock.value + 1 {
            let overwritten = Overwritten { value: self.lock.value, read: value - 1 };
            self.lock.overwritten.get_or_insert(overwritten);
        }
        (self.lock.value, self.lock.modified) = (value, self.index);
        Outcome::Done
    }

    fn store(&mut self, operation: KvOp) -> KvAnswer {
        let held = self.values.get(&operation.key()).copied();
        let (key, value, answer) = match operation {
            KvOp::Read { .. } => return KvAnswer::Value(held),
            KvOp::Write { key, value } => (key, value, KvAnswer::Written),
            KvOp::Cas { key, expected, new } if held == Some(expected) => {
                (key, new, KvAnswer::Swapped(true))
            }
            KvOp::Cas { .. } => return KvAnswer::Swapped(false),
        };
        self.values.insert(key, value);
        answer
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
            Operation::Instances(_) => {
                let healthy = self.machines.iter().filter(|(_, it)| it.alive && it.instance);
                Outcome::Instances(healthy.map(|(node, _)| *node).collect())
            }
            Operation::Renew(session) if !self.has_session(*session) => Outcome::Refused,
            Operation::Look(_) => self.lock_as_told(),
            _ => Outcome::Done,
        };
        Answer { index: self.index_of(operation), result }
    }

    fn apply(&mut self, operation: &Operation) -> Answer {
        self.index = self.index.next();
        let result = match *operation {
            Operation::Kv(operation) => Outcome::Kv(self.store(operation)),
            Operation::Register(node) => self.change(node, |machine| machine.instance = true),
            Operation::Deregister(node) => self.change(node, |machine| machine.instance = false),
            Operation::SerfHealth(node, alive) => {
                if !alive {
                    self.close(|session| session.node == node);
                }
                self.change(node, |machine| machine.alive = alive)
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
                self.close(|other| other == session)
            }
            Operation::Lock(session) => self.take_lock(session),
            Operation::Unlock(session) if self.lock.holder == Some(session) => {
                (self.lock.holder, self.lock.modified) = (None, self.index);
                Outcome::Done
            }
            Operation::Unlock(_) => Outcome::Refused,
            Operation::Write(value, sequencer) => self.write(value, sequencer),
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

    fn say(catalogue: &mut Catalogue, operation: Operation) -> String {
        catalogue.apply(&operation).to_string()
    }

    #[test]
    fn one_session_has_the_lock_until_it_ends_with_its_node() {
        let mut catalogue = Catalogue::default();
        let session = |number| SessionId { node: NODE, number };
        let (one, other) = (session(1), session(2));
        assert_eq!(say(&mut catalogue, Operation::Open(one)), "refused", "the node is unknown");
        say(&mut catalogue, Operation::SerfHealth(NODE, true));
        say(&mut catalogue, Operation::Open(one));
        say(&mut catalogue, Operation::Open(other));
        assert_eq!(say(&mut catalogue, Operation::Lock(one)), "0, session n4.1 has the lock");
        assert_eq!(say(&mut catalogue, Operation::Lock(other)), "refused");
        let sequencer = Some(Sequencer { session: one, lock_index: 1 });
        assert_eq!(say(&mut catalogue, Operation::Write(1, sequencer)), "ok");
        say(&mut catalogue, Operation::SerfHealth(NODE, false));
        assert_eq!(catalogue.sessions().count(), 0);
        assert_eq!(say(&mut catalogue, Operation::Write(2, sequencer)), "refused");
        assert_eq!((catalogue.lock().value, catalogue.lock().holder), (1, None));
        assert!(catalogue.lock().lost > Revision(0));
    }

    #[test]
    fn an_instance_is_healthy_on_a_node_that_is_alive() {
        let mut catalogue = Catalogue::default();
        say(&mut catalogue, Operation::Register(NODE));
        assert_eq!(say(&mut catalogue, Operation::Instances(Revision(0))), "@1");
        say(&mut catalogue, Operation::SerfHealth(NODE, true));
        assert_eq!(say(&mut catalogue, Operation::Instances(Revision(0))), "n4 @3");
        let same = Operation::Register(NODE);
        say(&mut catalogue, same);
        assert_eq!(catalogue.index_of(&Operation::Instances(Revision(0))), Revision(3));
    }
}
