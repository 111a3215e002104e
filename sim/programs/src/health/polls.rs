//! Recognises the errors with which a long poll may say that nothing has happened: 408, 503, 504
//! and gRPC's `DEADLINE_EXCEEDED`.

use super::Moment;
use super::routes::Connection;
use super::service::{RESOLUTION, RESPONSE_TIME};
use squall::prelude::Time;
use squall::sorted::VecMap;

/// Whether a request is a long poll.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Poll {
    #[default]
    No,
    /// The server does not have the key `long_polls`.
    Unknown,
    Yes,
}

#[derive(Default)]
pub(super) struct Polls {
    /// The start of each unanswered request that may be a poll, by connection and HTTP/2 stream.
    open: VecMap<(Connection, u32), (Time, Poll)>,
    /// The HTTP/2 connections whose next segment has the timeout of a possible poll.
    pub(super) last_errors: VecMap<Connection, Poll>,
}

impl Polls {
    pub(super) fn begin(&mut self, key: (Connection, u32), poll: Poll) {
        if poll == Poll::No {
            self.open.remove(&key);
        } else {
            self.open.insert(key, (Moment::now().at, poll));
        }
    }

    /// Ends a request with an HTTP status, and returns whether that is the timeout of a poll.
    pub(super) fn end(&mut self, key: (Connection, u32), status: &[u8]) -> Poll {
        let Some((began, poll)) = self.open.remove(&key) else { return Poll::No };
        if is_timeout(status, began, Moment::now().at) { poll } else { Poll::No }
    }
}

/// Returns true if an error that begins with an HTTP status can be the timeout of a poll.
pub(super) fn is_timeout(error: &[u8], began: Time, now: Time) -> bool {
    match error.get(..3) {
        Some(b"408" | b"504") => began + RESOLUTION <= now,
        Some(b"503") => began + RESPONSE_TIME <= now,
        _ => false,
    }
}
