//! What a script has observed in one run.

use super::{CallRecord, GoServer, ScreenedPair, Step, Tables, Verdict, WorkProfile, WorkReport};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use squall_config::programs::{ETAG, select_result};
use squall_engine::ids::{EventId, Time};
use squall_engine::scenario::Waiver;
use squall_engine::units::Span;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The status of a request whose work may still be in progress.
pub(crate) const ACCEPTED: u16 = 202;
pub(crate) const TOO_MANY_REQUESTS: u16 = 429;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Class {
    Succeeded,
    /// A 4xx, or another response which says that the request had no effect.
    Rejected,
    /// A 5xx, or no response.
    #[default]
    Unknown,
}

#[derive(Clone, Debug, Default)]
pub struct Reply {
    pub class: Class,
    /// The HTTP status, or 0.
    pub status: u16,
    pub body: Value,
    /// The field by which a 2xx reports an error, and its value, as in `"code": 7`.
    pub error_in_body: Option<String>,
    /// Whether `error_in_body` is known to stand for a 404.
    pub is_gone: bool,
    /// The result as the operation's `model` has decoded it.
    pub answer: Option<Value>,
    /// The last path segment of `Location`.
    pub location: Option<String>,
    pub etag: Option<String>,
    /// The start of the response, or why there was none. Scripts have it only for failures.
    pub summary: String,
    /// Whether nothing listened on the server's port.
    pub was_refused: bool,
    /// Whether the client has stopped waiting for a response.
    pub has_timed_out: bool,
    /// The value of the header `Retry-After`.
    pub retry_after: Option<Span>,
    /// The request as messages show it, such as `PATCH /items/1`.
    pub request: String,
    /// The method of an HTTP request, and its path without the query. Other requests have neither.
    pub method: String,
    pub path: String,
    pub args: Map<String, Value>,
    pub event: Option<EventId>,
}

impl Reply {
    /// Returns the reply to a call that could not be sent.
    pub(crate) fn unsent(reason: String) -> Reply {
        Reply { summary: reason, ..Reply::default() }
    }

    /// Returns the part of the response, or the argument, that a `result` pointer selects.
    pub(crate) fn select(&self, pointer: &str) -> Option<Value> {
        let etag = |name: &str| self.etag.as_deref().filter(|_| name == ETAG).map(Value::from);
        let argument = |name: &str| self.args.get(name).cloned().or_else(|| etag(name));
        select_result(pointer, &self.body, self.location.as_deref(), &argument)
    }

    pub(crate) fn is_success(&self) -> bool {
        self.class == Class::Succeeded
    }

    /// Returns true for a 5xx or a timeout, and for an error in a body, which can stand for a 5xx.
    pub(crate) fn may_be_server_error(&self) -> bool {
        self.class == Class::Unknown || self.error_in_body.is_some()
    }

    pub(crate) fn was_sent(&self) -> bool {
        !self.request.is_empty()
    }

    /// Returns true for a request that has ended without a result or a status.
    pub(crate) fn is_unanswered(&self) -> bool {
        self.was_sent() && self.class == Class::Unknown && self.status == 0
    }

    pub(crate) fn describe_failure(&self) -> String {
        if self.was_sent() {
            format!("`{}` got {}", self.request, self.describe_status())
        } else {
            self.summary.clone()
        }
    }

    /// Returns a clause that quotes the response, or nothing if there was none.
    pub(crate) fn quote_response(&self) -> String {
        if self.status == 0 || self.summary.is_empty() {
            return String::new();
        }
        format!("; the response is `{}`", super::shorten(self.summary.trim()))
    }

    /// Returns the value that comparisons use.
    pub(crate) fn value(&self) -> &Value {
        self.answer.as_ref().unwrap_or(&self.body)
    }

    pub fn describe_status(&self) -> String {
        if let Some(error) = &self.error_in_body {
            return format!("status {} with {error}", self.status);
        }
        match (self.status, self.class) {
            (0, Class::Succeeded) => "a result".to_string(),
            (0, Class::Rejected) => "a rejection".to_string(),
            (0, Class::Unknown) => "no result".to_string(),
            (status @ 200..300, Class::Unknown) => format!("status {status} without a result"),
            (status, _) => format!("status {status}"),
        }
    }
}

/// Identifies an observation in all runs that are compared.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Key {
    /// Whether the operations of `compare.finally` came first.
    pub(crate) is_final: bool,
    pub(crate) operation: String,
    /// The label of the call whose resource is read, or an empty string.
    pub(crate) resource: String,
    /// Which of its keys or choices the read has.
    pub(crate) choice: usize,
}

pub(crate) type State = BTreeMap<Key, Reply>;

/// By the shape of a call and by its server, how many HTTP calls that can have an effect have got
/// no error. Every other call and each delivery only has an entry.
pub(crate) type CallCounts = BTreeMap<String, BTreeMap<String, usize>>;

/// A valid request that follows the experiment.
#[derive(Clone, Debug)]
pub(crate) struct Later {
    pub(crate) operation: String,
    pub(crate) reply: Reply,
}

impl Later {
    pub(crate) fn has_failed(&self) -> bool {
        !self.reply.is_success() && self.reply.status != TOO_MANY_REQUESTS && self.reply.was_sent()
    }

    pub(crate) fn describe_failure(&self) -> String {
        format!("later `{}` gets {}", self.reply.request, self.reply.describe_status())
    }
}

