//! The warden: the process in whose hand the programs of a run are. It is told what happens to a
//! node, lets the node's programs run until all of them wait, and tells what they said.

#![allow(clippy::disallowed_methods, reason = "it keeps this machine's time from programs")]

mod answers;
mod clock;
mod files;
mod keep;
mod launch;
mod memory;
mod streams;
mod sys;
mod threads;
mod wire;

use crate::order::{Clock, Order, Start, Told, What, receive, send};
use answers::Timer;
use clock::ClockPage;
use files::Disk;
use keep::Keeper;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, CpuSet, sched_getaffinity, sched_setaffinity, unshare};
use nix::unistd::{Pid, getegid, geteuid};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io;
use std::net::UdpSocket;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::{Child, ExitCode};
use std::rc::Rc;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};
use streams::Streams;
use threads::{Bell, Thread};
use wire::Wire;

pub(crate) use launch::{MARK, oneself};

/// Where the files of a run are, in memory, seen by nobody else. Programs see there what all of
/// them share; the folder of their own node is `/srv`.
const BASE: &str = "/mnt";

/// How much a node may print, and how much all of them can.
const PRINTED_MAX: u64 = 64 << 20;
const PRINTED_ROOM: u64 = 256 << 20;
/// How much of that is told at once.
const PRINTED_TOLD: u64 = 1 << 20;

/// All programs of a run.
struct Warden {
    bell: Bell,
    cells: Vec<Cell>,
    threads: Vec<Thread>,
    order: u64,
    /// How often anything has happened for which a thread may have waited.
    happened: u64,
    /// Children that stopped before their birth was told.
    early: Vec<i32>,
    timers: Vec<Timer>,
    /// Through which descriptors of each process are copied.
    handles: RefCell<BTreeMap<i32, OwnedFd>>,
    /// For each process and descriptor on which it has waited for events, a copy of that.
    epolls: BTreeMap<(i32, i32), Rc<OwnedFd>>,
    /// How long a process's sockets wait to receive and to send.
    limits: BTreeMap<(i32, i32), [u64; 2]>,
    /// What the disks of nodes that are down have.
    disks: BTreeMap<usize, Disk>,
    /// For each file, by its device and number, when it last changed, and what programs are told of
    /// that.
    seen: BTreeMap<[u64; 2], ((u64, u32), u64)>,
    /// When the run began, in seconds of this machine.
    began: u64,
    functions: Vec<(u64, u64)>,
    loopback: UdpSocket,
    home: File,
}

/// A node: its processes, its network, its clock and its files.
struct Cell {
    start: Start,
    /// The process that waits for the node's first process, that one, and the program.
    process: Child,
    init: i32,
    first: i32,
    page: ClockPage,
    wire: Wire,
    disk: Disk,
    random: Random,
    /// What it prints, and how much of that was read.
    printed: File,
    seen: u64,
    now: Clock,
    /// When it started, by its steady clock.
    began: u64,
    streams: Streams,
    /// The files that it was given in place of some of this machine.
    stand_ins: BTreeSet<String>,
    /// How many files of random bytes it has opened.
    opened: u32,
    port: u16,
    /// Whether a signal may wait for one of its threads.
    signalled: bool,
    /// How its first process ended.
    ended: Option<i32>,
    /// Whether it is yet to be killed.
    alive: bool,
    /// Whether a program has connected to its own node.
    talks_to_itself: bool,
    /// Whether one of its threads computes without end.
    spins: bool,
    /// Whether it listens on the port that makes it ready.
    listens: bool,
    /// Whether one of its threads has run since we last looked at the words on which others wait.
    ran: bool,
    /// Whether its first process finds [`files::STAT`] where it looks for it.
    has_stat: bool,
    doubts: Vec<String>,
}

impl Cell {
    fn folder(&self) -> PathBuf {
        Path::new(BASE).join("nodes").join(&self.start.name)
    }

    /// The next port for a connection that names none.
    fn next_port(&mut self) -> u16 {
        self.port = if self.port < 60_000 { self.port + 1 } else { 33_000 };
        self.port
    }

    /// Notes, once, what may make another run differ.
    fn doubt(&mut self, what: &str) {
        if self.doubts.iter().all(|known| known != what) {
            self.doubts.push(what.to_string());
        }
    }

    /// What it has printed since the last time, or the end of that.
    fn read_printed(&mut self) -> io::Result<String> {
        let length = self.printed.metadata()?.len();
        if length == self.seen {
            return Ok(String::new());
        }
        let count = (length - self.seen).min(PRINTED_TOLD);
        let mut bytes = vec![0; count as usize];
        self.printed.read_exact_at(&mut bytes, length - count)?;
        self.seen = length;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    /// Why its program is of no use any more, if it is not. `over`: nobody of it is left.
    fn ending(&self, over: bool) -> Option<String> {
        if self.seen > PRINTED_MAX || self.streams.says_too_much() {
            return Some(format!("prints more than {} MiB", PRINTED_MAX >> 20));
        }
        if self.spins {
            return Some("computes on and on without waiting for anything".to_string());
        }
        // A process that ends well and leaves others behind has only gone into the background.
        self.ended.filter(|status| over || *status != 0).map(threads::ending)
    }
}

/// Random numbers of a node (SplitMix64).
#[derive(Debug)]
struct Random(u64);

impl Random {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ self.0 >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ mixed >> 31
    }

