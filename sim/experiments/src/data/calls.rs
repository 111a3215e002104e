//! The calls that a script sends, and the steps that they cause.

use super::{Point, Reply, traffic};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use squall_config::programs::{Config, Declaration};

/// The session of a call that sends no credentials. Other sessions are numbered from 1.
pub const NO_SESSION: u32 = 0;

const WRITES: [&str; 4] = ["INSERT", "UPDATE", "DELETE", "REPLACE"];
/// The responses to a statement that has changed no row.
const NO_ROWS: [&str; 4] = ["UPDATE 0", "DELETE 0", "INSERT 0 0", "OK 0"];

#[derive(Clone, Debug, Default)]
pub struct Call {
    pub operation: String,
    /// The request, if `config.operations` lacks it. Only the API trial makes such calls.
    pub declaration: Option<Box<Declaration>>,
    /// Whether this call comes from [`crate::Client::next_login_step`].
    pub is_login_step: bool,
    pub client: u32,
    pub session: u32,
    pub replica: usize,
    /// The node that gets the call in place of `replica`.
    pub member: Option<Member>,
    pub args: Map<String, Value>,
    pub body: Option<String>,
    /// The key and the value, if the operation has a `model`.
    pub key: u32,
    pub number: u64,
    /// The indices of the [`CallRecord`]s that the arguments come from, and of their ancestors.
    pub ancestors: Vec<usize>,
}

impl Call {
    pub fn declaration<'a>(&'a self, config: &'a Config) -> &'a Declaration {
        self.declaration.as_deref().unwrap_or_else(|| &config.operations[&self.operation])
    }
}

/// A node that serves the operations of a kind of node, which need not be its own kind.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Member {
    pub serves: String,
    pub kind: String,
    /// The index of the node among those of `kind`.
    pub replica: usize,
    pub node: String,
    /// The port that replaces the operation's.
    pub port: Option<u16>,
}

/// A call that has ended.
#[derive(Clone, Debug)]
pub struct CallRecord {
    pub call: Call,
    pub reply: Reply,
    /// Names the call in all runs that are compared.
    pub label: String,
}

/// A broker has sent a message to a consumer.
#[derive(Clone, Debug)]
pub struct Delivery {
    pub topic: String,
    /// Whether the broker keeps the message until the consumer acknowledges it.
    pub awaits_ack: bool,
    pub body: traffic::Payload,
}

/// What a step that is no work of a program reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Remark {
    /// A request has reached the node.
    Arrival,
    Reply,
    /// A hold, a pause or a delay begins or ends, or the client hangs up.
    Hold,
    /// A node is killed or a connection breaks, which ends calls without a response.
    Fault,
}

/// A downstream call, a delivery, a file operation, a reply or a fault.
#[derive(Clone, Debug, Default)]
pub struct Step {
    /// The client whose request has caused the step, if that is known.
    pub client: Option<u32>,
    pub point: Option<Point>,
    pub remark: Option<Remark>,
    /// How many calls wait for this step, including the request. It is 0 if its cause is unknown.
    pub depth: u8,
    /// The node that gets the call, or that has the file.
    pub node: String,
    /// The node that makes the call.
    pub caller: String,
    /// Whether this step is the watched point.
    pub is_reached: bool,
    /// Whether this step is a call while no request is in progress.
    pub is_background: bool,
    /// The name of a file operation's syscall.
    pub syscall: Option<String>,
    pub text: String,
    /// The last call that this step completes, if its protocol is decoded.
    pub call: Option<traffic::Call>,
    /// The response to `call`, as far as it was sent while the steps were recorded.
    pub response: Option<traffic::Response>,
    /// Whether the step is a send on a connection that uses TLS.
    pub is_encrypted: bool,
    /// Whether the step is a send in the protocol of Kafka, which is not decoded.
    pub is_kafka: bool,
    /// The message that `caller` delivers to `node`. Such a step has no point.
    pub delivery: Option<Delivery>,
    /// This and later fields are set only if the experiment [locates](crate::Experiment::locates).
    pub file: Option<FileUse>,
    /// The innermost frames of the project's own code that have caused the step.
    pub lines: Vec<String>,
    /// Orders the steps by when they took effect, which for a call is at its response.
    pub order: Option<u32>,
}

impl Step {
    /// Identifies a call or a file operation in runs with other data.
    pub(crate) fn signature(&self) -> (&str, Option<String>) {
        (&self.node, self.call.as_ref().map(traffic::Call::shape).or(self.syscall.clone()))
    }

    /// Returns the topics of the messages that this step acknowledges.
    pub(crate) fn list_acknowledged(&self) -> impl Iterator<Item = String> {
        let calls = self.call.iter().flat_map(traffic::Call::with_preceding);
        calls.filter_map(traffic::Call::find_acknowledged)
    }

    pub(crate) fn changes_no_row(&self) -> bool {
        let is_write =
            |call: &traffic::Call| call.preceding.is_empty() && WRITES.contains(&&*call.verb);
        self.call.as_ref().is_some_and(is_write)
            && self
                .response
                .as_ref()
                .is_some_and(|response| NO_ROWS.contains(&response.code.as_str()))
    }
}

#[derive(Clone, Debug, PartialEq)]
pub struct FileUse {
    /// The name of the file. SQLite's log and journal have that of their database.
    pub name: String,
    pub writes: bool,
    /// Whether the operation takes a shared lock, with which SQLite begins a transaction.
    pub is_lock: bool,
}

/// A server that is a Go program.
#[derive(Clone, Copy, Debug)]
pub struct GoServer {
    pub has_race_detector: bool,
}

/// A crash of a program during the API trial.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TrialCrash {
    pub sentence: String,
    /// The operation that the trial was working on.
    pub operation: String,
    /// The requests that may have caused the crash, the likeliest last.
    pub(crate) suspects: Vec<Declaration>,
}
