//! Applies the faults that a node's machine implements.

use super::machine::KernelActivity;
use super::{Machine, Run, network_faults};
use squall::engine::machine::FaultNotice;

/// Passes `notice` to the function for its kind of fault.
pub(super) fn apply(machine: &mut Machine, run: &Run, notice: &FaultNotice) -> KernelActivity {
    let keys = notice.fault.added_keys();
    if let Some(table) = keys.connection {
        return network_faults::apply_connection(machine, run, notice, table);
    }
    if let Some(table) = keys.dns {
        return network_faults::apply_dns(machine, run, notice, table);
    }
    if keys.address.is_some() {
        return network_faults::apply_address(machine, run, notice);
    }
    if let Some(activity) = super::local_faults::apply(machine, run, notice, &keys) {
        return activity;
    }
    machine.run_kernel(run, Vec::new())
}
