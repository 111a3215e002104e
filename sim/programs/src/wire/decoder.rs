//! The trait that a protocol implements, and the events that it emits.

use super::{Call, Delivery, Status};
use crate::base::text::shorten;

/// How many bytes of prepared statements one [`Output`] copies whole. A few bytes of input suffice
/// to execute a long statement again.
const MAX_COPIED_BYTES: usize = 32 << 20;

/// Decodes both directions of one connection.
pub(crate) trait Decoder {
    /// Decodes the next bytes of one side, which may end anywhere in a message. No input may cause
    /// a panic. After an error, the decoder gets no more bytes.
    fn feed(&mut self, side: Side, bytes: &[u8], out: &mut Output) -> Result<(), Undecodable>;

    /// Returns true if the server's FIN completes the current response.
    fn ends_at_close(&self) -> bool {
        false
    }

    /// Returns true if the client has begun a handshake to which the server has not responded.
    fn awaits_handshake(&self) -> bool {
        false
    }
}

/// The rest of a connection is not in the decoder's protocol, as when TLS begins.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Undecodable;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Side {
    Client,
    Server,
}

/// What the reader of a decoder's events needs. A decoder may skip the work for the rest.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Detail {
    /// The verbs and targets of calls, and the statuses of responses.
    Routes,
    /// Routes, and [`Event::Description`].
    Descriptions,
    /// Routes, all other fields of calls, the events `Code`, `Body`, `Delivery` and
    /// `InTransaction`, and the protocols of brokers.
    Contents,
}

impl Detail {
    /// Returns how many bytes at the start of a frame or a packet are decoded.
    pub(super) fn max_frame_bytes(self) -> usize {
        if self == Detail::Contents { 16 << 20 } else { 32 << 10 }
    }
}

/// An event in the life of a call. The `u32` is its HTTP/2 stream, or 0 in a protocol whose
/// responses arrive in order.
#[derive(Debug)]
pub(crate) enum Event {
    /// A call begins, and its body may follow. For an HTTP/1 `GET`, `get` holds its bytes.
    Call { stream: u32, call: Box<Call>, get: Option<Vec<u8>> },
    /// A whole call to which the server does not respond.
    Notification(Box<Call>),
    /// The server has sent a whole message to a consumer.
    Delivery(Box<Delivery>),
    /// The client has sent a part of the call's body.
    Upload(u32),
    /// The status of the response. A response without this event has succeeded.
    Status(u32, Status),
    /// A part of the response's body has arrived.
    Data(u32),
    /// The response is complete.
    End(u32),
    /// The client no longer waits for the response.
    Cancel(u32),
    /// The connection has changed to a protocol without calls.
    Upgrade,
    /// The rest of the connection uses TLS.
    Tls,
    /// The connection uses the protocol of Kafka, which is not decoded.
    Kafka,
    /// An SQL transaction is open after the response that ends next.
    InTransaction,
    /// A preview of the bytes from which the next event was decoded.
    Description(Description),
    /// The value of [`super::Response::code`].
    Code(u32, String),
    /// The next bytes of the body of a call or of its response, depending on the side.
    Body(u32, Vec<u8>),
}

/// The preview of a message or a frame.
#[derive(Debug)]
pub(crate) enum Description {
    /// Application data, such as a query or an RPC, or an error.
    Content(String),
    /// A hex dump of application data.
    Binary(String),
    /// The name of a control frame. It is shown only if the segment carries no application data.
    Control(&'static str),
    /// Like [`Description::Control`], for a change of the connection's state that is worth a row.
    Status(&'static str),
}

/// Collects the events of a decoder.
pub(crate) struct Output {
    pub(super) detail: Detail,
    pub(crate) events: Vec<Event>,
    copied_bytes: usize,
}

impl Output {
    pub(crate) fn new(detail: Detail) -> Output {
        Output { detail, events: Vec::new(), copied_bytes: 0 }
    }

    pub(super) fn push(&mut self, event: Event) {
        self.events.push(event);
    }

    pub(super) fn call(&mut self, stream: u32, call: Call) {
        self.push(Event::Call { stream, call: Box::new(call), get: None });
    }

    pub(super) fn notify(&mut self, call: Call) {
        self.push(Event::Notification(Box::new(call)));
    }

    /// Describes the bytes of the events that follow, if the reader needs that.
    pub(super) fn describe(&mut self, describe: impl FnOnce() -> Description) {
        if self.detail == Detail::Descriptions {
            self.push(Event::Description(describe()));
        }
    }

    pub(super) fn code(&mut self, stream: u32, code: impl FnOnce() -> String) {
        if self.detail == Detail::Contents {
            self.push(Event::Code(stream, code()));
        }
    }

    pub(super) fn end_sql_response(&mut self, is_in_transaction: bool) {
        if is_in_transaction && self.detail == Detail::Contents {
            self.push(Event::InTransaction);
        }
        self.push(Event::End(0));
    }

    /// Copies a prepared statement for a call, or only its start after [`MAX_COPIED_BYTES`].
    pub(super) fn copy_statement(&mut self, text: &str) -> String {
        self.copied_bytes += text.len();
        let limit = if self.copied_bytes > MAX_COPIED_BYTES { 256 } else { text.len() };
        text[..text.floor_char_boundary(limit)].to_string()
    }

    pub(super) fn body(&mut self, stream: u32, bytes: &[u8]) {
        if self.detail == Detail::Contents {
            self.push(Event::Body(stream, bytes.to_vec()));
        }
    }
}

/// Classifies a status code of HTTP. `text` describes the response.
pub(super) fn http_status(code: u16, text: &str) -> Status {
    match code {
        ..400 => Status::Succeeded,
        400..500 => Status::Rejected(shorten(text.trim_end())),
        _ => Status::Failed(shorten(text.trim_end())),
    }
}
