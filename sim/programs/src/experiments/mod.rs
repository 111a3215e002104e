//! Connects `squall_experiments` to runs of real programs.

pub(crate) mod comparison;
mod interceptor;
mod recorder;
mod scripted;

pub(crate) use interceptor::Interceptor;
