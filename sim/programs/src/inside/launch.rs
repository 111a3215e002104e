//! How programs start and end: each node in namespaces of its own, with fixed paths, a fixed
//! environment and a kernel that keeps as little of this machine's time as it can.
//!
//! Squall starts itself again for each step, as what has to happen before a program runs has to
//! happen in its process: a *warden* for the run, and for each node a *cell* that makes the
//! namespaces, an *init* that is the first process in them, and the program-to-be.

use super::answers::{CALLS, WITHOUT_SYNCS};
use super::clock::{ClockPage, PAGE};
use super::files::{self, Disk, empty, shared};
use super::streams::{Speech, Streams, print_into};
use super::wire::{self, Wire};
use super::{BASE, Cell, PRINTED_ROOM, Random, Warden, memory, sys};
use crate::order::{Clock, Folder, Party, Start};
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, setns, unshare};
use nix::sys::personality::{self, Persona};
use nix::sys::ptrace::{self, Options};
use nix::sys::signal::{SigSet, Signal};
use nix::unistd::Pid;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use rustix::process::{TimeStampCounterReadability, WaitOptions, wait};
use rustix::process::{set_parent_process_death_signal, set_time_stamp_counter_readability};
use seccompiler::{
    BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter,
    SeccompRule, apply_filter,
};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::fd::AsRawFd;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

/// The first argument of a process that squall starts for itself.
pub(crate) const MARK: &str = "--squall-programs";

/// The environment of every program.
const ENVIRONMENT: [(&str, &str); 4] = [
    ("PATH", "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"),
    ("HOME", "/srv"),
    ("LANG", "C.UTF-8"),
    ("PYTHONUNBUFFERED", "1"),
];

/// What the kernel of a node would do by this machine's clock, or by how busy it is.
const SETTINGS: [(&str, &str); 12] = [
    ("ipv4/tcp_autocorking", "0"),
    ("ipv4/tcp_rmem", "4096 8388608 67108864"),
    ("ipv4/tcp_wmem", "4096 8388608 67108864"),
    ("ipv4/tcp_slow_start_after_idle", "0"),
    ("ipv4/tcp_max_tw_buckets", "0"),
    ("ipv4/tcp_syn_retries", "127"),
    ("ipv4/tcp_retries2", "100"),
    ("ipv4/tcp_invalid_ratelimit", "0"),
    ("ipv4/icmp_ratelimit", "0"),
    ("ipv4/icmp_msgs_per_sec", "1000000"),
    ("ipv4/icmp_msgs_burst", "1000000"),
    ("ipv6/conf/all/disable_ipv6", "1"),
];

/// What the kernel tells us of a program's threads.
const REPORTS: Options = Options::PTRACE_O_TRACESYSGOOD
    .union(Options::PTRACE_O_TRACESECCOMP)
    .union(Options::PTRACE_O_TRACECLONE)
    .union(Options::PTRACE_O_TRACEFORK)
    .union(Options::PTRACE_O_TRACEVFORK)
    .union(Options::PTRACE_O_TRACEEXEC)
    .union(Options::PTRACE_O_EXITKILL);

fn told(what: &str) -> impl Fn(nix::Error) -> io::Error + '_ {
    move |error| io::Error::other(format!("{what}: {error}"))
}

/// This program, as one of the processes named above.
pub(crate) fn oneself(role: &str) -> Command {
    let mut command = Command::new("/proc/self/exe");
    command.args([MARK, role]);
    command
}

/// The process that makes a node's namespaces, and waits.
pub(super) fn cell(name: &str, listens: &str, arguments: &[String]) -> io::Result<()> {
    set_parent_process_death_signal(Some(rustix::process::Signal::KILL))?;
    SigSet::all().thread_unblock().map_err(told("signals"))?;
    let own = CloneFlags::CLONE_NEWNS
        | CloneFlags::CLONE_NEWPID
        | CloneFlags::CLONE_NEWUTS
        | CloneFlags::CLONE_NEWIPC
        | CloneFlags::CLONE_NEWNET;
    unshare(own).map_err(told("namespaces"))?;
    let mut init = oneself("init").args([name, listens]).args(arguments).spawn()?;
    init.wait().map(|_| ())
}

