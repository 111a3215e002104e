//! Applies the faults that act inside a node's machine: network, file and syscall faults.

use super::machine::KernelActivity;
use super::{Machine, Run, network_faults};
use squall::engine::machine::FaultNotice;
use squall::engine::scenario::fault::KindSpec;

/// Passes `notice` to the function for its kind of fault.
pub(super) fn apply(machine: &mut Machine, run: &Run, notice: &FaultNotice) -> KernelActivity {
    match notice.kind.clone() {
        KindSpec::Connection(table) => {
            network_faults::apply_connection(machine, run, notice, table)
        }
        KindSpec::Dns(table) => network_faults::apply_dns(machine, run, notice, table),
        KindSpec::Address(table) => network_faults::apply_address(machine, run, notice, &table),
        _ => super::local_faults::apply(machine, run, notice)
            .unwrap_or_else(|| machine.run_kernel(run, Vec::new())),
    }
}
