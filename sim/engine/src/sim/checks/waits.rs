//! Asks the nodes what they are waiting for at the end of a run. The answers explain a liveness
//! violation, and reveal nodes that stopped serving in a run that passed.

use crate::api::decider::Decider;
use crate::api::host::Host;
use crate::api::node::{Node, Waits};
use crate::api::protocol::Protocol;
use crate::base::handler_tracker::Callback;
use crate::base::ids::{NodeId, Time};
use crate::base::sorted::VecSet;
use crate::base::units::Span;
use crate::base::warning_codes::Waiver;
use crate::config::scenario::protocol_info::{FINAL_READS, PROGRESS, SERVICE};
use crate::sim::Sim;
use crate::sim::core::Core;

/// The maximum number of lists in a message. Nodes that wait for the same things share a list.
const LISTS_MAX: usize = 4;
/// The maximum number of nodes that are named in the heading of one list.
const NAMES_MAX: usize = 5;
/// The number of unsuccessful operations at the end of a run that counts as an outage.
const OUTAGE_OPERATIONS_MIN: usize = 5;
/// The shortest time without a successful operation that counts as an outage.
const OUTAGE_MIN: Span = Span::secs(2);

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Adds what the nodes wait for to a liveness violation, and warns of nodes that stopped
    /// serving. `finished` is true if the run reached its planned end.
    pub(in crate::sim) fn report_waits(&mut self, finished: bool) {
        let is_stuck = self.core.has_liveness_violation();
        // After any other failure, a node may have been interrupted in the middle of a handler.
        let has_passed = finished && self.core.can_continue();
        if !is_stuck && !has_passed {
            return;
        }
        let now = self.core.end_time(has_passed);
        self.core.enter_callback(Callback::View);
        let mut all = Vec::new();
        for state in self.core.nodes.iter() {
            let Some(node) = self.host.node(state.env.id) else { continue };
            let mut waits = Waits::new(state.env.clock.now(state.paused_at.unwrap_or(now)));
            node.describe_waits(&mut waits);
            if !waits.lines.is_empty() || waits.stopped_serving.is_some() {
                all.push((state.env.id, waits));
            }
        }
        self.core.exit_callback();
        if has_passed && !all.is_empty() {
            let had_faults = !self.storm.injections().is_empty();
            self.core.blame_outage_on_ended_tasks(&mut all, now, had_faults);
        }
        self.core.warn_of_stopped_nodes(&all);
        if is_stuck || !self.core.progress.suspects.is_empty() {
            self.core.append_waits(all);
        }
    }
}

impl Core {
    /// Returns the time at which the run ended. `now` is only the time of its last step.
    fn end_time(&self, finished: bool) -> Time {
        if finished || self.progress.is_checked {
            self.now.max(Time::ZERO + self.plan.scenario.duration)
        } else {
            self.now
        }
    }

    fn has_liveness_violation(&self) -> bool {
        self.violation.as_ref().is_some_and(|violation| {
            let property = violation.property.as_str();
            // A slow operation has completed, so the nodes no longer wait for what delayed it.
            (property == PROGRESS.name && violation.reason != "slow")
                || [SERVICE.name, FINAL_READS.name].contains(&property)
                || self.watch.is_eventually(property)
        })
    }

    /// Returns the start of the outage in which the run ended at `end`, if there is one.
    fn final_outage(&self, end: Time, had_faults: bool) -> Option<Time> {
        let calls = self.clients.calls();
        let last_success = calls.iter().rposition(|call| call.settled != call.called);
        let unserved = &calls[last_success.map_or(0, |index| index + 1)..];
        let (first, last) = (unserved.first()?, unserved.last()?);
        let is_pending = first.ended_at == first.called_at;
        // If the workload ended among faults, they explain its last failures.
        let is_fault_free = !had_faults || last.called_at >= self.storm_end();
        let is_sustained = is_pending || (unserved.len() >= OUTAGE_OPERATIONS_MIN && is_fault_free);
        (is_sustained && end.since(first.called_at) >= OUTAGE_MIN).then_some(first.called_at)
    }

    /// If the run ended in an outage, marks the nodes on which a task failed as having stopped
    /// serving. A task that merely returned counts only on a node that a client contacted last.
    fn blame_outage_on_ended_tasks(&self, all: &mut [(NodeId, Waits)], end: Time, faults: bool) {
        let Some(since) = self.final_outage(end, faults) else { return };
        let contacted = self.last_contacted_nodes();
        for (node, Waits { ended_task, stopped_serving, .. }) in all {
            if let Some(task) = ended_task
                && (task.is_error || contacted.contains(node))
            {
                stopped_serving.get_or_insert(format!(
                    "{}, and no operation called since {since} ms has succeeded",
                    task.description
                ));
            }
        }
    }

    fn last_contacted_nodes(&self) -> VecSet<NodeId> {
        let clients = 0..self.roster.client_count() as usize;
        clients.filter_map(|client| self.clients.last_contacted_node(client)).collect()
    }

    fn warn_of_stopped_nodes(&mut self, all: &[(NodeId, Waits)]) {
        for (node, waits) in all {
            let Some(reason) = &waits.stopped_serving else { continue };
            let name = self.roster.name(*node);
            if !self.has_warning(Waiver::StoppedServing.name(), &name) {
                let message = format!("{name} stopped serving: {reason}");
                self.advise(Waiver::StoppedServing.name(), name, self.last_event, message);
            }
        }
    }

    /// Appends a list of what each node is waiting for to the violation's message, and to the
    /// message of each client that may be stuck. The list starts with the nodes that stopped
    /// serving, followed by the nodes that clients contacted last.
    fn append_waits(&mut self, mut all: Vec<(NodeId, Waits)>) {
        let contacted = self.last_contacted_nodes();
        all.retain(|(_, waits)| !waits.lines.is_empty());
        all.sort_by_key(|(node, it)| (it.stopped_serving.is_none(), !contacted.contains(node)));
        let (mut lists, mut unlisted): (Vec<(Vec<NodeId>, Waits)>, usize) = (Vec::new(), 0);
        for (node, waits) in all {
            let is_same = |it: &Waits| it.lines == waits.lines && it.omitted == waits.omitted;
            match lists.iter().position(|(_, other)| is_same(other)) {
                Some(index) => lists[index].0.push(node),
                None if lists.len() < LISTS_MAX => lists.push((vec![node], waits)),
                None => unlisted += 1,
            }
        }
        // The punctuation keeps the lists readable where line breaks are replaced by spaces.
        let mut text = String::new();
        for (mut nodes, Waits { mut lines, omitted, .. }) in lists {
            nodes.sort();
            lines.extend((omitted > 0).then(|| format!("and {omitted} more")));
            text += &format!("\n  {}:\n    {}.", self.format_names(&nodes), lines.join(";\n    "));
        }
        if unlisted > 0 {
            text += &format!("\n  Nodes not listed: {unlisted}.");
        }
        if text.is_empty() {
            return;
        }
        let suspected = self.progress.suspects.iter_mut().map(|suspect| &mut suspect.violation);
        for violation in self.violation.iter_mut().chain(suspected) {
            violation.sentence = format!("{}.{text}", violation.sentence.trim_end_matches('.'));
        }
    }

    fn format_names(&self, nodes: &[NodeId]) -> String {
        let names = nodes.iter().take(NAMES_MAX).map(|node| self.roster.name(*node));
        let names = names.collect::<Vec<String>>().join(", ");
        match nodes.len().saturating_sub(NAMES_MAX) {
            0 => names,
            more => format!("{names} and {more} more"),
        }
    }
}