/// The first process of a node: it sees to the node's files and waits for orphans.
pub(super) fn init(name: &str, listens: &str, arguments: &[String]) -> io::Result<()> {
    set_parent_process_death_signal(Some(rustix::process::Signal::KILL))?;
    nix::unistd::sethostname(name).map_err(told("host name"))?;
    let (none, folder) = (None::<&str>, format!("{BASE}/nodes/{name}"));
    let bind = |from: &str, to: &str| mount(Some(from), to, none, MsFlags::MS_BIND, none);
    mount(none, "/", none, MsFlags::MS_REC | MsFlags::MS_PRIVATE, none).map_err(told("mounts"))?;
    // Nothing of this machine is changed. Where the kernel does not let us say so, rights do.
    let fixed = MsFlags::MS_BIND | MsFlags::MS_REMOUNT | MsFlags::MS_RDONLY;
    let _ = mount(none, "/", none, fixed, none);
    bind(&folder, "/srv").map_err(told("/srv"))?;
    // Some containers forbid this; the old one will do.
    let _ = mount(Some("proc"), "/proc", Some("proc"), MsFlags::empty(), none);
    for (setting, value) in SETTINGS {
        // A kernel that has no such setting does no such thing.
        let _ = fs::write(format!("/proc/sys/net/{setting}"), value);
    }
    let seen = format!("{BASE}/seen");
    let _ = bind(&format!("{seen}/hosts"), "/etc/hosts");
    let _ = bind(&format!("{seen}/resolv.conf"), "/etc/resolv.conf");
    for shared in ["/dev/shm", "/tmp"] {
        let uses = arguments.iter().any(|word| Path::new(word).starts_with(shared));
        let host = if uses { Some(File::open(shared)?) } else { None };
        let all = Some("mode=1777");
        mount(Some("tmpfs"), shared, Some("tmpfs"), MsFlags::empty(), all).map_err(told(shared))?;
        if let Some(host) = host {
            bind_entries(&host, Path::new(shared))?;
        }
    }
    bind(&seen, BASE).map_err(told(BASE))?;
    oneself("program").arg(listens).args(arguments).spawn()?;
    while !matches!(wait(WaitOptions::empty()), Err(rustix::io::Errno::CHILD)) {}
    Ok(())
}

/// Makes the entries of a host folder visible in the node's own folder that is mounted over it.
fn bind_entries(host: &File, target: &Path) -> io::Result<()> {
    let bind = |entry: fs::DirEntry| -> io::Result<()> {
        let (kind, to) = (entry.file_type()?, target.join(entry.file_name()));
        if kind.is_symlink() {
            return std::os::unix::fs::symlink(fs::read_link(entry.path())?, to);
        } else if kind.is_dir() {
            fs::create_dir(&to)?;
        } else if kind.is_file() {
            File::create(&to)?;
        } else {
            return Ok(());
        }
        let none = None::<&str>;
        Ok(mount(Some(&entry.path()), &to, none, MsFlags::MS_BIND | MsFlags::MS_REC, none)?)
    };
    for entry in fs::read_dir(format!("/proc/self/fd/{}", host.as_raw_fd()))?.flatten() {
        // Other processes of the host remove their files at any time.
        let _ = bind(entry);
    }
    Ok(())
}

