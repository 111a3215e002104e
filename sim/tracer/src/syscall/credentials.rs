//! Ends a run with advice if root in an image needs a user or group id that the host has not given
//! to the tracer. The program would otherwise fail, although it works in a container.

use super::{Context, Handled, ok};
use crate::error::Error;
use crate::ptrace::Failure;

/// The syscalls that change a process's ids, each with the number of its arguments that are ids.
/// They are trapped only on a node with an image that has a single id.
pub(super) const SYSCALLS: [(i64, usize); 7] = [
    (libc::SYS_setuid, 1),
    (libc::SYS_setgid, 1),
    (libc::SYS_setreuid, 2),
    (libc::SYS_setregid, 2),
    (libc::SYS_setresuid, 3),
    (libc::SYS_setresgid, 3),
    (libc::SYS_setgroups, 0),
];

const ADVICE: &str = "set the program's `user` to the image's service user, or get subordinate \
                      ids: install newuidmap (on Debian: uidmap) and run `sudo usermod \
                      --add-subuids 100000-165535 --add-subgids 100000-165535 $USER`";

pub(crate) fn changes_ids(number: i64) -> bool {
    SYSCALLS.iter().any(|(other, _)| *other == number)
}

/// Handles one of [`SYSCALLS`] on a node that has a single id.
pub(super) fn change_ids(cx: &mut Context<'_>) -> Handled {
    if cx.is_root()? {
        if cx.call.number == libc::SYS_setgroups {
            // The kernel refuses even an empty list. The calls that follow name the wanted user.
            return ok(0);
        }
        let count = SYSCALLS.iter().find(|it| it.0 == cx.call.number).map_or(0, |it| it.1);
        let mut ids = cx.call.arguments[..count].iter().map(|id| *id as u32);
        if let Some(id) = ids.find(|id| ![0, u32::MAX].contains(id)) {
            return Err(missing_id(format!("switch to the id {id}")));
        }
    }
    cx.execute_original().and_then(ok)
}

/// Returns the error for an `action` that needs an id which the tracer does not have.
pub(super) fn missing_id(action: String) -> Failure {
    let reason = format!("your account has no such subordinate id; {ADVICE}");
    Failure::Fatal(Error::Failed { operation: format!("the image tries to {action}"), reason })
}
