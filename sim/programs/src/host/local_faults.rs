//! Passes file and syscall faults to the tracer: `damage`, `exhaust`, `stall`, and the read and
//! write errors of `disk`.

use super::machine::KernelActivity;
use super::{Machine, Run};
use squall::engine::machine::{FaultNotice, FaultPhase};
use squall::engine::scenario::fault::{Damage, DamageAction, KindSpec, SyscallClass};
use squall_tracer::ipc::{self, Input, SyscallFault};
use std::num::NonZeroU32;

/// Applies `notice`. Returns `None` if this module does not handle that kind of fault.
pub(super) fn apply(
    machine: &mut Machine,
    run: &Run,
    notice: &FaultNotice,
) -> Option<KernelActivity> {
    const NOT_RUNNING: &str = "its program is not running";
    if let KindSpec::Damage(damage) = &notice.kind {
        let place = damage.offset.map(|offset| format!(" at offset {offset}")).unwrap_or_default();
        let (files, is_delete) = (&damage.files, damage.action == DamageAction::Delete);
        let reason = if is_delete {
            format!("it only killed the node, since no file matches `{files}`")
        } else {
            format!("it only killed the node, since no file `{files}` has data{place}")
        };
        return Some(machine.inject(run, damage_input(damage, notice.seed), Some(reason)));
    }
    let job = machine.program_job;
    let (fault, reason) = if matches!(notice.kind, KindSpec::Exhaust(_)) {
        (job.map(SyscallFault::Exhaust), "its program needed no new descriptor")
    } else if let KindSpec::ThreadStall(stall) = &notice.kind {
        let (class, skip) = (convert_class(stall.syscall), stall.skip);
        let fault = job.map(|job| SyscallFault::Stall { job, class, skip });
        (fault, "no thread of its program reached such a syscall")
    } else {
        let KindSpec::Disk(disk) = &notice.kind else { return None };
        let (read_ppm, write_ppm) = (disk.read_error.as_ppm(), disk.write_error.as_ppm());
        let fault = SyscallFault::IoErrors { read_ppm, write_ppm, seed: notice.seed };
        (Some(fault), "no read or write failed")
    };
    Some(match (notice.phase, fault) {
        (FaultPhase::Begin, Some(fault)) => {
            machine.inject(run, Input::BeginFault(notice.index, fault), None)
        }
        (FaultPhase::Begin, None) => {
            let no_effect = Some(NOT_RUNNING.to_string());
            KernelActivity { no_effect, ..machine.run_kernel(run, Vec::new()) }
        }
        (FaultPhase::Unfinished, _) => {
            let has_effect = machine.effective_faults.contains(&notice.index);
            let no_effect = (!has_effect).then(|| reason.to_string());
            KernelActivity { no_effect, ..KernelActivity::default() }
        }
        _ => machine.inject(run, Input::EndFault(notice.index), Some(reason.to_string())),
    })
}

fn damage_input(damage: &Damage, seed: u64) -> Input {
    let action = match damage.action {
        DamageAction::Truncate => ipc::DamageAction::Truncate,
        DamageAction::Zero => ipc::DamageAction::Zero,
        DamageAction::Delete => ipc::DamageAction::Delete,
        _ => ipc::DamageAction::Flip(damage.bits.map_or(1, NonZeroU32::get)),
    };
    let mut input = ipc::Damage::new(damage.files.clone(), action, seed);
    input.offset = damage.offset;
    Input::Damage(input)
}

fn convert_class(class: SyscallClass) -> ipc::SyscallClass {
    match class {
        SyscallClass::Disk => ipc::SyscallClass::Disk,
        SyscallClass::Sync => ipc::SyscallClass::Sync,
        SyscallClass::Network => ipc::SyscallClass::Network,
        _ => ipc::SyscallClass::Any,
    }
}
