//! The main loop of the tracer process.

use crate::arch::Vdso;
use crate::coverage::Coverage;
use crate::dump;
use crate::error::{During, Error};
use crate::ipc::{self, Input, Reply, Request, Response, SnapshotRequest};
use crate::keep::Keep;
use crate::node::{HandleListener, Node, Shared};
use crate::ptrace::interrupts;
use crate::sandbox;
use crate::snapshot::Store;
use crate::syscall::log::SyscallLog;
use procfs_core::FromRead;
use procfs_core::process::Status;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs::File;
use std::io::{self, BufReader, Read};
use std::os::fd::AsFd;
use std::process::ExitCode;
use std::rc::Rc;

/// The tracer's standard input, which reports end-of-file once the tracer has received SIGTERM.
struct Requests(File);

impl Read for Requests {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = || if interrupts::is_terminated() { Ok(0) } else { self.0.read(buffer) };
        interrupts::interruptible(read)
    }
}

struct Server {
    shared: Rc<Shared>,
    keep: Option<Keep>,
    nodes: BTreeMap<u32, Node>,
    snapshots: Store,
}

/// Handles requests until the simulator closes the pipe or exits.
pub(crate) fn serve() -> ExitCode {
    let streams =
        [io::stdin().as_fd().try_clone_to_owned(), io::stdout().as_fd().try_clone_to_owned()];
    let [Ok(input), Ok(output)] = streams else { return ExitCode::FAILURE };
    let (mut input, mut output) = (BufReader::new(Requests(input.into())), File::from(output));
    let mut server = match Server::start(&mut input, &mut output) {
        Ok(server) => server,
        Err(error) => {
            let _ = ipc::send(&mut output, &Reply::Err(error));
            return ExitCode::FAILURE;
        }
    };
    let mut reply = Ok(Response::default());
    while ipc::send(&mut output, &reply).is_ok()
        && reply.is_ok()
        && let Ok(request) = ipc::receive(&mut input)
    {
        reply = server.handle(request);
    }
    match server.shut_down(reply.is_ok()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}

impl Server {
    fn start(input: &mut impl Read, output: &mut File) -> Result<Server, Error> {
        let (settings, host) = sandbox::enter(input, output)?;
        interrupts::install()?;
        let keep = settings.keep.as_deref().map(Keep::open).transpose()?;
        let log = settings.syscall_log.as_deref().map(SyscallLog::create).transpose()?;
        settings.cores.iter().for_each(dump::enable_hang_core);
        let status = Status::from_file("/proc/self/status").during("read /proc")?;
        let shared = Shared {
            log: log.map(RefCell::new),
            vdso: Vdso::read()?,
            handles: HandleListener::bind(&host.scratch().join("handles"))?,
            pid_namespace_depth: status.nspid.map_or(1, |ids| ids.len()),
            files: RefCell::default(),
            coverage: RefCell::new(settings.measures_coverage.then(Coverage::default)),
            settings,
            host,
        };
        Ok(Server {
            shared: Rc::new(shared),
            keep,
            nodes: BTreeMap::new(),
            snapshots: Store::new()?,
        })
    }

    fn handle(&mut self, request: Request) -> Reply {
        if let Some(snapshot) = request.snapshot {
            let memory = self.snapshots.handle(snapshot, request.node, &mut self.nodes);
            if matches!(snapshot, SnapshotRequest::EndRun) {
                let Shared { coverage, settings, host, .. } = &*self.shared;
                coverage.replace(settings.measures_coverage.then(Coverage::default));
                let _ = std::fs::remove_dir_all(host.scratch().join("cores"));
            }
            let obstacle = self.snapshots.obstacle.take();
            return Ok(Response { memory, obstacle, ..Response::default() });
        }
        if let Some(request) = &request.dump {
            let dumps =
                dump::dump_nodes(self.shared.settings.cores.as_ref(), &self.nodes, request)?;
            return Ok(Response { dumps, ..Response::default() });
        }
        if let Some(request) = &request.pack {
            let packed = crate::image::pack::write(request, &self.shared.host);
            return Ok(Response { used_files: packed.during("pack")?, ..Response::default() });
        }
        if request.ends_coverage {
            let mut coverage = self.shared.coverage.take().unwrap_or_default();
            self.nodes.values().for_each(|node| node.read_final_counters(&mut coverage));
            return Ok(Response { coverage: coverage.into_report(), ..Response::default() });
        }
        let node = match (self.nodes.entry(request.node), request.inputs.first()) {
            (Entry::Occupied(node), _) => node.into_mut(),
            (Entry::Vacant(slot), Some(Input::Boot(boot))) => {
                slot.insert(Node::new(self.shared.clone(), boot, request.clock)?)
            }
            (Entry::Vacant(_), _) => return Err("it has not booted").during("run a node"),
        };
        let response = node.handle(request)?;
        self.snapshots.exercise(node);
        Ok(response)
    }

    /// Kills the nodes, saves their files and flushes the syscall log. After an error (`is_idle` is
    /// false), a thread may still be running or untracked, so the processes are killed but not
    /// reaped.
    fn shut_down(&mut self, is_idle: bool) -> Result<(), Error> {
        self.snapshots.clear();
        for node in self.nodes.values_mut() {
            if is_idle {
                node.kill();
            } else if let Some(sandbox) = node.sandbox.take() {
                sandbox.kill();
                std::mem::forget(sandbox);
            }
            if let Some(keep) = &self.keep {
                let top = if node.boot.container.is_some() { "" } else { "srv" };
                keep.save(&node.boot.name, &node.volumes.disk().join(top))?;
                for (target, changes) in node.volumes.mount_changes() {
                    keep.save(&format!("{}/{}", node.boot.name, target.display()), &changes)?;
                }
            }
        }
        self.shared.log.as_ref().map_or(Ok(()), |log| log.borrow_mut().finish())
    }
}
