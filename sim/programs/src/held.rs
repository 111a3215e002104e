//! What a node with a program has, whatever it says to others: its process in the warden's hand,
//! its clock, folder and log.

use crate::config::{Program as Spec, ROLES};
use crate::crash::CrashLog;
use crate::machine::{Known, PATIENCE, Run};
use crate::order::{Clock, Folder, Party, Start, Told, What};
use crate::words;
use squall::prelude::*;
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

/// What steady clocks show beyond those of the kernel: no machine has just started.
const RUNNING: u64 = 100_000_000_000_000;
/// How many of the last printed lines are kept.
const LINES: usize = 8;
/// What stands between two lines that were printed at once.
const BREAK: &str = " / ";
/// The file on a node's simulated disk that tells whether a crash lost anything.
const LATEST: &str = "latest";
/// The file there that grows when somebody wants to know whether there is room.
const ROOM: &str = "room";

/// A node's timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Timer {
    /// One of its threads or timers is due.
    Wake,
    /// It should be ready by now.
    Patience,
    /// Its program has ended, and its supervisor is to know.
    Ended,
    /// An answer of a service arrives, the one with this number.
    Service(u64),
}

/// A program in the hand of the warden.
pub(crate) struct Held {
    pub(crate) run: Rc<Run>,
    id: NodeId,
    pub(crate) name: String,
    kind: String,
    pub(crate) restarts: u32,
    spec: Spec,
    wake: Option<u64>,
    role: &'static str,
    printed: VecDeque<String>,
    crash_log: CrashLog,
    /// What it has printed since it was last told something.
    prints: String,
    pub(crate) ready: bool,
    /// The time under faults up to its start, or up to the last extension of its readiness limit.
    fault_time: Span,
    /// How it failed: a short code, and a sentence.
    pub(crate) failed: Option<(&'static str, String)>,
}

impl Held {
    pub(crate) fn new(boot: &Boot, spec: Spec) -> Held {
        let run = Run::current();
        Held {
            id: boot.id,
            name: run.roster.name(boot.id),
            kind: boot.kind().to_string(),
            restarts: boot.restarts,
            spec,
            wake: None,
            role: "",
            printed: VecDeque::new(),
            crash_log: CrashLog::default(),
            prints: String::new(),
            ready: false,
            fault_time: Span::ZERO,
            failed: None,
            run,
        }
    }

    /// Whether it is ready only once it listens or prints something.
    pub(crate) fn awaited(&self) -> bool {
        self.spec.ready.is_some()
    }

    /// How long it may take to be ready.
    pub(crate) fn patience(&self) -> Span {
        if self.restarts == 0 { self.run.patience } else { PATIENCE }
    }

    /// Whether it runs and is not ready yet.
    pub(crate) fn is_starting(&self) -> bool {
        !self.ready && self.failed.is_none()
    }

    /// Handles [`Timer::Patience`]: extends the readiness limit by the time that faults were in
    /// force. Returns true if there was none, so that the limit has expired.
    pub(crate) fn readiness_expired<N: Node<Timer = Timer>>(
        &mut self,
        cx: &mut Context<'_, N>,
    ) -> bool {
        let total = cx.time_under_faults();
        let excused = total.saturating_sub(std::mem::replace(&mut self.fault_time, total));
        if excused > Span::ZERO {
            // The minimum keeps the timer from spinning while a fault lasts.
            cx.set_timer(Timer::Patience, excused.max(Span::millis(100)));
        }
        excused == Span::ZERO
    }

    pub(crate) fn role(&self) -> &'static str {
        self.role
    }

    fn known(&self) -> Known {
        self.run.known.borrow().get(&self.id).copied().unwrap_or_default()
    }

    fn clock<N: Node>(&self, cx: &Context<'_, N>) -> Clock {
        let wall = cx.wall_clock().as_nanos() + self.known().ahead;
        Clock { steady: RUNNING + cx.now().as_nanos(), wall }
    }

