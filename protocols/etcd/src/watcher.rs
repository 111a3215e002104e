//! A client that watches every change in the store.
//!
//! Invariant: on any member, the watcher resumes at the revision after the last one it received.

use super::operation::{Answer, KeyRange, Operation, Step};
use super::store::{Change, Store};
use super::{ETCD, Message, Participant, Timer};
use squall::prelude::*;
use squall_shared::caller::Caller;
use squall_shared::watches::{Revision, WatchEvent};

type Cx<'a> = Context<'a, Participant>;

/// How long the watcher waits for a response before retrying on another member.
const REQUEST_TIMEOUT: Span = Span::secs(1);

/// How long the watcher waits before it moves a broken watch to another member.
const RETRY_DELAY: Span = Span::millis(100);

/// How often the watcher pings its member to detect a broken connection.
const PING_INTERVAL: Span = Span::secs(1);

/// A client that watches all keys.
#[derive(Debug)]
pub struct Watcher {
    caller: Caller<Operation>,
    /// Index of the member that receives the watcher's requests.
    member: usize,
    /// Id of the current watch.
    watch_id: u64,
    /// The first revision that the watcher has not received yet.
    next_revision: Revision,
    observations: Vec<Observation>,
}

/// A snapshot or a set of changes that a watcher received.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Observation {
    /// A full read of the store. The watch resumes at the given revision.
    Whole(Revision),
    /// All changes made at one revision.
    Changes(Revision, Vec<Change>),
}

impl Watcher {
    pub(super) fn new(boot: &Boot) -> Watcher {
        let next_revision = Store::default().revision().next();
        let observations = vec![Observation::Whole(next_revision)];
        Watcher {
            caller: Caller::new(boot),
            member: boot.id.index(),
            watch_id: 0,
            next_revision,
            observations,
        }
    }

    /// Returns the watcher's observations since its last boot.
    pub(super) fn observations(&self) -> &[Observation] {
        &self.observations
    }

    pub(super) fn next_revision(&self) -> Revision {
        self.next_revision
    }

    fn send_to_member(&self, cx: &mut Cx<'_>, message: Message) {
        let members = cx.members(ETCD);
        let member = members[self.member % members.len()];
        cx.send(member, message);
    }

    fn start_watch(&mut self, cx: &mut Cx<'_>) {
        self.watch_id += 1;
        let (number, names, since) = (self.watch_id, KeyRange::All, self.next_revision);
        self.send_to_member(cx, Message::Watch { number, names, since });
    }

    /// Abandons the current watch, and continues on the next member after a delay.
    fn switch_member(&mut self, cx: &mut Cx<'_>) {
        self.member += 1;
        self.watch_id += 1;
        cx.set_timer(Timer::Rest, RETRY_DELAY);
    }

    fn read_all_keys(&mut self, cx: &mut Cx<'_>) {
        let request =
            self.caller.start_request(Operation::from_steps(vec![Step::Get(KeyRange::All)]));
        cx.set_timer(Timer::Patience, REQUEST_TIMEOUT);
        self.send_to_member(cx, Message::Ask(request));
    }

    fn on_watch_response(&mut self, cx: &mut Cx<'_>, seen: WatchEvent<Change>) {
        match seen {
            WatchEvent::Compacted(_) => {
                cx.mark("compacted");
                self.read_all_keys(cx);
            }
            WatchEvent::Changes(changes) => {
                for same_revision in changes.chunk_by(|one, other| one.0 == other.0) {
                    let revision = same_revision[0].0;
                    let changes = same_revision.iter().map(|(_, change)| *change).collect();
                    self.observations.push(Observation::Changes(revision, changes));
                    self.next_revision = revision.next();
                }
            }
        }
    }

    fn on_reply(&mut self, cx: &mut Cx<'_>, reply: &ReplyOf<Answer>) {
        if let Some(response) = self.caller.complete_request(reply) {
            cx.cancel_timer(Timer::Patience);
            cx.cancel_timer(Timer::Rest);
            self.next_revision = response.revision.next();
            self.observations.push(Observation::Whole(self.next_revision));
            self.start_watch(cx);
        }
    }

    pub(super) fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.start_watch(cx);
        cx.set_timer(Timer::KeepAlive, PING_INTERVAL);
    }

    pub(super) fn on_message(&mut self, cx: &mut Cx<'_>, message: Message) {
        match message {
            Message::Seen(number, seen) if number == self.watch_id => {
                self.on_watch_response(cx, seen)
            }
            Message::Unwatch(number) if number == self.watch_id => self.switch_member(cx),
            Message::Tell(reply) => self.on_reply(cx, &reply),
            _ => {}
        }
    }

    pub(super) fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        match timer {
            Timer::KeepAlive => {
                cx.set_timer(Timer::KeepAlive, PING_INTERVAL);
                self.send_to_member(cx, Message::Ping);
            }
            Timer::Rest if self.caller.pending().is_some() => self.read_all_keys(cx),
            Timer::Rest => self.start_watch(cx),
            Timer::Patience if self.caller.pending().is_some() => {
                self.member += 1;
                self.read_all_keys(cx);
            }
            _ => {}
        }
    }

    /// Moves the watch to the next member if the connection to the current member is lost.
    pub(super) fn on_session(&mut self, cx: &mut Cx<'_>, peer: NodeId, session: Session) {
        let members = cx.members(ETCD);
        if session == Session::Down && members[self.member % members.len()] == peer {
            self.switch_member(cx);
        }
    }

    pub(super) fn view(&self, view: &mut View) {
        view.field("waits for", self.next_revision);
    }
}
