//! The shared resource that the lock protects.
//!
//! Invariant: with `fencing`, a request is accepted only if its token is at least as high as every
//! earlier token.

use super::{Config, Message, Timer, Token, Value, Version};
use squall::prelude::*;

/// A shared resource, such as a file, where each write should be based on the previous version.
#[derive(Debug)]
pub struct Resource {
    fencing: bool,
    pub(super) version: Version,
    highest_token: Token,
    pub(super) lost_update: Option<LostUpdate>,
    /// The latest accepted request, for monitors and the view.
    pub(super) last_access: Option<Access>,
}

/// A read or write that the resource accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Access {
    pub(super) worker: NodeId,
    pub(super) attempt: Value,
    pub(super) is_write: bool,
    /// The version that was read or written.
    pub(super) version: Version,
}

/// A write that replaced a different version than the worker had read.
#[derive(Clone, Copy, Debug)]
pub(super) struct LostUpdate {
    pub(super) worker: NodeId,
    pub(super) attempt: Value,
    /// The overwritten version, whose update is lost.
    pub(super) replaced: Version,
    /// The version that the worker had read.
    pub(super) read: Version,
}

impl Resource {
    pub(super) fn new(config: &Config) -> Resource {
        let (version, highest_token) = (Version::default(), Token::default());
        Resource {
            fencing: config.fencing,
            version,
            highest_token,
            lost_update: None,
            last_access: None,
        }
    }

    fn record_access(&mut self, worker: NodeId, attempt: Value, is_write: bool) {
        self.last_access = Some(Access { worker, attempt, is_write, version: self.version });
    }

    /// Returns true if a request with this fencing token is accepted, and tracks the highest token.
    fn check_fencing_token(
        &mut self,
        cx: &mut Context<'_, Resource>,
        token: Option<Token>,
    ) -> bool {
        let token = token.unwrap_or_default();
        if self.fencing && token < self.highest_token {
            cx.mark("fenced");
            cx.count("fenced-writes", 1);
            return false;
        }
        self.highest_token = self.highest_token.max(token);
        true
    }
}

impl Node for Resource {
    type Message = Message;
    type Timer = Timer;

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Message) {
        match message {
            Message::Read(value, token) => {
                let response = if self.check_fencing_token(cx, token) {
                    self.record_access(from, value, false);
                    Message::Contents(value, self.version)
                } else {
                    Message::Written(value, false)
                };
                cx.send(from, response);
            }
            Message::Write(value, token, base) => {
                let accepted = self.check_fencing_token(cx, token);
                if accepted {
                    if base != self.version {
                        self.lost_update = Some(LostUpdate {
                            worker: from,
                            attempt: value,
                            replaced: self.version,
                            read: base,
                        });
                    }
                    self.version.0 += 1;
                    self.record_access(from, value, true);
                }
                cx.send(from, Message::Written(value, accepted));
            }
            Message::Acquire(..)
            | Message::Granted(..)
            | Message::Refused(_)
            | Message::Release(_)
            | Message::Contents(..)
            | Message::Written(..) => {}
        }
    }

    fn view(&self, view: &mut View) {
        view.field("version", self.version.0);
        if self.fencing {
            view.field("token", self.highest_token.0);
        }
        if let Some(access) = self.last_access {
            let verb = if access.is_write { "write" } else { "read" };
            view.field("latest", format_args!("{verb} by {}", access.worker));
        }
    }
}
