//! The run's side of its warden: the process that holds the programs.
//!
//! A run lives on one thread, and so does its warden's other end: a protocol makes its nodes from
//! plain data alone, so they find the run here.

use crate::config::{Client, Config};
use crate::maelstrom::Stage;
use crate::order::{Clock, Order, Party, Start, Told, What, receive, send};
use crate::speak::Outcome;
use crate::transcript::Transcript;
use crate::words;
use squall::engine::plan::Plan;
use squall::engine::scenario::Roster;
use squall::engine::scenario::fault::{Fault, Unsynced};
use squall::engine::subject::PlanError;
use squall::prelude::*;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::rc::Rc;

/// How long a program may take to be ready.
pub(crate) const PATIENCE: Span = Span::secs(30);

thread_local! {
    static RUN: RefCell<Option<Rc<Run>>> = const { RefCell::new(None) };
}

/// A run of programs.
pub(crate) struct Run {
    pub(crate) roster: Roster,
    /// The kind of nodes that clients ask, and whether each has its own, which it asks by lines.
    pub(crate) asked: Option<String>,
    pub(crate) by_lines: bool,
    /// Whether messages between a client and its program bypass the network. They do not in plans
    /// without `cluster.client_kind`, which earlier releases stored.
    pub(crate) direct_hop: bool,
    /// What distinguishes the latest violation of `runs` from others with its reason code.
    pub(crate) cause: RefCell<Option<String>>,
    /// The first response that a client could not parse. It makes the run an error.
    pub(crate) malformed: RefCell<Option<String>>,
    /// Whether a crash may lose what was not synced.
    pub(crate) syncs: bool,
    /// How long a program may take to be ready when it starts first.
    pub(crate) patience: Span,
    /// Whether a disk may be full.
    pub(crate) fills: bool,
    warden: RefCell<Option<Warden>>,
    /// What is known of each node beyond its process.
    pub(crate) known: RefCell<BTreeMap<NodeId, Known>>,
    doubts: RefCell<BTreeSet<String>>,
    /// How a server first refused what a client asked.
    pub(crate) refusal: RefCell<Option<String>>,
    /// The last response that was not a success.
    pub(crate) last_error: RefCell<Option<String>>,
    /// Where all that they say is written down, if it is.
    pub(crate) transcript: Option<Transcript>,
    /// What programs of Maelstrom have beside them.
    pub(crate) stage: Stage,
}

/// What is known of a node beyond its process.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Known {
    /// When it first started, by its steady clock.
    pub(crate) born: u64,
    /// How far its wall clock is ahead: two clocks never agree, and programs draw from them.
    pub(crate) ahead: u64,
    /// What its disk would say if a crash had lost nothing.
    pub(crate) latest: u64,
}

/// The process that holds the programs.
struct Warden {
    process: Child,
    input: Option<ChildStdin>,
    output: BufReader<ChildStdout>,
    /// Dropped after the process has exited.
    keeping: Option<squall::cleanup::Guard>,
}

/// Ends the run that it began.
pub(crate) struct Begun {
    #[cfg(all(target_os = "linux", target_arch = "x86_64"))]
    _together: Option<crate::inside::Together>,
}

impl Drop for Begun {
    fn drop(&mut self) {
        let run = RUN.with(|run| run.borrow_mut().take());
        if let Some(warden) = run.and_then(|run| run.warden.borrow_mut().take()) {
            drop(warden);
        }
    }
}

impl Drop for Warden {
    fn drop(&mut self) {
        // It ends its nodes, and then itself, when nobody gives orders any more.
        drop(self.input.take());
        let _ = self.process.wait();
    }
}

/// Whether a fault may lose what a program has not synced, or concerns how it syncs.
fn touches_disks(fault: &Fault) -> bool {
    let loses = fault.crash.as_ref().is_some_and(|crash| crash.unsynced != Unsynced::Keep);
    loses || fault.disk.is_some() || fault.slow.as_ref().is_some_and(|slow| slow.disk.is_some())
}

