//! The [`ShortNames`] of the current command. They are thread-local because `Console` is a released
//! API and cannot gain a field.

use squall_engine::scenario::tables::Cluster;
use squall_explore::short_names::ShortNames;
use std::borrow::Cow;
use std::cell::RefCell;

thread_local! {
    /// `None` if the command prints JSON or files, which have the full names.
    static NAMES: RefCell<Option<ShortNames>> = const { RefCell::new(None) };
}

pub(crate) fn begin_command(prints_text: bool) {
    NAMES.set(prints_text.then(ShortNames::default));
}

pub(crate) fn register(cluster: &Cluster) {
    NAMES.with_borrow_mut(|names| names.iter_mut().for_each(|names| names.add(cluster)));
}

pub(crate) fn shorten(text: &str) -> Cow<'_, str> {
    NAMES.with_borrow(|names| names.as_ref().map_or(text.into(), |names| names.apply(text)))
}
