//! Decodes the TCP connections between nodes, and gives an experiment's steps their calls and
//! responses.

use crate::preview::{MAX_LABEL_CHARS, truncate};
use crate::wire::{
    Call, ConnectionDecoder, Delivery, Detail, Event, Output, Response, Side, messages, sql,
};
use squall::sorted::VecMap;
use squall_experiments::{Point, Step};
use squall_tracer::ipc::{Packet, SegmentKind};
use std::collections::VecDeque;
use std::net::SocketAddrV4;

/// How many distinct logins are kept.
const MAX_LOGINS: usize = 64;
/// The limit on the [`Call::size`] of all calls in one list of steps. Later steps get no calls.
const MAX_RECORDED_BYTES: usize = 256 << 20;
/// How many calls of a step its text shows.
const MAX_DESCRIBED_CALLS: usize = 8;

/// One direction of a connection.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Flow {
    pub(super) source: SocketAddrV4,
    pub(super) destination: SocketAddrV4,
}

impl Flow {
    pub(super) fn of(packet: &Packet) -> Flow {
        Flow { source: packet.source(), destination: packet.destination() }
    }

    pub(super) fn reversed(self) -> Flow {
        Flow { source: self.destination, destination: self.source }
    }
}

/// An attempt to log in to an SQL server, which may have refused it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Login {
    /// `postgres` or `mysql`, as in [`Call::protocol`].
    pub(crate) protocol: String,
    pub(crate) server: SocketAddrV4,
    pub(crate) user: String,
    /// Empty if a client of MySQL has selected none.
    pub(crate) database: String,
}

impl Login {
    fn from_call(call: &Call, server: SocketAddrV4) -> Option<Login> {
        let [Some(user), Some(database)] = &call.arguments[..] else { return None };
        (is_sql(call) && call.verb == sql::STARTUP && call.statement.is_empty()).then(|| Login {
            protocol: call.protocol.to_string(),
            server,
            user: String::from_utf8_lossy(&user.bytes).into_owned(),
            database: String::from_utf8_lossy(&database.bytes).into_owned(),
        })
    }
}

pub(super) struct Recorder {
    /// The plan's `Rules::revision`, which selects the protocols that are decoded.
    revision: u32,
    /// The connections that can be decoded or that use TLS, by the flow from their client.
    connections: VecMap<Flow, Connection>,
    logins: Vec<Login>,
    /// The size of the calls that the current list of steps has been given.
    recorded_bytes: usize,
    /// The deliveries in the current message.
    deliveries: Vec<Delivery>,
}

impl Recorder {
    pub(super) fn new(revision: u32) -> Recorder {
        Recorder {
            revision,
            connections: VecMap::new(),
            logins: Vec::new(),
            recorded_bytes: 0,
            deliveries: Vec::new(),
        }
    }

    /// Returns the distinct logins between nodes since their boot, oldest first.
    pub(super) fn logins(&self) -> &[Login] {
        &self.logins
    }

    /// Decodes a message. The caller must pass every message that a node sends, in order. `point`
    /// names the step that gets the calls that the message completes. Returns its deliveries.
    pub(super) fn observe(
        &mut self,
        packets: &[Packet],
        point: Option<&Point>,
        steps: &mut [Step],
    ) -> Vec<Delivery> {
        if point.is_some() && steps.iter().all(|step| step.call.is_none()) {
            self.recorded_bytes = 0;
        }
        for packet in packets {
            self.observe_packet(packet, point, steps);
        }
        if let Some(step) = find_step(steps, point)
            && let Some(text) = step.call.as_ref().and_then(describe_calls)
        {
            step.text = text;
        }
        std::mem::take(&mut self.deliveries)
    }