/// What becomes the program, once the warden has taken hold of it.
pub(super) fn program(listens: &str, arguments: &[String]) -> io::Result<()> {
    io::stdin().read_exact(&mut [0])?;
    personality::set(Persona::ADDR_NO_RANDOMIZE).map_err(told("fixed addresses"))?;
    set_time_stamp_counter_readability(TimeStampCounterReadability::RaiseSIGSEGV)?;
    let (listens, syncs) = (listens.contains('l'), listens.contains('s'));
    let split = arguments.iter().position(|word| word == "--").unwrap_or(0);
    let pairs = arguments[..split].iter().filter_map(|pair| pair.split_once('='));
    let mut command = Command::new(&arguments[split + 1]);
    command.args(&arguments[split + 2..]).current_dir("/srv").env_clear();
    command.envs(ENVIRONMENT).envs(pairs);
    if !listens {
        command.stdin(File::open("/dev/null")?);
    }
    rustix::process::setsid()?;
    // Some programs read it ten times a second. Where it cannot be put there, they are led to it.
    let (none, stat) = (None::<&str>, format!("{BASE}/{}", files::STAT));
    let _ = mount(Some(stat.as_str()), "/proc/self/stat", none, MsFlags::MS_BIND, none);
    inherit_nothing()?;
    apply_filter(&filter(listens, syncs)).map_err(io::Error::other)?;
    Err(command.exec())
}

/// Forgets what whoever started squall had: open files, ignored signals, limits and the like.
/// Programs see all of that, and some do otherwise for it.
fn inherit_nothing() -> io::Result<()> {
    let open = fs::read_dir("/proc/self/fd")?.flatten();
    let open = open.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    let open: Vec<i32> = open.collect();
    for descriptor in open.into_iter().filter(|descriptor| *descriptor > 2) {
        // Those that are to last until the program runs are ours, and close by themselves then.
        let path = format!("/proc/self/fdinfo/{descriptor}");
        let about = fs::read_to_string(path).unwrap_or_default();
        if !closes_by_itself(&about) {
            let _ = nix::unistd::close(descriptor);
        }
    }
    sys::reset_signals();
    rustix::process::umask(rustix::fs::Mode::from_raw_mode(0o022));
    for (resource, wanted) in [(Resource::Nofile, 16_384), (Resource::Stack, 8 << 20)] {
        let most = getrlimit(resource).maximum.map_or(wanted, |most| most.min(wanted));
        setrlimit(resource, Rlimit { current: Some(most), maximum: Some(most) })?;
    }
    Ok(())
}

/// Whether a descriptor closes when another program begins, by what the kernel says of it.
fn closes_by_itself(about: &str) -> bool {
    let flags = about.lines().find_map(|line| line.strip_prefix("flags:"));
    let flags = flags.and_then(|flags| i32::from_str_radix(flags.trim(), 8).ok());
    flags.is_some_and(|flags| flags & libc::O_CLOEXEC != 0)
}

/// Which calls stop a thread.
fn filter(listens: bool, syncs: bool) -> BpfProgram {
    let when = |conditions: &[(u8, SeccompCmpOp, u64)]| {
        let condition = |(argument, operator, value): &(u8, SeccompCmpOp, u64)| {
            let width = SeccompCmpArgLen::Dword;
            SeccompCondition::new(*argument, width, operator.clone(), *value)
        };
        let conditions = conditions.iter().map(condition).collect::<Result<Vec<_>, _>>();
        SeccompRule::new(conditions.expect("calls have six arguments")).expect("one at least")
    };
    let calls = if syncs { &CALLS[..] } else { &CALLS[..WITHOUT_SYNCS] };
    let mut rules: BTreeMap<i64, Vec<SeccompRule>> =
        calls.iter().map(|call| (*call, Vec::new())).collect();
    // Only what waits: with a time-out, or for a word.
    for (call, limit) in
        [(libc::SYS_epoll_wait, 3), (libc::SYS_epoll_pwait, 3), (libc::SYS_poll, 2)]
    {
        rules.insert(call, vec![when(&[(limit, SeccompCmpOp::Ne, 0)])]);
    }
    if listens {
        rules.insert(libc::SYS_read, vec![when(&[(0, SeccompCmpOp::Eq, 0)])]);
    }
    let operation = |value: i32| when(&[(1, SeccompCmpOp::MaskedEq(0x7f), value as u64)]);
    let waits = [libc::FUTEX_WAIT, libc::FUTEX_WAIT_BITSET].map(operation);
    rules.insert(libc::SYS_futex, waits.to_vec());
    let of_socket = (1, SeccompCmpOp::Eq, libc::SOL_SOCKET as u64);
    let limit = |name: i32| when(&[of_socket.clone(), (2, SeccompCmpOp::Eq, name as u64)]);
    let limits = [libc::SO_RCVTIMEO, libc::SO_SNDTIMEO].map(limit);
    rules.insert(libc::SYS_setsockopt, limits.to_vec());
    let copies = [libc::F_DUPFD, libc::F_DUPFD_CLOEXEC];
    let copies = copies.map(|how| when(&[(1, SeccompCmpOp::Eq, how as u64)]));
    rules.insert(libc::SYS_fcntl, copies.to_vec());
    let (other, these) = (SeccompAction::Allow, SeccompAction::Trace(0));
    let here = std::env::consts::ARCH.try_into().expect("this crate is for x86-64");
    let filter = SeccompFilter::new(rules, other, these, here).expect("the two actions differ");
    filter.try_into().expect("it is short")
}

