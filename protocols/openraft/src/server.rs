//! The server task, which connects an openraft instance to its disk and peers and handles incoming
//! requests.

use crate::machine::Machine;
use crate::network::{Call, Message, Peers, Return};
use crate::storage::{Applier, Shelf};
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

type Library = Raft<Types, Applier>;

/// The server state that is exposed to monitors.
pub(crate) struct Standing {
    /// The server's Raft role and current term.
    pub(crate) role: Cell<(ServerState, u64)>,
    pub(crate) machine: RefCell<Machine>,
}

/// Runs a server until it crashes.
pub(crate) async fn serve(cx: Handle<Message>, settings: openraft::Config) {
    let shelf = Shelf::load(&cx).await;
    let role = Cell::new((ServerState::Follower, 0));
    let standing = Rc::new(Standing { role, machine: RefCell::new(shelf.snapshot()) });
    cx.expose(standing.clone());
    let applier = Applier { shelf: shelf.clone(), standing: standing.clone() };
    let peers = Peers(cx.clone());
    let Ok(raft) = Library::new(cx.id(), Arc::new(settings), peers, shelf, applier).await else {
        return cx.with_context(|cx| cx.note("the library did not start"));
    };
    let members = cx.peers().into_iter().chain([cx.id()]);
    let members: BTreeMap<_, _> = members.map(|id| (id, EmptyNode::new())).collect();
    // Initialisation fails on a server that already has a log, which is expected after a restart.
    drop(raft.initialize(members).await);
    cx.spawn(show(cx.clone(), raft.clone(), standing.clone()));
    loop {
        let (from, message) = cx.recv().await;
        let (here, raft) = (cx.clone(), raft.clone());
        match message {
            Message::Request(request) => {
                let standing = standing.clone();
                cx.spawn(async move {
                    if let Some(reply) = operate(&raft, &standing, request).await {
                        here.send(from, Message::Reply(reply));
                    }
                });
            }
            Message::Call(number, ByDebug(call)) => {
                cx.spawn(async move {
                    if let Some(answer) = obey(&raft, *call).await {
                        here.send(from, Message::Return(number, ByDebug(answer)));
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
async fn operate(raft: &Library, standing: &Standing, request: Request<Kv>) -> Option<Reply<Kv>> {
    let elsewhere = if matches!(request.operation(), KvOp::Read { .. }) {
        match raft.ensure_linearizable(ReadPolicy::ReadIndex).await {
            Ok(_) => {
                let answer = standing.machine.borrow().read(request.operation());
                return Some(request.reply(answer));
            }
            Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(to))) => to,
            Err(_) => return None,
        }
    } else {
        match raft.client_write(Command(request.clone())).await {
            Ok(done) => return done.data.map(|answer| request.reply(answer)),
            Err(RaftError::APIError(ClientWriteError::ForwardToLeader(to))) => to,
            Err(_) => return None,
        }
    };
    Some(request.redirect(elsewhere.leader_id))
}

/// Passes a peer's RPC request to openraft and returns the response.
async fn obey(raft: &Library, call: Call) -> Option<Return> {
    match call {
        Call::Append(request) => raft.append_entries(request).await.ok().map(Return::Append),
        Call::Vote(request) => raft.vote(request).await.ok().map(Return::Vote),
        Call::PreVote(request) => raft.pre_vote(request).await.ok().map(Return::Vote),
        Call::Snapshot(vote, snapshot) => {
            raft.install_full_snapshot(vote, snapshot).await.ok().map(Return::Snapshot)
        }
    }
}

/// Updates the server's status and view whenever openraft's metrics change.
async fn show(cx: Handle<Message>, raft: Library, standing: Rc<Standing>) {
    let mut metrics = raft.metrics();
    loop {
        let now = metrics.borrow_and_update().clone();
        let (before, _) = standing.role.replace((now.state, now.current_term));
        if now.state == ServerState::Leader && before != ServerState::Leader {
            cx.with_context(|cx| cx.mark("leader-elected"));
        }
        cx.show(|view| {
            view.role(match now.state {
                ServerState::Leader => "leader",
                ServerState::Candidate => "candidate",
                ServerState::Learner => "learner",
                ServerState::Follower | ServerState::Shutdown => "follower",
            });
            view.field("term", now.current_term);
            view.field("applied", now.last_applied.map_or(0, |last| last.index));
        });
        if metrics.updated().await.is_err() {
            return;
        }
    }
}
