//! Hidden aliases that keep the names of version 0.1.0 working. New code must not use them.

use crate::{Catalogue, Exit};
use squall_check::alias;
use std::path::Path;

pub(crate) mod root {
    #[doc(hidden)]
    pub use crate::BenchmarkFn as Measure;
}

impl Catalogue {
    alias! { fn folder = scenario_dir(self: Self, path: impl AsRef<Path>) -> Catalogue }
    alias! {
        fn text = scenario_text(self: &Self, name: &str) -> Option<(&'static str, &'static str)>
    }
}

impl Exit {
    alias! { fn worse = max_severity(self: Self, other: Exit) -> Exit }
}
