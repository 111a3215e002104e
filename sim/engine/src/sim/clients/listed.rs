//! Replays the operations listed in a plan, and exports a run's generated operations as such a
//! list. A plan with the exported list invokes the same operations at the same times.

use super::Clients;
use crate::api::decider::Decider;
use crate::base::ids::Time;
use crate::base::stream::StreamKind;
use crate::config::plan::{Plan, PlannedOperation};
use crate::sim::clients::arrivals::NextListedStart;
use crate::sim::core::Core;
use serde_json::Value;
use std::collections::VecDeque;

/// The start condition of a listed operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StartCondition {
    /// Starts at the given time, regardless of earlier operations.
    At(Time),
    /// Starts when the previous operation has ended, but not before the given time.
    Following(Time),
}

/// Returns the start conditions of a client's operations, or `None` if the plan does not list
/// operations.
pub(super) fn start_conditions(plan: &Plan, index: usize) -> Option<VecDeque<StartCondition>> {
    let list = plan.operations.as_ref()?.get(index).map_or(&[][..], Vec::as_slice);
    let start = |planned: &PlannedOperation| match (planned.at, planned.not_before) {
        (Some(at), _) => StartCondition::At(Time::ZERO + at),
        (None, earliest) => StartCondition::Following(Time::ZERO + earliest.unwrap_or_default()),
    };
    Some(list.iter().map(start).collect())
}

impl Clients {
    /// Returns each client's operations so far, in plan format. `serialize` returns the operation
    /// at a given history index.
    pub(super) fn planned_operations(
        &self,
        serialize: &dyn Fn(usize) -> Value,
    ) -> Vec<Vec<PlannedOperation>> {
        let mut lists = vec![Vec::new(); self.count()];
        for (index, call) in self.calls[..self.workload_call_count()].iter().enumerate() {
            let began = call.called_at.since(Time::ZERO);
            lists[call.process.client as usize - 1].push(PlannedOperation {
                at: call.is_open_loop.then_some(began),
                not_before: (!call.is_open_loop).then_some(began),
                operation: serialize(index),
            });
        }
        crate::config::plan::trim_trailing_empty(&mut lists);
        lists
    }

    /// Returns one message for each client that has listed operations that were never invoked.
    pub(in crate::sim) fn describe_unstarted_operations(&self) -> Vec<String> {
        let mut messages = Vec::new();
        for (index, client) in self.clients.iter().enumerate() {
            let name = index + 1;
            match client.listed.as_ref().map_or(0, VecDeque::len) {
                0 => {}
                1 => messages.push(format!("1 operation of c{name} did not begin")),
                count => messages.push(format!("{count} operations of c{name} did not begin")),
            }
        }
        messages
    }
}

impl Core {
    /// Discards the listed operations and generates all remaining operations from new random
    /// streams.
    pub(in crate::sim) fn reseed_operations(&mut self, decider: &mut dyn Decider) {
        let clients = 0..self.clients.count() as u32;
        let next: Vec<NextListedStart> =
            clients.clone().map(|client| self.clients.next_listed_start(client)).collect();
        for client in &mut self.clients.clients {
            client.stream = decider.stream(StreamKind::Workload, client.stream_id);
            client.listed = None;
        }
        for (client, next) in clients.zip(next) {
            // Restart a client's arrivals only if it was following a list and has no arrival
            // scheduled.
            match next {
                NextListedStart::None | NextListedStart::At(_) => {}
                NextListedStart::Following(_) | NextListedStart::End => self.begin_phase(client),
            }
        }
    }
}
