//! Matches the responses on one TCP connection with its requests.

use super::transcript::{self, Transcript};
use crate::wire::{ConnectionDecoder, Description, Detail, Event, Output, Side, Status};
use squall::prelude::Time;
use squall_tracer::ipc::TapEnd;
use std::collections::VecDeque;

/// What a client has asked a server for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Route {
    /// The connection attempt itself. It is recorded only if it fails before the first request.
    Connect,
    /// An HTTP method or `gRPC` with a path, a Redis command, or an SQL keyword.
    Named(String),
    /// Bytes in a protocol that is not decoded. Any reply from the server counts as a success.
    Undecoded,
}

impl Route {
    /// Returns true for a route of HTTP or gRPC, which has a method and a path.
    pub(crate) fn is_http(&self) -> bool {
        matches!(self, Route::Named(name) if name.contains(' '))
    }

    pub(crate) fn name(&self) -> &str {
        match self {
            Route::Connect => "(failed connections)",
            Route::Named(name) => name,
            Route::Undecoded => "(undecoded)",
        }
    }
}

/// A request, and the part of its response that has arrived so far.
#[derive(Debug)]
pub(super) struct Request {
    /// The route, before the ids and the query are removed from it.
    pub(super) route: Route,
    /// The HTTP/2 stream, or 0 in a protocol whose responses are in order.
    stream: u32,
    /// When the client sent the last part of the request.
    pub(super) sent: Time,
    /// When the latest part of the response arrived.
    pub(super) last_data: Option<Time>,
    pub(super) status: Status,
    /// The bytes of an HTTP/1 `GET` without a body, which is safe to repeat.
    pub(super) get: Option<Vec<u8>>,
    /// Whether a successful response began, but was cut off.
    pub(super) is_truncated: bool,
    pub(super) transcript: Transcript,
}

impl Request {
    fn new(route: Route, sent: Time) -> Request {
        let status = Status::Succeeded;
        Request {
            route,
            stream: 0,
            sent,
            last_data: None,
            status,
            get: None,
            is_truncated: false,
            transcript: Transcript::default(),
        }
    }

    /// Ends the request before its response has ended.
    fn abort(&mut self, end: TapEnd, now: Time) {
        let problem = match end {
            _ if self.status != Status::Succeeded => return,
            // Not a failure: the client closed at the instant data arrived, so it was not waiting.
            TapEnd::ClientClosed if self.last_data == Some(now) => return,
            TapEnd::Overflow => return,
            _ => describe_end(end),
        };
        self.is_truncated = self.last_data.is_some();
        self.status = Status::Failed(problem.to_string());
    }
}

/// How a request has failed.
#[derive(Clone, Copy)]
pub(crate) enum FailureKind {
    Refused,
    Cut,
    Timeout,
    /// The response reports a server error.
    Response,
}

/// Each end of a connection that fails its requests, and the text of their [`Status::Failed`].
const ENDS: [(TapEnd, &str, FailureKind); 6] = [
    (TapEnd::ClientClosed, "the client gave up", FailureKind::Timeout),
    (TapEnd::ServerClosed, "connection closed", FailureKind::Cut),
    (TapEnd::Refused, "connection refused", FailureKind::Refused),
    (TapEnd::Reset, "connection reset", FailureKind::Cut),
    (TapEnd::TimedOut, "connection timed out", FailureKind::Timeout),
    (TapEnd::Unreachable, "no route to host", FailureKind::Refused),
];

fn describe_end(end: TapEnd) -> &'static str {
    ENDS.iter().find(|it| it.0 == end).expect("only an overflow is no failure").1
}

impl FailureKind {
    /// Begins the text of the external client's timeouts.
    pub(crate) const NO_RESPONSE: &str = "no response";

    pub(crate) fn of(failure: &str) -> FailureKind {
        if failure.starts_with(FailureKind::NO_RESPONSE) {
            return FailureKind::Timeout;
        }
        ENDS.iter().find(|it| it.1 == failure).map_or(FailureKind::Response, |it| it.2)
    }
}

