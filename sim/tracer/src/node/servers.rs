//! Tracks each job's main processes, and the processes that own its ports. The simulator needs this
//! to distinguish a server's exit from the exit of a worker or a helper.

use super::Node;
use super::jobs::exit_status;
use super::process::{Process, Tid, read_status};
use crate::error::{During, Error};
use crate::ipc::{BoundPort, JobId, ProcessEvent, ProcessExit, ProcessStart, ServerPort};
use crate::net::{IPV6_LOOPBACK, Protocol, SocketId};
use crate::ptrace::SignalSet;
use procfs_core::process::Status;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::Ipv4Addr;
use std::path::PathBuf;

/// A process's place in its job.
#[derive(Clone, Debug, Default)]
pub(super) struct Lineage {
    /// The name of the process's executable, as in `/proc/PID/comm`.
    pub(super) name: String,
    /// See [`ProcessExit::command`].
    command: u64,
    /// See [`ProcessExit::executable`].
    executable: u64,
    /// The path of the process's executable on its node.
    path: Option<PathBuf>,
    /// Whether [`ProcessEvent::Started`] has been reported for the process's current program.
    is_announced: bool,
    /// How often the process has called `execve`.
    executions: u32,
    /// The value of the parent's `executions` at the time when it created this process.
    parent_executions: u32,
    /// The former parent, if it exited with 0 during the current request.
    exited_parent: Option<Tid>,
    /// See [`ProcessExit::is_background`].
    is_background: bool,
    /// The parent process, or `None` if the process is a child of init.
    pub(super) parent: Option<Tid>,
    /// See [`ProcessExit::is_main`].
    pub(super) is_main: bool,
    /// The process's bound sockets and their ports, including any inherited at its parent's exit.
    pub(super) sockets: Vec<(SocketId, u16)>,
}

impl Lineage {
    pub(super) fn for_child(&self, parent: Tid) -> Lineage {
        let (name, command, executable) = (self.name.clone(), self.command, self.executable);
        let (parent, parent_executions) = (Some(parent), self.executions);
        let path = self.path.clone();
        Lineage { name, command, executable, path, parent, parent_executions, ..Lineage::default() }
    }

    pub(super) fn record_exec(&mut self, host_pid: i32) -> Result<(), Error> {
        let read = |file: &str| {
            std::fs::read(format!("/proc/{host_pid}/{file}")).during("read the name of a process")
        };
        self.name = String::from_utf8_lossy(&read("comm")?).trim_end().to_string();
        let mut hasher = DefaultHasher::new();
        hasher.write(&read("cmdline")?);
        (self.command, self.is_announced) = (hasher.finish(), false);
        let mut hasher = DefaultHasher::new();
        self.path = std::fs::read_link(format!("/proc/{host_pid}/exe")).ok();
        (&self.path, &self.name).hash(&mut hasher);
        self.executable = hasher.finish();
        let ignores_terminal = |status: &Status| {
            [libc::SIGINT, libc::SIGQUIT].iter().all(|it| SignalSet(status.sigign).contains(*it))
        };
        let status = read_status(host_pid)?;
        self.is_background =
            ignores_terminal(&status) && !ignores_terminal(&read_status(status.ppid)?);
        self.executions += 1;
        Ok(())
    }
}

impl Node {
    /// Reports the new processes at the end of a request. By then, a child that was forked only to
    /// execute another program has done so.
    pub(super) fn announce_processes(&mut self) {
        self.rename_orphans();
        for Process { job, lineage, .. } in self.processes.values_mut() {
            if !lineage.is_announced {
                lineage.is_announced = true;
                let Lineage { ref name, command, executable, is_main, .. } = *lineage;
                let start = ProcessStart { name: name.clone(), command, executable, is_main };
                self.response.processes.push((*job, ProcessEvent::Started(start)));
            }
        }
    }

    /// Corrects [`ProcessExit::remaining`] for the children that executed another program just
    /// after their parent had exited.
    fn rename_orphans(&mut self) {
        for (job, event) in &mut self.response.processes {
            let ProcessEvent::Exited(exit) = event else { continue };
            let living =
                || self.processes.values().filter(|it| it.job == *job).map(|it| &it.lineage);
            for orphan in living().filter(|it| it.exited_parent == Some(Tid(exit.pid))) {
                let is_in_use = living().any(|it| it.name == exit.name);
                exit.remaining.retain(|it| *it != orphan.name && (is_in_use || *it != exit.name));
                exit.remaining.push(orphan.name.clone());
            }
        }
        self.processes.values_mut().for_each(|process| process.lineage.exited_parent = None);
    }

