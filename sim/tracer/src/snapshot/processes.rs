//! Creates the processes and threads of a copy, with the ids and parents of their originals.

use super::attributes::{self, node_id};
use super::memory::{self, Area};
use super::sockets::Creator;
use super::{Copied, Files, descriptors, field, read_link, read_proc, refuse_if, segments};
use crate::arch::cpu_model;
use crate::ipc::Command;
use crate::node::{Node, PROCESS_ONE, Tid, map_clock_file};
use crate::ptrace::{Borrowed, Remote, Stop, Tracee, reap, reap_namespace};
use crate::sandbox::{Sandbox, Segment};
use rustix::process::{Pid, Signal, kill_process};
use std::collections::BTreeMap;

const THREAD_FLAGS: i32 = libc::CLONE_VM
    | libc::CLONE_FS
    | libc::CLONE_FILES
    | libc::CLONE_SIGHAND
    | libc::CLONE_THREAD
    | libc::CLONE_SYSVSEM;
const SIBLING_FLAGS: i32 = libc::CLONE_PARENT | libc::SIGCHLD;

struct Original {
    pid: Tid,
    host_pid: i32,
    status: String,
    areas: Vec<Area>,
}

/// A process that the original lacks. It briefly takes the pid of an exited process, to which a
/// session, group or segment refers, or it is the parent of a future orphan.
struct StandIn {
    host_pid: i32,
    pid: Tid,
    /// The process that must reap the stand-in, or `None` for init.
    parent: Option<Remote>,
}

/// The processes of a node, and the copies made so far. Dropping this value kills the copies,
/// unless `sandbox` has been moved out.
#[derive(Default)]
pub(crate) struct Processes {
    originals: Vec<Original>,
    pub(crate) sandbox: Option<Sandbox>,
    /// The host's ids of all new threads, in the order of their creation.
    created: Vec<i32>,
    /// The host's id of the new process 1, if that is a program.
    process_one: Option<i32>,
    /// The first thread of each new process, including the stand-ins.
    leaders: BTreeMap<Tid, Remote>,
    /// The stand-ins, in the order of their creation.
    stand_ins: Vec<StandIn>,
    /// For each session, a member that is a child of init.
    sessions: BTreeMap<Tid, Remote>,
    /// The last thread id that the copy's PID namespace has assigned.
    last_id: i32,
    /// The id that the original's next thread would get.
    spare_id: i32,
    /// The threads that have been copied completely.
    pub(crate) threads: Vec<(Tid, Tracee)>,
}

impl Processes {
    /// Checks for the common reasons to refuse a snapshot, before anything is copied.
    pub(crate) fn inspect(node: &Node) -> Copied<Processes> {
        let mut processes = Processes::default();
        let Some(init) = node.sandbox.as_ref().map(Sandbox::init_pid) else { return Ok(processes) };
        for (&pid, process) in &node.processes {
            let host_pid = process.host_pid;
            for name in ["root", "ns/mnt", "ns/net", "ns/ipc", "ns/uts", "ns/pid_for_children"] {
                let read = |id| read_link(&format!("/proc/{id}/{name}"));
                refuse_if(read(host_pid)? != read(init)?, "a process has its own namespace")?;
            }
            let (status, areas) = (read_proc(host_pid, "status")?, memory::read_areas(host_pid)?);
            processes.originals.push(Original { pid, host_pid, status, areas });
        }
        let count_filters = |host_tid| -> Copied<u32> {
            Ok(field(&read_proc(host_tid, "status")?, "Seccomp_filters")?.parse()?)
        };
        let usual_filters = count_filters(init)? + 1;
        for thread in node.threads.values() {
            // A program's own filter could kill it for an injected syscall.
            let has_filter = count_filters(thread.tracee.host_tid)? != usual_filters;
            refuse_if(has_filter, "a thread has its own seccomp filter")?;
            refuse_if(thread.suspension.is_some(), "a thread is suspended")?;
            refuse_if(!thread.tracee.pending_signals()?.is_empty(), "a signal is pending")?;
        }
        Ok(processes)
    }

    fn sandbox(&self) -> &Sandbox {
        self.sandbox.as_ref().expect("the copy has booted")
    }

