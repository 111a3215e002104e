//! Tracks the attempts of each call across nodes and reboots, and decides whether to retry.
//!
//! Invariants: only an idempotent call reaches programs more than once, always with the same
//! arguments. A call fails only if none of its attempts can take effect.

use super::DeclaredWorkload;
use super::call::{Arg, Args, Call, CallResult, call_of};
use crate::client::Outcome;
use crate::config::expand;
use crate::preview;
use crate::workloads::model::{Answer, WorkloadModel};
use serde_json::{Value, json};
use squall::engine::stream::StreamKind;
use squall::prelude::*;
use squall::sorted::{VecMap, VecSet};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// An idempotent call is not retried once this many of its attempts may have taken effect.
pub(super) const MAX_ATTEMPTS: u32 = 3;

/// What a node does with a client's request.
pub(crate) enum Attempt {
    Send(Args),
    Refuse,
    /// The request must not be repeated, so the client can only wait for the earlier attempt.
    Wait,
}

#[derive(Default)]
pub(crate) struct Journal {
    /// The calls that have reached a node, in order of arrival.
    pub(crate) records: Vec<Record>,
    by_request: BTreeMap<(Process, u64), usize>,
    successes: VecMap<String, Vec<usize>>,
    /// Whether a final check has received the history. New workload requests are then refused.
    is_closed: bool,
}

pub(crate) struct Record {
    pub(super) process: Process,
    pub(crate) call: Call,
    /// The values of the arguments that come from the results of earlier calls.
    pub(super) inputs: Args,
    /// The ids of the calls that `inputs` come from.
    pub(super) sources: Vec<u64>,
    /// The record indices of the calls whose resources this one addresses, without their ancestors.
    pub(super) targets: Vec<usize>,
    /// `targets`, and the calls whose results led to those.
    pub(crate) ancestors: Vec<usize>,
    pub(crate) session: u32,
    /// False if the call lacked a result or a login.
    pub(crate) was_sent: bool,
    /// Whether derived operations leave the resource of this call alone, so that it is read back.
    pub(super) is_reserved: bool,
    /// Whether the resource of this call has been deleted, or was not found.
    pub(super) is_gone: bool,
    /// The last path segment of the response's `Location`.
    pub(crate) location: Option<String>,
    pub(crate) etag: Option<String>,
    pub(super) start: Time,
    pub(super) end: Option<Time>,
    /// The number of attempts that may have taken effect.
    attempts: u32,
    pub(crate) has_failed: bool,
    /// The result of the first successful attempt.
    pub(crate) result: Option<Box<CallResult>>,
    /// The JSON of `result` before it was reduced, if a final check needs it.
    whole_result: Option<String>,
    /// The result of a later attempt, if it differs from `result`.
    pub(super) other_result: Option<Value>,
    /// Whether a later attempt has succeeded too.
    pub(super) was_repeated: bool,
    /// The event at which `result` arrived.
    pub(crate) event: EventId,
    /// The start of the latest response that was no success.
    pub(crate) error: Option<String>,
    /// The status of the latest response, or 0.
    pub(crate) status: u16,
    /// The field by which that response reports an error despite its 2xx.
    pub(crate) error_in_body: Option<String>,
    /// How long the latest response has asked the client to wait.
    pub(crate) retry_after: Option<Span>,
}

fn now() -> Time {
    squall::current().map_or(Time::ZERO, |current| current.time)
}

impl Journal {
    pub(super) fn record_of(&mut self, request: &Request<WorkloadModel>) -> &mut Record {
        &mut self.records[self.by_request[&(request.process, request.number)]]
    }

    /// Returns the record of the call with this id.
    pub(super) fn find(&self, id: u64) -> Option<&Record> {
        self.records.iter().rfind(|record| record.call.id == id)
    }

    /// Returns the record indices of the successful calls of the operation `name`, oldest first.
    pub(super) fn successes(&self, name: &str) -> &[usize] {
        self.successes.get(name).map_or(&[], Vec::as_slice)
    }
}

