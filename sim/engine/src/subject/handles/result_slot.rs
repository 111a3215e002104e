//! Carries a result out of a run, if the engine cannot name its type.

use std::any::Any;
use std::cell::Cell;
use std::rc::Rc;

/// Holds the result of the latest run that had one. Clones share it.
#[derive(Clone, Default)]
#[doc(hidden)]
pub struct ResultSlot(Rc<Cell<Option<Box<dyn Any>>>>);

impl ResultSlot {
    pub fn store<T: Any>(&self, result: T) {
        self.0.set(Some(Box::new(result)));
    }

    /// Empties the slot, and returns its result.
    ///
    /// # Panics
    /// Panics if the result has another type.
    #[must_use]
    pub fn take<T: Any>(&self) -> Option<T> {
        Some(*self.0.take()?.downcast().expect("only experiments store a result"))
    }
}
