//! Keeps a tracer's snapshots. A snapshot consists of processes and mounts in the tracer's
//! namespaces, so it disappears when the tracer exits or is killed.

use super::{Copied, Refusal};
use crate::error::{During, Error};
use crate::ipc::{Obstacle, SnapshotRequest};
use crate::node::Node;
use crate::ptrace::interrupts::resident_memory;
use crate::random::Random;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write;

/// Names a log file. Each attempt to copy a node appends `copied` or the reason why it failed.
const LOG_VARIABLE: &str = "SQUALL_SNAPSHOT_LOG";
/// For tests: if set to N, a node is replaced by its copy after a request with probability 1/N.
const TEST_VARIABLE: &str = "SQUALL_TEST_SNAPSHOTS";

pub(crate) struct Store {
    snapshots: Vec<(usize, Node)>,
    /// Why the latest request has not saved a snapshot.
    pub(crate) obstacle: Option<Box<Obstacle>>,
    log: Option<File>,
    test_interval: u64,
    random: Random,
}

impl Store {
    #[expect(clippy::disallowed_methods, reason = "snapshots do not change a run")]
    pub(crate) fn new() -> Result<Store, Error> {
        let test_interval = std::env::var(TEST_VARIABLE).map_or(0, |it| it.parse().unwrap_or(0));
        let open = |path| File::options().create(true).append(true).open(path);
        let log = std::env::var_os(LOG_VARIABLE).map(open).transpose().during(LOG_VARIABLE)?;
        Ok(Store {
            snapshots: Vec::new(),
            obstacle: None,
            log,
            test_interval,
            random: Random::new(0),
        })
    }

    /// Returns the value for [`Response::memory`](crate::ipc::Response).
    pub(crate) fn handle(
        &mut self,
        request: SnapshotRequest,
        index: u32,
        nodes: &mut BTreeMap<u32, Node>,
    ) -> Option<u64> {
        let find = |id| self.snapshots.iter().position(|it| it.0 == id);
        match request {
            SnapshotRequest::Save { id, limit } => {
                let node = nodes.get(&index)?;
                match self.copy(node, limit) {
                    Ok((copy, size)) => {
                        self.snapshots.push((id, copy));
                        Some(size)
                    }
                    Err(Refusal(reason)) => {
                        let (node, reason) =
                            (node.boot.name.clone(), reason.escape_debug().to_string());
                        self.obstacle = Some(Box::new(Obstacle { node, reason }));
                        None
                    }
                }
            }
            SnapshotRequest::Restore(id) => {
                nodes.remove(&index).into_iter().for_each(Node::discard);
                nodes.insert(index, self.copy(&self.snapshots[find(id?)?].1, u64::MAX).ok()?.0);
                Some(0)
            }
            SnapshotRequest::Discard(id) => {
                self.snapshots.swap_remove(find(id)?).1.discard();
                None
            }
            SnapshotRequest::EndRun => {
                std::mem::take(nodes).into_values().for_each(Node::discard);
                Some(resident_memory(std::process::id() as i32))
            }
        }
    }

    fn copy(&self, node: &Node, limit: u64) -> Copied<(Node, u64)> {
        let copy = node.copy(limit);
        self.log(node, copy.as_ref().map_or_else(|refusal| &refusal.0[..], |_| "copied"));
        copy
    }

    fn log(&self, node: &Node, result: &str) {
        if let Some(mut log) = self.log.as_ref() {
            let _ = log
                .write_all(format!("{}: {}\n", node.boot.name, result.escape_debug()).as_bytes());
        }
    }

    /// Copies a node at random, as [`TEST_VARIABLE`] requests. One time in four, the original
    /// continues instead of the copy, to test that copying has left it intact.
    pub(crate) fn exercise(&mut self, node: &mut Node) {
        if self.test_interval > 0
            && self.random.below(self.test_interval) == 0
            && let Ok((mut other, _)) = self.copy(node, u64::MAX)
        {
            if self.random.below(4) != 0 {
                std::mem::swap(node, &mut other);
            }
            other.discard();
        }
    }

    pub(crate) fn clear(&mut self) {
        self.snapshots.drain(..).for_each(|(_, node)| node.discard());
    }
}
