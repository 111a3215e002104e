//! Hidden aliases that keep the names of version 0.1.0 working. New code must not use them.

use crate::{Catalogue, Exit};
use std::path::Path;

pub(crate) mod root {
    #[doc(hidden)]
    pub use crate::BenchmarkFn as Measure;
}

impl Catalogue {
    #[doc(hidden)]
    #[must_use]
    pub fn folder(self, path: impl AsRef<Path>) -> Catalogue {
        self.scenario_dir(path)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn text(&self, name: &str) -> Option<(&'static str, &'static str)> {
        self.scenario_text(name)
    }
}

impl Exit {
    #[doc(hidden)]
    #[must_use]
    pub fn worse(self, other: Exit) -> Exit {
        self.max_severity(other)
    }
}
