//! The publications, deliveries and acknowledgements of AMQP 0-9-1, the protocol of RabbitMQ.

use super::frames::{self, FrameDecoder};
use super::messages::{Unacknowledged, describe_call, describe_delivery};
use super::{Call, Delivery, Detail, Event, Labelling, Output, Payload, Protocol};
use squall_experiments::traffic::{ACK, CONTROL, NACK, PUBLISH, REJECT};
use std::collections::{BTreeMap, BTreeSet};

pub(super) const PROTOCOL: Protocol = Protocol {
    detect: frames::detect::<Amqp>,
    labelling: Labelling::SegmentForPeople(describe_segment),
    revision: super::messages::REVISION,
};

const PROTOCOL_HEADER: &[u8] = b"AMQP\0\0\x09\x01";
/// The size of a frame's type, channel and length. One more byte follows the payload.
const FRAME_HEADER_SIZE: usize = 7;
const FRAME_END: u8 = 0xce;

// The types of frames.
const METHOD: u8 = 1;
const CONTENT_HEADER: u8 = 2;
const CONTENT_BODY: u8 = 3;
const HEARTBEAT: u8 = 8;

// The class and the id of each method.
const CONNECTION_START: [u8; 4] = [0, 10, 0, 10];
const BASIC_CONSUME: [u8; 4] = [0, 60, 0, 20];
const BASIC_PUBLISH: [u8; 4] = [0, 60, 0, 40];
const BASIC_DELIVER: [u8; 4] = [0, 60, 0, 60];
const BASIC_GET: [u8; 4] = [0, 60, 0, 70];
const BASIC_GET_OK: [u8; 4] = [0, 60, 0, 71];
const BASIC_ACK: [u8; 4] = [0, 60, 0, 80];
const BASIC_REJECT: [u8; 4] = [0, 60, 0, 90];
const BASIC_NACK: [u8; 4] = [0, 60, 0, 120];
const TX_COMMIT: [u8; 4] = [0, 90, 0, 20];

type Channel = [u8; 2];

/// Reads the fields of a frame.
struct Fields<'a>(&'a [u8]);

impl Fields<'_> {
    fn take<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (field, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(*field)
    }

    fn take_text(&mut self) -> Option<String> {
        let [length] = self.take()?;
        Some(String::from_utf8_lossy(self.0.split_off(..usize::from(length))?).into_owned())
    }

    fn take_bit(&mut self, index: u8) -> Option<bool> {
        let [bits] = self.take()?;
        Some(bits >> index & 1 == 1)
    }

    /// Joins an exchange and a routing key. Either can be empty.
    fn take_topic(&mut self) -> Option<String> {
        let topic = format!("{}/{}", self.take_text()?, self.take_text()?);
        Some(topic.trim_matches('/').to_string())
    }
}

#[derive(Default)]
struct Session {
    deliveries: Unacknowledged<(Channel, [u8; 8])>,
    /// The channels whose latest consumer acknowledges nothing.
    without_acks: BTreeSet<Channel>,
}

impl Session {
    fn set_no_ack(&mut self, channel: Channel, no_ack: bool) {
        if no_ack {
            self.without_acks.insert(channel);
        } else {
            self.without_acks.remove(&channel);
        }
    }
}

/// A message whose body is still incomplete.
struct Content {
    message: Delivery,
    /// The number of missing bytes, once the header has arrived.
    remaining: Option<u64>,
}

struct Amqp {
    is_server: bool,
    /// The frames of different channels can alternate.
    contents: BTreeMap<Channel, Content>,
}

fn new_call(verb: &str, topic: String) -> Call {
    Call::new("amqp", verb.to_string(), topic)
}

impl Amqp {
    fn begin_content(&mut self, channel: Channel, topic: String, awaits_ack: bool) {
        let message = Delivery { topic, awaits_ack, body: Payload::default() };
        self.contents.insert(channel, Content { message, remaining: None });
    }

    fn decode_server_method(
        &mut self,
        channel: Channel,
        mut fields: Fields<'_>,
        session: &mut Session,
    ) -> Option<()> {
        match fields.take()? {
            BASIC_DELIVER => _ = fields.take_text()?,
            BASIC_GET_OK => {}
            _ => return None,
        }
        let (tag, _is_redelivered) = (fields.take()?, fields.take_bit(0)?);
        let (topic, awaits_ack) = (fields.take_topic()?, !session.without_acks.contains(&channel));
        if awaits_ack {
            session.deliveries.add((channel, tag), &topic);
        }
        self.begin_content(channel, topic, awaits_ack);
        Some(())
    }

