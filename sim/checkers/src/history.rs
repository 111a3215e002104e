//! Histories of client operations and their results, which are the input to every checker.
//!
//! A position is a point in time: an event number in a simulation, a line number in a log, or a
//! timestamp in nanoseconds. As in Porcupine, intervals are closed, so an operation that ends at
//! the position where another begins overlaps it.

use serde::{Deserialize, Serialize};
use std::fmt;

/// A sequential source of operations, identified by a client and one of its lanes. Displayed as
/// `c1`, or as `c1.2` for a lane other than the first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Process {
    /// The client number, starting at 1.
    pub client: u32,
    /// The lane number within the client, starting at 1.
    pub lane: u32,
}

impl fmt::Display for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.lane {
            1 => write!(f, "c{}", self.client),
            lane => write!(f, "c{}.{lane}", self.client),
        }
    }
}

/// The outcome of an operation.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Completion<A> {
    /// The operation took effect and returned a result.
    Ok {
        /// The position of the completion in the history.
        at: u64,
        /// The result that the client received.
        answer: A,
    },
    /// The operation did not take effect and never will.
    Failed {
        /// The position of the completion in the history.
        at: u64,
    },
    /// The outcome is unknown. The operation may take effect at any time after its invocation, or
    /// never.
    Unknown,
}

/// A client operation with its invocation time and outcome.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Operation<O, A> {
    /// The process that invoked the operation.
    pub process: Process,
    /// The position of the invocation in the history.
    pub invoked: u64,
    /// The requested operation and its arguments.
    pub operation: O,
    /// The outcome of the operation.
    pub completion: Completion<A>,
}

/// All operations of a run, in order of invocation.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct History<O, A> {
    /// The operations, sorted by invocation position.
    pub operations: Vec<Operation<O, A>>,
}

impl Process {
    /// Returns the process for the first lane of `client`.
    #[must_use]
    pub fn for_client(client: u32) -> Process {
        Process { client, lane: 1 }
    }
}

impl<O, A> History<O, A> {
    /// Appends a successful operation that `client` invoked at position `invoked` and that
    /// completed at position `at`.
    pub fn complete(&mut self, client: u32, operation: O, result: A, invoked: u64, at: u64) {
        let completion = Completion::Ok { at, answer: result };
        self.push_operation(client, operation, invoked, completion);
    }

    /// Appends an operation that `client` invoked at position `invoked` and that never completed.
    pub fn add_pending(&mut self, client: u32, operation: O, invoked: u64) {
        self.push_operation(client, operation, invoked, Completion::Unknown);
    }

    /// Returns the number of operations that completed successfully. If the count is zero, a
    /// passing verdict is vacuous.
    #[must_use]
    pub fn completed_count(&self) -> usize {
        self.operations.iter().filter(|operation| operation.answer().is_some()).count()
    }

    fn push_operation(
        &mut self,
        client: u32,
        operation: O,
        invoked: u64,
        completion: Completion<A>,
    ) {
        let process = Process::for_client(client);
        self.operations.push(Operation { process, invoked, operation, completion });
    }
}

impl<O, A> Operation<O, A> {
    /// Returns the result, if the operation completed successfully.
    pub fn answer(&self) -> Option<&A> {
        match &self.completion {
            Completion::Ok { answer: result, .. } => Some(result),
            Completion::Failed { .. } | Completion::Unknown => None,
        }
    }

    /// Returns the position of the completion, if the operation completed successfully.
    pub fn completed(&self) -> Option<u64> {
        match self.completion {
            Completion::Ok { at, .. } => Some(at),
            Completion::Failed { .. } | Completion::Unknown => None,
        }
    }
}

impl<O, A> Default for History<O, A> {
    fn default() -> Self {
        History { operations: Vec::new() }
    }
}
