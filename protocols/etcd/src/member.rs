//! An etcd member: a Raft server that serves watches and, as the leader, expires leases.
//!
//! Invariant: a member acknowledges a lease renewal or revokes an expired lease only after
//! confirming that it was still the leader when it received the renewal or detected the expiry
//! (`ensureLeadership` in server/etcdserver/server.go).

use super::config::{Bug, Config};
use super::operation::{Answer, KeyRange, Lease, Operation, StoreKey};
use super::store::{Change, Store};
use super::{ETCD, Message, Participant, Timer};
use squall::prelude::*;
use squall::sorted::VecSet;
use squall_raft::Service;
use squall_shared::caller::Caller;
use squall_shared::deadlines::Deadlines;
use squall_shared::watches::{Revision, Watches};

type Cx<'a> = Context<'a, Participant>;

/// How often the leader checks for expired leases (server/lease/lessor.go).
const LEASE_CHECK_INTERVAL: Span = Span::millis(500);
/// How often a member sends missed changes to lagging watches
/// (server/storage/mvcc/watchable_store.go).
const WATCH_SYNC_INTERVAL: Span = Span::millis(100);
/// The number of election timeouts without a leader after which a member cancels the watches that
/// require one (`maxNoLeaderCnt` in server/etcdserver/api/v3rpc/interceptor.go).
const LEADERLESS_TIMEOUTS_MAX: u64 = 3;

/// A member of an etcd cluster.
#[derive(Debug)]
pub struct Member {
    config: Config,
    pub(super) raft: squall_raft::Server<Store>,
    caller: Caller<Operation>,
    /// The expiry time of each lease.
    deadlines: Deadlines<Lease>,
    /// Request number of the pending leadership check, which must succeed before leases are
    /// revoked.
    leadership_check: Option<u64>,
    /// Expired leases that are about to be revoked.
    expired: Vec<Lease>,
    /// The leases that this member has asked to revoke since it booted, for monitors.
    pub(super) revoked: Vec<Lease>,
    watches: Watches<KeyRange>,
    /// The latest revision that has been sent to all synced watches.
    notified_revision: Revision,
    /// When this member last knew a leader, or when it booted.
    last_had_leader: LocalTime,
    /// The nodes to which this member has a connection.
    connected: VecSet<NodeId>,
    /// Whether this member was the leader when it was told to stop, and waits for a successor.
    stopping: bool,
}

impl Member {
    pub(super) fn new(config: &Config, boot: &Boot) -> Member {
        Member {
            config: config.clone(),
            raft: squall_raft::Server::with_members(
                boot.members(ETCD),
                &config.raft_config(),
                boot,
            )
            .with_leadership_transfer(),
            caller: Caller::new(boot),
            deadlines: Deadlines::default(),
            leadership_check: None,
            expired: Vec::new(),
            revoked: Vec::new(),
            watches: Watches::default(),
            notified_revision: Revision::default(),
            last_had_leader: LocalTime::default(),
            connected: VecSet::new(),
            stopping: false,
        }
    }

    /// Returns the store as applied on this member.
    #[must_use]
    pub fn store(&self) -> &Store {
        self.raft.service()
    }

    /// Handles a direct or forwarded request. Serializable reads are served locally, and all other
    /// requests are routed to the leader. etcd serves no client until it has rejoined the cluster
    /// (`ReadyNotify` in server/embed/serve.go), so until then a read waits for the leader too.
    fn handle_request(&mut self, cx: &mut Cx<'_>, caller: NodeId, request: RequestOf<Operation>) {
        if self.stopping {
            // The request may be a retry of one that took effect, so it must not be failed.
            return cx.send(caller, Message::Tell(request.redirect(None)));
        }
        let operation = request.operation();
        let is_local = self.config.serializable && caller.is_client() && self.raft.has_recovered();
        if is_local && Store::is_read(operation) {
            return self.raft.serve_stale_read(cx, caller, &request);
        }
        let Some(request) = self.raft.route(cx, caller, request) else { return };
        if let Operation::KeepAlive(lease) = request.operation()
            && caller != cx.id()
        {
            // An expired lease is not renewed, even if it has not been revoked yet. The owner will
            // retry.
            if self.deadlines.is_expired(*lease, cx.now()) {
                return;
            }
            self.deadlines.renew(*lease, cx.now() + self.config.lease_ttl());
        }
        self.raft.serve(cx, caller, request);
    }

