//! Explains a difference: its harm, the steps that collided, and their source lines.

pub(crate) mod collisions;
pub(crate) mod locating;
pub(crate) mod reporting;
pub(crate) mod steps;
pub(crate) mod wording;
