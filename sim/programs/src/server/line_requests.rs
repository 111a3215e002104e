//! The requests that a program receives as lines on its standard input, and their responses.

use super::responses::respond;
use super::{Program, Service, Shared};
use crate::client::Outcome;
use crate::preview;
use crate::process::{OutputLine, Process};
use crate::server::lines::{Line, LineModel, is_incomplete, parse_line};
use crate::workloads::WorkloadModel;
use crate::workloads::declared::{Args, call_of};
use squall::prelude::{Context, Request};
use squall::sorted::VecMap;

/// The client requests that await a response. Only one field is used in a run: `workload` if the
/// scenario sets `config.workload`, and `service` otherwise.
#[derive(Default)]
pub(super) struct LineRequests {
    pub(super) service: PendingRequests<Service>,
    pub(super) workload: PendingRequests<WorkloadModel>,
}

impl LineRequests {
    /// Removes the responses from `lines` and sends them to their clients. Only log lines remain.
    pub(super) fn deliver_responses(
        &mut self,
        cx: &mut Context<'_, Program>,
        lines: &mut Vec<OutputLine>,
        process: &mut Process,
        shared: &Shared,
    ) {
        self.service.deliver_responses(cx, lines, process, shared);
        self.workload.deliver_responses(cx, lines, process, shared);
    }
}

pub(super) struct PendingRequests<M: LineModel> {
    /// Requests without a response, by id. A client may have several.
    pending: VecMap<u64, Request<M>>,
    last_id: u64,
}

impl<M: LineModel> Default for PendingRequests<M> {
    fn default() -> Self {
        PendingRequests { pending: VecMap::new(), last_id: 0 }
    }
}

impl PendingRequests<WorkloadModel> {
    /// Like [`PendingRequests::add`], for a declared operation with these arguments.
    pub(super) fn add_declared(&mut self, request: &Request<WorkloadModel>, args: Args) -> String {
        self.last_id += 1;
        self.pending.insert(self.last_id, request.clone());
        call_of(request).to_line(self.last_id, args)
    }
}

impl<M: LineModel> PendingRequests<M> {
    /// Records `request` as pending, and returns its JSON line.
    pub(super) fn add(&mut self, request: Request<M>) -> String {
        self.last_id += 1;
        let line = M::request(self.last_id, request.operation());
        self.pending.insert(self.last_id, request);
        line
    }

    fn deliver_responses(
        &mut self,
        cx: &mut Context<'_, Program>,
        lines: &mut Vec<OutputLine>,
        process: &mut Process,
        shared: &Shared,
    ) {
        if self.last_id == 0 {
            return;
        }
        if !self.pending.is_empty() {
            // Accept a complete JSON response even if the program printed no newline after it.
            lines.extend(process.flush_output(is_complete_object));
        }
        let mut ambiguous_lines = Vec::new();
        lines.retain(|OutputLine { text, .. }| {
            let operation = |id| self.pending.get(&id).map(|request| request.operation().clone());
            match parse_line::<M>(text, operation) {
                Line::Log => return true,
                Line::Ambiguous(id, expected) => {
                    ambiguous_lines.push((id, text.clone(), expected));
                    return true;
                }
                Line::Response(id, Outcome::Malformed(expected)) => {
                    self.reject(id, text, expected, process, shared);
                }
                Line::Response(id, outcome) => {
                    shared.errors.record(process, &outcome, text.as_bytes());
                    let request = self.pending.remove(&id).expect("the parser found it pending");
                    respond::<M>(cx, &request, M::end_attempt(shared, &request, outcome));
                }
                Line::Unsolicited(expected) => {
                    let text = preview::shorten(text);
                    let problem = format!("printed `{text}`; expected {expected}");
                    process.reject_response(problem, !shared.errors.has_valid_response.get());
                }
            }
            false
        });
        // An ambiguous line has a request's id but is not a valid response. It is an error if that
        // request is still unanswered after all of `lines`.
        for (id, text, expected) in ambiguous_lines {
            self.reject(id, &text, expected, process, shared);
        }
    }

    /// Reports `line` as a malformed response, if the request with this id is still pending.
    fn reject(&self, id: u64, line: &str, expected: &str, process: &Process, shared: &Shared) {
        let Some(request) = self.pending.get(&id) else { return };
        let (request, line) = (M::request(id, request.operation()), preview::shorten(line));
        let problem = format!("answered `{request}` with `{line}`; expected {expected}");
        process.reject_response(problem, !shared.errors.has_valid_response.get());
    }
}

fn is_complete_object(bytes: &[u8]) -> bool {
    bytes.starts_with(b"{")
        && bytes.trim_ascii_end().ends_with(b"}")
        && !is_incomplete(&String::from_utf8_lossy(bytes))
}
