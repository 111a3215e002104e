//! The messages that `tikv-raft` servers and clients exchange.
//!
//! The library's messages are sent as protobuf bytes. `Debug` and `kind` decode them to make traces
//! readable.

use protobuf::Message as _;
use raft::eraftpb::{self, MessageType};
use squall::prelude::*;
use std::fmt;
use std::rc::Rc;

/// A message between servers, or between a client and a server.
#[derive(Clone, PartialEq, Eq, Hash)]
pub enum Message {
    /// A request from a client.
    Request(Request<Kv>),
    /// A reply to a client.
    Reply(Reply<Kv>),
    /// A protobuf-encoded message from the library.
    Packet(Rc<[u8]>),
}

impl Message {
    pub(super) fn encode(message: &eraftpb::Message) -> Message {
        Message::Packet(message.write_to_bytes().expect("a message can be encoded").into())
    }

    /// Decodes a library message. Returns `None` if the bytes are corrupted.
    pub(super) fn decode(bytes: &[u8]) -> Option<eraftpb::Message> {
        eraftpb::Message::parse_from_bytes(bytes).ok()
    }

    /// Returns the name of the message type.
    pub(super) fn kind(&self) -> String {
        match self {
            Message::Request(_) => "Request".to_string(),
            Message::Reply(_) => "Reply".to_string(),
            Message::Packet(bytes) => {
                Message::decode(bytes).as_ref().map_or("Garbage".into(), message_type_name)
            }
        }
    }
}

impl fmt::Debug for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Message::Request(request) => {
                write!(f, "Request {}#{} {}", request.process, request.number, request.operation())
            }
            Message::Reply(reply) => write!(f, "Reply {}#{} {reply}", reply.process, reply.number),
            Message::Packet(bytes) => match Message::decode(bytes) {
                None => f.write_str("Garbage"),
                Some(message) => {
                    write!(f, "{} term {}", message_type_name(&message), message.term)?;
                    match (message.entries.len(), message.reject) {
                        (0, true) => f.write_str(", refused"),
                        (0, false) => Ok(()),
                        (entries, _) => write!(f, ", {entries} after {}", message.index),
                    }
                }
            },
        }
    }
}

fn message_type_name(message: &eraftpb::Message) -> String {
    match (message.get_msg_type(), message.entries.is_empty()) {
        (MessageType::MsgAppend, false) => "AppendEntries".to_string(),
        (kind, _) => format!("{kind:?}").trim_start_matches("Msg").to_string(),
    }
}
