//! The requests that a simulator sends to its tracer, the responses, and their framing.

use crate::error::Error;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::path::PathBuf;

pub use crate::disk::{FilesystemModel, Survival};
pub use crate::net::{Datagram, Packet, Segment, SegmentKind, TcpSettings};

/// The settings of a whole run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Settings {
    /// The contents of `/etc/hosts` on every node.
    pub hosts: String,
    /// The directory that receives each node's `/srv` when the tracer exits.
    pub keep: Option<PathBuf>,
    /// The file that receives the syscall log.
    pub syscall_log: Option<PathBuf>,
    /// The parameters of TCP.
    pub tcp: TcpSettings,
    /// The behaviour of the nodes' disks.
    pub disk: DiskSettings,
    /// Whether the seed decides which runnable thread runs next.
    pub shuffle_threads: bool,
}

/// The behaviour of a node's disk.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct DiskSettings {
    /// Which changes a sync makes durable.
    pub model: FilesystemModel,
    /// The age in nanoseconds at which dirty data is written back. `None` means never.
    pub writeback: Option<u64>,
    /// Whether the run can have an [`Input::PowerLoss`] or [`Input::Wipe`]. If not, the tracer
    /// keeps no durable copy of files.
    pub can_lose_power: bool,
    /// Whether the run can restore a backup, which needs the history of the disk.
    pub has_backups: bool,
    /// Whether the disk can be full. If not, `fallocate` leaves files sparse.
    pub can_fill: bool,
}

/// The resources that a node may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Limits {
    /// Resident memory, in bytes.
    pub memory: u64,
    /// The size of the disk, and that of `/run` and `/dev/shm` together, in bytes.
    pub disk: u64,
    /// Processes and threads.
    pub processes: u32,
    /// The CPUs that programs see, from 1 to [`Limits::MAX_CPUS`].
    pub cpus: u32,
}

impl Limits {
    /// The most CPUs that a node can have.
    pub const MAX_CPUS: u32 = 64;
}

impl Default for Limits {
    fn default() -> Limits {
        Limits { memory: 8_000_000_000, disk: 8_000_000_000, processes: 4096, cpus: 1 }
    }
}

/// How often a thread is delayed before a trapped syscall, and again after it. Default: never.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Preemption {
    /// The probability that the other runnable threads run first, in parts per million.
    pub preempt_ppm: u32,
    /// The probability that the thread stalls, in parts per million.
    pub stall_ppm: u32,
    /// The longest stall, in nanoseconds.
    pub max_stall: u64,
}

/// The readings of a node's clocks, in nanoseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Clock {
    /// `CLOCK_MONOTONIC`.
    pub monotonic: u64,
    /// `CLOCK_REALTIME`.
    pub wall: u64,
}

/// Identifies a command of a node, together with all processes that descend from it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct JobId(pub u32);

/// Identifies a connection of a client that the simulator implements.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ClientId(pub u64);

/// Identifies a disk sync of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SyncId(pub u64);

/// Applies inputs to a node, and runs its threads until all of them are blocked.
#[derive(Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Request {
    /// The index of the node. Its first input must be [`Input::Boot`].
    pub node: u32,
    /// The node's clocks, which stand still during the request.
    pub clock: Clock,
    /// The time since the run began, in nanoseconds, for the syscall log.
    pub run_time: u64,
    /// Whether the node's disk is full.
    pub disk_full: bool,
    /// Whether the node is paused. If so, only its network stack runs.
    pub paused: bool,
    /// The inputs, in order. None are needed if only time has passed.
    pub inputs: Vec<Input>,
}

/// Something that happens to a node.
#[derive(Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Input {
    /// Prepares the node for commands: at first, and after a kill or a power loss.
    Boot(Box<Boot>),
    /// Starts a command.
    Spawn(JobId, Box<Command>),
    /// Appends bytes to the standard input of a command.
    Stdin(JobId, #[serde(with = "serde_bytes")] Vec<u8>),
    /// Sends SIGTERM to the first process of a command, and to those that it leaves behind.
    Terminate(JobId),
    /// Kills all processes. The machine keeps running, so their connections are closed.
    Kill,
    /// Stops the machine without sending anything, and decides the fate of unsynced changes.
    PowerLoss {
        /// Which unsynced changes survive.
        survival: Survival,
        /// The seed for that decision.
        seed: u64,
    },
    /// Like a power loss, but replaces the disk.
    Wipe {
        /// The age in nanoseconds of the backup to restore, or `None` for a new disk.
        backup: Option<u64>,
    },
    /// A packet arrives from another node.
    Packet(Packet),
    /// A sync has completed or failed.
    SyncDone {
        /// The sync, as reported in [`Response::syncs`].
        id: SyncId,
        /// Whether it succeeded.
        ok: bool,
    },
    /// A client of the simulator acts on its connection, with no latency.
    Client(ClientId, ClientAction),
}