impl Run {
    /// Begins a run on this thread.
    ///
    /// # Errors
    /// A program is not installed, or this machine cannot run programs.
    pub(crate) fn begin(plan: &Plan, config: &Config, stage: Stage) -> Result<Begun, PlanError> {
        let commands = config.programs.values().filter_map(|program| program.command.first());
        commands.into_iter().try_for_each(|command| installed(command))?;
        let roster = Roster::new(&plan.cluster, &[]);
        let address = |id| Party::from(id).address();
        let host = |id| format!("{} {}\n", address(id), roster.name(id));
        let hosts: String = roster.participants().map(host).collect();
        let keep = config.keep.as_deref().unwrap_or_default();
        let transcript = match &config.keep {
            Some(folder) => {
                Some(Transcript::new(Path::new(folder), &roster).map_err(|error| {
                    PlanError(format!("cannot keep the run in {folder}: {error}"))
                })?)
            }
            None => None,
        };
        let warden = Warden::start(&format!("127.0.0.1 localhost\n{hosts}"), keep);
        let warden = warden.map_err(|error| {
            PlanError(format!("programs cannot run here: {error}; `squall doctor` says what to do"))
        })?;
        #[cfg(all(target_os = "linux", target_arch = "x86_64"))]
        let _together = crate::inside::Together::with(warden.process.id());
        let run = Run {
            roster,
            asked: config.asked().map(str::to_string),
            by_lines: config.client == Client::Lines,
            direct_hop: config.client == Client::Lines && plan.cluster.client_kind.is_some(),
            cause: RefCell::default(),
            malformed: RefCell::default(),
            syncs: plan.faults.iter().any(touches_disks),
            // One that is not ready by then has no part in the run.
            patience: PATIENCE.min(plan.scenario.duration / 4 * 3),
            fills: plan.faults.iter().any(|fault| fault.disk.as_ref().is_some_and(|it| it.full)),
            warden: RefCell::new(Some(warden)),
            known: RefCell::default(),
            doubts: RefCell::default(),
            refusal: RefCell::default(),
            last_error: RefCell::default(),
            transcript,
            stage,
        };
        RUN.with(|place| *place.borrow_mut() = Some(Rc::new(run)));
        Ok(Begun {
            #[cfg(all(target_os = "linux", target_arch = "x86_64"))]
            _together,
        })
    }

    /// The run of this thread.
    pub(crate) fn current() -> Rc<Run> {
        let run = RUN.with(|run| run.borrow().clone());
        run.expect("programs run within `Programs::run` alone")
    }

    /// Whether this thread has a run in which clients reach their programs directly.
    pub(crate) fn has_direct_hop() -> bool {
        RUN.with(|run| run.borrow().as_ref().is_some_and(|run| run.direct_hop))
    }

    /// Lets something happen to a node.
    pub(crate) fn order(&self, node: NodeId, now: Clock, full: bool, what: What) -> Told {
        let order = Order { node: node.index() as u16, now, full, what };
        let mut warden = self.warden.borrow_mut();
        let told = warden
            .as_mut()
            .map_or_else(|| Err(io::Error::other("the run is over")), |warden| warden.obey(&order));
        let told = told.unwrap_or_else(|error| {
            let failed = Some(format!("the process that holds the programs is gone: {error}"));
            Told { failed, ..Told::default() }
        });
        let name = self.roster.name(node);
        let doubts = told.doubts.iter().map(|doubt| format!("{name} {doubt}"));
        self.doubts.borrow_mut().extend(doubts);
        told
    }

    /// Remembers a response to a client if it is an error.
    pub(crate) fn note_outcome(&self, server: &str, outcome: &Outcome, response: &[u8]) {
        if !matches!(outcome, Outcome::Done(_)) {
            let response = words::of(response).replace(['\r', '\n'], " ");
            self.last_error.replace(Some(format!("{server} answers `{response}`")));
        }
    }

    /// A server has refused what a client asked, and these are its words.
    pub(crate) fn refused(&self, server: &str, said: &[u8]) {
        let told = || format!("{server} answers `{}`", words::of(said));
        self.refusal.borrow_mut().get_or_insert_with(told);
    }

    /// What may make another run of the same plan differ.
    pub(crate) fn doubts(&self) -> Vec<String> {
        self.doubts.borrow().iter().cloned().collect()
    }
}