/// The only child of a process, once its arguments have `role` in them.
fn child_of(parent: i32, role: &str) -> io::Result<i32> {
    for _ in 0..100_000 {
        let children = fs::read_to_string(format!("/proc/{parent}/task/{parent}/children"))?;
        let child = children.split(' ').next().and_then(|child| child.parse().ok());
        if let Some(child) = child {
            let words = fs::read(format!("/proc/{child}/cmdline")).unwrap_or_default();
            if words.split(|byte| *byte == 0).nth(2) == Some(role.as_bytes()) {
                return Ok(child);
            }
        }
        std::thread::sleep(Duration::from_micros(50));
    }
    Err(io::Error::other(format!("the {role} of a node does not start")))
}

/// Puts into a node's folder what its program finds there; what its disk has then.
fn furnished(start: &Start, mut disk: Disk, full: bool, folder: &Path) -> io::Result<Disk> {
    match fs::exists(folder)? {
        true => files::limit(folder, false)?,
        false => files::make_disk(folder)?,
    }
    match start.folder {
        Folder::Kept => {}
        Folder::Synced => disk.restore(folder)?,
        Folder::New => {
            empty(folder)?;
            disk = Disk::default();
            lay(folder, &start.files)?;
            if start.syncs {
                disk.keep_all(folder)?;
            }
        }
    }
    disk.full = full;
    if full {
        files::limit(folder, true)?;
    }
    Ok(disk)
}

/// The command of the process that makes a node's namespaces.
fn cell_for(start: &Start) -> Command {
    let listens = if start.listens { "l" } else { "" };
    let syncs = if start.syncs { "s" } else { "" };
    let mut command = oneself("cell");
    command.args([&start.name, &format!(".{listens}{syncs}")]);
    command.args(start.environment.iter().map(|(key, value)| format!("{key}={value}")));
    command.arg("--").args(&start.command);
    command.stdin(Stdio::piped());
    command
}

impl Warden {
    /// Starts a node's program and lets it run until it waits.
    pub(super) fn start(
        &mut self,
        node: usize,
        now: Clock,
        full: bool,
        start: Start,
    ) -> io::Result<()> {
        let name = start.name.clone();
        let folder = Path::new(BASE).join("nodes").join(&name);
        let disk = self.disks.remove(&node).unwrap_or_default();
        let disk = furnished(&start, disk, full, &folder)?;
        let page = ClockPage::create(&shared().join(format!("clock.{name}")))?;
        page.show(now);
        let output = Path::new(BASE).join("printed").join(&name);
        let log = File::options().create(true).append(true).open(&output)?;
        let mut command = cell_for(&start);
        let speech = match start.speaks {
            true => Some(Speech::of(&mut command, log)?),
            false => {
                print_into(&mut command, log)?;
                None
            }
        };
        let mut process = command.spawn()?;
        drop(command);
        let input = process.stdin.take().expect("it was asked for");
        let outer = process.id() as i32;
        let init = child_of(outer, "init")?;
        let first = child_of(init, "program")?;
        let wire = self.plug(node, init, start.boot)?;
        let printed = File::open(&output)?;
        let seen = printed.metadata()?.len();
        let random = Random(start.seed);
        let cell = Cell {
            start,
            process,
            init,
            first,
            page,
            wire,
            disk,
            random,
            printed,
            seen,
            now,
            began: now.steady,
            streams: Streams::new(input, speech)?,
            stand_ins: BTreeSet::new(),
            opened: 0,
            port: 33_000,
            signalled: false,
            ended: None,
            alive: true,
            spins: false,
            listens: false,
            ran: false,
            has_stat: false,
            talks_to_itself: false,
            doubts: Vec::new(),
        };
        self.seat(node, cell);
        ptrace::seize(Pid::from_raw(first), REPORTS).map_err(told("ptrace"))?;
        self.cells[node].streams.begin();
        self.until_it_runs(first, node)
    }