    /// Returns the call of a method, unless that needs a body.
    fn decode_client_method(
        &mut self,
        channel: Channel,
        mut fields: Fields<'_>,
        session: &mut Session,
    ) -> Option<Call> {
        let method = fields.take()?;
        match method {
            BASIC_PUBLISH => {
                let _reserved: [u8; 2] = fields.take()?;
                self.begin_content(channel, fields.take_topic()?, false);
                return None;
            }
            BASIC_ACK | BASIC_REJECT | BASIC_NACK => {
                let topic = session.deliveries.take(&(channel, fields.take()?));
                let requeues = fields.take_bit(u8::from(method == BASIC_NACK))?;
                let verb = match method {
                    BASIC_ACK => ACK,
                    _ if requeues => NACK,
                    _ => REJECT,
                };
                return Some(new_call(verb, topic));
            }
            BASIC_CONSUME | BASIC_GET => {
                let (_reserved, _queue): ([u8; 2], _) = (fields.take()?, fields.take_text()?);
                if method == BASIC_CONSUME {
                    let _consumer_tag = fields.take_text()?;
                }
                session.set_no_ack(channel, fields.take_bit(u8::from(method == BASIC_CONSUME))?);
            }
            TX_COMMIT => return Some(new_call("COMMIT", String::new())),
            _ => {}
        }
        Some(new_call(CONTROL, String::new()))
    }

    /// Adds a header or a part of a body. Returns the message if that completes it.
    fn add_content(
        &mut self,
        kind: u8,
        channel: Channel,
        mut fields: Fields<'_>,
    ) -> Option<Delivery> {
        let content = self.contents.get_mut(&channel)?;
        if kind == CONTENT_HEADER {
            let _class_and_weight: [u8; 4] = fields.take()?;
            content.remaining = Some(u64::from_be_bytes(fields.take()?));
        } else {
            content.message.body.append(fields.0);
            content.remaining = Some(content.remaining?.saturating_sub(fields.0.len() as u64));
        }
        if content.remaining != Some(0) {
            return None;
        }
        self.contents.remove(&channel).map(|content| content.message)
    }
}

impl FrameDecoder for Amqp {
    type Session = Session;

    fn detect(first: &[u8]) -> Option<Amqp> {
        let is_server = first.starts_with(&[METHOD, 0, 0])
            && first
                .get(FRAME_HEADER_SIZE..)
                .is_some_and(|rest| rest.starts_with(&CONNECTION_START));
        let is_amqp = is_server || first.starts_with(PROTOCOL_HEADER);
        is_amqp.then(|| Amqp { is_server, contents: BTreeMap::new() })
    }

    fn frame_size(&self, bytes: &[u8]) -> Option<usize> {
        let header: [u8; FRAME_HEADER_SIZE] = Fields(bytes).take()?;
        if header.starts_with(b"AMQP") {
            return Some(PROTOCOL_HEADER.len());
        }
        let [_, _, _, length @ ..] = header;
        Some(FRAME_HEADER_SIZE + u32::from_be_bytes(length) as usize + 1)
    }

    fn decode(&mut self, frame: &[u8], session: &mut Session, out: &mut Output) {
        let (kind, channel) = (frame[0], [frame[1], frame[2]]);
        let fields = Fields(&frame[FRAME_HEADER_SIZE..frame.len() - 1]);
        match (kind, self.is_server) {
            (CONTENT_HEADER | CONTENT_BODY, _) => match self.add_content(kind, channel, fields) {
                Some(message) if self.is_server => out.push(Event::Delivery(message.into())),
                Some(Delivery { topic, body, .. }) => {
                    out.notify(Call { body, ..new_call(PUBLISH, topic) });
                }
                None => {}
            },
            (METHOD, true) => _ = self.decode_server_method(channel, fields, session),
            (METHOD, false) => {
                if let Some(call) = self.decode_client_method(channel, fields, session) {
                    out.notify(call);
                }
            }
            (_, false) => out.notify(new_call(CONTROL, String::new())),
            (_, true) => {}
        }
    }
}

