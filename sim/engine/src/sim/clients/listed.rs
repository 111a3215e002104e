//! Operations that a plan lists, and the list of those that a run drew: a plan with that list calls
//! the same operations at the same instants.

use super::Clients;
use crate::decider::Decider;
use crate::ids::Time;
use crate::plan::{Plan, PlannedOperation};
use crate::sim::clients::arrivals::NextListed;
use crate::sim::core::Core;
use crate::stream::StreamKind;
use serde_json::Value;
use std::collections::VecDeque;

/// When a listed operation begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Start {
    /// At an instant, whatever the ones before it do.
    At(Time),
    /// When the one before it has ended, but not before this instant.
    Following(Time),
}

/// When the operations of the client with this index begin, if the plan lists operations at all.
pub(super) fn starts(plan: &Plan, index: usize) -> Option<VecDeque<Start>> {
    let list = plan.operations.as_ref()?.get(index).map_or(&[][..], Vec::as_slice);
    let start = |planned: &PlannedOperation| match (planned.at, planned.not_before) {
        (Some(at), _) => Start::At(Time::ZERO + at),
        (None, earliest) => Start::Following(Time::ZERO + earliest.unwrap_or_default()),
    };
    Some(list.iter().map(start).collect())
}

impl Clients {
    /// The operations of each client so far, as a plan lists them; `value` is what the one with
    /// this place in the history asked.
    pub(super) fn listed_calls(
        &self,
        value: &dyn Fn(usize) -> Value,
    ) -> Vec<Vec<PlannedOperation>> {
        let mut lists = vec![Vec::new(); self.count()];
        for (place, call) in self.calls[..self.workload_calls()].iter().enumerate() {
            let began = call.called_at.since(Time::ZERO);
            lists[call.process.client as usize - 1].push(PlannedOperation {
                at: call.arrived.then_some(began),
                not_before: (!call.arrived).then_some(began),
                operation: value(place),
            });
        }
        crate::plan::trim(&mut lists);
        lists
    }

    /// Listed operations that were never called, in a sentence for each client.
    pub(in crate::sim) fn not_called(&self) -> Vec<String> {
        let mut sentences = Vec::new();
        for (index, client) in self.clients.iter().enumerate() {
            let name = index + 1;
            match client.listed.as_ref().map_or(0, VecDeque::len) {
                0 => {}
                1 => sentences.push(format!("1 operation of c{name} did not begin")),
                count => sentences.push(format!("{count} operations of c{name} did not begin")),
            }
        }
        sentences
    }
}

impl Core {
    /// Draws all operations that have not begun; lists no longer count.
    pub(in crate::sim) fn draw_operations_anew(&mut self, decider: &mut dyn Decider) {
        let clients = 0..self.clients.count() as u32;
        let next: Vec<NextListed> =
            clients.clone().map(|client| self.clients.next_listed(client)).collect();
        for client in &mut self.clients.clients {
            client.stream = decider.stream(StreamKind::Workload, client.stream_id);
            client.listed = None;
        }
        for (client, next) in clients.zip(next) {
            // Without a list, or with an arrival on its way, its operations go on by themselves.
            match next {
                NextListed::None | NextListed::At(_) => {}
                NextListed::Following(_) | NextListed::End => self.begin_phase(client),
            }
        }
    }
}