    /// A text with the addresses and names that stand in braces.
    fn filled(&self, text: &str) -> String {
        let address = |id: NodeId| Party::from(id).address().to_string();
        let roster = &self.run.roster;
        let kind = roster.kind_of(self.id);
        let peers: Vec<NodeId> = roster.nodes().filter(|id| roster.kind_of(*id) == kind).collect();
        let index = peers.iter().position(|id| *id == self.id).unwrap_or(0) + 1;
        let peers = peers.into_iter().filter(|id| *id != self.id).map(address);
        let peers = peers.collect::<Vec<_>>().join(",");
        let mut filled = text
            .replace("{ip}", &address(self.id))
            .replace("{name}", &self.name)
            .replace("{index}", &index.to_string())
            .replace("{peers}", &peers);
        for id in roster.participants() {
            let place = format!("{{ip.{}}}", roster.name(id));
            if filled.contains(&place) {
                filled = filled.replace(&place, &address(id));
            }
        }
        filled
    }

    /// What the node finds in its folder: what its simulated disk says became of unsynced writes.
    fn folder<N: Node>(&self, cx: &mut Context<'_, N>) -> Folder {
        match cx.disk().read(LATEST) {
            None => Folder::New,
            Some(latest) if latest == self.known().latest.to_le_bytes() => Folder::Kept,
            Some(_) => Folder::Synced,
        }
    }

    /// Writes on the simulated disk what a crash that loses unsynced writes will lose.
    fn mark_disk<N: Node>(&self, cx: &mut Context<'_, N>) {
        let latest = {
            let mut known = self.run.known.borrow_mut();
            let known = known.entry(self.id).or_default();
            known.latest += 1;
            known.latest
        };
        cx.disk().write(LATEST, 0, &latest.to_le_bytes());
    }

    /// How its program starts, but for what a node of its kind may want to have otherwise.
    pub(crate) fn start<N: Node>(&mut self, cx: &mut Context<'_, N>) -> Start {
        self.fault_time = cx.time_under_faults();
        if self.restarts == 0 {
            let ahead = cx.random().below(10_000_000);
            let known = Known { born: cx.now().as_nanos(), ahead, latest: 0 };
            self.run.known.borrow_mut().insert(self.id, known);
        }
        let fill = |text: &String| self.filled(text);
        let pairs = |pairs: &BTreeMap<String, String>| {
            pairs.iter().map(|(name, text)| (name.clone(), fill(text))).collect()
        };
        let start = Start {
            name: self.name.clone(),
            command: self.spec.command.iter().map(fill).collect(),
            environment: pairs(&self.spec.environment),
            files: pairs(&self.spec.files),
            syncs: self.run.syncs,
            boot: self.restarts,
            port: self.spec.ready.as_ref().and_then(|ready| ready.port),
            ..Start::default()
        };
        let start = Start { folder: self.folder(cx), seed: cx.random().next_u64(), ..start };
        self.mark_disk(cx);
        start
    }

    /// Lets something happen to the program. What it says is for the caller to pass on, between
    /// [`Held::logs`] and [`Held::waits`].
    pub(crate) fn order<N: Node>(&mut self, cx: &mut Context<'_, N>, what: What) -> Option<Told> {
        if self.failed.is_some() {
            return None;
        }
        self.prints.clear();
        // The program's disk is full when the node's simulated one is.
        let full = self.run.fills && cx.disk().try_append(ROOM, &[0]).is_err();
        let told = self.run.order(self.id, self.clock(cx), full, what);
        if let Some(transcript) = &self.run.transcript {
            let at = cx.now().as_nanos() - self.known().born;
            transcript.add(at, self.id, &self.run.roster, &told);
        }
        Some(told)
    }