/// Describes the first message or acknowledgement in a segment that consists of whole frames.
fn describe_segment(bytes: &[u8]) -> Option<String> {
    if bytes.last() != Some(&FRAME_END) || ![METHOD, HEARTBEAT].contains(bytes.first()?) {
        return None;
    }
    let method = Fields(bytes.get(FRAME_HEADER_SIZE..)?).take();
    let is_server = matches!(method, Some(BASIC_DELIVER | BASIC_GET_OK));
    let mut decoder = Amqp { is_server, contents: BTreeMap::new() };
    let (mut session, mut out, mut rest) =
        (Session::default(), Output::new(Detail::Contents), bytes);
    while !rest.is_empty() {
        let frame = rest.split_off(..decoder.frame_size(rest)?)?;
        if frame.last() != Some(&FRAME_END) {
            return None;
        }
        decoder.decode(frame, &mut session, &mut out);
    }
    let text = out.events.iter().find_map(|event| match event {
        Event::Delivery(delivery) => Some(describe_delivery(delivery)),
        Event::Notification(call) if !call.is_upkeep() => Some(describe_call(call)),
        _ => None,
    });
    text.map(|text| format!("AMQP {text}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::Side::{Client, Server};
    use crate::wire::testing::transcribe;

    fn frame(kind: u8, channel: u8, parts: &[&[u8]]) -> Vec<u8> {
        let payload = parts.concat();
        let length = (payload.len() as u32).to_be_bytes();
        [&[kind, 0, channel], &length[..], &payload, &[FRAME_END]].concat()
    }

    fn header(channel: u8, size: u64) -> Vec<u8> {
        frame(CONTENT_HEADER, channel, &[b"\0\x3c\0\0", &size.to_be_bytes(), b"\0\0"])
    }

    fn publication() -> Vec<u8> {
        let method = frame(METHOD, 1, &[&BASIC_PUBLISH, b"\0\0\x04shop\x04paid\0"]);
        let parts = [b"ab", b"cd"].map(|part| frame(CONTENT_BODY, 1, &[part]));
        [method, header(1, 4), parts.join(&frame(HEARTBEAT, 0, &[])[..])].concat()
    }

    #[test]
    fn messages_are_decoded_by_channel() {
        let start = frame(METHOD, 0, &[&CONNECTION_START]);
        let tag = 7u64.to_be_bytes();
        let consume = frame(METHOD, 2, &[&BASIC_CONSUME, b"\0\0\x01q\0\x02\0\0\0\0"]);
        let deliver =
            |channel| frame(METHOD, channel, &[&BASIC_DELIVER, b"\x01c", &tag, b"\0\0\x01q"]);
        let body = frame(CONTENT_BODY, 1, &[b"x"]);
        let deliveries = [deliver(1), header(1, 1), deliver(2), header(2, 0), body].concat();
        let confirmation = frame(METHOD, 1, &[&BASIC_ACK, &tag, b"\0"]);
        let nack = frame(METHOD, 1, &[&BASIC_NACK, &tag, b"\x02"]);
        let turns = [
            (Client, &consume[..]),
            (Client, &publication()),
            (Server, &confirmation),
            (Server, &deliveries),
            (Client, &nack),
            (Server, &[deliver(1), header(1, 0)].concat()),
            (Client, &confirmation),
        ];
        let expected = [
            "notifies amqp CONTROL",
            "notifies amqp CONTROL",
            "notifies amqp CONTROL",
            "notifies amqp PUBLISH shop/paid with abcd",
            "DELIVER q",
            "DELIVER q x, awaits an ack",
            "notifies amqp NACK q",
            "DELIVER q, awaits an ack",
            "notifies amqp ACK q",
        ];
        assert_eq!(transcribe(&[(Client, PROTOCOL_HEADER), (Server, &start)], &turns), expected);
    }

    #[test]
    fn only_whole_frames_get_a_label() {
        let bytes = publication();
        assert_eq!(describe_segment(&bytes).unwrap(), "AMQP PUBLISH shop/paid abcd");
        for end in 0..bytes.len() {
            assert_eq!(describe_segment(&bytes[..end]), None);
        }
    }
}