    fn observe_packet(&mut self, packet: &Packet, point: Option<&Point>, steps: &mut [Step]) {
        let Packet::Tcp(segment) = packet else { return };
        let flow = Flow::of(packet);
        if segment.kind() == SegmentKind::Syn {
            let decoder = ConnectionDecoder::Unknown { revision: self.revision };
            self.connections.insert(flow, Connection { decoder, ..Connection::default() });
        }
        let (key, side) = if self.connections.contains_key(&flow) {
            (flow, Side::Client)
        } else {
            (flow.reversed(), Side::Server)
        };
        let Some(connection) = self.connections.get_mut(&key) else { return };
        let bytes = connection.take_new_bytes(side, segment.sequence(), packet.payload());
        let mut out = Output::new(Detail::Contents);
        let mut carries_calls = connection.is_encrypted
            || connection.is_kafka
            || bytes.is_empty()
            || connection.decoder.feed(side, bytes, &mut out).is_ok();
        for event in out.events {
            if let Event::Call { call, .. } | Event::Notification(call) = &event {
                self.recorded_bytes += call.size();
                if let Some(login) = Login::from_call(call, key.destination)
                    && self.logins.len() < MAX_LOGINS
                    && !self.logins.contains(&login)
                {
                    self.logins.push(login);
                }
            } else if matches!(event, Event::Upgrade) {
                carries_calls = false;
                break;
            } else if let Event::Delivery(delivery) = event {
                self.deliveries.extend((self.revision >= messages::REVISION).then_some(*delivery));
                continue;
            }
            let has_room = self.recorded_bytes <= MAX_RECORDED_BYTES;
            connection.apply(event, side, if has_room { point } else { None }, steps);
        }
        if let Some(step) = find_step(steps, point) {
            step.is_encrypted |= connection.is_encrypted;
            step.is_kafka |= connection.is_kafka;
        }
        connection.has_closed[side as usize] |= segment.kind() == SegmentKind::Fin;
        let has_ended = segment.kind() == SegmentKind::Reset || connection.has_closed == [true; 2];
        if has_ended || !(carries_calls || connection.is_encrypted || connection.is_kafka) {
            self.connections.remove(&key);
        }
    }
}

fn is_sql(call: &Call) -> bool {
    matches!(&*call.protocol, "postgres" | "mysql")
}

/// Describes a step's calls, unless the label of its packet is as good. A label is made from one
/// direction, so it lacks MySQL's prepared statements, the types that PostgreSQL infers, and the
/// topic of an acknowledgement.
fn describe_calls(last: &Call) -> Option<String> {
    let calls = || last.preceding.iter().chain([last]);
    let has_parameters = |call: &Call| !call.statement.is_empty() && !call.arguments.is_empty();
    let describe = if last.is_to_broker() && !last.is_upkeep() {
        messages::describe_call
    } else if is_sql(last) && (last.protocol != "postgres" || calls().any(has_parameters)) {
        sql::describe_call
    } else {
        return None;
    };
    let texts: Vec<String> = calls().take(MAX_DESCRIBED_CALLS).map(describe).collect();
    Some(truncate(&texts.join(", ").replace(char::is_control, " "), MAX_LABEL_CHARS))
}

#[derive(Default)]
struct Connection {
    decoder: ConnectionDecoder,
    /// For each [`Side`], the sequence number of the first byte that it has not sent.
    next: [u64; 2],
    /// For each [`Side`], whether it has sent a FIN.
    has_closed: [bool; 2],
    is_encrypted: bool,
    is_kafka: bool,
    /// Whether an SQL transaction was open after the latest response.
    is_in_transaction: bool,
    /// Whether one is open after the response that ends next.
    stays_in_transaction: bool,
    /// The calls whose responses have not ended, oldest first.
    pending: VecDeque<PendingCall>,
}

struct PendingCall {
    stream: u32,
    /// The point of the step that has the call, if there is such a step.
    point: Option<Point>,
    /// How many calls of that step precede this one.
    position: usize,
}

