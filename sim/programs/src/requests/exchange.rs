//! One request that squall sends on a connection of its own, and the response to it.

use super::connection::Connection;
use crate::wire::http1::{Head, Parser, Part};
use crate::wire::{Side, Status};
use squall::prelude::Time;
use squall_tracer::ipc::{ClientAction, ClientEvent, ClientId, Input, Response, TapEnd};

/// How many bytes at the start of a response are kept. A response may never end.
const PREFIX_SIZE: usize = 1024;

/// Accumulates and parses a response in any protocol. The owner decides when to connect, to send
/// and to give up.
pub(crate) struct Exchange {
    id: ClientId,
    connection: Connection,
    /// Reads `head`, until it is complete or the response turns out not to be HTTP/1.
    parser: Option<Parser>,
    /// The head of the response, if that is HTTP/1.
    pub(crate) head: Option<Head>,
    /// The first bytes that the server has sent.
    pub(crate) prefix: Vec<u8>,
    /// Whether the connection was refused, closed or reset.
    pub(crate) is_closed: bool,
    /// Whether a fault discards the connection's segments.
    pub(crate) is_dropped: bool,
}

impl Exchange {
    /// `request` is empty for a connection without data.
    pub(crate) fn new(id: ClientId, request: &[u8]) -> Exchange {
        let mut connection = Connection::default();
        connection.feed(Side::Client, request, Time::ZERO);
        Exchange {
            id,
            connection,
            parser: Some(Parser::for_responses()),
            head: None,
            prefix: Vec::new(),
            is_closed: false,
            is_dropped: false,
        }
    }

    /// Returns the tracer input that performs `action` on the connection.
    pub(crate) fn input(&self, action: ClientAction) -> Input {
        Input::Client(self.id, action)
    }

    /// Processes the connection's events in a tracer response. Returns the size of the largest
    /// piece of data among them.
    pub(crate) fn receive(&mut self, response: &Response) -> usize {
        let mut largest = 0;
        for (id, event) in &response.clients {
            match event {
                _ if *id != self.id => {}
                ClientEvent::Connected => self.connection.is_established = true,
                ClientEvent::Data(bytes) => {
                    largest = largest.max(bytes.len());
                    self.receive_data(bytes);
                }
                ClientEvent::Closed => self.close(),
                ClientEvent::Dropped => self.is_dropped = true,
                _ => {}
            }
        }
        largest
    }

    fn receive_data(&mut self, mut bytes: &[u8]) {
        self.prefix.extend(bytes.iter().take(PREFIX_SIZE - self.prefix.len()));
        self.connection.feed(Side::Server, bytes, Time::ZERO);
        if let Some(mut parser) = self.parser.take() {
            match parser.next(&mut bytes) {
                Ok(None) => self.parser = Some(parser),
                Ok(Some(Part::Head(head))) => self.head = Some(head),
                _ => {}
            }
        }
    }

    /// Ends the response as the server's FIN does.
    pub(crate) fn close(&mut self) {
        self.is_closed = true;
        self.connection.close(TapEnd::ServerClosed, Time::ZERO);
    }

    pub(crate) fn is_established(&self) -> bool {
        self.connection.is_established
    }

    /// Returns true if a tracer response reports that a program has accepted the connection.
    pub(crate) fn is_accepted_in(&self, response: &Response) -> bool {
        response.accepted.contains(&self.id)
    }

    /// Returns the result of the request, once its response or its connection has ended.
    pub(crate) fn status(&self) -> Option<&Status> {
        self.connection.ended.first().map(|request| &request.status)
    }
}
