//! Keeps the snapshots of a tracer. They are processes and mounts in its namespaces, so they
//! disappear with it, however it ends.

use crate::ipc::SnapshotRequest;
use crate::node::Node;
use crate::ptrace::interrupts::resident_memory;
use crate::random::Random;
use std::collections::BTreeMap;
use std::io::Write;

/// For tests: with `N:FILE`, a node is replaced by its copy after one in N requests. Each attempt
/// appends `copied` or its obstacle to the file.
const TEST_VARIABLE: &str = "SQUALL_TEST_SNAPSHOTS";

pub(crate) struct Store {
    snapshots: Vec<(usize, Node)>,
    test: Option<(u64, std::fs::File)>,
    random: Random,
}

impl Store {
    #[expect(clippy::disallowed_methods, reason = "snapshots do not change a run")]
    pub(crate) fn new() -> Store {
        let setting = std::env::var(TEST_VARIABLE).unwrap_or_default();
        let test = setting.split_once(':').and_then(|(interval, path)| {
            let log = std::fs::File::options().create(true).append(true).open(path);
            Some((interval.parse().ok()?, log.ok()?))
        });
        Store { snapshots: Vec::new(), test, random: Random::new(0) }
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
                let size = Some(node.size()).filter(|size| *size <= limit)?;
                self.snapshots.push((id, self.copy(node)?));
                Some(size)
            }
            SnapshotRequest::Restore(id) => {
                nodes.remove(&index).into_iter().for_each(Node::discard);
                nodes.insert(index, self.copy(&self.snapshots[find(id?)?].1)?);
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

    fn copy(&self, node: &Node) -> Option<Node> {
        let copy = node.copy();
        if let Some(mut log) = self.test.as_ref().map(|it| &it.1) {
            let result = copy.as_ref().map_or_else(|refusal| &refusal.0[..], |_| "copied");
            let _ = log.write_all(format!("{result}\n").as_bytes());
        }
        copy.ok()
    }

    /// See [`TEST_VARIABLE`]. Every fourth time, the original continues, to show that it is intact.
    pub(crate) fn exercise(&mut self, node: &mut Node) {
        if self.test.as_ref().is_some_and(|it| it.0 > 0 && self.random.below(it.0) == 0)
            && let Some(mut other) = self.copy(node)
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
