//! Names the nodes that served none of their requests while other nodes of their kind did.

use super::{MAX_WARNINGS, Moment, Timeline};
use crate::client::Outcome;
use crate::preview;
use crate::process::Process;
use squall::engine::scenario::{Roster, Waiver};
use squall::engine::sim::ProtocolWarning;
use squall::prelude::*;
use squall::sorted::VecMap;
use squall_tracer::ipc::Packet;

/// The roles in which a correct node may leave all requests to others.
const PASSIVE_ROLES: [&str; 6] =
    ["backup", "candidate", "follower", "observer", "replica", "standby"];
/// Texts, in lower case, with which a node in a passive role refuses a request.
const REDIRECTS: [&str; 7] =
    ["-readonly", "-moved", "not leader", "not the leader", "not master", "not primary", "standby"];
/// How long a request may go unanswered before that counts as a failure.
const RESPONSE_TIME: Span = Span::secs(1);

#[derive(Default)]
struct Record {
    /// The times of the node's first and last success.
    successes: Option<(Time, Time)>,
    /// Whether the node has served a request since its program last started.
    is_serving: bool,
    /// The requests that the node has received while it was not serving, since its last success.
    requests: Vec<Moment>,
    /// Whether the node has announced a passive role, or has redirected a client.
    is_passive: bool,
    last_error: Option<String>,
}

#[derive(Default)]
pub(crate) struct Service(VecMap<NodeId, Record>);

impl Service {
    pub(super) fn record_start(&mut self, node: NodeId) {
        self.0.entry(node).or_default().is_serving = false;
    }

    pub(crate) fn record_request(&mut self, node: NodeId, role: &str) {
        let record = self.0.entry(node).or_default();
        if !record.is_serving {
            record.is_passive |= PASSIVE_ROLES.contains(&role);
            record.requests.push(Moment::now());
        }
    }

    pub(crate) fn record_response<A>(&mut self, node: NodeId, outcome: &Outcome<A>, bytes: &[u8]) {
        let record = self.0.entry(node).or_default();
        if matches!(outcome, Outcome::Done(_)) {
            let now = Moment::now().at;
            let successes = Some((record.successes.map_or(now, |(first, _)| first), now));
            *record = Record { successes, is_serving: true, ..Record::default() };
        } else if !record.is_serving {
            let error = preview::describe(bytes);
            let lower = error.to_lowercase();
            record.is_passive |= REDIRECTS.iter().any(|text| lower.contains(text));
            record.last_error = Some(error.replace(['\r', '\n'], " "));
        }
    }

    /// Records the HTTP responses among the packets that a node sends to another node.
    pub(crate) fn record_packets(&mut self, process: &Process, packets: &[Packet]) {
        for payload in packets.iter().map(Packet::payload) {
            let outcome = match payload.strip_prefix(b"HTTP/1.") {
                Some([_, b' ', b'5', ..]) if process.is_ready() => Outcome::Refused,
                Some([_, b' ', b'1'..=b'4', ..]) => Outcome::Done(()),
                _ => continue,
            };
            self.record_request(process.id, process.role());
            self.record_response(process.id, &outcome, payload);
        }
    }

    pub(super) fn warnings(&self, roster: &Roster, timeline: &Timeline) -> Vec<ProtocolWarning> {
        let idle = self.0.iter().filter(|(_, record)| !record.is_passive);
        let warnings = idle.filter_map(|(node, it)| self.warning(*node, it, roster, timeline));
        warnings.take(MAX_WARNINGS).collect()
    }

    /// Returns a warning if a request to `node` failed without a fault while a peer was serving.
    fn warning(
        &self,
        node: NodeId,
        record: &Record,
        roster: &Roster,
        timeline: &Timeline,
    ) -> Option<ProtocolWarning> {
        let (request, peer) = record.requests.iter().find_map(|request| {
            let (at, due) = (request.at, request.at + RESPONSE_TIME);
            let failed_at = if record.last_error.is_some() { at } else { due };
            if failed_at > timeline.end || timeline.is_disturbed(at, failed_at) {
                return None;
            }
            let (peer, _) = self.0.iter().find(|(peer, other)| {
                roster.kind_of(**peer) == roster.kind_of(node)
                    && **peer != node
                    && other.successes.is_some_and(|(first, last)| first <= due && at <= last)
            })?;
            Some((request, roster.name(*peer)))
        })?;
        let when = if record.successes.is_some() { " after its restart" } else { "" };
        let answer = match &record.last_error {
            Some(error) => format!("it answered `{error}`"),
            None => "it never answered".to_string(),
        };
        let (name, count) = (roster.name(node), record.requests.len());
        let sentence = format!(
            "{name} served nothing{when} (0 of {count} requests) while {peer} did; {answer}"
        );
        Some(request.warning(Waiver::IdleNodes.name(), sentence, count))
    }
}
