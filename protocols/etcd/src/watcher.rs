//! A client that watches every change in the store.
//!
//! Invariant: on any member, the watcher resumes at the revision after the last one it received.

use super::operation::{Answer, Names, Operation, Step};
use super::store::{Change, Store};
use super::{ETCD, Message, Participant, Timer};
use squall::prelude::*;
use squall_shared::caller::Caller;
use squall_shared::watches::{Revision, Seen};

type Cx<'a> = Context<'a, Participant>;

/// How long the watcher waits for a response before retrying on another member.
const PATIENCE: Span = Span::secs(1);

/// How often the watcher pings its member to detect a broken connection.
const PING_EVERY: Span = Span::secs(1);

/// A client that watches all keys.
#[derive(Debug)]
pub struct Watcher {
    caller: Caller<Operation>,
    /// Index of the member that receives the watcher's requests.
    member: usize,
    /// Id of the current watch.
    watch: u64,
    /// The first revision that the watcher has not received yet.
    next: Revision,
    seen: Vec<Sight>,
}

/// A snapshot or a set of changes that a watcher received.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Sight {
    /// A full read of the store. The watch resumes at the given revision.
    Whole(Revision),
    /// All changes made at one revision.
    Changes(Revision, Vec<Change>),
}

impl Watcher {
    pub(super) fn new(boot: &Boot) -> Watcher {
        let next = Store::default().revision().next();
        let seen = vec![Sight::Whole(next)];
        Watcher { caller: Caller::new(boot), member: boot.id.index(), watch: 0, next, seen }
    }

    /// Returns the watcher's observations since its last boot.
    pub(super) fn seen(&self) -> &[Sight] {
        &self.seen
    }

    pub(super) fn next(&self) -> Revision {
        self.next
    }

    fn send(&self, cx: &mut Cx<'_>, message: Message) {
        let members = cx.members(ETCD);
        let member = members[self.member % members.len()];
        cx.send(member, message);
    }

    fn watch(&mut self, cx: &mut Cx<'_>) {
        self.watch += 1;
        let (number, names, since) = (self.watch, Names::All, self.next);
        self.send(cx, Message::Watch { number, names, since });
    }

    fn read(&mut self, cx: &mut Cx<'_>) {
        let request = self.caller.ask(Operation::of(vec![Step::Get(Names::All)]));
        cx.set_timer(Timer::Patience, PATIENCE);
        self.send(cx, Message::Ask(request));
    }

    fn on_seen(&mut self, cx: &mut Cx<'_>, seen: Seen<Change>) {
        match seen {
            Seen::Compacted(_) => {
                cx.mark("compacted");
                self.read(cx);
            }
            Seen::Changes(changes) => {
                for together in changes.chunk_by(|one, other| one.0 == other.0) {
                    let revision = together[0].0;
                    let changes = together.iter().map(|(_, change)| *change).collect();
                    self.seen.push(Sight::Changes(revision, changes));
                    self.next = revision.next();
                }
            }
        }
    }

    fn on_told(&mut self, cx: &mut Cx<'_>, reply: &ReplyOf<Answer>) {
        if let Some(answer) = self.caller.close(reply) {
            cx.cancel_timer(Timer::Patience);
            self.next = answer.revision.next();
            self.seen.push(Sight::Whole(self.next));
            self.watch(cx);
        }
    }

    pub(super) fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.watch(cx);
        cx.set_timer(Timer::KeepAlive, PING_EVERY);
    }

    pub(super) fn on_message(&mut self, cx: &mut Cx<'_>, message: Message) {
        match message {
            Message::Seen(number, seen) if number == self.watch => self.on_seen(cx, seen),
            Message::Tell(reply) => self.on_told(cx, &reply),
            _ => {}
        }
    }

    pub(super) fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        match timer {
            Timer::KeepAlive => {
                cx.set_timer(Timer::KeepAlive, PING_EVERY);
                self.send(cx, Message::Ping);
            }
            Timer::Patience if self.caller.open().is_some() => {
                self.member += 1;
                self.read(cx);
            }
            _ => {}
        }
    }

    /// Moves the watch to the next member if the connection to the current member is lost.
    pub(super) fn on_session(&mut self, cx: &mut Cx<'_>, peer: NodeId, session: Session) {
        let members = cx.members(ETCD);
        if session == Session::Down && members[self.member % members.len()] == peer {
            self.member += 1;
            if self.caller.open().is_none() {
                self.watch(cx);
            }
        }
    }

    pub(super) fn view(&self, view: &mut View) {
        view.field("waits for", self.next);
    }
}
