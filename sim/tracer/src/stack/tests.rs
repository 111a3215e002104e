//! Unwinds the test's own stack, and finds its own functions.

use super::*;
use crate::arch::frames::{FP, IN_PTRACE, PC, SP};

/// Returns the caller's stack.
#[inline(never)]
#[expect(unsafe_code, reason = "the assembly only reads registers")]
fn own_stack() -> Vec<Frame> {
    let (pc, sp, bp): (u64, u64, u64);
    #[cfg(target_arch = "aarch64")]
    unsafe {
        std::arch::asm!("adr {}, .", "mov {}, sp", out(reg) pc, out(reg) sp);
        std::arch::asm!("mov {}, x29", out(reg) bp);
    }
    #[cfg(target_arch = "x86_64")]
    unsafe {
        std::arch::asm!("lea {}, [rip]", "mov {}, rsp", out(reg) pc, out(reg) sp);
        std::arch::asm!("mov {}, rbp", out(reg) bp);
    }
    let mut registers = Registers::default();
    for (index, value) in [(PC, pc), (SP, sp), (FP, bp)] {
        registers.0[IN_PTRACE[index] as usize] = value;
    }
    let pid = std::process::id().cast_signed();
    ProcessCode::read(pid).stack_at(&Tracee::new(pid), &registers)
}

#[test]
fn rust_stack_is_unwound_to_the_start_of_the_thread() {
    let frames = own_stack();
    let names: Vec<&str> = frames.iter().filter_map(|frame| frame.function.as_deref()).collect();
    assert_eq!(names[0], "squall_tracer::stack::tests::own_stack");
    assert!(names[1].ends_with("rust_stack_is_unwound_to_the_start_of_the_thread"), "{names:?}");
    assert!(frames.iter().any(|frame| frame.file.contains("libc")), "{frames:#?}");
    assert!(frames.len() < DEPTH_MAX);
}

#[test]
fn functions_are_found_by_their_demangled_names() {
    let code = ProcessCode::read(std::process::id().cast_signed());
    let addresses = |name| -> Vec<u64> {
        code.find_function(name).iter().map(|location| location.address).collect()
    };
    let own = own_stack as *const () as u64;
    assert_eq!(addresses("squall_tracer::stack::tests::own_stack"), [own]);
    assert_eq!(addresses("getppid"), [libc::getppid as *const () as u64]);
    assert_eq!(addresses("squall_tracer::stack::tests::own"), [0_u64; 0]);
}
