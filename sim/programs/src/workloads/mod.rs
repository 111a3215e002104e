//! The workloads that `config.workload` selects, and the operations that a scenario declares.
//!
//! All workloads share one model type, because the engine's generic code is compiled once per
//! model. To add a workload, add a variant to [`Workload`], its model to `model.rs`, and its JSON
//! encoding to `wire.rs`.

pub(crate) mod declared;
pub(crate) mod generator;
pub(crate) mod history;
mod judge;
pub(crate) mod model;
mod pool;
mod protocol;
mod settings;
mod wire;

pub(crate) use declared::DeclaredWorkload;
pub(crate) use generator::Generator;
pub(crate) use model::WorkloadModel;
pub(crate) use pool::KeyPool;
pub(crate) use protocol::SUBJECT;
pub(crate) use settings::{apply_defaults, validate};

use crate::config::Workload;