    fn below(&mut self, bound: u64) -> u64 {
        self.next() % bound
    }

    fn bytes(&mut self, count: usize) -> Vec<u8> {
        let words = (0..count.div_ceil(8)).flat_map(|_| self.next().to_le_bytes());
        words.take(count).collect()
    }
}

/// Does what a process is for that squall started for itself; `None` for any other process.
pub(crate) fn take_part() -> Option<ExitCode> {
    let arguments: Vec<String> =
        std::env::args_os().skip(1).map_while(|word| word.into_string().ok()).collect();
    let [mark, role, rest @ ..] = arguments.as_slice() else { return None };
    if mark != MARK {
        return None;
    }
    let done = match (role.as_str(), rest) {
        ("warden", [hosts, keep]) => warden(hosts, keep),
        ("cell", [name, flags, rest @ ..]) => launch::cell(name, flags, rest),
        ("init", [name, flags, rest @ ..]) => launch::init(name, flags, rest),
        ("program", [flags, rest @ ..]) => launch::program(flags, rest),
        _ => Err(io::Error::other("squall starts this by itself")),
    };
    Some(match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("squall: {error}");
            ExitCode::from(127)
        }
    })
}

/// Carries out orders until nobody gives any. With a folder to `keep` them in, the files of all
/// nodes and what they printed outlast it.
fn warden(hosts: &str, keep: &str) -> io::Result<()> {
    let mut from = io::stdin().lock();
    // As it is: a buffer would part what we say at the ends of lines.
    let mut to = File::from(io::stdout().as_fd().try_clone_to_owned()?);
    let (mut warden, keeper) = match set_up(hosts, keep) {
        Ok(both) => both,
        Err(error) => {
            let failed = Some(error.to_string());
            return send(&mut to, &Told { failed, ..Told::default() });
        }
    };
    let mut told = Told::default();
    while send(&mut to, &told).is_ok()
        && let Ok(order) = receive::<Order>(&mut from)
    {
        keeper.iter().for_each(|keeper| keeper.set_busy(true));
        told = warden
            .obey(order)
            .unwrap_or_else(|error| Told { failed: Some(error.to_string()), ..Told::default() });
        keeper.iter().for_each(|keeper| keeper.set_busy(false));
    }
    (0..warden.cells.len()).for_each(|node| warden.kill(node));
    keeper.iter().for_each(|keeper| keeper.save());
    Ok(())
}

fn set_up(hosts: &str, keep: &str) -> io::Result<(Warden, Option<Arc<Keeper>>)> {
    if keep.is_empty() {
        return Ok((Warden::new(hosts)?, None));
    }
    // As the current folder it stays reachable if it is below `BASE`, which gets mounted over.
    std::env::set_current_dir(keep)?;
    let warden = Warden::new(hosts)?;
    Ok((warden, Some(Keeper::start(Path::new("."))?)))
}

