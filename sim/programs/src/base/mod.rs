//! The small types and functions that all other layers use.

pub(crate) mod address;
mod cache_size;
mod invalid_setting;
pub(crate) mod memory;
mod recovery_limit;
mod rules;
pub(crate) mod text;

pub(crate) use cache_size::size_from_environment;
pub(crate) use invalid_setting::{InvalidSetting, invalid};
pub(crate) use recovery_limit::recovery_limit;
pub(crate) use rules::Rules;