impl Record {
    pub(crate) fn args(&self) -> Args {
        let mut args = self.call.model_args();
        for (name, arg) in &self.call.args {
            let value = match arg {
                Arg::Value(value) => value.clone(),
                Arg::Size(size) => {
                    let id = self.call.reads_back.unwrap_or(self.call.id);
                    let mut random = Stream::named(id, StreamKind::Workload, name);
                    let letters = (0..*size).map(|_| char::from(b'a' + random.below(26) as u8));
                    letters.collect::<String>().into()
                }
                Arg::Result { .. } => self.inputs.get(name).cloned().unwrap_or_default(),
            };
            args.insert(name.clone(), value);
        }
        args
    }

    fn to_json(&self) -> Value {
        let status = match self.result {
            Some(_) => "ok",
            None if self.has_failed => "fail",
            None => "unknown",
        };
        let whole = self.whole_result.as_ref().and_then(|it| it.parse::<Value>().ok());
        json!({
            "client": self.process.to_string(),
            "op": self.call.name,
            "args": self.args(),
            "status": status,
            "result": whole.as_ref().or(self.result.as_ref().map(|result| &result.value)),
            "start_ns": self.start.as_nanos(),
            "end_ns": self.end.map(Time::as_nanos),
        })
    }
}

impl DeclaredWorkload {
    pub(crate) fn begin_attempt(
        &self,
        request: &Request<WorkloadModel>,
        note: &mut dyn FnMut(String),
    ) -> Attempt {
        let (journal, call) = (&mut *self.journal.borrow_mut(), call_of(request));
        let next = journal.records.len();
        let index = *journal.by_request.entry((request.process, request.number)).or_insert(next);
        if index == next {
            let record = self.create_record(journal, request, note);
            journal.records.push(record);
            self.reserve(journal, index);
        }
        let record = &mut journal.records[index];
        if record.has_failed {
            return Attempt::Refuse;
        }
        if record.attempts > 0 && !self.may_repeat(call) {
            note("is not sent again, because it is not idempotent".to_string());
            return Attempt::Wait;
        }
        record.attempts += 1;
        Attempt::Send(record.args())
    }

    /// Returns a call's request line. The values of the session are credentials, so only their
    /// names are shown.
    pub(crate) fn describe_request(&self, record: &Record) -> String {
        let (name, line) = (&record.call.name, self.fill_request_line(record));
        match &*line {
            _ if self.is_step(name) => name.clone(),
            "" => preview::shorten(&record.call.to_string()),
            _ => line,
        }
    }

    /// Returns the method and the target of an HTTP call, or an empty text for another call.
    pub(crate) fn fill_request_line(&self, record: &Record) -> String {
        let args = record.args();
        expand(self.declarations[&record.call.name].line(), &mut |name| {
            args.get(name).map_or(format!("{{{name}}}"), super::escape_url)
        })
    }

    /// Describes the latest call of each client, if it has had no response.
    pub(crate) fn list_open_requests(&self) -> Vec<String> {
        const RECENT_MAX: usize = 256;
        let (journal, mut latest) = (self.journal.borrow(), VecMap::new());
        for record in journal.records.iter().rev().take(RECENT_MAX) {
            latest.entry(record.process.client).or_insert(record);
        }
        let open = latest.values().filter(|record| record.end.is_none() && record.status == 0);
        open.map(|record| self.describe_request(record)).collect()
    }

    /// Ends the attempt of a call that has turned out to be impossible to send.
    pub(crate) fn cancel_attempt(&self, request: &Request<WorkloadModel>) {
        let journal = &mut *self.journal.borrow_mut();
        let record = journal.record_of(request);
        record.attempts -= 1;
        record.was_sent = false;
        record.has_failed = true;
        record.end = Some(now());
    }

    fn may_repeat(&self, call: &Call) -> bool {
        self.declarations[&call.name].idempotent && !self.is_scripted.get()
    }

