//! Messages between servers and clients, and the RPC transport that openraft uses to reach its
//! peers.

use crate::Types;
use crate::state_machine::StateMachine;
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
    Call(u64, ByDebug<Box<RpcRequest>>),
    /// The response to the RPC request with the given correlation id.
    Return(u64, ByDebug<RpcResponse>),
}

impl fmt::Debug for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Message::Request(request) => write!(f, "Request {request:?}"),
            Message::Reply(reply) => write!(f, "Reply {reply:?}"),
            Message::Call(_, call) => call.fmt(f),
            Message::Return(_, response) => response.fmt(f),
        }
    }
}

/// A Raft RPC request.
#[derive(Clone)]
pub enum RpcRequest {
    /// An `AppendEntries` request, which also serves as a heartbeat.
    Append(AppendEntriesRequest<Types>),
    /// A request to vote for the sender.
    Vote(VoteRequest<Types>),
    /// A request to check whether the peer would vote for the sender.
    PreVote(VoteRequest<Types>),
    /// A request to install a snapshot.
    Snapshot(VoteOf<Types>, SnapshotOf<Types, StateMachine>),
}

impl fmt::Debug for RpcRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RpcRequest::Append(request) => write!(f, "AppendEntries {request}"),
            RpcRequest::Vote(request) => write!(f, "RequestVote {request}"),
            RpcRequest::PreVote(request) => write!(f, "PreVote {request}"),
            RpcRequest::Snapshot(vote, snapshot) => write!(f, "InstallSnapshot {vote} {snapshot}"),
        }
    }
}

/// A Raft RPC response.
#[derive(Clone)]
pub enum RpcResponse {
    /// The response to [`RpcRequest::Append`].
    Append(AppendEntriesResponse<Types>),
    /// The response to [`RpcRequest::Vote`] or [`RpcRequest::PreVote`].
    Vote(VoteResponse<Types>),
    /// The response to [`RpcRequest::Snapshot`].
    Snapshot(SnapshotResponse<Types>),
}

impl fmt::Debug for RpcResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RpcResponse::Append(response) => write!(f, "AppendReply {response}"),
            RpcResponse::Vote(response) => write!(f, "VoteReply {response}"),
            RpcResponse::Snapshot(response) => write!(f, "SnapshotReply {response}"),
        }
    }
}

/// Factory that creates an RPC client for each peer.
pub(crate) struct PeerClientFactory(pub(crate) Handle<Message>);

/// An RPC client for one peer.
pub(crate) struct PeerClient {
    cx: Handle<Message>,
    to: NodeId,
}

impl RaftNetworkFactory<Types> for PeerClientFactory {
    type Network = PeerClient;

    async fn new_client(&mut self, to: NodeId, _: &EmptyNode) -> PeerClient {
        PeerClient { cx: self.0.clone(), to }
    }
}

impl PeerClient {
    /// Sends an RPC to the peer, waits for the response and unwraps it with `extract`.
    async fn send_rpc<R>(
        &self,
        action: RPCTypes,
        call: RpcRequest,
        option: RPCOption,
        extract: fn(RpcResponse) -> Option<R>,
    ) -> Result<R, Timeout<Types>> {
        let call_id = self.cx.random(|stream| stream.next_u64());
        let is_response = move |_, message: &Message| match message {
            Message::Return(other, _) => *other == call_id,
            _ => false,
        };
        let (message, deadline) =
            (Message::Call(call_id, ByDebug(Box::new(call))), option.hard_ttl());
        if let Ok(Message::Return(_, ByDebug(response))) =
            self.cx.request(self.to, message, deadline.into(), is_response).await
            && let Some(response) = extract(response)
        {
            return Ok(response);
        }
        Err(Timeout { action, id: self.cx.id(), target: self.to, timeout: deadline })
    }
}

fn into_vote_response(response: RpcResponse) -> Option<VoteResponse<Types>> {
    if let RpcResponse::Vote(vote) = response { Some(vote) } else { None }
}

impl RaftNetworkV2<Types> for PeerClient {
    type SnapshotData = StateMachine;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<Types>, RPCError<Types>> {
        let extract = |response| {
            if let RpcResponse::Append(response) = response { Some(response) } else { None }
        };
        let call = RpcRequest::Append(request);
        Ok(self.send_rpc(RPCTypes::AppendEntries, call, option, extract).await?)
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        Ok(self
            .send_rpc(RPCTypes::Vote, RpcRequest::Vote(request), option, into_vote_response)
            .await?)
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        Ok(self
            .send_rpc(RPCTypes::Vote, RpcRequest::PreVote(request), option, into_vote_response)
            .await?)
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<Types>,
        snapshot: SnapshotOf<Types, StateMachine>,
        _: impl Future<Output = ReplicationClosed> + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let extract = |response| {
            if let RpcResponse::Snapshot(response) = response { Some(response) } else { None }
        };
        let call = RpcRequest::Snapshot(vote, snapshot);
        Ok(self.send_rpc(RPCTypes::InstallSnapshot, call, option, extract).await?)
    }
}
