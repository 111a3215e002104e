//! Lists the source lines of a node's sends and file operations, for [`Request::locates_calls`].
//!
//! [`Request::locates_calls`]: crate::ipc::Request::locates_calls

use super::Node;
use super::descriptors::{File, Object};
use super::process::Tid;
use crate::arch::Call;
use crate::ipc::{CallSite, CallTarget, Caller, FileAccess};
use crate::ptrace::Ptr;
use crate::stack::{Client, ProcessCode};
use crate::storage::OpenFile;
use crate::syscall::{Fd, RecordLock};

/// How many syscalls of one request to the node are listed.
const SITES_MAX: usize = 2_000;

impl Node {
    pub(super) fn record_call_site(&mut self, tid: Tid) {
        let (pid, call) = (self.threads[&tid].pid, self.threads[&tid].call);
        let target = call.and_then(|call| self.find_call_target(tid, call));
        let Some(target) = target.filter(|_| self.response.call_sites.len() < SITES_MAX) else {
            return;
        };
        let client = match target {
            CallTarget::Socket(_) => Client::Network,
            CallTarget::File { .. } => Client::Database,
        };
        let (process, tracee) = (&self.processes[&pid], &self.threads[&tid].tracee);
        let code = ProcessCode::read(process.host_pid);
        let threads = Vec::from_iter(process.threads.iter().map(|id| &self.threads[id].tracee));
        let tasks = code.find_go_callers(tracee, &threads, client);
        let tasks = tasks.unwrap_or_else(|| vec![(tid.0 as u64, code.list_native_lines(tracee))]);
        let callers = tasks.into_iter().map(|(task, lines)| Caller { task: (pid.0, task), lines });
        self.response.call_sites.push(CallSite { target, callers: callers.collect() });
    }

    fn find_call_target(&mut self, tid: Tid, call: Call) -> Option<CallTarget> {
        let access = self.classify_access(tid, call)?;
        let (pid, fd) = (self.threads[&tid].pid, Fd(call.arguments[0] as i32));
        match self.file(pid, fd).ok()? {
            File::Emulated(id) if access == FileAccess::Write => {
                let Object::Socket(socket) = &self.descriptions.all.get(&id)?.object else {
                    return None;
                };
                Some(CallTarget::Socket(self.network.status(socket.id()?).local.port()))
            }
            File::Regular(file) if !file.is_generated => {
                let path = OpenFile::new(self.processes[&pid].copy(fd).ok()?).ok()?.path().ok()?;
                Some(CallTarget::File { path: String::from_utf8_lossy(&path).into(), access })
            }
            _ => None,
        }
    }

    fn classify_access(&self, tid: Tid, call: Call) -> Option<FileAccess> {
        const LOCKS: [i32; 4] =
            [libc::F_SETLK, libc::F_SETLKW, libc::F_OFD_SETLK, libc::F_OFD_SETLKW];
        match call.number {
            libc::SYS_read | libc::SYS_pread64 | libc::SYS_readv | libc::SYS_preadv => {
                Some(FileAccess::Read)
            }
            libc::SYS_write
            | libc::SYS_pwrite64
            | libc::SYS_writev
            | libc::SYS_pwritev
            | libc::SYS_sendto
            | libc::SYS_sendmsg => Some(FileAccess::Write),
            libc::SYS_fcntl if LOCKS.contains(&(call.arguments[1] as i32)) => {
                let lock: Ptr<RecordLock> = Ptr::new(call.arguments[2]);
                self.threads[&tid].tracee.read(lock).ok()?.classify_for_sqlite()
            }
            _ => None,
        }
    }
}