    fn create_record(
        &self,
        journal: &Journal,
        request: &Request<WorkloadModel>,
        note: &mut dyn FnMut(String),
    ) -> Record {
        let call = call_of(request).clone();
        let mut record = Record {
            process: request.process,
            session: call.session.unwrap_or(self.session_of(request.process.client)),
            was_sent: !journal.is_closed || call.is_final(),
            call,
            inputs: Args::new(),
            sources: Vec::new(),
            targets: Vec::new(),
            ancestors: Vec::new(),
            is_reserved: false,
            is_gone: false,
            location: None,
            etag: None,
            start: now(),
            end: None,
            attempts: 0,
            has_failed: false,
            result: None,
            whole_result: None,
            other_result: None,
            was_repeated: false,
            event: EventId::BEGINNING,
            error: None,
            status: 0,
            error_in_body: None,
            retry_after: None,
        };
        record.error =
            self.begin_in_session(record.session, &record.call.name, record.call.id).err();
        let missing = self.resolve_inputs(journal, &mut record).err();
        for (name, value) in &record.inputs {
            note(format!("{name}={}", preview::shorten(&value.to_string())));
        }
        if let Some(reason) =
            record.error.clone().or(missing.map(|it| format!("there is no result `{it}`")))
        {
            note(format!("is not sent, because {reason}"));
            record.was_sent = false;
        }
        Record { has_failed: !record.was_sent, end: (!record.was_sent).then(now), ..record }
    }

    /// Records the outcome of an attempt, and returns the outcome that the client gets.
    pub(crate) fn end_attempt(
        &self,
        request: &Request<WorkloadModel>,
        mut outcome: Outcome<Answer>,
    ) -> Outcome<Answer> {
        let journal = &mut *self.journal.borrow_mut();
        let index = journal.by_request[&(request.process, request.number)];
        let record = &mut journal.records[index];
        let can_retry = self.may_repeat(&record.call) && record.attempts < MAX_ATTEMPTS;
        if let Outcome::Done(Answer::Declared(result)) = &mut outcome {
            let whole = self.reduce(&result.name, &mut result.value);
            if record.result.is_none() {
                record.whole_result = whole;
            } else {
                record.was_repeated = true;
            }
        }
        match (outcome, &record.result) {
            (Outcome::Done(Answer::Declared(result)), None) => {
                (record.result, record.end) = (Some(result), Some(now()));
                record.event = squall::current().map_or(EventId::BEGINNING, |it| it.event);
                journal.successes.entry(record.call.name.clone()).or_default().push(index);
                self.complete_step(record.session, record.call.id);
                if record.call.twice && can_retry {
                    return Outcome::RetryElsewhere;
                }
            }
            (Outcome::Done(Answer::Declared(result)), Some(first))
                if result.value != first.value =>
            {
                record.other_result = Some(result.value);
            }
            (Outcome::RetryElsewhere, _) => {
                record.attempts -= 1;
                return Outcome::RetryElsewhere;
            }
            (Outcome::Refused, None) if record.attempts == 1 => {
                (record.has_failed, record.end) = (true, Some(now()));
                return Outcome::Refused;
            }
            (Outcome::Unknown, None) if can_retry => return Outcome::RetryElsewhere,
            _ => {}
        }
        let Some(mut result) = record.result.clone() else { return Outcome::Unknown };
        if result.model.is_some() {
            result.value = Value::Null;
        }
        Outcome::Done(Answer::Declared(result))
    }

    pub(crate) fn record_error(&self, request: &Request<WorkloadModel>, response: &[u8]) {
        let (mut journal, error) = (self.journal.borrow_mut(), preview::describe(response));
        let record = journal.record_of(request);
        if self.is_step(&record.call.name) {
            self.session(record.session).error =
                Some(format!("`{}` got {error}", record.call.name));
        }
        record.error = Some(error);
    }

