//! Explains a difference: its harm, the steps that collided, and their source lines.

pub(crate) mod collisions;
mod contents;
pub(crate) mod introduction;
pub(crate) mod locating;
pub(crate) mod reporting;
pub(crate) mod steps;
pub(crate) mod tree;
pub(crate) mod wording;
