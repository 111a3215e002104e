//! Applies the faults that a node's machine implements.

use super::machine::KernelActivity;
use super::{Machine, Run};
use squall::engine::machine::FaultNotice;

/// Passes `notice` to the function for its kind of fault.
pub(super) fn apply(machine: &mut Machine, run: &Run, notice: &FaultNotice) -> KernelActivity {
    let keys = notice.fault.added_keys();
    if let Some(activity) = super::local_faults::apply(machine, run, notice, &keys) {
        return activity;
    }
    machine.run_kernel(run, Vec::new())
}
