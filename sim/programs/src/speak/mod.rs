//! How operations become requests, and answers what a client is told.
//!
//! A new service is a new file here, and a line in [`Speech::request`] and [`Speech::answer`].

mod etcd;
mod http;
mod lines;
mod redis;

use crate::config::Client;
use crate::service::{Answer, Operation};

pub(crate) use lines::{Line, is_incomplete, parse as parse_line, request as line_request};

/// What a server answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// It did so, and this is the answer.
    Done(Answer),
    /// It did not and never will.
    Refused,
    /// Somebody else does.
    Elsewhere,
    /// Nobody knows.
    Unknown,
    /// The response cannot be parsed; this is what was expected.
    Malformed(&'static str),
}

/// Reads the answers of one connection.
#[derive(Clone, Debug)]
pub(crate) struct Speech {
    client: Client,
    heard: Vec<u8>,
}

impl Speech {
    pub(crate) fn new(client: Client) -> Speech {
        Speech { client, heard: Vec::new() }
    }

    /// The port that servers have by default.
    pub(crate) fn port(client: Client) -> u16 {
        match client {
            Client::Redis => 6379,
            Client::Etcd => 2379,
            Client::Http | Client::Lines => 80,
        }
    }

    /// What is asked for an operation; `None` if the service has no such.
    pub(crate) fn request(client: Client, operation: &Operation) -> Option<Vec<u8>> {
        match client {
            Client::Redis => redis::request(operation),
            Client::Etcd => etcd::request(operation),
            Client::Http => http::request(operation),
            Client::Lines => None,
        }
    }

    /// Hears more of what the server says.
    pub(crate) fn hear(&mut self, bytes: &[u8]) {
        self.heard.extend_from_slice(bytes);
    }

    /// The answer to the oldest operation under way, if the server has said all of it, and the
    /// server's own words.
    pub(crate) fn answer(&mut self, operation: &Operation) -> Option<(Outcome, Vec<u8>)> {
        let (length, outcome) = match self.client {
            Client::Redis => redis::answer(&self.heard, operation)?,
            Client::Etcd => etcd::answer(&self.heard, operation)?,
            Client::Http => http::answer(&self.heard, operation)?,
            Client::Lines => return None,
        };
        Some((outcome, self.heard.drain(..length).collect()))
    }
}