    /// Handles the response to a leadership check, and revokes the expired leases if the check
    /// succeeded.
    fn on_reply(&mut self, cx: &mut Cx<'_>, reply: &ReplyOf<Answer>) {
        if self.leadership_check == Some(reply.number) {
            self.leadership_check = None;
            if reply.answer().is_some() {
                self.expired = self.deadlines.expired_keys(cx.now());
                self.revoke_expired_leases(cx);
            }
        }
    }

    /// Looks for expired leases, and starts a leadership check before revoking them.
    fn check_expired_leases(&mut self, cx: &mut Cx<'_>) {
        if !self.raft.is_leader() || self.stopping {
            return;
        }
        cx.set_timer(Timer::Leases, LEASE_CHECK_INTERVAL);
        let due = self.deadlines.expired_keys(cx.now());
        let Some(first) = due.first() else { return };
        if self.config.bug == Bug::StaleLeaderRevokes {
            // etcd revokes leases in the background, so inputs that are already queued are handled
            // first.
            self.expired = due;
            return cx.set_timer(Timer::Expired, Span::ZERO);
        }
        let request = self.caller.request(Operation::KeepAlive(*first));
        self.leadership_check = Some(request.number);
        self.raft.serve(cx, cx.id(), request);
    }

    fn revoke_expired_leases(&mut self, cx: &mut Cx<'_>) {
        for lease in std::mem::take(&mut self.expired) {
            cx.mark("lease-expired");
            self.revoked.push(lease);
            let request = self.caller.request(Operation::Revoke(lease));
            self.handle_request(cx, cx.id(), request);
        }
    }

    fn compact_history(&mut self, cx: &mut Cx<'_>) {
        cx.set_timer(Timer::Compact, self.config.auto_compaction_interval);
        let first = self.store().revision().0.saturating_sub(self.config.auto_compaction_retention);
        let accepts_proposals = self.raft.is_leader() && !self.stopping;
        if accepts_proposals && Revision(first) > self.store().changes().first() {
            let request = self.caller.request(Operation::Compact(Revision(first)));
            self.raft.serve(cx, cx.id(), request);
        }
    }

    /// Sends new changes to the watches that have already received everything before `since`.
    fn notify_watches(&mut self, cx: &mut Cx<'_>, since: Revision) {
        let store = self.raft.service();
        let (changes, revision) = (store.changes(), store.revision());
        let bug_enabled = self.config.bug == Bug::WatchLosesDeleteAtCompaction;
        let is_lost =
            |at, change: &Change| bug_enabled && at == changes.first() && change.entry.is_none();
        let notifications =
            self.watches.take_events(changes, (since, revision), |names, at, change| {
                names.contains(change.name) && !is_lost(at, change)
            });
        for (node, number, seen) in notifications {
            cx.send(node, Message::Seen(number, seen));
        }
    }

    fn open_watch(
        &mut self,
        cx: &mut Cx<'_>,
        (node, number): (NodeId, u64),
        names: KeyRange,
        since: Revision,
    ) {
        if self.config.require_leader && self.raft.leader().is_none() {
            return cx.send(node, Message::Unwatch(number));
        }
        self.watches.open(node, number, names, since);
    }

    fn cancel_watches_without_leader(&mut self, cx: &mut Cx<'_>) {
        if self.raft.leader().is_some() {
            self.last_had_leader = cx.now();
        }
        let limit = self.config.election_timeout * LEADERLESS_TIMEOUTS_MAX;
        if self.config.require_leader && cx.now().since(self.last_had_leader) >= limit {
            for (node, number) in self.watches.drain() {
                cx.mark("watch-cancelled");
                cx.send(node, Message::Unwatch(number));
            }
        }
    }

    /// Hands the leadership to a connected member, and exits once another member leads.
    fn continue_shutdown(&mut self, cx: &mut Cx<'_>) {
        if self.raft.is_leader() {
            self.raft.transfer_leadership(cx, |member| self.connected.contains(&member));
            if !self.raft.is_leader() {
                cx.mark("leadership-transferred");
            }
        } else if self.raft.leader().is_some() {
            cx.exit();
        }
    }

