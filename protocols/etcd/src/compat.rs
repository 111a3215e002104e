//! Hidden aliases that keep the names of version 0.1.0 working. New code must not use them.

use crate::{KeyRange, Operation, Step, StoreKey, Txn};
use squall::check_histories::alias;

pub(crate) mod root {
    #[doc(hidden)]
    pub use crate::{KeyRange as Names, StoreKey as Name};
}

impl KeyRange {
    alias! { fn have = contains(self: Self, name: StoreKey) -> bool }
}

impl Operation {
    alias! { fn of = from_steps(then: Vec<Step>) -> Operation }
}

impl Txn {
    alias! { fn only_reads = is_read_only(self: &Self) -> bool }
}
