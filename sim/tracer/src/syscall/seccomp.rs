//! The seccomp filter, which allows the pass-through syscalls of the syscall table and traps all
//! others.

use super::table;
use crate::arch::SECCOMP_ARCH;
use seccompiler::{
    BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter,
    SeccompRule,
};
use std::collections::BTreeMap;

/// Builds the seccomp filter. `traps_all` traps every syscall, for the syscall log. `can_exhaust`
/// traps the syscalls that can create a descriptor. `traps_code` traps `mmap` with `PROT_EXEC`.
/// `traps` selects further syscalls by number.
pub(crate) fn filter(
    traps_all: bool,
    can_exhaust: bool,
    traps_code: bool,
    traps: &dyn Fn(i64) -> bool,
) -> BpfProgram {
    let condition = |argument, mask, value| {
        let (width, operator) = (SeccompCmpArgLen::Dword, SeccompCmpOp::MaskedEq(mask));
        SeccompCondition::new(argument, width, operator, value)
            .expect("syscalls have six arguments")
    };
    let rule = |exception: &table::Exception| {
        let mut conditions = vec![condition(exception.argument, exception.mask, exception.value)];
        if traps_code && exception.number == libc::SYS_mmap {
            conditions.push(condition(2, libc::PROT_EXEC as u64, 0));
        }
        SeccompRule::new(conditions).expect("the rule has a condition")
    };
    // A syscall with an empty list of rules is always allowed.
    let mut allowed: BTreeMap<i64, Vec<SeccompRule>> = BTreeMap::new();
    if !traps_all {
        let passed = table::ROWS.iter().filter(|row| row.class == table::Class::Pass);
        allowed.extend(passed.map(|row| (row.number, Vec::new())));
        for exception in table::EXCEPTIONS {
            allowed.entry(exception.number).or_default().push(rule(exception));
        }
    }
    if can_exhaust {
        let creators = table::DESCRIPTOR_CREATORS;
        allowed.retain(|number, _| *number != libc::SYS_fcntl && !creators.contains(number));
    }
    allowed.retain(|number, _| *number >= 0 && !traps(*number));
    let filter =
        SeccompFilter::new(allowed, SeccompAction::Trace(0), SeccompAction::Allow, SECCOMP_ARCH);
    filter.expect("the two actions differ").try_into().expect("the filter is short enough")
}