impl Connection {
    /// Returns the part of a payload that is no retransmission.
    fn take_new_bytes<'a>(&mut self, side: Side, sequence: u64, payload: &'a [u8]) -> &'a [u8] {
        let next = &mut self.next[side as usize];
        let repeated = next.checked_sub(sequence);
        let bytes = repeated.and_then(|count| payload.get(count as usize..)).unwrap_or_default();
        *next += bytes.len() as u64;
        bytes
    }

    fn apply(&mut self, event: Event, side: Side, point: Option<&Point>, steps: &mut [Step]) {
        match event {
            Event::Call { stream, call, .. } => self.begin(stream, *call, point, steps),
            Event::Notification(call) => self.notify(*call, point, steps),
            Event::Body(stream, bytes) if side == Side::Client => {
                let latest = self.pending.iter().rfind(|pending| pending.stream == stream);
                if let Some(call) = latest.and_then(|pending| pending.call(steps)) {
                    call.body.append(&bytes);
                }
            }
            Event::Body(stream, bytes) => {
                self.respond(stream, steps, |response| response.body.append(&bytes));
            }
            Event::Status(stream, status) => {
                self.respond(stream, steps, |response| response.status = status);
            }
            Event::Code(stream, code) => {
                self.respond(stream, steps, |response| response.code = code);
            }
            Event::InTransaction => self.stays_in_transaction = true,
            Event::End(stream) => {
                self.is_in_transaction = std::mem::take(&mut self.stays_in_transaction);
                self.respond(stream, steps, |response| self.complete(response));
                self.end(stream);
            }
            Event::Cancel(stream) => self.end(stream),
            Event::Tls => self.is_encrypted = true,
            Event::Kafka => self.is_kafka = true,
            Event::Delivery(_) => {}
            Event::Upgrade | Event::Upload(_) | Event::Data(_) | Event::Description(_) => {}
        }
    }

    fn begin(&mut self, stream: u32, mut call: Call, point: Option<&Point>, steps: &mut [Step]) {
        let mut position = 0;
        if let Some(step) = find_step(steps, point) {
            if let Some(earlier) = step.call.take() {
                call.pipeline_after(earlier);
            }
            position = call.preceding.len();
            step.call = Some(call);
            step.response = None;
        }
        // In a full pipeline, the call has replaced the previous one.
        if let Some(previous) = self.pending.back_mut()
            && previous.point.as_ref() == point
            && previous.position == position
        {
            previous.point = None;
        }
        self.pending.push_back(PendingCall { stream, point: point.cloned(), position });
    }

    /// Records a call that needs no response, unless it would hide the response to an earlier call.
    /// Whether a message shares its step with a poll depends on chance, so the poll is left out.
    fn notify(&self, mut call: Call, point: Option<&Point>, steps: &mut [Step]) {
        let Some(step) = find_step(steps, point) else { return };
        if step.call.is_some() && (!call.is_to_broker() || call.is_upkeep()) {
            return;
        }
        if let Some(earlier) = step.call.take().filter(|earlier| !earlier.is_upkeep()) {
            call.pipeline_after(earlier);
        }
        step.call = Some(call);
        self.complete(step.response.insert(Response::default()));
    }

    fn complete(&self, response: &mut Response) {
        response.is_complete = true;
        response.is_in_transaction = self.is_in_transaction;
    }

    /// Updates the response to the oldest call on `stream`, if a step has that response.
    fn respond(&self, stream: u32, steps: &mut [Step], update: impl FnOnce(&mut Response)) {
        if let Some(pending) = self.pending.iter().find(|pending| pending.stream == stream)
            && let Some(step) = find_step(steps, pending.point.as_ref())
            && step.call.as_ref().is_some_and(|last| last.preceding.len() == pending.position)
        {
            update(step.response.get_or_insert_default());
        }
    }

    fn end(&mut self, stream: u32) {
        if let Some(index) = self.pending.iter().position(|pending| pending.stream == stream) {
            self.pending.remove(index);
        }
    }
}

impl PendingCall {
    fn call<'a>(&self, steps: &'a mut [Step]) -> Option<&'a mut Call> {
        let last = find_step(steps, self.point.as_ref())?.call.as_mut()?;
        if self.position == last.preceding.len() {
            Some(last)
        } else {
            last.preceding.get_mut(self.position)
        }
    }
}