    /// Makes the device of a node whose first process this is.
    fn plug(&self, node: usize, init: i32, boot: u32) -> io::Result<Wire> {
        let net = CloneFlags::CLONE_NEWNET;
        setns(File::open(format!("/proc/{init}/ns/net"))?, net).map_err(told("network"))?;
        let wire = wire::plug(Party { client: false, index: node as u16 }, boot);
        setns(&self.home, net).map_err(told("network"))?;
        wire
    }

    /// Waits until what is to become the program has become it.
    fn until_it_runs(&mut self, first: i32, node: usize) -> io::Result<()> {
        loop {
            let Some((tid, status)) = self.bell.report()? else { continue };
            if tid != first {
                if status & 0xff == 0x7f {
                    sys::resume(tid, false, 0);
                } else {
                    self.exited(tid, status);
                }
                continue;
            }
            if status & 0xff != 0x7f {
                self.cells[node].process_ended(tid, status); // it said why
                return Ok(());
            }
            if status >> 16 == libc::PTRACE_EVENT_EXEC {
                break;
            }
            let signal = if status >> 16 == 0 { status >> 8 & 0xff } else { 0 };
            sys::resume(tid, false, signal);
        }
        self.enter(first, node);
        self.begun(first);
        let mounts = fs::read_to_string(format!("/proc/{first}/mountinfo"))?;
        self.cells[node].has_stat = mounts.contains(files::STAT);
        Ok(())
    }

    /// A process has begun to run a program: it gets our clock, and random bytes of ours.
    pub(super) fn begun(&mut self, tid: i32) {
        if let Err(error) = self.prepare(tid) {
            let node = self.thread(tid).map_or(0, |thread| thread.node);
            self.cells[node]
                .doubt(&format!("runs a program that keeps this machine's time: {error}"));
        }
    }

    fn prepare(&mut self, tid: i32) -> io::Result<()> {
        // Registers can be set only where the call that began it ends.
        sys::resume(tid, true, 0);
        self.next_stop(tid)?;
        let pid = Pid::from_raw(tid);
        let regs = ptrace::getregs(pid)?;
        let node = self.thread(tid).map_or(0, |thread| thread.node);
        let word = |at| memory::words::<1>(tid, at)[0];
        // On the stack: how many arguments, the arguments, 0, the environment, 0, and then pairs.
        let mut at = regs.rsp + 8 * (word(regs.rsp) + 2);
        while word(at) != 0 {
            at += 8;
        }
        at += 8;
        let mut library = 0;
        loop {
            let [kind, value] = memory::words(tid, at);
            match kind {
                libc::AT_NULL => break,
                libc::AT_SYSINFO_EHDR => library = value,
                libc::AT_RANDOM => {
                    let bytes = self.cells[node].random.bytes(16);
                    memory::write(tid, value, &bytes);
                }
                _ => {}
            }
            at += 16;
        }
        let mut old = [0; 3];
        memory::read(tid, regs.rip, &mut old);
        memory::write_code(tid, regs.rip, &[0x0f, 0x05, 0xcc])?; // syscall; int3
        let (path, place) =
            (format!("{BASE}/clock.{}\0", self.cells[node].start.name), regs.rsp - 1024);
        memory::write(tid, place, path.as_bytes());
        let open = [place, libc::O_RDWR as u64, 0, 0, 0, 0];
        let file = self.inject(tid, regs, libc::SYS_open, open)?;
        let (read, write, run) = (libc::PROT_READ, libc::PROT_WRITE, libc::PROT_EXEC);
        for (page, rights) in [(0, read | write), (4096, read | run)] {
            let how = (libc::MAP_SHARED | libc::MAP_FIXED_NOREPLACE) as u64;
            let map = [PAGE + page, 4096, rights as u64, how, file, page];
            self.inject(tid, regs, libc::SYS_mmap, map)?;
        }
        self.inject(tid, regs, libc::SYS_close, [file, 0, 0, 0, 0, 0])?;
        memory::write_code(tid, regs.rip, &old)?;
        ptrace::setregs(pid, regs)?;
        if library != 0 {
            super::clock::patch(tid, library, &self.functions)?;
        }
        Ok(())
    }

