//! The environment of the scripted nodes: a register model, a tampering network model, and client
//! request routing.

use super::actor::Message;
use squall_check::{Generate, Kind, Model, OperationSource, Register, RegisterAnswer, RegisterOp};
use squall_engine::ids::NodeId;
use squall_engine::network::{DeliveryDecision, Envelope, Loss, NetworkModel};
use squall_engine::protocol::{Cluster, Request};

/// A register model that panics on a write of 667.
#[derive(Debug)]
pub struct PanickingRegister;

impl Model for PanickingRegister {
    type Operation = RegisterOp;
    type Answer = RegisterAnswer;
    type State = u64;

    fn initial() -> u64 {
        Register::initial()
    }

    fn step(state: &u64, operation: &RegisterOp, answer: Option<&RegisterAnswer>) -> Option<u64> {
        assert!(*operation != RegisterOp::Write(667), "scripted model panic");
        Register::step(state, operation, answer)
    }
}

impl Generate for PanickingRegister {
    const KINDS: &'static [Kind] = Register::KINDS;

    fn generate(kind: usize, source: &mut OperationSource<'_>) -> RegisterOp {
        Register::generate(kind, source)
    }
}

/// A network model that drops n1's `secret` messages. It also delays every other message from n1 to
/// n3 and replaces its contents.
pub(super) struct TamperingNetwork;

impl NetworkModel<Message> for TamperingNetwork {
    fn fate(
        &mut self,
        envelope: Envelope<'_, Message>,
        _: [u32; 4],
        decision: DeliveryDecision<Message>,
    ) -> DeliveryDecision<Message> {
        let secret = matches!(envelope.message, Message::Word(text) if text == "secret");
        match (envelope.from, envelope.to) {
            (from, _) if secret && from == NodeId::node(0) => {
                DeliveryDecision { arrival: Err(Loss::Dropped), ..decision }
            }
            (from, to) if from == NodeId::node(0) && to == NodeId::node(2) => {
                let forged = Message::Word("lie".to_string());
                DeliveryDecision { arrival: Ok(7_000_000), replace: Some(forged), ..decision }
            }
            _ => decision,
        }
    }
}

/// Chooses the node for a client request from the value being written. Values of 2000 or more go to
/// any node, and values from 1000 to 1999 go to `Cluster::last`. All other requests go to n1.
/// Panics on a write of 666.
pub(super) fn route_request(request: &Request<PanickingRegister>, cluster: &Cluster<'_>) -> NodeId {
    match *request.operation() {
        RegisterOp::Write(666) => panic!("scripted panic in ask"),
        RegisterOp::Write(value) if value >= 2000 => cluster.any(),
        RegisterOp::Write(value) if value >= 1000 => cluster.last(),
        RegisterOp::Write(_) | RegisterOp::Read => NodeId::node(0),
    }
}
