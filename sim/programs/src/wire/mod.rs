//! Decodes and encodes the protocols that programs speak.

pub(crate) mod http1;
pub(crate) mod redirect;
