//! Snapshots of the state machine, which replace a prefix of the log (§5).
//!
//! Invariant: a snapshot contains the complete effects of a committed prefix of the log.

use super::log::Position;
use super::replica::{Cx, Replica, Timer};
use super::service::Service;
use super::state_machine::StateMachine;
use super::store::Store;
use serde::{Deserialize, Serialize};
use squall::prelude::{NodeId, Span};
use std::rc::Rc;

/// A snapshot of the replicated state, including the client sessions (§5.1).
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(bound = "")]
pub struct Snapshot<S: Service = Store> {
    /// The position of the last entry that the snapshot includes.
    pub last: Position,
    pub(super) machine: StateMachine<S>,
    /// The cluster members as of `last` (§5.1).
    pub(super) members: Vec<NodeId>,
}

impl<S: Service> Replica<S> {
    /// Schedules a snapshot once enough entries have been applied since the last one (§5.1.2). The
    /// snapshot runs in a separate handler, as a real server would take it in the background.
    pub(super) fn maybe_schedule_snapshot(&self, cx: &mut Cx<'_, S>) {
        let snapshot_index = self.storage.snapshot().last.index.count();
        if self.applied().count() - snapshot_index >= self.config.snapshot_every.get() {
            cx.set_timer(Timer::Compact, Span::ZERO);
        }
    }

    /// Takes a snapshot of the applied state and compacts the log.
    pub(super) fn take_snapshot(&mut self, cx: &mut Cx<'_, S>) {
        if self.applied() <= self.storage.snapshot().last.index {
            return;
        }
        let last = self.log().position(self.applied());
        let members = self.storage.configuration().members_at(last.index).into_owned();
        let snapshot = Snapshot { last, machine: self.machine.clone(), members };
        cx.mark("snapshot-taken");
        cx.note(format_args!("takes a snapshot up to {last:?}"));
        self.storage.compact(cx, Rc::new(snapshot));
    }

    /// Replaces the state with a more recent snapshot.
    pub(super) fn install_snapshot(&mut self, snapshot: &Snapshot<S>) {
        self.machine = snapshot.machine.clone();
        let Position { index, .. } = snapshot.last;
        (self.commit, self.applied) = (index, index);
    }

    /// Restores the state at boot from the snapshot, or from the persisted applied state if that is
    /// newer.
    pub(super) fn restore_state(&mut self, cx: &mut Cx<'_, S>) {
        let snapshot = self.storage.snapshot().clone();
        self.install_snapshot(&snapshot);
        if let Some((applied, machine)) = self.storage.load_applied_state(cx)
            && applied > self.applied
        {
            self.machine = machine;
            (self.commit, self.applied) = (applied, applied);
        }
    }
}
