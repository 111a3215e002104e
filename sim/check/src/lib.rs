//! Checks histories of client operations against a model, by searching for a valid execution that
//! explains the observed results.
//!
//! This crate does not depend on the simulator, so it can check histories from any source. A
//! checker that cannot decide within its budget always returns [`Verdict::Undecided`].

mod codec;
pub mod command;
mod compat;
mod page;

pub use codec::{
    Codec, CodecError, Decoded, Encoded, EncodedOperation, FailMeans, decode, encode, encode_json,
};
pub use page::render_page;
pub use squall_checkers::*;

#[doc(hidden)]
pub use crate::compat::root::*;

/// Runs the README's Rust examples as doctests.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
