//! Hidden aliases that keep the names of version 0.1.0 working. New code must not use them.

use crate::{KeyRange, Operation, Step, StoreKey, Txn};

pub(crate) mod root {
    #[doc(hidden)]
    pub use crate::{KeyRange as Names, StoreKey as Name};
}

impl KeyRange {
    #[doc(hidden)]
    #[must_use]
    pub fn have(self, name: StoreKey) -> bool {
        self.contains(name)
    }
}

impl Operation {
    #[doc(hidden)]
    #[must_use]
    pub fn of(then: Vec<Step>) -> Operation {
        Self::from_steps(then)
    }
}

impl Txn {
    #[doc(hidden)]
    #[must_use]
    pub fn only_reads(&self) -> bool {
        self.is_read_only()
    }
}
