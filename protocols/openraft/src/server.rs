//! The server task, which connects an openraft instance to its disk and peers and handles incoming
//! requests.

use crate::network::{Message, PeerClientFactory, RpcRequest, RpcResponse};
use crate::state_machine::StateMachine;
use crate::storage::{LogStore, StateMachineStore};
use crate::{Command, Types};
use openraft::errors::{ClientWriteError, LinearizableReadError, RaftError};
use openraft::impls::EmptyNode;
use openraft::{Raft, ReadPolicy, ServerState};
use squall::prelude::*;
use squall::{ByDebug, Handle};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

type RaftHandle = Raft<Types, StateMachineStore>;

/// The server state that is exposed to monitors.
pub(crate) struct ServerStatus {
    /// The server's Raft role and current term.
    pub(crate) role: Cell<(ServerState, u64)>,
    pub(crate) machine: RefCell<StateMachine>,
}

/// Runs a server until it crashes.
pub(crate) async fn run_server(cx: Handle<Message>, settings: openraft::Config) {
    let store = LogStore::load(&cx).await;
    let role = Cell::new((ServerState::Follower, 0));
    let status = Rc::new(ServerStatus { role, machine: RefCell::new(store.snapshot_state()) });
    cx.expose(status.clone());
    let applier = StateMachineStore { store: store.clone(), status: status.clone() };
    let peers = PeerClientFactory(cx.clone());
    let Ok(raft) = RaftHandle::new(cx.id(), Arc::new(settings), peers, store, applier).await else {
        return cx.with_context(|cx| cx.note("the library did not start"));
    };
    let members = cx.peers().into_iter().chain([cx.id()]);
    let members: BTreeMap<_, _> = members.map(|id| (id, EmptyNode::new())).collect();
    // Initialisation fails on a server that already has a log, which is expected after a restart.
    drop(raft.initialize(members).await);
    cx.spawn(watch_metrics(cx.clone(), raft.clone(), status.clone()));
    loop {
        let (from, message) = cx.recv().await;
        let (task_cx, raft) = (cx.clone(), raft.clone());
        match message {
            Message::Request(request) => {
                let status = status.clone();
                cx.spawn(async move {
                    if let Some(reply) = handle_client_request(&raft, &status, request).await {
                        task_cx.send(from, Message::Reply(reply));
                    }
                });
            }
            Message::Call(call_id, ByDebug(call)) => {
                cx.spawn(async move {
                    if let Some(response) = handle_rpc(&raft, *call).await {
                        task_cx.send(from, Message::Return(call_id, ByDebug(response)));
                    }
                });
            }
            // Ignore late responses to requests that are no longer pending.
            Message::Return(..) | Message::Reply(_) => {}
        }
    }
}

/// Executes a client request. Returns `None` if there is no reply to send, in which case the client
/// retries.
async fn handle_client_request(
    raft: &RaftHandle,
    status: &ServerStatus,
    request: Request<Kv>,
) -> Option<Reply<Kv>> {
    let forward = if matches!(request.operation(), KvOp::Read { .. }) {
        match raft.ensure_linearizable(ReadPolicy::ReadIndex).await {
            Ok(_) => {
                let response = status.machine.borrow().read(request.operation());
                return Some(request.reply(response));
            }
            Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(to))) => to,
            Err(_) => return None,
        }
    } else {
        match raft.client_write(Command(request.clone())).await {
            Ok(result) => return result.data.map(|response| request.reply(response)),
            Err(RaftError::APIError(ClientWriteError::ForwardToLeader(to))) => to,
            Err(_) => return None,
        }
    };
    Some(request.redirect(forward.leader_id))
}

/// Passes a peer's RPC request to openraft and returns the response.
async fn handle_rpc(raft: &RaftHandle, call: RpcRequest) -> Option<RpcResponse> {
    match call {
        RpcRequest::Append(request) => {
            raft.append_entries(request).await.ok().map(RpcResponse::Append)
        }
        RpcRequest::Vote(request) => raft.vote(request).await.ok().map(RpcResponse::Vote),
        RpcRequest::PreVote(request) => raft.pre_vote(request).await.ok().map(RpcResponse::Vote),
        RpcRequest::Snapshot(vote, snapshot) => {
            raft.install_full_snapshot(vote, snapshot).await.ok().map(RpcResponse::Snapshot)
        }
    }
}

/// Updates the server's status and view whenever openraft's metrics change.
async fn watch_metrics(cx: Handle<Message>, raft: RaftHandle, status: Rc<ServerStatus>) {
    let mut metrics = raft.metrics();
    loop {
        let current = metrics.borrow_and_update().clone();
        let (previous_state, _) = status.role.replace((current.state, current.current_term));
        if current.state == ServerState::Leader && previous_state != ServerState::Leader {
            cx.with_context(|cx| cx.mark("leader-elected"));
        }
        cx.update_view(|view| {
            view.role(match current.state {
                ServerState::Leader => "leader",
                ServerState::Candidate => "candidate",
                ServerState::Learner => "learner",
                ServerState::Follower | ServerState::Shutdown => "follower",
            });
            view.field("term", current.current_term);
            view.field("applied", current.last_applied.map_or(0, |last| last.index));
        });
        if metrics.wait_for_update().await.is_err() {
            return;
        }
    }
}
