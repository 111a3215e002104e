//! The fact that a node has exceeded its `limits.memory`.

use std::fmt;

#[derive(Clone)]
pub(crate) struct MemoryExcess {
    pub(crate) node: String,
    pub(crate) kind: String,
    /// In bytes.
    pub(crate) limit: u64,
    /// The declared requests that were in progress.
    pub(crate) requests: Vec<String>,
}

impl fmt::Display for MemoryExcess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} uses more than {} MB of memory", self.node, self.limit / 1_000_000)?;
        self.requests.first().map_or(Ok(()), |request| write!(f, ", during `{request}`"))
    }
}