impl Warden {
    /// A warden in namespaces of its own, on one processor.
    fn new(hosts: &str) -> io::Result<Warden> {
        rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL))?;
        enter_namespaces()?;
        stay_on_one_processor()?;
        launch::furnish(hosts)?;
        wire::loopback()?;
        wire::device()?;
        let loopback = UdpSocket::bind("127.0.0.1:0")?;
        loopback.connect(loopback.local_addr()?)?;
        let began = SystemTime::now().duration_since(UNIX_EPOCH).map_err(io::Error::other)?;
        Ok(Warden {
            bell: Bell::new()?,
            cells: Vec::new(),
            threads: Vec::new(),
            order: 0,
            happened: 0,
            early: Vec::new(),
            timers: Vec::new(),
            handles: RefCell::default(),
            epolls: BTreeMap::new(),
            limits: BTreeMap::new(),
            disks: BTreeMap::new(),
            seen: BTreeMap::new(),
            began: began.as_secs(),
            functions: clock::functions()?,
            loopback,
            home: File::open("/proc/self/ns/net")?,
        })
    }

    /// Puts a node into its place.
    fn seat(&mut self, node: usize, cell: Cell) {
        match self.cells.get_mut(node) {
            Some(old) => *old = cell,
            None => self.cells.push(cell),
        }
    }

    /// Lets something happen to a node, and tells what came of it.
    fn obey(&mut self, Order { node, now, full, what }: Order) -> io::Result<Told> {
        let node = usize::from(node);
        if let What::Kill = what {
            self.kill(node);
            return Ok(Told::default());
        }
        if let What::Start(start) = what {
            self.start(node, now, full, *start)?;
        } else {
            let cell = &mut self.cells[node];
            if cell.disk.full != full {
                cell.disk.full = full;
                files::limit(&cell.folder(), full)?;
            }
            cell.now = now;
            cell.page.show(now);
            cell.wire.set_time(now.steady);
            match what {
                What::Hear(peer, signals) => {
                    signals.into_iter().for_each(|(link, said)| cell.wire.hear(peer, link, said));
                }
                What::Packet(packet) => cell.wire.packet(&packet),
                What::Lost(peer) => cell.wire.lost(peer),
                What::Line(line) => cell.streams.tell(&line),
                What::Synced(well) => self.synced(node, well)?,
                What::Start(_) | What::Kill | What::Wake => {}
            }
        }
        if !self.cells[node].start.speaks {
            self.cells[node].wire.ask_again();
        }
        self.happened += 1;
        self.settle(node);
        self.expire(node);
        self.tell(node)
    }

    /// What came of an order for a node.
    fn tell(&mut self, node: usize) -> io::Result<Told> {
        let wake = self.wake_at(node);
        let over = self.threads.iter().all(|thread| thread.node != node);
        let cell = &mut self.cells[node];
        if cell.wire.has_gaps {
            cell.doubt("has lost packets on this busy machine, and sent them again");
        }
        let printed = match cell.streams.take_logged() {
            Some(logged) => logged,
            None => cell.read_printed()?,
        };
        Ok(Told {
            said: cell.wire.ship(),
            packets: cell.wire.ship_packets(),
            connections: cell.wire.connections(),
            wake,
            printed,
            lines: cell.streams.take_said(),
            ready: cell.listens,
            syncs: std::mem::take(&mut cell.disk.begun),
            ended: cell.ending(over),
            doubts: std::mem::take(&mut cell.doubts),
            failed: None,
        })
    }
}

/// Leaves the host's files and network. Who is not root becomes root in here.
fn enter_namespaces() -> io::Result<()> {
    let (user, group) = (geteuid(), getegid());
    let mut own = CloneFlags::CLONE_NEWNS | CloneFlags::CLONE_NEWNET;
    if !user.is_root() {
        own |= CloneFlags::CLONE_NEWUSER;
    }
    unshare(own).map_err(|error| io::Error::other(format!("namespaces: {error}")))?;
    if !user.is_root() {
        fs::write("/proc/self/setgroups", "deny")?;
        fs::write("/proc/self/uid_map", format!("0 {user} 1"))?;
        fs::write("/proc/self/gid_map", format!("0 {group} 1"))?;
    }
    let none = None::<&str>;
    mount(none, "/", none, MsFlags::MS_REC | MsFlags::MS_PRIVATE, none)?;
    let mounted = mount(Some("tmpfs"), BASE, Some("tmpfs"), MsFlags::empty(), Some("mode=755"));
    mounted.map_err(|error| io::Error::other(format!("a folder in memory at {BASE}: {error}")))
}

/// Makes a hang or a signal wait until this warden has copied the nodes' files.
pub(crate) fn keep_on_exit(warden: &Child) -> io::Result<squall::cleanup::Guard> {
    use rustix::event::{PollFd, PollFlags, poll};
    use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};
    let warden = pidfd_open(Pid::from_child(warden), PidfdFlags::empty())?;
    Ok(squall::cleanup::defer(move || {
        if pidfd_send_signal(&warden, Signal::TERM).is_ok() {
            let mut exited = [PollFd::new(&warden, PollFlags::IN)];
            while poll(&mut exited, None) == Err(rustix::io::Errno::INTR) {}
        }
    }))
}

/// Keeps this thread on the processor of another process until it is dropped: one waits while the
/// other works.
pub(crate) struct Together(CpuSet);

impl Together {
    pub(crate) fn with(process: u32) -> Option<Together> {
        let before = sched_getaffinity(Pid::from_raw(0)).ok()?;
        let there = sched_getaffinity(Pid::from_raw(process as i32)).ok()?;
        sched_setaffinity(Pid::from_raw(0), &there).ok()?;
        Some(Together(before))
    }
}

impl Drop for Together {
    fn drop(&mut self) {
        // Where it was allowed before it is allowed again.
        let _ = sched_setaffinity(Pid::from_raw(0), &self.0);
    }
}

/// One thread runs at a time, so one processor is enough, and the way between two is saved.
fn stay_on_one_processor() -> io::Result<()> {
    let own = Pid::from_raw(0);
    let allowed = sched_getaffinity(own)?;
    let processors: Vec<usize> =
        (0..CpuSet::count()).filter(|number| allowed.is_set(*number) == Ok(true)).collect();
    let mut one = CpuSet::new();
    one.set(processors[std::process::id() as usize % processors.len()])?;
    Ok(sched_setaffinity(own, &one)?)
}
