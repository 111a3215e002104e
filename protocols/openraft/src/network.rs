//! Messages between servers and clients, and the RPC transport that openraft uses to reach its
//! peers.

use crate::Types;
use crate::machine::Machine;
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Timeout};
use openraft::impls::EmptyNode;
use openraft::network::{RPCOption, RPCTypes, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, VoteRequest, VoteResponse,
};
use openraft::type_config::alias::{SnapshotOf, VoteOf};
use squall::prelude::*;
use squall::{ByDebug, Handle};
use std::fmt;

/// A message between two servers, or between a client and a server.
#[derive(Clone, Hash)]
pub enum Message {
    /// A client's request to a server.
    Request(Request<Kv>),
    /// A server's reply to a client.
    Reply(Reply<Kv>),
    /// An RPC request to a peer, with a unique correlation id.
    Call(u64, ByDebug<Box<Call>>),
    /// The response to the RPC request with the given correlation id.
    Return(u64, ByDebug<Return>),
}

impl fmt::Debug for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Message::Request(request) => write!(f, "Request {request:?}"),
            Message::Reply(reply) => write!(f, "Reply {reply:?}"),
            Message::Call(_, call) => call.fmt(f),
            Message::Return(_, answer) => answer.fmt(f),
        }
    }
}

/// A Raft RPC request.
#[derive(Clone)]
pub enum Call {
    /// An `AppendEntries` request, which also serves as a heartbeat.
    Append(AppendEntriesRequest<Types>),
    /// A request to vote for the sender.
    Vote(VoteRequest<Types>),
    /// A request to check whether the peer would vote for the sender.
    PreVote(VoteRequest<Types>),
    /// A request to install a snapshot.
    Snapshot(VoteOf<Types>, SnapshotOf<Types, Machine>),
}

impl fmt::Debug for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Call::Append(request) => write!(f, "AppendEntries {request}"),
            Call::Vote(request) => write!(f, "RequestVote {request}"),
            Call::PreVote(request) => write!(f, "PreVote {request}"),
            Call::Snapshot(vote, snapshot) => write!(f, "InstallSnapshot {vote} {snapshot}"),
        }
    }
}

/// A Raft RPC response.
#[derive(Clone)]
pub enum Return {
    /// The response to [`RpcRequest::Append`].
    Append(AppendEntriesResponse<Types>),
    /// The response to [`RpcRequest::Vote`] or [`RpcRequest::PreVote`].
    Vote(VoteResponse<Types>),
    /// The response to [`RpcRequest::Snapshot`].
    Snapshot(SnapshotResponse<Types>),
}

impl fmt::Debug for Return {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Return::Append(answer) => write!(f, "AppendReply {answer}"),
            Return::Vote(answer) => write!(f, "VoteReply {answer}"),
            Return::Snapshot(answer) => write!(f, "SnapshotReply {answer}"),
        }
    }
}

/// Factory that creates an RPC client for each peer.
pub(crate) struct Peers(pub(crate) Handle<Message>);

/// An RPC client for one peer.
pub(crate) struct Peer {
    cx: Handle<Message>,
    to: NodeId,
}

impl RaftNetworkFactory<Types> for Peers {
    type Network = Peer;

    async fn new_client(&mut self, to: NodeId, _: &EmptyNode) -> Peer {
        Peer { cx: self.0.clone(), to }
    }
}

impl Peer {
    /// Sends an RPC to the peer, waits for the response and unwraps it with `extract`.
    async fn call<R>(
        &self,
        action: RPCTypes,
        call: Call,
        option: RPCOption,
        returned: fn(Return) -> Option<R>,
    ) -> Result<R, Timeout<Types>> {
        let number = self.cx.random(|stream| stream.long());
        let answers = move |_, message: &Message| match message {
            Message::Return(other, _) => *other == number,
            _ => false,
        };
        let (message, deadline) =
            (Message::Call(number, ByDebug(Box::new(call))), option.hard_ttl());
        if let Ok(Message::Return(_, ByDebug(answer))) =
            self.cx.request(self.to, message, deadline.into(), answers).await
            && let Some(answer) = returned(answer)
        {
            return Ok(answer);
        }
        Err(Timeout { action, id: self.cx.id(), target: self.to, timeout: deadline })
    }
}

fn vote(answer: Return) -> Option<VoteResponse<Types>> {
    if let Return::Vote(vote) = answer { Some(vote) } else { None }
}

impl RaftNetworkV2<Types> for Peer {
    type SnapshotData = Machine;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<Types>, RPCError<Types>> {
        let returned =
            |answer| if let Return::Append(answer) = answer { Some(answer) } else { None };
        let call = Call::Append(request);
        Ok(self.call(RPCTypes::AppendEntries, call, option, returned).await?)
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        Ok(self.call(RPCTypes::Vote, Call::Vote(request), option, vote).await?)
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        Ok(self.call(RPCTypes::Vote, Call::PreVote(request), option, vote).await?)
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<Types>,
        snapshot: SnapshotOf<Types, Machine>,
        _: impl Future<Output = ReplicationClosed> + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let returned =
            |answer| if let Return::Snapshot(answer) = answer { Some(answer) } else { None };
        let call = Call::Snapshot(vote, snapshot);
        Ok(self.call(RPCTypes::InstallSnapshot, call, option, returned).await?)
    }
}
