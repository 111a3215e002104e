//! The sender of a request: a client, or a balancer in the previous tier.
//!
//! Invariant: a request that may have taken effect is never reported as failed.

use super::message::{Attempt, AttemptOutcome, Message, Ticket};
use super::pages::{PageAnswer, PageOp, Pages};
use squall::prelude::*;

/// The node that is waiting for the response to a request.
#[derive(Clone, Debug)]
pub(super) enum Caller {
    /// A client and its request.
    Client(NodeId, Request<Pages>),
    /// A balancer in the previous tier, with the ticket and attempt that it sent.
    Balancer(NodeId, Ticket, Attempt),
}

impl Caller {
    /// Returns the id that client-based policies (IP hash, stick table) use for this caller.
    pub(super) fn client_id(&self) -> u32 {
        match self {
            Caller::Client(_, request) => request.process.client,
            Caller::Balancer(node, ..) => node.raw(),
        }
    }

    /// Returns true if the caller is the balancer `from` and is waiting for the given attempt.
    pub(super) fn matches_attempt(&self, from: NodeId, ticket: Ticket, attempt: Attempt) -> bool {
        matches!(self, Caller::Balancer(node, own, number)
            if (*node, *own, *number) == (from, ticket, attempt))
    }

    /// Returns the recipient and the response message for a finished request.
    pub(super) fn into_response(
        self,
        operation: PageOp,
        outcome: AttemptOutcome,
    ) -> (NodeId, Message) {
        match self {
            Caller::Client(client, request) => {
                let reply = match outcome {
                    AttemptOutcome::Done => request.reply(PageAnswer(operation.tag())),
                    AttemptOutcome::Error
                    | AttemptOutcome::Busy(_)
                    | AttemptOutcome::Late
                    | AttemptOutcome::Refused => request.failed(),
                    AttemptOutcome::Unknown => request.unknown(),
                };
                (client, Message::Tell(reply))
            }
            Caller::Balancer(node, ticket, attempt) => {
                (node, Message::Ended(ticket, attempt, outcome))
            }
        }
    }
}