    /// Copies the processes of `node` into [`Processes::sandbox`].
    pub(crate) fn copy(&mut self, node: &Node, files: &mut Files) -> Copied<()> {
        let Some(source) = &node.sandbox else { return Ok(()) };
        let (originals, expected) =
            (std::mem::take(&mut self.originals), source.describe_namespaces()?);
        self.spare_id = expected.last_id + 1;
        for original in &originals {
            let parent: i32 = field(&original.status, "PPid")?.parse()?;
            let parent = originals.iter().find(|it| it.host_pid == parent).map(|it| it.pid);
            self.create_process(original, parent)?;
        }
        self.create_segments(&expected.segments, node.last_segment)?;
        // Copy memory before descriptors. Copying memory opens and closes the mapped files, and
        // closing a file would release the locks that were copied for it.
        let mut sources = Vec::new();
        for Original { pid, areas, .. } in &originals {
            let source = Borrowed::new(&node.threads[pid].tracee, memory::find_clock(areas)?)?;
            memory::copy(areas, &expected.segments, &source.remote, &self.leaders[pid], files)?;
            sources.push(source);
        }
        for segment in &expected.segments {
            segments::finish(segment, &self.leaders[&Tid(segment.last_user)])?;
        }
        while !self.stand_ins.is_empty() {
            self.remove_latest_stand_in()?;
        }
        for (original, source) in originals.iter().zip(&sources) {
            self.fill_process(node, original, source, files)?;
        }
        self.sandbox().set_last_id(expected.last_id)?;
        let is_equal = self.sandbox().describe_namespaces()? == expected;
        refuse_if(!is_equal, "a zombie, a System V semaphore or a message queue")
    }

    fn create_segments(&mut self, all: &[Segment], last_id: Option<u64>) -> Copied<()> {
        let Some(last_id) = last_id else { return Ok(()) };
        let process = self.sessions.values().next().cloned();
        let process = process.ok_or("an idle node has used System V shared memory")?;
        for segment in all {
            segments::create(segment, &self.find_or_stand_in(Tid(segment.creator), &process)?)?;
            self.find_or_stand_in(Tid(segment.last_user), &process)?;
        }
        if all.last().is_none_or(|segment| segment.id < last_id) {
            segments::skip_ids(last_id, &process)?;
        }
        Ok(())
    }

    /// Returns the process `pid`. If there is none, creates a stand-in that leads its own group.
    fn find_or_stand_in(&mut self, pid: Tid, parent: &Remote) -> Copied<Remote> {
        if let Some(process) = self.leaders.get(&pid) {
            return Ok(process.clone());
        }
        let stand_in = self.create_stand_in(pid, parent)?;
        stand_in.call(libc::SYS_setpgid, &[])?;
        Ok(stand_in)
    }

    /// Creates a child without an exit signal, so that `parent` receives no `SIGCHLD`.
    fn create_stand_in(&mut self, pid: Tid, parent: &Remote) -> Copied<Remote> {
        let stand_in = self.clone_thread(parent, 0, pid)?;
        self.leaders.insert(pid, stand_in.clone());
        let (host_pid, parent) = (stand_in.host_tid(), Some(parent.clone()));
        self.stand_ins.push(StandIn { host_pid, pid, parent });
        Ok(stand_in)
    }

    fn remove_latest_stand_in(&mut self) -> Copied<()> {
        let StandIn { host_pid, pid, parent } = self.stand_ins.pop().expect("a stand-in exists");
        kill_process(Pid::from_raw(host_pid).expect("process ids are positive"), Signal::KILL)?;
        reap(host_pid);
        self.created.retain(|other| *other != host_pid);
        self.leaders.remove(&pid);
        if let Some(parent) = parent {
            parent
                .call(libc::SYS_wait4, &[pid.0 as u64, 0, (libc::WNOHANG | libc::__WALL) as u64])?;
        }
        Ok(())
    }

    /// Creates a child of process 1 in the session of `member`, as the orphan of a stand-in.
    fn create_orphan(&mut self, pid: Tid, member: &Remote) -> Copied<Remote> {
        let parent = self.create_stand_in(Tid(self.spare_id), member)?;
        let orphan = self.clone_thread(&parent, libc::SIGCHLD, pid)?;
        self.remove_latest_stand_in()?;
        Ok(orphan)
    }

    fn set_next_id(&mut self, Tid(id): Tid) -> Copied<()> {
        if std::mem::replace(&mut self.last_id, id) != id - 1 {
            self.sandbox().set_last_id(id - 1)?;
        }
        Ok(())
    }

    fn clone_thread(&mut self, parent: &Remote, flags: i32, id: Tid) -> Copied<Remote> {
        self.set_next_id(id)?;
        let stop = parent.begin(libc::SYS_clone, &[flags as u64])?;
        refuse_if(stop == Stop::Seccomp, "the host allows no more threads")?;
        let child = Tracee::new(parent.tracee.event_message()? as i32);
        self.created.push(child.host_tid);
        child.wait()?;
        parent.proceed()?;
        Ok(Remote::new(child, parent.clock)?)
    }

