//! Hidden aliases that keep the names of version 0.1.0 working. New code must not use them.

use crate::{Catalogue, Operation};
use squall::check_histories::alias;
use squall_shared::watches::Revision;

pub(crate) mod root {
    #[doc(hidden)]
    pub use crate::LostUpdate as Overwritten;
}

impl Catalogue {
    alias! { fn index_of = modify_index(self: &Self, operation: &Operation) -> Revision }
}

impl Operation {
    alias! { fn blocks_until = min_query_index(self: &Self) -> Option<Revision> }
}