    /// Returns true if a call of the operation was sent, and got neither a result nor a 4xx.
    pub(crate) fn has_server_failure(&self, name: &str) -> bool {
        let journal = self.journal.borrow();
        let mut sent = journal.records.iter().filter(|it| it.call.name == name && it.attempts > 0);
        sent.any(|call| {
            let is_rejected = (400..500).contains(&call.status) || self.is_rejected_2xx(call);
            call.result.is_none() && !is_rejected
        })
    }

    /// Returns true if a derived write got the 5xx that it lists for data that is used up.
    fn has_listed_error(&self, record: &Record) -> bool {
        let write = &self.declarations[&record.call.name];
        write.derived && record.status >= 500 && write.fails.contains(&record.status)
    }

    /// Returns true if the latest call of an operation [has such a 5xx](Self::has_listed_error).
    pub(crate) fn has_used_up_data(&self, name: &str) -> bool {
        let journal = self.journal.borrow();
        let latest = journal.records.iter().rfind(|record| record.call.name == name);
        latest.is_some_and(|record| self.has_listed_error(record))
    }

    /// Returns the status and the period of each call [with such a 5xx](Self::has_listed_error).
    pub(crate) fn list_listed_errors(&self) -> Vec<(u16, RangeInclusive<Time>)> {
        let journal = self.journal.borrow();
        let failed = journal.records.iter().filter(|record| self.has_listed_error(record));
        failed.filter_map(|record| Some((record.status, record.start..=record.end?))).collect()
    }

    pub(crate) fn is_rejected_2xx(&self, record: &Record) -> bool {
        record.error_in_body.is_some()
            || self.codec.is_rejected_form(&self.declarations[&record.call.name], record.status)
    }

    /// Returns the 4xx statuses of a derived operation that may depend on the data, such as that of
    /// an empty cart, and that of its last failure. A 404 for a created resource does not count.
    pub(crate) fn list_rejections(&self, name: &str) -> (VecSet<u16>, Option<u16>) {
        let (journal, is_derived) = (self.journal.borrow(), self.declarations[name].derived);
        let failed =
            journal.records.iter().filter(|it| it.call.name == name && it.result.is_none());
        let mut statuses = failed.map(|it| match it.status {
            404 if !it.targets.is_empty() => None,
            400 | 402..500 if is_derived => Some(it.status),
            status if is_derived && self.is_rejected_2xx(it) => Some(status),
            _ => None,
        });
        (statuses.clone().flatten().collect(), statuses.next_back().flatten())
    }

    /// Returns the entries of `Observations::succeeded_operations`.
    pub(crate) fn list_succeeded(&self) -> impl Iterator<Item = String> {
        let succeeded = self.declarations.iter().filter(|it| self.has_success(it.0));
        succeeded.map(|(name, it)| {
            it.line().split('?').find(|it| !it.is_empty()).unwrap_or(name).to_string()
        })
    }

    pub(crate) fn has_success(&self, name: &str) -> bool {
        !self.journal.borrow().successes(name).is_empty()
    }

    /// Returns true if the request goes to another kind of node than its operation names, as when
    /// an experiment looks for the members of a cluster.
    pub(crate) fn is_for_other_kind(&self, request: &Request<WorkloadModel>) -> bool {
        let (call, destination) = (call_of(request), self.declaration(request).destination());
        call.port.is_some() && call.server.as_deref() != destination.map(|(kind, _)| kind)
    }

    /// Returns true if any call of the request's operation has returned data.
    pub(crate) fn has_succeeded(&self, request: &Request<WorkloadModel>) -> bool {
        let journal = self.journal.borrow();
        let records = journal.successes(&call_of(request).name).iter();
        let mut results = records.filter_map(|index| journal.records[*index].result.as_ref());
        results.any(|result| !result.is_empty())
    }

    /// Returns the history as JSON. Workload requests that arrive after this call are refused.
    pub(crate) fn take_history(&self) -> String {
        let mut journal = self.journal.borrow_mut();
        journal.is_closed = true;
        let lines: Vec<String> =
            journal.records.iter().map(|it| it.to_json().to_string()).collect();
        format!("[\n{}\n]\n", lines.join(",\n"))
    }
}
