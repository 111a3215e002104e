//! Recognises the protocol of a connection by its first bytes, and turns its bytes into [`Event`]s.

use super::resp::Resp;
use super::transcript::push_text;
use super::{Event, Status};
use crate::preview::{self, Frames};
use crate::wire::http1::{Decoder, Part};
use std::collections::VecDeque;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Side {
    Client,
    Server,
}

#[derive(Default)]
pub(super) enum Protocol {
    /// The client has sent nothing yet.
    #[default]
    Unknown,
    Http1(Http1),
    /// HTTP/2 or PostgreSQL, with one decoder per [`Side`], created when that side first sends.
    Framed([Option<Frames>; 2]),
    /// Redis, with one decoder per [`Side`].
    Redis([Resp; 2]),
    /// TLS, or a protocol that squall does not decode.
    Undecoded,
    /// The connection no longer carries requests, as after a WebSocket handshake.
    Upgraded,
}

impl Protocol {
    /// Decodes the next bytes of one side. Returns `None` if they cannot be decoded.
    pub(super) fn feed(&mut self, side: Side, bytes: &[u8], events: &mut Vec<Event>) -> Option<()> {
        match self {
            Protocol::Unknown => {
                *self = Protocol::detect(side, bytes)?;
                self.feed(side, bytes, events)
            }
            Protocol::Http1(http) if side == Side::Client => http.feed_requests(bytes, events),
            Protocol::Http1(http) => http.feed_responses(bytes, events),
            Protocol::Framed(sides) => {
                let frames = &mut sides[side as usize];
                if frames.is_none() {
                    *frames = Frames::detect(bytes);
                }
                frames.as_mut()?.track(bytes, events)
            }
            Protocol::Redis(sides) => sides[side as usize].feed(bytes, events),
            Protocol::Undecoded => None,
            Protocol::Upgraded => Some(()),
        }
    }

    fn detect(side: Side, first: &[u8]) -> Option<Protocol> {
        match (side, first) {
            _ if Frames::detect(first).is_some() => Some(Protocol::Framed([None, None])),
            (Side::Client, [b'*', ..]) => {
                Some(Protocol::Redis([Resp::for_commands(), Resp::default()]))
            }
            (Side::Client, [b'A'..=b'Z', ..]) => Some(Protocol::Http1(Http1 {
                requests: Decoder::for_requests(),
                responses: Decoder::for_responses(),
                methods: VecDeque::new(),
            })),
            _ => None,
        }
    }

    /// Returns true if the server's FIN completes the current response.
    pub(super) fn ends_at_close(&self) -> bool {
        matches!(self, Protocol::Http1(http) if http.responses.ends_at_close())
    }

    /// Returns true if the client has begun a handshake to which the server has not responded.
    pub(super) fn awaits_handshake(&self) -> bool {
        matches!(self, Protocol::Framed([Some(_), None]))
    }
}

fn describe(part: &Part<'_>) -> String {
    match part {
        Part::Head(head) => preview::shorten(&head.line),
        Part::Body(bytes) => preview::describe(bytes),
        Part::End => String::new(),
    }
}

pub(super) struct Http1 {
    requests: Decoder,
    responses: Decoder,
    /// The methods of the requests whose responses have not begun.
    methods: VecDeque<String>,
}

impl Http1 {
    fn feed_requests(&mut self, mut bytes: &[u8], events: &mut Vec<Event>) -> Option<()> {
        while let Some(part) = self.requests.next(&mut bytes).ok()? {
            push_text(events, || describe(&part));
            match part {
                Part::Head(head) => {
                    let method = head.line.split(' ').next()?;
                    self.methods.push_back(method.to_string());
                    let get = (method == "GET").then_some(head.bytes);
                    events.push(Event::Begin { stream: 0, line: head.line, get });
                }
                Part::Body(_) => events.push(Event::Upload(0)),
                Part::End => {}
            }
        }
        Some(())
    }

    fn feed_responses(&mut self, mut bytes: &[u8], events: &mut Vec<Event>) -> Option<()> {
        while let Some(part) = self.responses.next(&mut bytes).ok()? {
            push_text(events, || describe(&part));
            match part {
                Part::Head(head) => {
                    events.push(Event::Status(0, Status::of_http(head.status, &head.line)));
                    match (&*self.methods.pop_front().unwrap_or_default(), head.status) {
                        (_, 101) | ("CONNECT", 200..300) => {
                            events.push(Event::Upgrade);
                            break;
                        }
                        ("HEAD", _) => self.responses.skip_body(),
                        _ => {}
                    }
                }
                Part::Body(_) => events.push(Event::Data(0)),
                Part::End => events.push(Event::End(0)),
            }
        }
        Some(())
    }
}