impl Warden {
    fn start(hosts: &str, keep: &str) -> io::Result<Warden> {
        let mut command = helper("warden")?;
        let mut process =
            command.args([hosts, keep]).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let input = process.stdin.take();
        let output = BufReader::new(process.stdout.take().expect("it was asked for"));
        let mut warden = Warden { process, input, output, keeping: None };
        let told: Told = receive(&mut warden.output)?;
        if let Some(why) = told.failed {
            return Err(io::Error::other(why));
        }
        #[cfg(all(target_os = "linux", target_arch = "x86_64"))]
        if !keep.is_empty() {
            warden.keeping = Some(crate::inside::keep_on_exit(&warden.process)?);
        }
        Ok(warden)
    }

    fn obey(&mut self, order: &Order) -> io::Result<Told> {
        let input = self.input.as_mut().expect("it is open until the end");
        send(input, order)?;
        receive(&mut self.output)
    }
}

#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
fn helper(role: &str) -> io::Result<Command> {
    use std::os::unix::process::CommandExt;
    let mut command = crate::inside::oneself(role);
    // Ctrl-C must reach only squall: if it killed the programs, the run would report their exit.
    command.process_group(0);
    Ok(command)
}

#[cfg(not(all(target_os = "linux", target_arch = "x86_64")))]
fn helper(_: &str) -> io::Result<Command> {
    Err(io::Error::other("they need Linux on x86-64"))
}

/// Whether this machine can hold programs.
pub(crate) fn trial() -> io::Result<()> {
    let mut warden = Warden::start("", "")?;
    // Something that is there wherever squall is.
    let program = std::env::current_exe()?.to_string_lossy().into_owned();
    let start = Start { name: "n1".to_string(), command: vec![program], ..Start::default() };
    let what = What::Start(Box::new(start));
    let told = warden.obey(&Order { node: 0, now: Clock::default(), full: false, what })?;
    told.failed.map_or(Ok(()), |why| Err(io::Error::other(why)))
}

/// Where programs are looked for.
pub(crate) const FOLDERS: [&str; 6] =
    ["/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"];

/// Programs that people are likely to use, with their packages of Debian.
pub(crate) const PACKAGES: [(&str, &str); 10] = [
    ("etcd", "etcd-server"),
    ("haproxy", "haproxy"),
    ("java", "default-jre-headless"),
    ("memcached", "memcached"),
    ("nginx", "nginx"),
    ("node", "nodejs"),
    ("python3", "python3"),
    ("redis-sentinel", "redis-sentinel"),
    ("redis-server", "redis-server"),
    ("valkey-server", "valkey-server"),
];

#[cfg(unix)]
fn is_executable(file: &Path) -> bool {
    use std::os::unix::fs::PermissionsExt;
    file.metadata().is_ok_and(|about| about.permissions().mode() & 0o111 != 0)
}

#[cfg(not(unix))]
fn is_executable(_: &Path) -> bool {
    true
}

fn has_crlf_shebang(file: &Path) -> bool {
    let mut line = Vec::new();
    let read = File::open(file)
        .and_then(|file| BufReader::new(file.take(256)).read_until(b'\n', &mut line));
    read.is_ok() && line.starts_with(b"#!") && line.ends_with(b"\r\n")
}

/// That a program is there.
pub(crate) fn installed(program: &str) -> Result<(), PlanError> {
    let places = match program.contains('/') {
        true => vec![PathBuf::from(program)],
        false => FOLDERS.iter().map(|folder| Path::new(folder).join(program)).collect(),
    };
    let mut places = places.into_iter().filter(|place| place.is_file());
    if let Some(place) = places.next() {
        if !is_executable(&place) {
            return Err(PlanError(format!("{program} is no program: chmod +x makes it one")));
        }
        if has_crlf_shebang(&place) {
            return Err(PlanError(format!(
                "{program}:1: the `#!` line ends with CRLF, which Linux cannot run; use LF"
            )));
        }
        return Ok(());
    }
    if program.contains('/') {
        return Err(PlanError(format!("there is no program {program}")));
    }
    let package = PACKAGES.iter().find(|(name, _)| *name == program);
    Err(PlanError(match package {
        Some((_, package)) => {
            format!("{program} is not installed; on Debian: apt-get install {package}")
        }
        None => format!("{program} is not installed: it is in none of {}", FOLDERS.join(", ")),
    }))
}
