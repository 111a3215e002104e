//! Hidden aliases that keep the names of version 0.1.0 working. New code must not use them.

use crate::Instance;

impl Instance {
    #[doc(hidden)]
    #[must_use]
    pub fn runs(&self) -> bool {
        self.is_running()
    }
}