    /// The next time that a thread stops.
    fn next_stop(&mut self, tid: i32) -> io::Result<i32> {
        loop {
            match self.bell.report()? {
                Some((who, status)) if who == tid && status & 0xff == 0x7f => return Ok(status),
                Some((who, _)) if who == tid => return Err(io::Error::other("it has ended")),
                Some((who, status)) if status & 0xff != 0x7f => self.exited(who, status),
                _ => {}
            }
        }
    }

    /// Makes a call of the kernel in a thread's name.
    fn inject(
        &mut self,
        tid: i32,
        mut regs: super::threads::Regs,
        call: i64,
        arguments: [u64; 6],
    ) -> io::Result<u64> {
        let pid = Pid::from_raw(tid);
        (regs.rax, regs.orig_rax) = (call as u64, u64::MAX);
        [regs.rdi, regs.rsi, regs.rdx, regs.r10, regs.r8, regs.r9] = arguments;
        ptrace::setregs(pid, regs)?;
        loop {
            sys::resume(tid, false, 0);
            // The filter stops it too.
            let status = self.next_stop(tid)?;
            if status >> 16 == 0 && status >> 8 & 0xff == libc::SIGTRAP {
                break;
            }
        }
        match ptrace::getregs(pid)?.rax as i64 {
            error @ -4095..0 => Err(io::Error::from_raw_os_error(-error as i32)),
            result => Ok(result as u64),
        }
    }

    /// Kills all processes of a node, and waits until they are gone.
    pub(super) fn kill(&mut self, node: usize) {
        let Some(cell) = self.cells.get_mut(node).filter(|cell| cell.alive) else { return };
        cell.alive = false;
        let _ = nix::sys::signal::kill(Pid::from_raw(cell.init), Signal::SIGKILL);
        while self.threads.iter().any(|thread| thread.node == node) {
            match self.bell.next() {
                Ok(Some((tid, status))) if status & 0xff != 0x7f => self.forget(tid),
                Ok(_) => {}
                Err(_) => self.threads.retain(|thread| thread.node != node),
            }
        }
        self.timers.retain(|timer| timer.node != node);
        let cell = &mut self.cells[node];
        // The bell may have told of its end already.
        let _ = cell.process.wait();
        let mut disk = std::mem::take(&mut cell.disk);
        disk.syncs.clear();
        self.disks.insert(node, disk);
    }
}

/// Lays files into a node's folder.
fn lay(folder: &Path, texts: &[(String, String)]) -> io::Result<()> {
    for (name, text) in texts {
        let path = folder.join(name);
        if let Some(above) = path.parent() {
            fs::create_dir_all(above)?;
        }
        fs::write(path, text)?;
    }
    Ok(())
}

/// The folders and files that all nodes see.
pub(super) fn furnish(hosts: &str) -> io::Result<()> {
    let base = Path::new(BASE);
    for folder in ["seen", "nodes", "printed"] {
        fs::create_dir_all(base.join(folder))?;
    }
    files::mount_disk(&base.join("printed"), MsFlags::empty(), PRINTED_ROOM)?;
    fs::write(files::shared().join("hosts"), hosts)?;
    fs::write(files::shared().join(files::STAT), files::PROCESS)?;
    // Nobody answers there, and at once: else servers wait for names before they listen.
    fs::write(files::shared().join("resolv.conf"), "nameserver 127.0.0.1\n")
}
