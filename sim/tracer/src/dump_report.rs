//! The request for a dump of nodes, and the report of what was written.

use crate::frame::Frame;
use crate::ipc::{Clock, ExitStatus};
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

/// Where the tracer writes a dump, or the core of a process that hangs.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CoreSettings {
    /// The directory, which must be missing, empty or an earlier dump. It is replaced as a whole.
    pub directory: PathBuf,
    /// The maximum number of bytes to write, not counting holes.
    pub size_limit: u64,
    /// Whether the tracer keeps a core when a program exits with a code other than 0, as it does
    /// when a process crashes. Such cores stay in memory until a dump is requested.
    pub includes_failed_exits: bool,
}

/// A request to write the cores and the files of nodes to [`CoreSettings::directory`].
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct DumpRequest {
    /// The index and the clock readings of each node.
    pub nodes: Vec<(u32, Clock)>,
    /// Whether to write only the core of each node's most recently failed process.
    pub only_exits: bool,
}

/// What was written about one node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct NodeDump {
    /// The most recently failed processes, followed by the live ones.
    pub processes: Vec<ProcessDump>,
    /// The copy of the node's writable directories.
    pub files: Option<PathBuf>,
    /// The node's disk after a power loss in which no unsynced change survives.
    pub durable_files: Option<PathBuf>,
    /// Human-readable notes on what was omitted from the dump, and why.
    pub omissions: Vec<String>,
}

/// The state of one process.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ProcessDump {
    /// The process's id on its node.
    pub pid: i32,
    /// The command line, joined with spaces.
    pub arguments: String,
    /// If the process was dumped as it exited: its status, and the nanoseconds since the run began.
    pub exit: Option<(ExitStatus, u64)>,
    /// The language runtime in the process.
    pub runtime: Runtime,
    /// The stacks of the threads, and of the goroutines that are not on a thread.
    pub stacks: Vec<Stack>,
    /// The core, unless it exceeds the size limit.
    pub core: Option<Core>,
}

/// A language runtime that needs its own tool to show its stacks and variables.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Runtime {
    /// No runtime, as in C and Rust, or an unknown runtime.
    #[default]
    Native,
    /// Go's runtime.
    Go,
    /// The `HotSpot` JVM.
    Jvm,
    /// The `CPython` interpreter.
    Python,
}

/// The stack of a thread or a goroutine.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Stack {
    /// Whose stack it is, such as `thread 3 (flusher)` or `goroutine 17`.
    pub owner: String,
    /// The frames, innermost first.
    pub frames: Vec<Frame>,
}

/// The paths that a debugger needs on the host.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Core {
    /// The ELF core file.
    pub path: PathBuf,
    /// The executable's path on the host. It is a copy if only the node has that file.
    pub executable: PathBuf,
    /// The directory with copies of the libraries that the host does not have.
    pub libraries: Option<PathBuf>,
}

/// A process that a signal such as SIGSEGV or SIGABRT has killed.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Crash {
    /// The name of the process's executable, cut to 15 bytes.
    pub name: String,
    /// The signal's name.
    pub signal: String,
    /// The time since the run began, in nanoseconds.
    pub at: u64,
    /// The stack of the thread that received the signal.
    pub stack: Vec<Frame>,
}

impl ProcessDump {
    /// Returns the shell commands that open the core.
    #[must_use]
    pub fn debugger_commands(&self) -> Vec<String> {
        let Some(Core { path, executable, libraries }) = &self.core else { return Vec::new() };
        let quote = |text: &str| shlex::try_quote(text).unwrap_or_default().into_owned();
        let [executable, core] = [executable, path].map(|path| quote(&path.to_string_lossy()));
        let search = |path: &Path| quote(&format!("set solib-search-path {}", path.display()));
        let option = libraries.as_deref().map(|path| format!("-iex {} ", search(path)));
        let mut commands = vec![format!("gdb {}{executable} {core}", option.unwrap_or_default())];
        match self.runtime {
            Runtime::Native => {}
            Runtime::Go => commands.push(format!("dlv core {executable} {core}")),
            Runtime::Jvm => commands.push(format!("jhsdb jstack --exe {executable} --core {core}")),
            Runtime::Python => commands.push(format!("py-spy dump --locals --core {core}")),
        }
        commands
    }
}

impl Core {
    /// Prefixes the relative paths with a directory.
    pub(crate) fn move_to(&mut self, directory: &Path) {
        for path in [&mut self.path, &mut self.executable].into_iter().chain(&mut self.libraries) {
            *path = directory.join(&path);
        }
    }
}
