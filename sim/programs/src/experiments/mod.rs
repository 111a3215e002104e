//! Connects `squall_experiments` to runs of real programs.

mod booted;
pub(crate) mod comparison;
mod interceptor;
mod recorder;
mod scripted;

pub(crate) use booted::Booted;
pub(crate) use interceptor::Interceptor;