    /// Attributes the node's next outgoing connection to the job of process `pid`.
    pub(crate) fn record_connect(&mut self, pid: Tid) {
        self.network.tap.caller = self.processes.get(&pid).map(|process| process.job);
    }

    /// Records that a process has bound a socket to a port that it chose itself.
    pub(crate) fn record_bind(&mut self, pid: Tid, socket: SocketId, protocol: Protocol) {
        let mut address = self.network.status(socket).local;
        let is_ipv6 = *address.ip() == IPV6_LOOPBACK;
        if is_ipv6 {
            address.set_ip(Ipv4Addr::LOCALHOST);
        } else if self.network.options(socket).v6_only {
            return;
        }
        let descriptions = &self.descriptions;
        let process = self.processes.get_mut(&pid).expect("the calling process is alive");
        let (job, sockets) = (process.job, &mut process.lineage.sockets);
        // Drop this port's closed sockets, so that repeated binds do not make the list grow.
        sockets.retain(|(old, port)| {
            *port != address.port() || descriptions.of_socket(*old).is_some()
        });
        sockets.push((socket, address.port()));
        let bound = BoundPort { address, is_ipv6, is_tcp: protocol == Protocol::Tcp };
        self.response.processes.push((job, ProcessEvent::Bound(bound)));
        if bound.is_tcp
            && !is_ipv6
            && let Some(path) = &process.lineage.path
        {
            let executable = path.to_string_lossy().into_owned();
            self.response.server_ports.push(ServerPort { address, executable });
        }
    }

    /// Reports the exit of a process that has been removed from the node. An exit with 0 may mean
    /// that it has daemonized, so its children inherit `is_main` and its open sockets.
    pub(super) fn record_exit(
        &mut self,
        job: JobId,
        pid: Tid,
        mut exited: Lineage,
        status: i32,
        lifetime: u64,
    ) {
        let (is_first, descriptions) = (self.is_first_process(job, pid), &self.descriptions);
        let is_open = |(socket, _): &(SocketId, u16)| descriptions.of_socket(*socket).is_some();
        let mut bequest = Vec::new();
        if status == 0 {
            bequest.extend(exited.sockets.extract_if(.., |socket| is_open(socket)));
        }
        let (mut has_other_main, mut remaining_ports) = (false, Vec::new());
        let mut has_own_child = false;
        for Process { lineage, .. } in self.processes.values_mut().filter(|it| it.job == job) {
            has_other_main |= lineage.is_main;
            let is_child = lineage.parent.take_if(|parent| *parent == pid).is_some();
            if is_child {
                lineage.sockets.extend(&bequest);
                lineage.exited_parent = (status == 0).then_some(pid);
                has_own_child |= lineage.parent_executions == exited.executions;
            }
            // The first process may be a launcher of daemons, so all orphans inherit `is_main`.
            let is_heir = is_child && exited.is_main || is_first && lineage.parent.is_none();
            lineage.is_main |= is_heir && status == 0;
            remaining_ports.extend(lineage.sockets.iter().filter(|it| is_open(it)).map(|it| it.1));
        }
        // If the first process fails, the job ends, which `update_job` reports.
        if is_first && status != 0 {
            return;
        }
        let mut remaining = Vec::new();
        for Process { lineage, .. } in self.processes.values().filter(|it| it.job == job) {
            if !remaining.contains(&lineage.name) {
                remaining.push(lineage.name.clone());
            }
        }
        let parent_of = |child: &Lineage| Some(&self.processes.get(&child.parent?)?.lineage);
        let ancestors = std::iter::successors(parent_of(&exited), |child| parent_of(child));
        let ancestors: Vec<String> = ancestors.map(|it| it.name.clone()).collect();
        let exit = ProcessExit {
            name: exited.name,
            pid: pid.0,
            command: exited.command,
            executable: exited.executable,
            was_started: exited.is_announced,
            lifetime,
            parent: ancestors.first().cloned(),
            ancestors,
            has_own_child,
            is_background: exited.is_background,
            remaining,
            status: exit_status(status),
            is_main: exited.is_main,
            has_other_main,
            ports: exited.sockets.iter().map(|(_, port)| *port).collect(),
            remaining_ports,
        };
        self.response.processes.push((job, ProcessEvent::Exited(exit)));
    }
}