#[derive(Default)]
pub(super) struct Connection {
    pub(super) opened: Time,
    pub(super) is_established: bool,
    has_requests: bool,
    decoder: ConnectionDecoder,
    /// For each [`Side`], the preview to attach to its next decoded event.
    texts: [String; 2],
    /// The requests whose responses have not ended, oldest first.
    pub(super) pending: VecDeque<Request>,
    /// The requests that have ended. The caller drains this list.
    pub(super) ended: Vec<Request>,
}

impl Connection {
    pub(super) fn new(opened: Time, revision: u32) -> Connection {
        let decoder = ConnectionDecoder::Unknown { revision };
        Connection { opened, decoder, ..Connection::default() }
    }

    pub(super) fn feed(&mut self, side: Side, bytes: &[u8], now: Time) {
        if bytes.is_empty() {
            return;
        }
        let is_transcribed = transcript::is_transcribed();
        let mut out =
            Output::new(if is_transcribed { Detail::Descriptions } else { Detail::Routes });
        let is_decoded = self.decoder.feed(side, bytes, &mut out).is_ok();
        for event in out.events {
            if is_transcribed {
                self.transcribe(side, &event);
            }
            self.apply(event, now);
        }
        if is_decoded || matches!(self.decoder, ConnectionDecoder::Upgraded) {
            return;
        }
        if !matches!(self.decoder, ConnectionDecoder::Undecoded) {
            self.decoder = ConnectionDecoder::Undecoded;
            for mut request in self.pending.drain(..) {
                if side == Side::Server {
                    request.status = Status::Failed("malformed response".to_string());
                    self.ended.push(request);
                }
            }
        }
        if self.pending.is_empty() && (side == Side::Client || !self.has_requests) {
            self.begin(Request::new(Route::Undecoded, now));
        }
        if side == Side::Server {
            self.apply(Event::End(0), now);
        }
    }

    fn transcribe(&mut self, side: Side, event: &Event) {
        let (text, mut pending) = (&mut self.texts[side as usize], self.pending.iter_mut());
        let request = match event {
            Event::Description(Description::Content(more) | Description::Binary(more)) => {
                return transcript::append(text, more);
            }
            Event::Description(_) | Event::Code(..) | Event::Body(..) => return,
            Event::Call { .. } | Event::Notification(_) => return,
            Event::Delivery(_) | Event::Kafka => return,
            Event::Upgrade | Event::Tls | Event::InTransaction => return,
            Event::Cancel(_) => None,
            Event::Upload(stream) => pending.rfind(|request| request.stream == *stream),
            Event::Status(stream, _) | Event::Data(stream) | Event::End(stream) => {
                pending.find(|request| request.stream == *stream)
            }
        };
        if let Some(request) = request {
            request.transcript.add(side, text);
        }
        text.clear();
    }

    fn begin(&mut self, mut request: Request) {
        if transcript::is_transcribed() {
            let text = std::mem::take(&mut self.texts[Side::Client as usize]);
            request.transcript.add(Side::Client, &text);
        }
        self.has_requests = true;
        self.pending.push_back(request);
    }

    fn apply(&mut self, event: Event, now: Time) {
        let index_of = |stream| self.pending.iter().position(|request| request.stream == stream);
        match event {
            _ if matches!(self.decoder, ConnectionDecoder::Upgraded) => {}
            Event::Call { stream, call, get } => {
                let route = Route::Named(call.route());
                self.begin(Request { stream, get, ..Request::new(route, now) });
            }
            Event::Upload(stream) => {
                if let Some(request) =
                    self.pending.iter_mut().rfind(|request| request.stream == stream)
                {
                    (request.sent, request.get) = (now, None);
                }
            }
            Event::Status(stream, _) | Event::Data(stream) => {
                let Some(index) = index_of(stream) else { return };
                self.pending[index].last_data = Some(now);
                if let Event::Status(_, status) = event {
                    self.pending[index].status = status;
                }
            }
            Event::End(stream) | Event::Cancel(stream) => {
                let Some(index) = index_of(stream) else { return };
                if matches!(event, Event::Cancel(_)) {
                    self.pending[index].abort(TapEnd::ClientClosed, now);
                }
                self.ended.extend(self.pending.remove(index));
            }
            Event::Description(_) | Event::Code(..) | Event::Body(..) => {}
            // A notification is no request: without a response, it shows nothing about the server.
            Event::Notification(_) | Event::Tls | Event::InTransaction => {}
            Event::Delivery(_) | Event::Kafka => {}
            Event::Upgrade => {
                self.decoder = ConnectionDecoder::Upgraded;
                self.ended.extend(self.pending.drain(..));
            }
        }
    }

