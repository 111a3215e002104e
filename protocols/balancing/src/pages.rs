//! The client model: idempotent gets, and posts that have side effects. Each operation has a unique
//! tag, which its response echoes.

use squall::prelude::*;
use std::fmt;

/// A model of a web service that handles gets and posts.
#[derive(Clone, Copy, Debug)]
pub struct Pages;

/// A client operation on the web service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum PageOp {
    /// Fetches a page. This operation is idempotent.
    Get {
        /// The key that hashing and sharding policies route by.
        key: u32,
        /// The operation's unique id.
        tag: u64,
    },
    /// Submits a request that has a side effect.
    Post {
        /// The key that hashing and sharding policies route by.
        key: u32,
        /// The operation's unique id.
        tag: u64,
    },
}

/// A response, which contains the tag of its operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct PageAnswer(pub u64);

impl PageOp {
    /// Returns the operation's unique id.
    #[must_use]
    pub fn tag(self) -> u64 {
        match self {
            PageOp::Get { tag, .. } | PageOp::Post { tag, .. } => tag,
        }
    }

    /// Returns the key that the operation is routed by.
    #[must_use]
    pub fn key(self) -> u32 {
        match self {
            PageOp::Get { key, .. } | PageOp::Post { key, .. } => key,
        }
    }

    /// Returns true if the operation is safe to execute more than once.
    #[must_use]
    pub fn is_idempotent(self) -> bool {
        matches!(self, PageOp::Get { .. })
    }
}

impl fmt::Display for PageOp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            PageOp::Get { key, .. } => write!(f, "Get {key}"),
            PageOp::Post { key, .. } => write!(f, "Post {key}"),
        }
    }
}

impl fmt::Display for PageAnswer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

impl Model for Pages {
    type Operation = PageOp;
    type Answer = PageAnswer;
    type State = ();

    fn initial() {}

    fn step((): &(), operation: &PageOp, answer: Option<&PageAnswer>) -> Option<()> {
        answer.is_none_or(|answer| answer.0 == operation.tag()).then_some(())
    }

    /// Operations are independent, so each gets its own partition.
    fn partition(operation: &PageOp) -> u64 {
        operation.tag()
    }

    fn read_only(operation: &PageOp, _: &PageAnswer) -> bool {
        operation.is_idempotent()
    }
}

impl Generate for Pages {
    const KINDS: &'static [Kind] =
        &[Kind { name: "get", weight: 9 }, Kind { name: "post", weight: 1 }];

    fn generate(kind: usize, source: &mut OperationSource<'_>) -> PageOp {
        let tag = source.unique_value();
        let keys = source.keys;
        let key = source.below(keys);
        match kind {
            0 => PageOp::Get { key, tag },
            _ => PageOp::Post { key, tag },
        }
    }
}
