//! A producer's or consumer's copy of the cluster metadata (clients/.../Metadata.java).

use super::BROKER;
use super::message::{Message, Metadata};
use squall::prelude::*;
use std::rc::Rc;

/// The age at which metadata is refreshed even though no request has failed:
/// `metadata.max.age.ms`.
const MAX_AGE: Span = Span::secs(300);

/// The newest metadata that a client has received.
#[derive(Debug, Default)]
pub(super) struct MetadataCache {
    pub(super) current: Rc<Metadata>,
    requested_at: LocalTime,
    /// The broker whose connection failed last, unless it has sent a message since.
    unreachable: Option<NodeId>,
}

impl MetadataCache {
    /// Requests the metadata from a random broker, if possible one that is still connected.
    pub(super) fn refresh<N: Node<Message = Message>>(&mut self, cx: &mut Context<'_, N>) {
        let mut brokers = cx.members(BROKER).to_vec();
        if brokers.len() > 1 {
            brokers.retain(|broker| Some(*broker) != self.unreachable);
        }
        let index = cx.random().below(brokers.len() as u64) as usize;
        cx.send(brokers[index], Message::AskMetadata);
        self.requested_at = cx.now();
    }

    pub(super) fn refresh_if_old<N: Node<Message = Message>>(&mut self, cx: &mut Context<'_, N>) {
        if cx.now().since(self.requested_at) >= MAX_AGE {
            self.refresh(cx);
        }
    }

    /// Records that the connection to `broker` broke, or that a request to it timed out.
    pub(super) fn mark_unreachable(&mut self, broker: NodeId) {
        self.unreachable = Some(broker);
    }

    pub(super) fn mark_reachable(&mut self, broker: NodeId) {
        self.unreachable.take_if(|unreachable| *unreachable == broker);
    }
}