    /// Aborts the pending requests. Undecoded ones stay pending, since they may need no response.
    pub(super) fn close(&mut self, end: TapEnd, now: Time) {
        if !self.has_requests {
            if self.is_established && !self.decoder.awaits_handshake() {
                return;
            }
            self.begin(Request::new(Route::Connect, self.opened));
        }
        if end == TapEnd::ServerClosed && self.decoder.ends_at_close() {
            self.apply(Event::End(0), now);
        }
        if !matches!(self.decoder, ConnectionDecoder::Undecoded) {
            self.pending.iter_mut().for_each(|request| request.abort(end, now));
            self.ended.extend(self.pending.drain(..));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use squall::prelude::Span;

    /// Feeds both sides in pieces of `size` bytes, and closes the connection a second later.
    fn decode(sent: &[u8], received: &[u8], size: usize, end: TapEnd) -> Vec<String> {
        let mut connection = Connection { is_established: true, ..Connection::default() };
        for (side, bytes) in [(Side::Client, sent), (Side::Server, received)] {
            bytes.chunks(size).for_each(|piece| connection.feed(side, piece, Time::ZERO));
        }
        connection.close(end, Time::ZERO + Span::secs(1));
        let describe = |it: &Request| format!("{} {:?}", it.route.name(), it.status);
        connection.ended.iter().map(describe).collect()
    }

    #[test]
    fn pipelined_http_is_matched_at_any_segment_size() {
        let sent = b"HEAD /a HTTP/1.1\r\n\r\nPUT /b HTTP/1.1\r\nContent-Length: 6\r\n\r\nGET /x\
            POST /c HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\n0\r\n\r\n\
            GET /d HTTP/1.1\r\n\r\nGET /e HTTP/1.1\r\n\r\n";
        let received = b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n\
            HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 404 No\r\nContent-Length: 1\r\n\r\nx\
            HTTP/1.1 503 No\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\n0\r\nA: b\r\n\r\n\
            HTTP/1.0 200 OK\r\n\r\nuntil the close";
        let expected = [
            "HEAD /a Succeeded",
            "PUT /b Rejected(\"404 No\")",
            "POST /c Failed(\"503 No\")",
            "GET /d Succeeded",
            "GET /e Failed(\"connection closed\")",
        ];
        for size in [1, 7, 1000] {
            assert_eq!(decode(sent, received, size, TapEnd::ServerClosed), expected);
        }
        let stalled = decode(sent, received, 1000, TapEnd::ClientClosed);
        assert_eq!(stalled[3], "GET /d Failed(\"the client gave up\")");
    }

    #[test]
    fn nested_redis_replies_and_pushes_keep_the_order() {
        let sent = b"*2\r\n$4\r\nmget\r\n$3\r\na\nb\r\n*1\r\n$3\r\nSET\r\n*1\r\n$3\r\nGET\r\n";
        let received = b"*3\r\n$-1\r\n%1\r\n+a\r\n*0\r\n$4\r\n-X\r\n\r\n>1\r\n+push\r\n\
            -READONLY no\r\n-ERR no\r\n";
        let expected =
            ["MGET Succeeded", "SET Failed(\"READONLY no\")", "GET Rejected(\"ERR no\")"];
        for size in [1, 5, 1000] {
            assert_eq!(decode(sent, received, size, TapEnd::ClientClosed), expected);
        }
    }

    #[test]
    fn upgraded_and_undecoded_connections_do_not_fail() {
        let decode = |sent, received| decode(sent, received, 1000, TapEnd::Reset);
        let upgrade = decode(b"GET /ws HTTP/1.1\r\n\r\n", b"HTTP/1.1 101 OK\r\n\r\n\x81\x00");
        assert_eq!(upgrade, ["GET /ws Succeeded"]);
        assert_eq!(decode(b"GET key\n", b"ERROR\n"), ["(undecoded) Succeeded"]);
        assert_eq!(decode(b"\x16\x03\x01", b""), [""; 0]);
    }
}
