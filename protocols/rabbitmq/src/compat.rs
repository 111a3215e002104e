//! Hidden aliases that keep the names of version 0.1.0 working. New code must not use them.

use crate::{Consumer, Queue};
use squall::check_histories::alias;

impl Consumer {
    alias! { fn at_work_on = current_message(self: &Self) -> Option<u64> }
}

impl Queue {
    alias! { fn dead = dead_letters(self: &Self) -> &[crate::queue::Message] }
    alias! {
        fn open = pending_messages(self: &Self) -> impl Iterator<Item = &crate::queue::Message>
    }
}
