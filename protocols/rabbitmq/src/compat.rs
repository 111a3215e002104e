//! Hidden aliases that keep the names of version 0.1.0 working. New code must not use them.

use crate::{Consumer, Queue};

impl Consumer {
    #[doc(hidden)]
    #[must_use]
    pub fn at_work_on(&self) -> Option<u64> {
        self.current_message()
    }
}

impl Queue {
    #[doc(hidden)]
    #[must_use]
    pub fn dead(&self) -> &[crate::queue::Message] {
        self.dead_letters()
    }

    #[doc(hidden)]
    pub fn open(&self) -> impl Iterator<Item = &crate::queue::Message> {
        self.pending_messages()
    }
}