    /// Updates lease deadlines, waiting requests and watches after Raft has processed an input.
    fn after_raft_step(&mut self, cx: &mut Cx<'_>) {
        let (now, grace) = (cx.now(), self.config.election_timeout);
        let leases = self.raft.service().leases();
        if self.deadlines.update(now, self.raft.is_leader(), grace, leases) {
            cx.set_timer(Timer::Leases, LEASE_CHECK_INTERVAL);
        }
        for (caller, request) in self.raft.take_waiting() {
            self.handle_request(cx, caller, request);
        }
        let revision = self.store().revision();
        if revision > self.notified_revision {
            self.notify_watches(cx, self.notified_revision.next());
            self.notified_revision = revision;
        }
        if self.stopping {
            self.continue_shutdown(cx);
        }
    }

    pub(super) fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.raft.on_start(cx);
        self.last_had_leader = cx.now();
        self.notified_revision = self.store().revision();
        cx.set_timer(Timer::Watches, WATCH_SYNC_INTERVAL);
        if self.config.auto_compaction_retention > 0 {
            cx.set_timer(Timer::Compact, self.config.auto_compaction_interval);
        }
    }

    pub(super) fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        match message {
            Message::Ask(request) => self.handle_request(cx, from, request),
            Message::Forward(caller, request) => self.handle_request(cx, caller, request),
            Message::Tell(reply) => self.on_reply(cx, &reply),
            Message::Raft(message) => self.raft.on_message(cx, from, *message),
            Message::Watch { number, names, since } => {
                self.open_watch(cx, (from, number), names, since);
            }
            Message::Unwatch(number) => self.watches.close(from, number),
            Message::Ping | Message::Seen(..) => {}
        }
        self.after_raft_step(cx);
    }

    pub(super) fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        match timer {
            Timer::Raft(timer) => self.raft.on_timer(cx, timer),
            Timer::Leases => self.check_expired_leases(cx),
            Timer::Expired => self.revoke_expired_leases(cx),
            Timer::Watches => {
                cx.set_timer(Timer::Watches, WATCH_SYNC_INTERVAL);
                self.notify_watches(cx, Revision::default());
                self.cancel_watches_without_leader(cx);
            }
            Timer::Compact => self.compact_history(cx),
            Timer::Patience => cx.exit(),
            Timer::Rest | Timer::KeepAlive => {}
        }
        self.after_raft_step(cx);
    }

    pub(super) fn on_disk(
        &mut self,
        cx: &mut Cx<'_>,
        ticket: Ticket,
        result: Result<(), DiskError>,
    ) {
        self.raft.on_disk(cx, ticket, result);
        self.after_raft_step(cx);
    }

    pub(super) fn on_session(&mut self, peer: NodeId, session: Session) {
        if session == Session::Down {
            self.watches.close_all(peer);
            self.connected.remove(&peer);
        } else {
            self.connected.insert(peer);
        }
    }

    /// Exits at once, unless this is the leader and another member can take over
    /// (`TryTransferLeadershipOnShutdown` in server/etcdserver/server.go).
    pub(super) fn on_shutdown(&mut self, cx: &mut Cx<'_>) {
        let is_successor = |id: &NodeId| *id != cx.id() && self.connected.contains(id);
        let has_successor = cx.members(ETCD).iter().any(is_successor);
        if !self.raft.is_leader() || !has_successor {
            cx.exit();
        }
        self.stopping = true;
        cx.set_timer(Timer::Patience, self.config.request_timeout());
        self.continue_shutdown(cx);
    }

    pub(super) fn view(&self, view: &mut View) {
        self.raft.view(view);
        view.field("revision", self.store().revision());
        view.field("leases", self.store().leases().count());
        match self.store().lock_holder() {
            Some(entry) => view.field("holder", entry.name),
            None => view.field("holder", "none"),
        }
        if let Some(entry) = self.store().get(KeyRange::One(StoreKey::Guarded)).first() {
            view.field("guarded", entry.value);
        }
        if self.config.auto_compaction_retention > 0 {
            view.field("compacted", self.store().changes().first());
        }
    }
}
