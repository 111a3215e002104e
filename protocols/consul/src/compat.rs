//! Hidden aliases that keep the names of version 0.1.0 working. New code must not use them.

use crate::{Catalogue, Operation};
use squall_shared::watches::Revision;

pub(crate) mod root {
    #[doc(hidden)]
    pub use crate::LostUpdate as Overwritten;
}

impl Catalogue {
    #[doc(hidden)]
    #[must_use]
    pub fn index_of(&self, operation: &Operation) -> Revision {
        self.modify_index(operation)
    }
}

impl Operation {
    #[doc(hidden)]
    #[must_use]
    pub fn blocks_until(&self) -> Option<Revision> {
        self.min_query_index()
    }
}
