//! HTTP/1 (RFC 9112).

mod parser;
mod redirect;
mod request;
mod segments;

pub(crate) use parser::{Head, Parser, Part};
pub(crate) use redirect::{MAX_HOPS, Redirect};
pub(crate) use request::encode_request;
pub(crate) use segments::{Body, describe, describe_gzip, is_message};

use super::decoder::http_status;
use super::{
    Call, Decoder, Description, Event, Labelling, Output, Protocol, Side, Undecodable, payload,
};
use crate::base::text::shorten;
use std::collections::VecDeque;

pub(super) const PROTOCOL: Protocol =
    Protocol { detect, labelling: Labelling::Segment(describe), revision: 0 };

fn detect(side: Side, first: &[u8]) -> Option<Box<dyn Decoder>> {
    if side != Side::Client || !first.first()?.is_ascii_uppercase() {
        return None;
    }
    Some(Box::new(Http1 {
        requests: Parser::for_requests(),
        responses: Parser::for_responses(),
        methods: VecDeque::new(),
    }))
}

struct Http1 {
    requests: Parser,
    responses: Parser,
    /// The methods of the requests whose responses have not begun.
    methods: VecDeque<String>,
}

impl Decoder for Http1 {
    fn feed(&mut self, side: Side, bytes: &[u8], out: &mut Output) -> Result<(), Undecodable> {
        match side {
            Side::Client => self.feed_requests(bytes, out),
            Side::Server => self.feed_responses(bytes, out),
        }
    }

    fn ends_at_close(&self) -> bool {
        self.responses.ends_at_close()
    }
}

impl Http1 {
    fn feed_requests(&mut self, mut bytes: &[u8], out: &mut Output) -> Result<(), Undecodable> {
        while let Some(part) = self.requests.next(&mut bytes).map_err(|_| Undecodable)? {
            out.describe(|| describe_part(&part));
            match part {
                Part::Head(head) => {
                    let (method, target) = head.line.split_once(' ').ok_or(Undecodable)?;
                    self.methods.push_back(method.to_string());
                    let call = Box::new(Call::new("http1", method.to_string(), target.to_string()));
                    let get = (method == "GET").then_some(head.bytes);
                    out.push(Event::Call { stream: 0, call, get });
                }
                Part::Body(piece) => {
                    out.body(0, piece);
                    out.push(Event::Upload(0));
                }
                Part::End => {}
            }
        }
        Ok(())
    }

    fn feed_responses(&mut self, mut bytes: &[u8], out: &mut Output) -> Result<(), Undecodable> {
        while let Some(part) = self.responses.next(&mut bytes).map_err(|_| Undecodable)? {
            out.describe(|| describe_part(&part));
            match part {
                Part::Head(head) => {
                    out.code(0, || head.status.to_string());
                    out.push(Event::Status(0, http_status(head.status, &head.line)));
                    match (&*self.methods.pop_front().unwrap_or_default(), head.status) {
                        (_, 101) | ("CONNECT", 200..300) => {
                            out.push(Event::Upgrade);
                            break;
                        }
                        ("HEAD", _) => self.responses.skip_body(),
                        _ => {}
                    }
                }
                Part::Body(piece) => {
                    out.body(0, piece);
                    out.push(Event::Data(0));
                }
                Part::End => out.push(Event::End(0)),
            }
        }
        Ok(())
    }
}

fn describe_part(part: &Part<'_>) -> Description {
    Description::Content(match part {
        Part::Head(head) => shorten(&head.line),
        Part::Body(bytes) => payload::describe(bytes),
        Part::End => String::new(),
    })
}

#[cfg(test)]
mod tests {
    use crate::wire::Side::{Client, Server};
    use crate::wire::testing::transcribe;

    #[test]
    fn request_and_chunked_response_are_decoded() {
        let request = b"PUT /a?b=1 HTTP/1.1\r\nContent-Length: 4\r\n\r\nbody";
        let response = b"HTTP/1.1 409 No\r\nTransfer-Encoding: chunked\r\n\r\n\
            2\r\nta\r\n3\r\nken\r\n0\r\n\r\n";
        let expected = [
            "http1 PUT /a?b=1",
            "Body body",
            r#"Code(0, "409")"#,
            r#"Status(0, Rejected("409 No"))"#,
            "Body taken",
            "End(0)",
        ];
        assert_eq!(transcribe(&[], &[(Client, request), (Server, response)]), expected);
    }
}
