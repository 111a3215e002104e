//! Snapshots of the state machine, which replace a prefix of the log (§5).
//!
//! Invariant: a snapshot contains the complete effects of a committed prefix of the log.

use super::log::Position;
use super::machine::Machine;
use super::replica::{Cx, Replica, Timer};
use super::service::Service;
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
    pub(super) machine: Machine<S>,
    /// The cluster members as of `last` (§5.1).
    pub(super) members: Vec<NodeId>,
}

impl<S: Service> Replica<S> {
    /// Schedules a snapshot once enough entries have been applied since the last one (§5.1.2). The
    /// snapshot runs in a separate handler, as a real server would take it in the background.
    pub(super) fn watch_log(&self, cx: &mut Cx<'_, S>) {
        let held = self.storage.snapshot().last.index.count();
        if self.applied().count() - held >= self.config.snapshot_every.get() {
            cx.set_timer(Timer::Compact, Span::ZERO);
        }
    }

    /// Takes a snapshot of the applied state and compacts the log.
    pub(super) fn take_snapshot(&mut self, cx: &mut Cx<'_, S>) {
        if self.applied() <= self.storage.snapshot().last.index {
            return;
        }
        let last = self.log().position(self.applied());
        let members = self.storage.configuration().at(last.index).into_owned();
        let snapshot = Snapshot { last, machine: self.machine.clone(), members };
        cx.mark("snapshot-taken");
        cx.note(format_args!("takes a snapshot up to {last:?}"));
        self.storage.compact(cx, Rc::new(snapshot));
    }

    /// Replaces the state with a more recent snapshot.
    pub(super) fn install(&mut self, snapshot: &Snapshot<S>) {
        self.machine = snapshot.machine.clone();
        let Position { index, .. } = snapshot.last;
        (self.commit, self.applied) = (index, index);
    }

    /// Restores the state at boot from the snapshot, or from the persisted applied state if that is
    /// newer.
    pub(super) fn restore(&mut self, cx: &mut Cx<'_, S>) {
        let snapshot = self.storage.snapshot().clone();
        self.install(&snapshot);
        if let Some((applied, machine)) = self.storage.kept(cx)
            && applied > self.applied
        {
            self.machine = machine;
            (self.commit, self.applied) = (applied, applied);
        }
    }
}
