//! The client/server protocol of MySQL and MariaDB.
//!
//! The layout of a packet depends on the capabilities of both sides, and the server chooses the
//! ids of statements. So the decoder must see both directions.

mod commands;
mod handshake;
mod packets;
mod parameters;
mod responses;
#[cfg(test)]
mod tests;

use super::sql::{self, STARTUP};
use super::{Call, Decoder, Description, Event, Labelling, Output, Protocol, Side, Undecodable};
use commands::{COM_QUERY, COM_STMT_PREPARE, Command, Commands, new_call};
use handshake::Capabilities;
use packets::{Packet, PacketReader, read_integer};
use responses::{ERR, Expected, Progress, ServerError, Session};
use std::collections::VecDeque;

pub(super) const PROTOCOL: Protocol =
    Protocol { detect, labelling: Labelling::SegmentForPeople(describe_segment), revision: 3 };

/// Recognises the greeting with which a server begins.
fn detect(side: Side, first: &[u8]) -> Option<Box<dyn Decoder>> {
    let (&[length, 0, 0, 0], payload) = first.split_first_chunk()? else { return None };
    if side != Side::Server || usize::from(length) != payload.len() {
        return None;
    }
    let capabilities = Capabilities::from_greeting(payload)?;
    Some(Box::new(Mysql {
        readers: Default::default(),
        phase: Phase::Greeting,
        session: Session { capabilities, is_in_transaction: false, is_uploading: false },
        commands: Commands::default(),
        pending: VecDeque::new(),
    }))
}

struct Mysql {
    /// By [`Side`].
    readers: [PacketReader; 2],
    phase: Phase,
    session: Session,
    commands: Commands,
    /// The next packet of each response that has not ended, oldest first.
    pending: VecDeque<Expected>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// The client has not sent its login yet.
    Greeting,
    Commands,
    /// The client has logged in, and all further packets are compressed.
    Compressed,
}

impl Decoder for Mysql {
    fn feed(&mut self, side: Side, mut bytes: &[u8], out: &mut Output) -> Result<(), Undecodable> {
        while !bytes.is_empty() {
            if self.phase == Phase::Compressed {
                return Err(Undecodable);
            }
            let reader = &mut self.readers[side as usize];
            let Some(packet) = reader.read(&mut bytes, out.detail.max_frame_bytes()) else { break };
            let decoded = match side {
                Side::Client if self.phase == Phase::Greeting => self.decode_login(&packet, out),
                Side::Client => self.decode_command(&packet, out),
                Side::Server => self.decode_response(&packet, out),
            };
            if decoded.is_none() {
                // The cause may be an extension of the protocol, so the pending calls do not fail.
                self.pending.drain(..).for_each(|_| out.push(Event::End(0)));
                return Err(Undecodable);
            }
        }
        Ok(())
    }
}

impl Mysql {
    fn decode_login(&mut self, packet: &Packet, out: &mut Output) -> Option<()> {
        let mut rest = &packet.payload[..];
        let capabilities = self.session.capabilities.negotiate(&mut rest)?;
        if !capabilities.has(Capabilities::PROTOCOL_41) {
            return None;
        }
        if capabilities.has(Capabilities::SSL) {
            out.push(Event::Tls);
            return None;
        }
        self.session.capabilities = capabilities;
        self.phase = Phase::Commands;
        let has_database = capabilities.has(Capabilities::CONNECT_WITH_DB);
        let arguments = capabilities.read_login(rest, has_database);
        let call = Call { arguments, ..new_call(STARTUP) };
        self.emit(Command { call, expected: Some(Expected::Authentication) }, out);
        Some(())
    }

    fn decode_command(&mut self, packet: &Packet, out: &mut Output) -> Option<()> {
        if self.session.is_uploading {
            // The sequence numbers of a file's packets wrap around, and an empty packet ends it.
            self.session.is_uploading = packet.length > 0;
            out.push(Event::Upload(0));
        } else if packet.sequence == 0 {
            let command = self.commands.decode(&packet.payload, self.session.capabilities, out)?;
            self.emit(command, out);
        }
        Some(())
    }

    fn emit(&mut self, Command { call, expected }: Command, out: &mut Output) {
        if let Some(expected) = expected {
            self.pending.push_back(expected);
            out.describe(|| Description::Content(sql::describe_call(&call)));
            out.call(0, call);
        } else {
            out.push(Event::Notification(Box::new(call)));
        }
    }

    fn decode_response(&mut self, packet: &Packet, out: &mut Output) -> Option<()> {
        // The greeting responds to no call, nor does the error with which a server disconnects.
        let Some(expected) = self.pending.front_mut() else { return Some(()) };
        let has_ended = match expected.advance(packet, &mut self.session, out)? {
            Progress::Continues => false,
            Progress::Ends => true,
            Progress::Prepared { id, text, parameter_count, ends } => {
                self.commands.add_statement(id, text, parameter_count);
                ends
            }
        };
        if has_ended {
            self.pending.pop_front();
            out.end_sql_response(self.session.is_in_transaction);
            if self.session.capabilities.has(Capabilities::COMPRESSION) {
                self.phase = Phase::Compressed;
            }
        }
        Some(())
    }
}

/// Describes a segment that begins with a statement or an error. Other packets cannot be
/// recognised without the state of their connection.
fn describe_segment(mut bytes: &[u8]) -> Option<String> {
    let length = read_integer(&mut bytes, 3)? as usize;
    let (&[sequence, kind], body) = bytes.split_first_chunk()?;
    if length != body.len() + 1 {
        return None;
    }
    let read_statement = |bytes| {
        let text = sql::abbreviate(std::str::from_utf8(bytes).ok()?);
        (text.contains(char::is_alphabetic) && !text.contains(char::is_control)).then_some(text)
    };
    match (sequence, kind, body) {
        // The two bytes are an empty list of query attributes.
        (0, COM_QUERY, [0, 1, text @ ..] | text) => read_statement(text),
        (0, COM_STMT_PREPARE, text) => Some(format!("prepare {}", read_statement(text)?)),
        (_, ERR, [_, _, b'#', ..]) => Some(ServerError::read(body)?.describe()),
        _ => None,
    }
}