/// The machine of a node.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Boot {
    /// The host name.
    pub name: String,
    /// The address of `eth0`.
    pub address: Ipv4Addr,
    /// The seed of all randomness until the next boot.
    pub seed: u64,
    /// Files for `/srv`, as relative paths and contents. A new disk gets all of them; later boots
    /// write those that have changed since the previous boot.
    pub files: Vec<(String, Vec<u8>)>,
    /// The paths in `files` that are executable, besides those that begin with `#!`.
    pub executables: Vec<String>,
    /// The user who owns `/srv` and runs commands. Default: the user who runs the tracer.
    pub user: Option<String>,
    /// The words of all commands and environment values. Host files that they name stay visible
    /// even if they are below a directory that is private to the node.
    pub referenced: Vec<String>,
    /// The resources that the node may use.
    pub limits: Limits,
    /// How often its threads are preempted or stalled.
    pub preemption: Preemption,
}

impl Boot {
    /// Creates a machine with no files and the default user and limits.
    #[must_use]
    pub fn new(name: String, address: Ipv4Addr, seed: u64) -> Boot {
        let (files, executables, referenced) = Default::default();
        let (limits, preemption) = Default::default();
        Boot { name, address, seed, files, executables, user: None, referenced, limits, preemption }
    }
}

/// A program to run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Command {
    /// The program and its arguments.
    pub words: Vec<String>,
    /// Environment variables, in addition to `PATH`, `HOME`, `LANG`, `PYTHONUNBUFFERED` and
    /// those that name the file of [`Stream::Sdk`].
    pub environment: Vec<(String, String)>,
    /// Whether standard input is a pipe for [`Input::Stdin`] rather than `/dev/null`.
    pub has_stdin: bool,
}

/// What a client of the simulator does with its connection.
#[derive(Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ClientAction {
    /// Connects from this address to a port of the node.
    Connect {
        /// The client's address, which must be in 10.1.0.0/16.
        from: Ipv4Addr,
        /// The server's port.
        port: u16,
    },
    /// Sends bytes. May follow `Connect` immediately.
    Send(#[serde(with = "serde_bytes")] Vec<u8>),
    /// Resets the connection.
    Reset,
}

/// What a client of the simulator observes on its connection.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ClientEvent {
    /// The connection is established.
    Connected,
    /// The server sent bytes.
    Data(#[serde(with = "serde_bytes")] Vec<u8>),
    /// The connection was refused, closed or reset. The id is no longer valid.
    Closed,
}

/// An output stream of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Stream {
    /// Standard output.
    Stdout,
    /// Standard error.
    Stderr,
    /// The JSON Lines file of the Antithesis SDKs.
    Sdk,
}

/// Bytes that a command wrote. They need not end with a line or a character.
#[derive(Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Output {
    /// The command.
    pub job: JobId,
    /// The stream that it wrote to.
    pub stream: Stream,
    /// What it wrote.
    #[serde(with = "serde_bytes")]
    pub bytes: Vec<u8>,
}

/// How a process ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ExitStatus {
    /// It exited with this code.
    Code(u8),
    /// It was killed by the signal with this name, such as `SIGABRT`.
    Signal(String),
}

/// An established TCP connection with another node or a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Connection {
    /// The other end.
    pub peer: SocketAddrV4,
    /// Whether this node opened the connection.
    pub outgoing: bool,
}

/// Something that the user should know about a program.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Warning {
    /// It made a syscall, or used a feature of one, that the tracer refuses. The text names it.
    Refused(String),
    /// It uses something that can make runs differ. The text is a noun phrase.
    NotRepeatable(String),
}

/// What a node did during a request.
#[derive(Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Response {
    /// Packets for other nodes. All packets in one inner list have the same destination and travel
    /// as one message.
    pub packets: Vec<Vec<Packet>>,
    /// Events on the connections of the simulator's clients.
    pub clients: Vec<(ClientId, ClientEvent)>,
    /// The monotonic time at which the node needs another request.
    pub wake: Option<u64>,
    /// What its commands wrote, in order.
    pub output: Vec<Output>,
    /// Syncs that have begun. Each needs an [`Input::SyncDone`], unless the node is killed.
    pub syncs: Vec<SyncId>,
    /// TCP ports on which it has begun to listen.
    pub listening: Vec<u16>,
    /// Its connections, in order, if they have changed.
    pub connections: Option<Vec<Connection>>,
    /// Commands that have ended, with the status of their first process. A command whose first
    /// process exits with 0, or that was terminated, ends with its last process.
    pub exits: Vec<(JobId, ExitStatus)>,
    /// The unsynced changes that a power loss lost or tore, such as `write to /srv/wal`.
    pub lost: Vec<String>,
    /// Warnings that this node has not reported before.
    pub warnings: Vec<Warning>,
}

/// The tracer's reply to its settings or to a request.
pub(crate) type Reply = Result<Response, Error>;

/// Writes a value, preceded by its length.
pub(crate) fn send(to: &mut impl Write, value: &impl Serialize) -> io::Result<()> {
    let mut frame = postcard::to_extend(value, vec![0; 4]).map_err(io::Error::other)?;
    let length = u32::try_from(frame.len() - 4).map_err(io::Error::other)?;
    frame[..4].copy_from_slice(&length.to_le_bytes());
    to.write_all(&frame)
}

/// Reads a value that [`send`] wrote.
pub(crate) fn receive<T: DeserializeOwned>(from: &mut impl Read) -> io::Result<T> {
    let mut length = [0; 4];
    from.read_exact(&mut length)?;
    let mut frame = vec![0; u32::from_le_bytes(length) as usize];
    from.read_exact(&mut frame)?;
    postcard::from_bytes(&frame).map_err(io::Error::other)
}
