//! The lowest layer: identifiers, units, hashing, random streams and small containers.

#[doc(hidden)]
pub mod class;
pub mod digest;
pub(crate) mod draws;
pub mod handler_tracker;
pub mod ids;
pub mod measure;
#[doc(hidden)]
pub mod misuse;
pub(crate) mod prefetch;
pub(crate) mod readable;
pub(crate) mod reused;
pub(crate) mod slab;
#[doc(hidden)]
pub mod sorted;
pub mod stream;
#[doc(hidden)]
pub mod teardown;
pub mod units;
pub mod view;
pub(crate) mod warning_codes;
