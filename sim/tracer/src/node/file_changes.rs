//! Ends a request just before a thread changes a file, so that the simulator can crash the node
//! between any two changes.

use super::Node;
use super::descriptors::File;
use super::process::Tid;
use crate::arch::Call;
use crate::storage::OpenFile;
use crate::syscall::{Fd, log, table};

/// What a syscall can change.
enum Target {
    /// The file of the descriptor in the argument with this index.
    Descriptor(usize),
    /// A file that the arguments name, or that only the syscall's handler can find.
    Named,
}

fn target_of(call: Call) -> Option<Target> {
    let changes = |flags: u64| flags as i32 & (libc::O_CREAT | libc::O_TRUNC) != 0;
    match call.number {
        libc::SYS_write
        | libc::SYS_writev
        | libc::SYS_pwrite64
        | libc::SYS_pwritev
        | libc::SYS_pwritev2
        | libc::SYS_sendfile
        | libc::SYS_ftruncate
        | libc::SYS_fallocate
        | libc::SYS_fchmod
        | libc::SYS_fchown
        | libc::SYS_fsetxattr
        | libc::SYS_fremovexattr => Some(Target::Descriptor(0)),
        libc::SYS_copy_file_range | libc::SYS_splice => Some(Target::Descriptor(2)),
        libc::SYS_open => changes(call.arguments[1]).then_some(Target::Named),
        libc::SYS_openat => changes(call.arguments[2]).then_some(Target::Named),
        libc::SYS_openat2
        | libc::SYS_creat
        | libc::SYS_truncate
        | libc::SYS_rename
        | libc::SYS_renameat
        | libc::SYS_renameat2
        | libc::SYS_link
        | libc::SYS_linkat
        | libc::SYS_symlink
        | libc::SYS_symlinkat
        | libc::SYS_unlink
        | libc::SYS_unlinkat
        | libc::SYS_mkdir
        | libc::SYS_mkdirat
        | libc::SYS_rmdir
        | libc::SYS_mknod
        | libc::SYS_mknodat
        | libc::SYS_chmod
        | libc::SYS_fchmodat
        | libc::SYS_chown
        | libc::SYS_lchown
        | libc::SYS_fchownat
        | libc::SYS_setxattr
        | libc::SYS_lsetxattr
        | libc::SYS_removexattr
        | libc::SYS_lremovexattr
        | libc::SYS_io_submit => Some(Target::Named),
        _ => None,
    }
}

impl Node {
    /// Returns true if the request must end before a thread's pending syscall is handled. The
    /// thread then runs first in the next request.
    pub(super) fn stop_before_change(&mut self, tid: Tid) -> bool {
        let progress = &mut self.thread_mut(tid).progress;
        if std::mem::take(&mut progress.is_announced) {
            self.announced_changes += 1;
            return false;
        }
        if progress.has_blocked {
            return false;
        }
        let Some(change) = self.describe_change(tid) else { return false };
        self.response.next_change = Some(change);
        self.thread_mut(tid).progress.is_announced = true;
        self.scheduler.run_next(tid);
        true
    }

    /// Describes a thread's pending syscall, if that can change one of the node's files.
    fn describe_change(&mut self, tid: Tid) -> Option<String> {
        let thread = &self.threads[&tid];
        let (pid, call) = (thread.pid, thread.call?);
        let Target::Descriptor(index) = target_of(call)? else {
            return Some(log::format_call(&thread.tracee, call));
        };
        let fd = Fd(call.arguments[index] as i32);
        let Ok(File::Regular(file)) = self.file(pid, fd) else { return None };
        if !self.storage.is_node_volume(file.device) {
            return None;
        }
        let path = OpenFile::new(self.processes[&pid].copy(fd).ok()?).and_then(|it| it.path());
        let path = path.unwrap_or_default();
        Some(format!("{} on {}", table::name(call.number), String::from_utf8_lossy(&path)))
    }
}
