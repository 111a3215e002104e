//! The shared resource that the lock protects.
//!
//! Invariant: with `fencing`, a request is accepted only if its token is at least as high as every
//! earlier token.

use super::{Config, Message, Timer, Token, Version};
use squall::prelude::*;

/// A shared resource, such as a file, where each write should be based on the previous version.
#[derive(Debug)]
pub struct Resource {
    fencing: bool,
    pub(super) version: Version,
    highest_token: Token,
    pub(super) lost_update: Option<LostUpdate>,
}

/// A write that replaced a different version than the worker had read.
#[derive(Clone, Copy, Debug)]
pub(super) struct LostUpdate {
    pub(super) worker: NodeId,
    /// The overwritten version, whose update is lost.
    pub(super) replaced: Version,
    /// The version that the worker had read.
    pub(super) read: Version,
}

impl Resource {
    pub(super) fn new(config: &Config) -> Resource {
        let (version, highest_token) = (Version::default(), Token::default());
        Resource { fencing: config.fencing, version, highest_token, lost_update: None }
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
                        self.lost_update =
                            Some(LostUpdate { worker: from, replaced: self.version, read: base });
                    }
                    self.version.0 += 1;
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
    }
}
