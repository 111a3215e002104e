//! Operations that several commands share, such as resolving inputs and loading repros.

pub(crate) mod determinism;
pub(crate) mod inputs;
pub(crate) mod repro_file;
pub(crate) mod what_if;
pub(crate) mod worker;
