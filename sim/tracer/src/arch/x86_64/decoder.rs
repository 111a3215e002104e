//! Decodes machine code to find the instructions at which threads synchronise.

use crate::stack::{Operation, OperationKind};
use iced_x86::{Decoder, DecoderOptions, Instruction, Mnemonic, OpKind};
use memchr::arch::x86_64::sse2::packedpair::Finder;

const PAUSE: [u8; 2] = [0xf3, 0x90];
pub(crate) const SPIN_HINT_SIZE: u64 = PAUSE.len() as u64;

/// Returns true if `code` starts with a spin hint.
pub(crate) fn is_spin_hint(code: &[u8]) -> bool {
    code.starts_with(&PAUSE)
}

/// Returns the indices at which `code` has the bytes of a spin hint, without decoding it.
pub(crate) fn find_spin_hint_bytes(code: &[u8]) -> Vec<usize> {
    // Unlike `memmem`, this finder is inlined, so it is also optimised in a debug build.
    let finder = Finder::new(&PAUSE).expect("x86-64 has SSE2");
    let (mut indices, mut start) = (Vec::new(), 0);
    while code.len() - start >= finder.min_haystack_len() {
        let Some(distance) = finder.find(&code[start..], &PAUSE) else { return indices };
        indices.push(start + distance);
        start += distance + PAUSE.len();
    }
    indices.extend((start..code.len()).filter(|index| is_spin_hint(&code[*index..])));
    indices
}

/// Returns the atomic instructions, spin hints, calls and jumps in the `code` at `start`, or `None`
/// if some of its bytes are not instructions.
pub(crate) fn decode_operations(code: &[u8], start: u64) -> Option<Vec<Operation>> {
    let mut decoder = Decoder::with_ip(64, code, start, DecoderOptions::NONE);
    let (mut instruction, mut operations) = (Instruction::default(), Vec::new());
    let mut address = start;
    while decoder.can_decode() {
        decoder.decode_out(&mut instruction);
        let next = instruction.next_ip();
        match instruction.mnemonic() {
            Mnemonic::INVALID => return None,
            // Treat `endbr64` as part of the next instruction, since a PLT stub begins with it.
            Mnemonic::Endbr64 => continue,
            _ => {}
        }
        if let Some(kind) = classify(&instruction) {
            operations.push(Operation { address, next, kind });
        }
        address = next;
    }
    Some(operations)
}

/// Returns the addresses of the global variables that `code` loads. `start` is the code's address.
pub(crate) fn loaded_addresses(code: &[u8], start: u64) -> Vec<u64> {
    let instructions = Decoder::with_ip(64, code, start, DecoderOptions::NONE).into_iter();
    let loads =
        instructions.filter(|it| it.mnemonic() == Mnemonic::Mov && it.is_ip_rel_memory_operand());
    loads.map(|load| load.memory_displacement64()).collect()
}

fn classify(instruction: &Instruction) -> Option<OperationKind> {
    let is_direct = instruction.op0_kind() == OpKind::NearBranch64;
    let slot =
        || instruction.is_ip_rel_memory_operand().then(|| instruction.memory_displacement64());
    match instruction.mnemonic() {
        Mnemonic::Call if is_direct => Some(OperationKind::Call(instruction.near_branch64())),
        _ if is_direct => Some(OperationKind::Jump(instruction.near_branch64())),
        Mnemonic::Call => slot().map(OperationKind::Call),
        Mnemonic::Jmp => slot().map(OperationKind::Jump),
        Mnemonic::Pause => Some(OperationKind::SpinHint),
        Mnemonic::Xchg if instruction.op0_kind() == OpKind::Memory => Some(OperationKind::Atomic),
        _ => instruction.has_lock_prefix().then_some(OperationKind::Atomic),
    }
}
