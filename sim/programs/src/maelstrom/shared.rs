//! The state that the nodes, clients and checker of a Maelstrom run share.

use super::Config;
use super::rpc::Offsets;
use super::service::Services;
use crate::workloads::KeyPool;
use squall::engine::plan::Plan;
use squall::engine::scenario::Roster;
use squall::prelude::*;
use squall::sorted::VecMap;
use std::cell::{Cell, RefCell};
use std::rc::Rc;

pub(crate) struct Shared {
    pub(super) services: RefCell<Services>,
    /// The latency of a message to or from a service.
    pub(super) latency: LatencyTable,
    /// The position of each consumer of the `kafka` workload.
    pub(super) consumers: RefCell<VecMap<Process, Offsets>>,
    /// The number of logs in the `kafka` workload.
    pub(super) keys: u32,
    pub(super) pool: RefCell<KeyPool>,
    pub(super) facts: Rc<RunInfo>,
}

/// The information about a run, other than its history, that property checks and metrics need.
#[derive(Default)]
pub(super) struct RunInfo {
    /// The time by which all faults have ended.
    pub(super) calm: Time,
    node_names: Vec<String>,
    /// The number of messages between nodes, or between nodes and services, since the last
    /// measurement.
    pub(super) server_messages: Cell<u64>,
}

impl Shared {
    pub(super) fn new(plan: &Plan, config: &Config) -> Shared {
        let keys = plan.workload.keys;
        Shared {
            services: RefCell::new(Services::new(plan.seed)),
            latency: LatencyTable::new(&plan.network.latency),
            consumers: RefCell::default(),
            keys,
            pool: RefCell::new(KeyPool::new(
                keys,
                config.max_txn_length,
                config.max_writes_per_key,
            )),
            facts: Rc::new(RunInfo {
                calm: Time::ZERO + plan.scenario.duration.saturating_sub(plan.scenario.calm),
                node_names: Roster::new(&plan.cluster, &[]).node_names(),
                server_messages: Cell::new(0),
            }),
        }
    }

    pub(super) fn count_server_messages(&self, count: u64) {
        self.facts.server_messages.update(|total| total + count);
    }
}

impl RunInfo {
    /// Returns the name of the node that a client sends its requests to.
    pub(super) fn node_name(&self, process: Process) -> &str {
        &self.node_names[super::node_index(process, self.node_names.len())]
    }
}
