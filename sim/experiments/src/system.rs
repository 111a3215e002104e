//! The interface between a script and the run in which it takes place.

use crate::{Point, Reply};
use serde_json::{Map, Value};
use squall_config::programs::Argument;
use squall_engine::ids::Time;

/// A run whose workload has ended. Clients are numbered from 0, and sessions from 1.
pub trait System {
    fn now(&self) -> Time;
    fn can_continue(&self) -> bool;
    /// Runs one step if one is due by `until`. Otherwise waits until then, and returns false.
    fn step(&mut self, until: Time) -> bool;

    /// Returns a value of an argument that is no result. `number` selects the key, or makes
    /// the value unique.
    fn draw(&self, argument: &Argument, number: u64) -> Value;
    fn send(&mut self, call: &Call);
    /// Makes client 0 send the next step of a login, and returns its name.
    fn send_login_step(&mut self, session: u32) -> Option<String>;
    fn log_out(&mut self, session: u32);
    fn is_busy(&self, client: u32) -> bool;
    /// Returns the result of a client's latest call.
    fn reply(&self, client: u32) -> Reply;
    fn workload_calls(&self) -> Vec<CallRecord>;

    /// Returns the index and the name of each node of a kind that is not down for good.
    fn replicas(&self, kind: &str) -> Vec<(usize, String)>;
    fn is_starting(&self) -> bool;
    /// Kills a node, and starts it again after a moment.
    fn restart(&mut self, node: &str);

    /// Starts to record the steps of the requests that follow.
    fn watch(&mut self, watch: Watch);
    /// Returns the node that has reached the watched point.
    fn reached(&self) -> Option<String>;
    /// Ends a hold.
    fn release(&mut self);
    /// Resets the connections to the server of the watched call.
    fn cut(&mut self);
    /// Stops recording, and returns the steps.
    fn take_steps(&mut self) -> Vec<Step>;
}

#[derive(Clone, Debug, Default)]
pub struct Watch {
    pub point: Option<Point>,
    /// Whether the call at `point` is withheld. A thread always stalls at a file operation.
    pub holds: bool,
    /// Whether the file operations of all nodes are recorded.
    pub lists_files: bool,
}

#[derive(Clone, Debug, Default)]
pub struct Call {
    pub operation: String,
    pub client: u32,
    pub session: u32,
    pub replica: usize,
    pub args: Map<String, Value>,
    pub body: Option<String>,
    /// The key and the value, if the operation has a `model`.
    pub key: u32,
    pub number: u64,
    /// The indices of the [`CallRecord`]s that the arguments come from, and of their ancestors.
    pub ancestors: Vec<usize>,
}

/// A call that has ended.
#[derive(Clone, Debug)]
pub struct CallRecord {
    pub call: Call,
    pub reply: Reply,
    /// Names the call in all runs that are compared.
    pub label: String,
}

/// A downstream call, a file operation, a reply or a fault.
#[derive(Clone, Debug, Default)]
pub struct Step {
    /// The client whose request has caused the step, if that is known.
    pub client: Option<u32>,
    pub point: Option<Point>,
    /// The node that gets the call, or that has the file.
    pub node: String,
    pub text: String,
    /// The last call that this step completes, if its protocol is decoded.
    pub call: Option<crate::traffic::Call>,
    /// The response to `call`, as far as it was sent while the steps were recorded.
    pub response: Option<crate::traffic::Response>,
}
