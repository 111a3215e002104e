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
    pub(super) fn of(message: &eraftpb::Message) -> Message {
        Message::Packet(message.write_to_bytes().expect("a message can be encoded").into())
    }

    /// Decodes a library message. Returns `None` if the bytes are corrupted.
    pub(super) fn decoded(bytes: &[u8]) -> Option<eraftpb::Message> {
        eraftpb::Message::parse_from_bytes(bytes).ok()
    }

    /// Returns the name of the message type.
    pub(super) fn kind(&self) -> String {
        match self {
            Message::Request(_) => "Request".to_string(),
            Message::Reply(_) => "Reply".to_string(),
            Message::Packet(bytes) => {
                Message::decoded(bytes).as_ref().map_or("Garbage".into(), kind)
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
            Message::Packet(bytes) => match Message::decoded(bytes) {
                None => f.write_str("Garbage"),
                Some(said) => {
                    write!(f, "{} term {}", kind(&said), said.term)?;
                    match (said.entries.len(), said.reject) {
                        (0, true) => f.write_str(", refused"),
                        (0, false) => Ok(()),
                        (entries, _) => write!(f, ", {entries} after {}", said.index),
                    }
                }
            },
        }
    }
}

fn kind(message: &eraftpb::Message) -> String {
    match (message.get_msg_type(), message.entries.is_empty()) {
        (MessageType::MsgAppend, false) => "AppendEntries".to_string(),
        (kind, _) => format!("{kind:?}").trim_start_matches("Msg").to_string(),
    }
}
