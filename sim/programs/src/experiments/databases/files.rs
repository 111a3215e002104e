//! Finds the SQLite files of nodes, and copies their contents.

use super::collector::Collector;
use super::nodes::Nodes;
use super::problem::{FileProblem, Problem};
use super::sqlite;
use squall::prelude::NodeId;
use squall_tracer::ipc::FileRequest;

const HEADER: &[u8] = b"SQLite format 3\0";
/// The limit on a database file, and on each of its journals.
pub(super) const MAX_FILE_SIZE: u64 = 64 << 20;

/// The SQLite files of one node.
pub(super) struct FileSource {
    pub(super) node: NodeId,
    /// The path in `config.compare.rows`, which is relative to the root or the working directory.
    configured: Option<String>,
    paths: Vec<String>,
}

/// A database file and its journals, which are empty if they do not exist.
#[derive(Clone, Default)]
pub(super) struct Contents {
    pub(super) database: Vec<u8>,
    pub(super) wal: Vec<u8>,
    pub(super) journal: Vec<u8>,
}

/// Reads each file once, even if several nodes share it.
pub(super) fn read_all(
    sources: &mut [FileSource],
    nodes: &mut Nodes<'_>,
    collector: &mut Collector<'_>,
) {
    let mut seen = Vec::new();
    for source in sources {
        if let Err(problem) = source.read(nodes, &mut seen, collector) {
            collector.report(&Problem::File(nodes.name(source.node), problem));
        }
    }
}

impl FileSource {
    pub(super) fn new(node: NodeId, configured: Option<String>) -> FileSource {
        FileSource { node, configured, paths: Vec::new() }
    }

    fn read(
        &mut self,
        nodes: &mut Nodes<'_>,
        seen: &mut Vec<(u64, u64)>,
        collector: &mut Collector<'_>,
    ) -> Result<(), FileProblem> {
        if !nodes.is_up(self.node) && !nodes.wait_for_start(self.node) {
            return Err(FileProblem::NodeDown);
        }
        if self.paths.is_empty() || collector.wants_all() {
            self.paths = self.find(nodes)?;
        }
        let mut result = Ok(());
        for path in &self.paths {
            result = result.and(match self.copy(path, nodes, seen) {
                Ok(Some(contents)) => sqlite::read(&contents, collector),
                other => other.map(drop),
            });
        }
        result
    }

    fn find(&self, nodes: &Nodes<'_>) -> Result<Vec<String>, FileProblem> {
        let Some(path) = &self.configured else {
            let request = FileRequest::Find { header: HEADER.to_vec() };
            let files = nodes.run.request_files(self.node, request);
            return Ok(files.into_iter().map(|file| file.path).collect());
        };
        let paths = vec![format!("/{path}"), path.clone()];
        let files = nodes.run.request_files(self.node, FileRequest::Read { paths, max_size: 0 });
        let file = files.into_iter().next().ok_or_else(|| FileProblem::Missing(path.clone()))?;
        Ok(vec![file.path])
    }

    /// Returns `None` if the file has been removed or is in `seen`. The node is stopped meanwhile,
    /// so the copy is what a kill would leave, and SQLite recovers its committed state.
    fn copy(
        &self,
        path: &str,
        nodes: &Nodes<'_>,
        seen: &mut Vec<(u64, u64)>,
    ) -> Result<Option<Contents>, FileProblem> {
        let paths = ["", "-wal", "-journal"].map(|suffix| format!("{path}{suffix}")).to_vec();
        let request = FileRequest::Read { paths, max_size: MAX_FILE_SIZE };
        let files = nodes.run.request_files(self.node, request);
        match files.first() {
            Some(file) if file.path == path && !seen.contains(&file.identity) => {
                seen.push(file.identity);
            }
            _ => return Ok(None),
        }
        let mut contents = Contents::default();
        for file in files {
            let part = match &file.path[path.len()..] {
                "" => &mut contents.database,
                "-wal" => &mut contents.wal,
                _ => &mut contents.journal,
            };
            *part = file.contents.ok_or(FileProblem::TooLarge)?;
        }
        Ok(Some(contents))
    }
}
