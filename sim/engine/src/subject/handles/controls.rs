//! Holds the results of control runs, which several runs of one command compare themselves with.

use std::any::Any;
use std::sync::{Arc, OnceLock};

/// A subject's cache of control runs. Clones share it, also between threads. It lasts for one
/// command, because programs may be rebuilt between two. No verdict depends on its contents.
#[derive(Clone, Debug, Default)]
#[doc(hidden)]
pub struct Controls(Arc<OnceLock<Box<dyn Any + Send + Sync>>>);

impl Controls {
    /// Returns the cache, which the first call creates.
    ///
    /// # Panics
    /// Panics if an earlier call has asked for another type.
    #[must_use]
    pub fn cache<T: Any + Default + Send + Sync>(&self) -> &T {
        let cache = self.0.get_or_init(|| Box::new(T::default()));
        cache.downcast_ref().expect("only the subjects of real programs have controls")
    }
}
