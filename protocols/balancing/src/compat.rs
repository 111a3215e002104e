//! Hidden aliases that keep the names of version 0.1.0 working. New code must not use them.

pub(crate) mod root {
    #[doc(hidden)]
    pub use crate::{AttemptOutcome as Ended, RegistryMessage as News};
}