fn find_step<'a>(steps: &'a mut [Step], point: Option<&Point>) -> Option<&'a mut Step> {
    let point = point?;
    steps.iter_mut().rfind(|step| step.point.as_ref() == Some(point))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::Rules;
    use crate::wire::Side::{Client, Server};
    use crate::wire::testing::{mysql_greeting, mysql_login, mysql_packet};
    use serde_json::json;

    const SERVER: &str = "10.0.0.2:3306";

    /// A recorder that watches one connection.
    struct Link {
        recorder: Recorder,
        steps: Vec<Step>,
        /// How many bytes each [`Side`] has sent.
        sent: [usize; 2],
    }

    impl Link {
        /// Opens the connection and exchanges `handshake` before any step is recorded.
        fn open(handshake: &[(Side, &[u8])]) -> Link {
            let recorder = Recorder::new(Rules::REVISION);
            let mut link = Link { recorder, steps: Vec::new(), sent: [0; 2] };
            link.observe(Client, "Syn", b"", None);
            for &(side, bytes) in handshake {
                link.observe(side, "Data", bytes, None);
            }
            link
        }

        fn observe(&mut self, side: Side, kind: &str, payload: &[u8], point: Option<&Point>) {
            let (addresses, index) = (["10.0.0.1:40000", SERVER], side as usize);
            let segment = json!({
                "source": addresses[index], "destination": addresses[1 - index], "kind": kind,
                "sequence": self.sent[index], "payload": payload, "ack": 0, "ack_delay": 0,
                "connection": { "client": 1, "server": 1 }, "window_end": 0,
                "probe": false, "nagle": false,
            });
            self.sent[index] += payload.len();
            let packet = Packet::Tcp(serde_json::from_value(segment).unwrap());
            self.recorder.observe(&[packet], point, &mut self.steps);
        }

        /// Sends `request` as a new step, and `response` after it.
        fn exchange(&mut self, request: &[u8], response: &[u8]) -> &Step {
            let point = Point::Call(self.steps.len() as u32);
            self.steps.push(Step { point: Some(point.clone()), ..Step::default() });
            self.observe(Client, "Data", request, Some(&point));
            self.observe(Server, "Data", response, None);
            self.steps.last().unwrap()
        }
    }

    #[test]
    fn mysql_steps_have_statements_and_transactions() {
        let ok = |status| mysql_packet(1, &[0, 0, 0, status, 0, 0, 0]);
        let mut link =
            Link::open(&[(Server, &mysql_greeting()), (Client, &mysql_login(0)), (Server, &ok(2))]);
        let close = mysql_packet(0, b"\x19\x01\0\0\0");
        let commit = [close.clone(), mysql_packet(0, b"\x03COMMIT")].concat();
        for (request, response, text, is_in_transaction) in [
            (mysql_packet(0, b"\x03BEGIN"), ok(1), "BEGIN", true),
            (close, Vec::new(), "CLOSE", true),
            (commit, ok(2), "CLOSE, COMMIT", false),
        ] {
            let step = link.exchange(&request, &response);
            let response = step.response.as_ref().unwrap();
            assert_eq!((&*step.text, response.is_in_transaction), (text, is_in_transaction));
            assert!(response.is_complete && !step.is_encrypted);
        }
        link.exchange(&mysql_packet(0, b"\x11ann\0\0shop\0"), &ok(2));
        let expected = Login {
            protocol: "mysql".to_string(),
            server: SERVER.parse().unwrap(),
            user: "ann".to_string(),
            database: "shop".to_string(),
        };
        assert_eq!(link.recorder.logins(), [expected]);
    }

    #[test]
    fn sends_after_an_earlier_tls_handshake_are_encrypted() {
        let hello = b"\x16\x03\x01\0\x04\x01\0\0\0".as_slice();
        let mysql_request = [&mysql_login(1 << 11), hello].concat();
        let handshakes: [&[(Side, &[u8])]; 3] = [
            &[(Client, hello)],
            &[(Client, b"\0\0\0\x08\x04\xd2\x16\x2f"), (Server, b"S"), (Client, hello)],
            &[(Server, &mysql_greeting()), (Client, &mysql_request)],
        ];
        let record = b"\x17\x03\x03\0\x01x";
        for handshake in handshakes {
            assert!(Link::open(handshake).exchange(record, record).is_encrypted);
        }
        assert!(!Link::open(&[(Client, b"\x01")]).exchange(record, record).is_encrypted);
    }

    #[test]
    fn long_pipeline_keeps_its_start_and_the_last_response() {
        let count = Call::MAX_PRECEDING + 10;
        let commands = "*1\r\n$4\r\nPING\r\n".repeat(count) + "*1\r\n$4\r\nEXEC\r\n";
        let replies = "-ERR no\r\n".repeat(count) + "+OK\r\n";
        let mut link = Link::open(&[]);
        let step = link.exchange(commands.as_bytes(), replies.as_bytes());
        let (call, response) = (step.call.as_ref().unwrap(), step.response.as_ref().unwrap());
        assert_eq!((&*call.verb, call.preceding.len()), ("EXEC", Call::MAX_PRECEDING));
        assert_eq!(response.body.bytes, b"+OK\r\n");
    }
}