    /// Executes the original's program, and stops it before its first instruction.
    fn create_process(&mut self, original: &Original, parent: Option<Tid>) -> Copied<()> {
        const OBSTACLE: &str = "a session or a process group";
        let (pid, program) =
            (original.pid, read_link(&format!("/proc/{}/exe", original.host_pid))?);
        let session = Tid(node_id(&original.status, "NSsid")?);
        let group = Tid(node_id(&original.status, "NSpgid")?);
        refuse_if(self.leaders.contains_key(&pid), OBSTACLE)?;
        let is_adopted = parent == Some(PROCESS_ONE) && ![PROCESS_ONE, pid].contains(&session);
        if (parent.is_none() || is_adopted) && !self.leaders.contains_key(&session) {
            self.create_session(session, &program)?;
            if session == pid {
                return Ok(());
            }
            let host_pid = self.leaders[&session].host_tid();
            self.stand_ins.push(StandIn { host_pid, pid: session, parent: None });
        }
        let session_leader = self.leaders.get(&session).cloned().ok_or(OBSTACLE);
        let child = if is_adopted {
            self.create_orphan(pid, &session_leader.clone()?)?
        } else if let Some(parent) = parent {
            let parent = self.leaders.get(&parent).cloned().ok_or("a child precedes its parent")?;
            self.clone_thread(&parent, libc::SIGCHLD, pid)?
        } else {
            let sibling = self.sessions.get(&session).cloned().ok_or(OBSTACLE)?;
            self.clone_thread(&sibling, SIBLING_FLAGS, pid)?
        };
        if group != pid && !self.leaders.contains_key(&group) {
            self.find_or_stand_in(group, &session_leader?)?;
        }
        if session == pid {
            child.call(libc::SYS_setsid, &[])?;
        } else {
            child.call(libc::SYS_setpgid, &[0, group.0 as u64]).map_err(|_| OBSTACLE)?;
        }
        let path = child.buffer() + 16;
        let arguments = [&path.to_ne_bytes()[..], &[0; 8], program.as_bytes(), &[0]].concat();
        let stop = child.begin(libc::SYS_execve, &[path, child.put(&arguments)?])?;
        refuse_if(stop != Stop::Exec, "a program is no longer executable")?;
        self.add_leader(pid, child.host_tid())
    }

    /// Executes `program` in a child of init that has the id `session`, and leads that session.
    fn create_session(&mut self, session: Tid, program: &str) -> Copied<()> {
        self.set_next_id(session)?;
        let command = Command { words: vec![program.to_string()], ..Command::default() };
        let host_pid = self.sandbox().spawn(&command, session == PROCESS_ONE)?.pid;
        self.created.push(host_pid);
        if session == PROCESS_ONE {
            self.process_one = Some(host_pid);
        }
        self.add_leader(session, host_pid)?;
        self.sessions.insert(session, self.leaders[&session].clone());
        Ok(())
    }

    /// Prepares a process that is stopped at `PTRACE_EVENT_EXEC` for injected syscalls.
    fn add_leader(&mut self, pid: Tid, host_pid: i32) -> Copied<()> {
        let mut tracee = Tracee::new(host_pid);
        let clock = tracee.run_before_first_instruction(|tracee, _| {
            cpu_model::apply(tracee)?;
            map_clock_file(tracee)
        })?;
        self.leaders.insert(pid, Remote::new(tracee, clock)?);
        Ok(())
    }

    fn fill_process(
        &mut self,
        node: &Node,
        original: &Original,
        source: &Borrowed,
        files: &mut Files,
    ) -> Copied<()> {
        let (process, clock) = (&node.processes[&original.pid], source.remote.clock);
        let leader = &self.leaders[&original.pid].clone();
        // The working directory comes first, because a Unix socket can have a relative path.
        let directory = read_link(&format!("/proc/{}/cwd", original.host_pid))?;
        leader.call(libc::SYS_chdir, &[leader.put_text(&directory)?])?;
        let creator = Creator { remote: leader, node, original_pid: original.host_pid };
        descriptors::copy(process, &source.remote, &creator, files)?;
        attributes::copy_process(&original.status, &source.remote, leader)?;
        for &tid in process.threads.iter().filter(|tid| **tid != original.pid) {
            let thread = self.clone_thread(leader, THREAD_FLAGS, tid)?;
            self.finish_thread(tid, &Borrowed::new(&node.threads[&tid].tracee, clock)?, &thread)?;
        }
        self.finish_thread(original.pid, source, leader)
    }

    fn finish_thread(&mut self, tid: Tid, original: &Borrowed, copy: &Remote) -> Copied<()> {
        attributes::copy_thread(&original.remote, copy)?;
        self.threads.push((tid, copy.imitate(original)?));
        Ok(())
    }
}

impl Drop for Processes {
    fn drop(&mut self) {
        if let Some(sandbox) = self.sandbox.take() {
            sandbox.kill();
            self.process_one.and_then(reap_namespace);
            self.created.iter().rev().for_each(|host_tid| _ = reap(*host_tid));
            sandbox.wait();
        }
    }
}
