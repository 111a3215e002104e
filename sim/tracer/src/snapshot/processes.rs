//! Creates the processes and threads of a copy, with the ids and parents of their originals.

use super::attributes::{self, node_id};
use super::memory::{self, Area};
use super::{Copied, Files, descriptors, field, read_link, read_proc, refuse_if};
use crate::arch::cpu_model;
use crate::ipc::Command;
use crate::node::{Node, Tid, map_clock_file};
use crate::ptrace::{Borrowed, Remote, Stop, Tracee, reap};
use crate::sandbox::Sandbox;

const THREAD_FLAGS: i32 = libc::CLONE_VM
    | libc::CLONE_FS
    | libc::CLONE_FILES
    | libc::CLONE_SIGHAND
    | libc::CLONE_THREAD
    | libc::CLONE_SYSVSEM;

struct Original {
    pid: Tid,
    host_pid: i32,
    status: String,
    areas: Vec<Area>,
}

/// The processes of a node, and the copies made so far. Dropping this value kills the copies,
/// unless `sandbox` has been moved out.
#[derive(Default)]
pub(crate) struct Processes {
    originals: Vec<Original>,
    pub(crate) sandbox: Option<Sandbox>,
    /// The host's ids of all new threads, in the order of their creation.
    created: Vec<i32>,
    /// The last thread id that the copy's PID namespace has assigned.
    last_id: i32,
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
        let (originals, mut leaders) = (std::mem::take(&mut self.originals), Vec::new());
        for original in &originals {
            let parent: i32 = field(&original.status, "PPid")?.parse()?;
            let index = originals.iter().position(|it| it.host_pid == parent);
            let parent = index.map(|index| leaders.get(index).ok_or("a child precedes its parent"));
            let leader = self.create_process(original, parent.transpose()?)?;
            leaders.push(leader);
        }
        for (original, leader) in originals.iter().zip(&leaders) {
            self.fill_process(node, original, leader, files)?;
        }
        let expected = source.describe_namespaces()?;
        self.sandbox().set_last_id(expected.0)?;
        let is_equal = self.sandbox().describe_namespaces()? == expected;
        refuse_if(!is_equal, "a zombie, or an object of System V or POSIX IPC")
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
    fn create_process(&mut self, original: &Original, parent: Option<&Remote>) -> Copied<Remote> {
        let program = read_link(&format!("/proc/{}/exe", original.host_pid))?;
        let host_pid = if let Some(parent) = parent {
            let child = self.clone_thread(parent, libc::SIGCHLD, original.pid)?;
            if node_id(&original.status, "NSsid")? == original.pid.0 {
                child.call(libc::SYS_setsid, &[])?;
            } else {
                child.call(libc::SYS_setpgid, &[0, node_id(&original.status, "NSpgid")? as u64])?;
            }
            let path = child.buffer() + 16;
            let arguments = [&path.to_ne_bytes()[..], &[0; 8], program.as_bytes(), &[0]].concat();
            let stop = child.begin(libc::SYS_execve, &[path, child.put(&arguments)?])?;
            refuse_if(stop != Stop::Exec, "a program is no longer executable")?;
            child.host_tid()
        } else {
            self.set_next_id(original.pid)?;
            let command = Command { words: vec![program], ..Command::default() };
            let host_pid = self.sandbox().spawn(&command)?.pid;
            self.created.push(host_pid);
            host_pid
        };
        let mut tracee = Tracee::new(host_pid);
        let clock = tracee.run_before_first_instruction(|tracee, _| {
            cpu_model::apply(tracee)?;
            map_clock_file(tracee)
        })?;
        Ok(Remote::new(tracee, clock)?)
    }

    fn fill_process(
        &mut self,
        node: &Node,
        original: &Original,
        leader: &Remote,
        files: &mut Files,
    ) -> Copied<()> {
        let (process, clock) =
            (&node.processes[&original.pid], memory::find_clock(&original.areas)?);
        let source = Borrowed::new(&node.threads[&original.pid].tracee, clock)?;
        // Copy memory before descriptors. Copying memory opens and closes the mapped files, and
        // closing a file would release the locks that were copied for it.
        memory::copy(&original.areas, &source.remote, leader)?;
        descriptors::copy(process, leader, files)?;
        attributes::copy_process(&original.status, &source.remote, leader)?;
        for &tid in process.threads.iter().filter(|tid| **tid != original.pid) {
            let thread = self.clone_thread(leader, THREAD_FLAGS, tid)?;
            self.finish_thread(tid, &Borrowed::new(&node.threads[&tid].tracee, clock)?, &thread)?;
        }
        self.finish_thread(original.pid, &source, leader)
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
            self.created.iter().rev().for_each(|host_tid| _ = reap(*host_tid));
            sandbox.wait();
        }
    }
}
