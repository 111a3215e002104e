//! Hidden aliases that keep the names of version 0.1.0 working. New code must not use them.

use crate::command::ConsistencyModel;

pub(crate) mod root {
    #[doc(hidden)]
    pub use crate::{EncodedOperation as Written, render_page as page};
}

pub(crate) mod command {
    #[doc(hidden)]
    pub use crate::command::{
        CheckResult as Judged, CheckVerdict as Said, ConsistencyModel as Promise,
        check_file as judge_file,
    };
}

impl ConsistencyModel {
    #[doc(hidden)]
    #[must_use]
    pub fn named(name: &str) -> Option<ConsistencyModel> {
        Self::from_name(name)
    }
}