/// The result of waiting for a recovery.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) enum Delay {
    Recovered(Span),
    Lasting,
    /// The wait is left to a later run.
    Deferred,
    /// The wait has ended after this time, because it has used up its steps.
    Cut(Span),
    /// A program has failed during the wait.
    #[default]
    Unknown,
}

/// A write that never got a response.
#[derive(Clone, Debug)]
pub(crate) struct Hang {
    pub(crate) client: u32,
    pub(crate) request: String,
    pub(crate) waited: Span,
}

/// A panic or an uncaught exception after which its node has kept running.
#[derive(Clone, Debug)]
pub struct Panic {
    /// The report without its numbers, which identifies the panic in other runs.
    pub cause: String,
    pub sentence: String,
    /// The code by which `checks.allow` accepts the panic.
    pub waiver: Waiver,
}

#[derive(Clone, Debug, Default)]
pub struct Trial {
    /// Whether the run has ended before its script did.
    pub is_interrupted: bool,
    /// Why the requests were not sent.
    pub(crate) setup_error: Option<String>,
    /// The replies to the requests, by client.
    pub(crate) replies: BTreeMap<u32, Reply>,
    pub(crate) steps: Vec<Step>,
    /// The steps between `steps` and the reads, if an experiment with a fault is located.
    pub(crate) later_steps: Vec<Step>,
    /// The time from the first request to the last reply. References lack it.
    pub(crate) duration: Span,
    /// The node at which the hold or the fault took place.
    pub(crate) reached: Option<String>,
    pub(crate) state: State,
    /// The responses to the reads that have warmed the caches, and whether one came from a cache.
    pub(crate) warmed: State,
    pub(crate) has_cache: bool,
    /// When the first request was sent.
    pub(crate) sent_at: Time,
    /// By how much the time from then to the end of the reads has exceeded the planned waits.
    pub(crate) extra_age: Span,
    /// The states and the rows after the settling time. See [`Trial::at_late_read`].
    pub(crate) late: Option<Box<Trial>>,
    /// The panics up to the end of the reads.
    pub(crate) panics: Vec<Panic>,
    /// The state after a repetition with new data, or the states of the replicas.
    pub(crate) other_states: Vec<State>,
    /// The rows before the reads, and those after a repetition with new data.
    pub(crate) tables: Arc<Tables>,
    pub(crate) extended_tables: Option<Arc<Tables>>,
    /// The calls up to the reads that follow a fault.
    pub(crate) calls: CallCounts,
    /// The valid requests that follow a fault, a burst or an idle period.
    pub(crate) later: Vec<Later>,
    /// The states during a long wait for a recovery, with their times, and the result of that wait.
    pub(crate) later_states: Vec<(Span, State)>,
    pub(crate) delay: Delay,
    pub(crate) burst: Vec<Later>,
    pub(crate) idle_time: Span,
    /// The server of the first request, if it is a Go program.
    pub(crate) go_server: Option<GoServer>,
    pub(crate) screened: Vec<ScreenedPair>,
    /// The values that squall has chosen for arguments.
    pub(crate) arguments: BTreeSet<String>,
    /// The labels of the first request, and of the calls whose resources it addresses.
    pub(crate) addressed: Vec<String>,
    /// The calls of the setup whose data must survive a fault.
    pub(crate) durable_setup: Vec<CallRecord>,
    /// How many reads are missing from `state`, because they stayed rate-limited.
    pub(crate) limited_reads: usize,
    /// The write that was repeated at the end, if it got no response.
    pub(crate) hang: Option<Hang>,
    /// The result of the comparison of replicas.
    pub(crate) replicas: Verdict,
    /// How new work settles without faults, and the result of the rounds that have checked that.
    pub profile: Option<Arc<WorkProfile>>,
    pub(crate) work: Option<WorkReport>,
}

impl Trial {
    /// Returns true if the run has ended with a round of new work that had no symptom.
    pub fn has_clean_round(&self) -> bool {
        self.work.as_ref().is_some_and(|report| report.is_clean)
    }

    /// Estimates the size of the responses to the reads and of the rows, in bytes.
    pub fn size(&self) -> usize {
        const VALUE_SIZE: usize = 96;
        let later = self.later_states.iter().map(|(_, state)| state);
        let states = self.other_states.iter().chain([&self.state]).chain(later);
        let bodies = states.flat_map(State::values).map(|reply| reply.body.to_string().len());
        let databases = self.extended_tables.iter().chain([&self.tables]);
        let rows =
            databases.flat_map(|tables| tables.by_name.values()).flat_map(|table| &table.rows);
        let late = self.late.as_deref().map(Trial::size);
        bodies.chain(rows.map(|row| row.len() * VALUE_SIZE)).chain(late).sum()
    }

    /// Returns the trial with the results of its late read in place of the early ones.
    pub(crate) fn at_late_read(&self) -> Option<Trial> {
        let Trial { state, other_states, tables, extended_tables, limited_reads, .. } =
            self.late.as_deref()?.clone();
        Some(Trial {
            state,
            other_states,
            tables,
            extended_tables,
            limited_reads,
            late: None,
            ..self.clone()
        })
    }

    /// Adds the results of a repetition with new data.
    pub(crate) fn add_repetition(&mut self, repetition: Trial) {
        if let Some((late, repeated)) = self.late.as_mut().zip(repetition.late) {
            late.add_repetition(*repeated);
        }
        self.other_states.push(repetition.state);
        self.extended_tables = Some(repetition.tables);
    }

    pub(crate) fn has_same_classes(&self, other: &Trial) -> bool {
        let class = |reply: &Reply| reply.class;
        self.replies.values().map(class).eq(other.replies.values().map(class))
    }
}
