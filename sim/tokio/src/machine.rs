//! A node's network stack, which outlives its process, and the faults that act on it.

use crate::labels::Labeller;
use crate::message::Packets;
use squall::engine::machine::{FaultNotice, FaultPhase, MachineInput, MachineOutput};
use squall::engine::plan::Plan;
use squall::engine::scenario::fault::{self, Connection, KindSpec};
use squall::prelude::{NodeId, Roster, Span, Unsynced};
use squall_tracer::embedded::Stack;
use squall_tracer::ipc::{ConnectionAction, ConnectionFault, NetworkEvent, TcpSettings};
use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::sync::Arc;

/// The address of the first node. The others follow it.
const FIRST_ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 1);

pub(crate) fn address_of(node: NodeId) -> Ipv4Addr {
    Ipv4Addr::from_bits(FIRST_ADDRESS.to_bits() + node.index() as u32)
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum State {
    PoweredOff,
    /// The process is running or paused.
    Running,
    /// The process is about to exit, and none of its effects is pending.
    Exiting,
    /// The process has ended, but the network stack still answers.
    Killed,
}

pub(crate) struct Machine {
    id: NodeId,
    pub(crate) roster: Arc<Roster>,
    pub(crate) state: State,
    pub(crate) stack: Stack,
    /// `None` unless the run is observed.
    labeller: Option<Labeller>,
    /// The plan indices of the faults that have broken a connection.
    effective_faults: BTreeSet<u32>,
}

impl Machine {
    pub(crate) fn new(id: NodeId, roster: Arc<Roster>, plan: &Plan, is_observed: bool) -> Machine {
        let (stream, mut settings) = (&plan.network.stream, TcpSettings::default());
        settings.retransmit = stream.retransmit.as_nanos();
        settings.timeout = stream.session_timeout.as_nanos();
        settings.max_in_flight = stream.buffer;
        settings.idle_timeout = plan.network.idle_timeout().map(Span::as_nanos);
        Machine {
            id,
            roster,
            state: State::PoweredOff,
            stack: Stack::new(address_of(id), settings),
            labeller: is_observed.then(Labeller::default),
            effective_faults: BTreeSet::new(),
        }
    }

    /// Returns the messages that the stack has to send. Those for an unused address are lost.
    pub(crate) fn take_messages(&mut self) -> Vec<(NodeId, Packets)> {
        let mut messages = Vec::new();
        for packets in self.stack.take_packets() {
            let address = packets[0].destination().ip().to_bits();
            let index = address.wrapping_sub(FIRST_ADDRESS.to_bits());
            if index >= self.roster.node_count() {
                continue;
            }
            let labels = self.labeller.as_mut().map_or(Vec::new(), |labeller| {
                packets.iter().map(|packet| labeller.label(packet)).collect()
            });
            messages.push((NodeId::node(index), Packets { packets, labels }));
        }
        messages
    }

    /// Describes the connections that faults have broken since the last call.
    pub(crate) fn take_note(&mut self) -> Option<String> {
        let mut notes = Vec::new();
        for event in self.stack.take_fault_events() {
            let NetworkEvent::Broken { fault, action, peer, .. } = event else { continue };
            self.effective_faults.extend(fault);
            let peer = self.roster.name(NodeId::node(peer.to_bits() - FIRST_ADDRESS.to_bits()));
            notes.push(match action {
                ConnectionAction::Reset => format!("a connection with {peer} is reset"),
                ConnectionAction::CutResponse => format!("a reset replaces a response to {peer}"),
                _ => format!("a connection with {peer} is dropped"),
            });
        }
        notes.dedup();
        (!notes.is_empty()).then(|| notes.join("; "))
    }

    /// Handles what happens to the machine outside the handlers of its process.
    ///
    /// While the process lives, the stack's timers fire only in its handlers. Otherwise they could
    /// retransmit a response whose first transmission still waits for a sync.
    pub(crate) fn run(&mut self, now: u64, input: MachineInput<Packets>) -> MachineOutput<Packets> {
        let mut output = MachineOutput::default();
        let mut ended_fault = None;
        match input {
            MachineInput::Crash { unsynced: Unsynced::Keep, .. } => self.kill(),
            MachineInput::Crash { .. } | MachineInput::Wipe { .. } => {
                self.state = State::PoweredOff;
                self.stack.reboot(0);
            }
            MachineInput::Fault(notice) => ended_fault = self.apply_fault(&notice),
            MachineInput::Message(message) => {
                self.stack.set_time(now);
                message.packets.into_iter().for_each(|packet| self.stack.receive(packet));
            }
            _ => {}
        }
        if self.state == State::Killed {
            self.stack.set_time(now);
        }
        output.sends = self.take_messages();
        output.note = self.take_note();
        if ended_fault.is_some_and(|index| !self.effective_faults.remove(&index)) {
            output.no_effect = Some("no connection matches".to_string());
        }
        if self.state == State::Killed {
            output.wake_after = self.stack.next_deadline().map(|at| Span::nanos(at.max(now) - now));
        }
        output
    }

    /// A crash drops the rest of a handler's effects. The stack may hold a response that follows a
    /// dropped write, so it must not deliver its data as Linux would.
    fn kill(&mut self) {
        if matches!(self.state, State::Running | State::Exiting) {
            self.stack.close_all(self.state == State::Exiting);
            self.state = State::Killed;
        }
    }

    /// Applies the fault `connection`. Returns its index if it can have no further effect.
    fn apply_fault(&mut self, notice: &FaultNotice) -> Option<u32> {
        let KindSpec::Connection(table) = &notice.kind else { return None };
        let fault = self.select_connections(table, notice);
        if table.action != fault::ConnectionAction::CutResponse {
            self.stack.break_connections(&fault);
        } else if notice.phase == FaultPhase::Begin {
            self.stack.cuts().push(fault);
            return None;
        } else {
            self.stack.cuts().retain(|cut| cut.id != notice.index);
        }
        Some(notice.index)
    }

    fn select_connections(&self, table: &Connection, notice: &FaultNotice) -> ConnectionFault {
        let (inbound, outbound) = table.dropped_directions();
        let mut fault = ConnectionFault::default();
        fault.action = match table.action {
            fault::ConnectionAction::Reset => ConnectionAction::Reset,
            fault::ConnectionAction::Drop => ConnectionAction::Drop { inbound, outbound },
            _ => ConnectionAction::CutResponse,
        };
        // The client `c2` sends from the node `client2`.
        let to_node = |peer: NodeId| {
            if peer.is_client() { client_node(&self.roster, peer.index()) } else { Some(peer) }
        };
        let peers = table.peers_of(self.id, &self.roster).into_iter().filter_map(to_node);
        fault.peers = peers.map(address_of).collect();
        (fault.id, fault.seed, fault.count) = (notice.index, notice.seed, table.limit());
        fault
    }
}

fn client_node(roster: &Roster, index: usize) -> Option<NodeId> {
    roster.members_of(crate::cluster::CLIENT_KIND)?.nth(index)
}
