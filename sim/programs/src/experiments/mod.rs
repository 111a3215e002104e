//! Connects `squall_experiments` to runs of real programs.

mod booted;
pub(crate) mod comparison;
mod databases;
mod interceptor;
mod locator;
mod recorder;
mod scripted;

pub(crate) use booted::Booted;
pub(crate) use databases::{DatabaseTap, Databases};
pub(crate) use interceptor::Interceptor;
