//! Replaces `sqlite.rs` on platforms that cannot run real programs, and so need not compile SQLite.

use super::collector::Collector;
use super::files::Contents;
use super::problem::FileProblem;

pub(super) fn read(_: &Contents, _: &mut Collector<'_>) -> Result<(), FileProblem> {
    unreachable!("real programs run only on Linux")
}
