//! Ends a request just before a thread changes a file, so that the simulator can crash the node
//! between any two changes.

use super::Node;
use super::descriptors::File;
use super::process::Tid;
use crate::arch::Call;
use crate::storage::OpenFile;
use crate::syscall::table::nr;
use crate::syscall::{Fd, log, table};

/// What a syscall can change.
enum Target {
    /// The file behind a descriptor. The value says which syscall argument is the descriptor.
    Descriptor(usize),
    /// A file that the arguments name, or that only the syscall's handler can find.
    Named,
}

fn target_of(call: Call) -> Option<Target> {
    let changes = |flags: u64| flags as i32 & (libc::O_CREAT | libc::O_TRUNC) != 0;
    match call.number {
        nr::write
        | nr::writev
        | nr::pwrite64
        | nr::pwritev
        | nr::pwritev2
        | nr::sendfile
        | nr::ftruncate
        | nr::fallocate
        | nr::fchmod
        | nr::fchown
        | nr::fsetxattr
        | nr::fremovexattr => Some(Target::Descriptor(0)),
        nr::copy_file_range | nr::splice => Some(Target::Descriptor(2)),
        nr::open => changes(call.arguments[1]).then_some(Target::Named),
        nr::openat => changes(call.arguments[2]).then_some(Target::Named),
        nr::openat2
        | nr::creat
        | nr::truncate
        | nr::rename
        | nr::renameat
        | nr::renameat2
        | nr::link
        | nr::linkat
        | nr::symlink
        | nr::symlinkat
        | nr::unlink
        | nr::unlinkat
        | nr::mkdir
        | nr::mkdirat
        | nr::rmdir
        | nr::mknod
        | nr::mknodat
        | nr::chmod
        | nr::fchmodat
        | nr::chown
        | nr::lchown
        | nr::fchownat
        | nr::setxattr
        | nr::lsetxattr
        | nr::removexattr
        | nr::lremovexattr
        | nr::io_submit => Some(Target::Named),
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
