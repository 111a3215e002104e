//! The publications, deliveries and acknowledgements in the client protocol of NATS and JetStream.

use super::frames::{self, FrameDecoder};
use super::messages::Unacknowledged;
use super::{Call, Delivery, Event, Labelling, Output, Payload, Protocol};
use squall_experiments::traffic::{ACK, CONTROL, NACK, PUBLISH, REJECT};

/// The protocol is text, so its segments need no labels of their own.
pub(super) const PROTOCOL: Protocol = Protocol {
    detect: frames::detect::<Nats>,
    labelling: Labelling::SegmentForPeople(|_| None),
    revision: super::messages::REVISION,
};

/// A longer line ends after this many bytes. `INFO` lists all servers of a cluster.
const MAX_LINE: usize = 64 << 10;
const ACK_PREFIX: &str = "$JS.ACK.";
/// The subjects of replies to requests.
const INBOX_PREFIX: &str = "_INBOX.";
/// The subjects with which a consumer polls, and controls its flow.
const POLL_PREFIXES: [&str; 2] = ["$JS.API.CONSUMER.MSG.NEXT.", "$JS.FC."];

struct Nats {
    is_server: bool,
}

/// The line that begins `PUB`, `HPUB`, `MSG` or `HMSG`.
struct MessageLine<'a> {
    subject: &'a str,
    reply_to: &'a str,
    header_size: usize,
    /// The size of the headers and the body together.
    total_size: usize,
}

impl MessageLine<'_> {
    fn parse(line: &[u8]) -> Option<MessageLine<'_>> {
        let words = Vec::from_iter(std::str::from_utf8(line).ok()?.split_ascii_whitespace());
        let (operation, words) = words.split_first()?;
        // A delivery has the id of its subscription after the subject.
        let (has_headers, reply_index) = match &*operation.to_ascii_uppercase() {
            "PUB" => (false, 1),
            "HPUB" => (true, 1),
            "MSG" => (false, 2),
            "HMSG" => (true, 2),
            _ => return None,
        };
        let (names, sizes) = words.split_at(words.len().checked_sub(1 + usize::from(has_headers))?);
        let parse = |size: &str| size.parse::<u32>().ok().map(|size| size as usize);
        Some(MessageLine {
            subject: names.first()?,
            reply_to: names.get(reply_index).unwrap_or(&""),
            header_size: if has_headers { parse(sizes[0])? } else { 0 },
            total_size: parse(sizes.last()?)?,
        })
    }

    /// Returns the call of a message that a client has sent.
    fn to_call(&self, body: &[u8], deliveries: &mut Unacknowledged<String>) -> Call {
        let is_poll = POLL_PREFIXES.iter().any(|prefix| self.subject.starts_with(prefix));
        let is_ack = self.subject.starts_with(ACK_PREFIX);
        if is_poll || is_ack && body.starts_with(b"+WPI") {
            return new_call(CONTROL, String::new());
        } else if !is_ack {
            return Call {
                body: Payload::new(body),
                ..new_call(PUBLISH, self.subject.to_string())
            };
        }
        let verb = match body {
            [b'-', ..] => NACK,
            [b'+', b'T', ..] => REJECT,
            _ => ACK,
        };
        new_call(verb, deliveries.take(&self.subject.to_string()))
    }
}

fn new_call(verb: &str, topic: String) -> Call {
    Call::new("nats", verb.to_string(), topic)
}

fn split_line(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let end = bytes.iter().take(MAX_LINE).position(|byte| *byte == b'\n');
    bytes.split_at_checked(end.map_or(MAX_LINE, |end| end + 1))
}

/// Returns true for headers with a status, which a heartbeat and the end of an empty poll have.
fn has_status(headers: &[u8]) -> bool {
    headers
        .strip_prefix(b"NATS/1.0 ")
        .is_some_and(|rest| rest.first().is_some_and(u8::is_ascii_digit))
}

impl FrameDecoder for Nats {
    /// The tag of a delivery is the subject of its acknowledgement.
    type Session = Unacknowledged<String>;

    fn detect(first: &[u8]) -> Option<Nats> {
        let is_server = first.starts_with(b"INFO {");
        (is_server || first.starts_with(b"CONNECT {")).then_some(Nats { is_server })
    }

    fn frame_size(&self, bytes: &[u8]) -> Option<usize> {
        let (line, _) = split_line(bytes)?;
        Some(line.len() + MessageLine::parse(line).map_or(0, |message| message.total_size + 2))
    }

    fn decode(&mut self, frame: &[u8], deliveries: &mut Self::Session, out: &mut Output) {
        let (line, rest) = split_line(frame).unwrap_or_default();
        let Some(message) = MessageLine::parse(line) else {
            if !self.is_server {
                out.notify(new_call(CONTROL, String::new()));
            }
            return;
        };
        let payload = &rest[..message.total_size.min(rest.len())];
        let (headers, body) = payload.split_at(message.header_size.min(payload.len()));
        if !self.is_server {
            return out.notify(message.to_call(body, deliveries));
        }
        let awaits_ack = message.reply_to.starts_with(ACK_PREFIX);
        if awaits_ack {
            deliveries.add(message.reply_to.to_string(), message.subject);
        } else if has_status(headers) || message.subject.starts_with(INBOX_PREFIX) {
            return;
        }
        let (topic, body) = (message.subject.to_string(), Payload::new(body));
        out.push(Event::Delivery(Delivery { topic, awaits_ack, body }.into()));
    }
}

#[cfg(test)]
mod tests {
    use crate::wire::Side::{Client, Server};
    use crate::wire::testing::transcribe;

    #[test]
    fn messages_are_decoded_among_polls_and_heartbeats() {
        let opening = [(Server, &b"INFO {}\r\n"[..]), (Client, b"CONNECT {}\r\n")];
        let turns = [
            (Client, &b"HPUB orders _INBOX.a 12 17\r\nNATS/1.0\r\n\r\n{\r\n7}\r\n"[..]),
            (Server, b"MSG _INBOX.a 1 2\r\n{}\r\nPING\r\nMSG news 3 2\r\nhi\r\n"),
            (Client, b"PUB $JS.API.CONSUMER.MSG.NEXT.S.c _INBOX.b 1\r\n1\r\n"),
            (Server, b"HMSG to 2 16 16\r\nNATS/1.0 100\r\n\r\n\r\n"),
            (Server, b"MSG orders 2 $JS.ACK.S.c.1 1\r\n7\r\nMSG paid 2 $JS.ACK.S.c.2 0\r\n\r\n"),
            (Client, b"PUB $JS.ACK.S.c.1 4\r\n+WPI\r\nPUB $JS.ACK.S.c.2 4\r\n-NAK\r\n"),
            (Client, b"pub $JS.ACK.S.c.1 0\r\n\r\n"),
        ];
        let expected = [
            "notifies nats CONTROL",
            r"notifies nats PUBLISH orders with {\r\n7}",
            "DELIVER news hi",
            "notifies nats CONTROL",
            "DELIVER orders 7, awaits an ack",
            "DELIVER paid, awaits an ack",
            "notifies nats CONTROL",
            "notifies nats NACK paid",
            "notifies nats ACK orders",
        ];
        assert_eq!(transcribe(&opening, &turns), expected);
    }
}
