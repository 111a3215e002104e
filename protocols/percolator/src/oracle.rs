//! The timestamp oracle, which issues strictly increasing timestamps.
//!
//! Invariant: no issued timestamp exceeds the limit stored on disk, and a restarted oracle
//! continues from that limit (Percolator §2.3).

use super::Member;
use super::config::Config;
use super::message::{Message, Timestamp};
use squall::prelude::*;

/// Name of the file that stores the highest reserved timestamp.
const LIMIT: &str = "limit";

/// The timestamp oracle.
#[derive(Debug)]
pub struct Oracle {
    batch_size: u64,
    last: u64,
    limit: u64,
}

impl Oracle {
    pub(super) fn new(config: &Config) -> Oracle {
        Oracle { batch_size: u64::from(config.timestamps.get()), last: 0, limit: 0 }
    }

    pub(super) fn on_start(&mut self, cx: &mut Context<'_, Member>) {
        self.limit = cx.disk().slot(LIMIT).read().unwrap_or(0);
        self.last = self.limit;
    }

    pub(super) fn on_message(
        &mut self,
        cx: &mut Context<'_, Member>,
        from: NodeId,
        message: &Message,
    ) {
        let Message::Time(request_id) = *message else { return };
        if self.last == self.limit {
            self.limit += self.batch_size;
            cx.disk().slot(LIMIT).write(&self.limit);
            cx.disk().sync();
        }
        self.last += 1;
        cx.send(from, Message::Timed(request_id, Timestamp(self.last)));
    }

    pub(super) fn view(&self, view: &mut View) {
        view.field("last", self.last);
    }
}
