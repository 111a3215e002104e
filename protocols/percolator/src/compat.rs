//! Hidden aliases that keep the names of version 0.1.0 working. New code must not use them.

pub(crate) mod root {
    #[doc(hidden)]
    pub use crate::{PrewriteResult as Prewrite, TransactionStatus as Status};
}
