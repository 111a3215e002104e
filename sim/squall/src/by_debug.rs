//! A wrapper that lets messages contain types that do not implement `Hash`.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::ops::Deref;

/// Implements `Hash` for a value by hashing its `Debug` output. Use this wrapper to put a
/// third-party type without `Hash` into a message.
///
/// The output must be the same in every run. That of a `HashMap` or `HashSet` is not, even if no
/// node ever iterates over it, so convert it to a `BTreeMap` or `BTreeSet` first.
///
/// ```
/// use squall::ByDebug;
///
/// /// A type from another crate.
/// #[derive(Clone, Debug)]
/// struct Vote {
///     weight: f64,
/// }
///
/// #[derive(Clone, Debug, Hash)]
/// enum Message {
///     Vote(ByDebug<Vote>),
/// }
/// let Message::Vote(vote) = Message::Vote(ByDebug(Vote { weight: 0.5 }));
/// assert_eq!(vote.weight, 0.5);
/// ```
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct ByDebug<T>(pub T);

impl<T: fmt::Debug> Hash for ByDebug<T> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        format!("{:?}", self.0).hash(hasher);
    }
}

impl<T: fmt::Debug> fmt::Debug for ByDebug<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl<T> Deref for ByDebug<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}