    /// The program has printed these lines into its log.
    pub(crate) fn logs<'l, N: Node>(
        &mut self,
        cx: &mut Context<'_, N>,
        lines: impl Iterator<Item = &'l str>,
    ) {
        for line in lines {
            let line = words::without_escapes(line);
            self.crash_log.push(&line, cx.now().as_nanos());
            self.prints(&line);
        }
        if !self.prints.is_empty() {
            let lines: Vec<&str> = self.prints.split(BREAK).map(words::untimed).collect();
            cx.note(format_args!("prints {}", words::short(&lines.join(BREAK))));
        }
    }

    fn prints(&mut self, line: &str) {
        if self.printed.len() == LINES {
            self.printed.pop_front();
        }
        self.printed.push_back(words::short(words::untimed(line)));
        self.prints += if self.prints.is_empty() { "" } else { BREAK };
        self.prints += line;
        let ready = self.spec.ready.as_ref().and_then(|ready| ready.prints.as_ref());
        self.ready |= ready.is_some_and(|text| line.contains(text));
        for (name, role) in &self.spec.roles {
            let known = ROLES.iter().copied().find(|known| known == name).unwrap_or_default();
            if line.contains(&role.since) {
                self.role = known;
            } else if self.role == known
                && role.until.as_ref().is_some_and(|text| line.contains(text))
            {
                self.role = "";
            }
        }
    }

    /// The program waits again, or is over: sees to its syncs, its timers and its end.
    pub(crate) fn waits<N: Node<Timer = Timer>>(&mut self, cx: &mut Context<'_, N>, told: &Told) {
        for _ in 0..told.syncs {
            cx.disk().begin_sync();
        }
        if told.syncs > 0 {
            self.mark_disk(cx);
        }
        if self.wake != told.wake {
            self.wake = told.wake;
            match told.wake {
                Some(at) => {
                    let now = RUNNING + cx.now().as_nanos();
                    cx.set_timer(Timer::Wake, Span::nanos(at.saturating_sub(now)));
                }
                None => cx.cancel_timer(Timer::Wake),
            }
        }
        if let Some(why) = &told.failed {
            self.fail(cx, "failed", &format!("cannot go on: {why}"));
        } else if let Some(how) = &told.ended {
            self.ended(cx, how);
        }
    }

    /// The program has exited, or was given up, as `how` says.
    fn ended<N: Node<Timer = Timer>>(&mut self, cx: &mut Context<'_, N>, how: &str) {
        let now = cx.now().as_nanos();
        let when = if self.ready { "" } else { " before it was ready" };
        let output = match self.crash_log.headline(now) {
            Some(headline) => format!("it printed: {headline}"),
            None => self.last_lines(),
        };
        let cause = match self.crash_log.normalized_message(now) {
            Some(message) => format!("{} {how}: {message}", self.kind),
            None => format!("{} {how}", self.kind),
        };
        self.record_failure(cx, "ended", &format!("{how}{when}; {output}"), cause);
    }

    /// The program gave a client a response that cannot be parsed. This stops the run, which is
    /// then reported as an error and not as a violation.
    pub(crate) fn malformed<N: Node<Timer = Timer>>(
        &mut self,
        cx: &mut Context<'_, N>,
        problem: &str,
    ) {
        self.run.malformed.borrow_mut().get_or_insert_with(|| format!("{} {problem}", self.name));
        self.fail(cx, "malformed", problem);
    }

    /// The timer that [`Held::waits`] set has fired.
    pub(crate) fn woken(&mut self) {
        self.wake = None;
    }

    /// The program does not do what it is there for.
    pub(crate) fn fail<N: Node<Timer = Timer>>(
        &mut self,
        cx: &mut Context<'_, N>,
        reason: &'static str,
        what: &str,
    ) {
        let (what, cause) = (format!("{what}; {}", self.last_lines()), self.kind.clone());
        self.record_failure(cx, reason, &what, cause);
    }

    fn last_lines(&self) -> String {
        let last: Vec<&str> = self.printed.iter().map(String::as_str).collect();
        match last.len() {
            0 => "it printed nothing".to_string(),
            count => format!("its last lines: {}", last[count.saturating_sub(3)..].join(" / ")),
        }
    }

    fn record_failure<N: Node<Timer = Timer>>(
        &mut self,
        cx: &mut Context<'_, N>,
        reason: &'static str,
        what: &str,
        cause: String,
    ) {
        if self.failed.is_some() {
            return;
        }
        let command = self.spec.command.first().map_or("", String::as_str);
        self.failed = Some((reason, format!("{command} on {} {what}", self.name)));
        self.run.cause.replace(Some(cause));
        cx.set_timer(Timer::Ended, Span::ZERO);
    }

    pub(crate) fn view_role(&self, view: &mut View) {
        view.role(self.role);
        view.field("ready", if self.ready { "yes" } else { "no" });
    }

    pub(crate) fn view_log(&self, view: &mut View) {
        view.field("prints", &self.prints);
        self.printed
            .iter()
            .rev()
            .zip(["printed last", "printed before", "printed earlier"])
            .for_each(|(line, name)| {
                view.field(name, line);
            });
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.run.order(self.id, Clock::default(), false, What::Kill);
    }
}
