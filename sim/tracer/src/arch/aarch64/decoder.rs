//! Decodes machine code to find the instructions at which threads synchronise.

use crate::stack::{Operation, OperationKind};

/// The landing pad for indirect calls.
pub(super) const BTI_C: u32 = 0xd503_245f;
/// The jump that ends a stub of the PLT.
const BR_X17: u32 = 0xd61f_0220;
/// `yield`, `wfe` and `isb`.
const SPIN_HINTS: [u32; 3] = [0xd503_203f, 0xd503_205f, 0xd503_3fdf];
pub(crate) const SPIN_HINT_SIZE: u64 = 4;

/// A class of instructions. Offsets are in bytes from the instruction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    LoadExclusive,
    StoreExclusive,
    /// An atomic read-modify-write from the Large System Extensions (LSE).
    Atomic,
    /// A load-acquire or a store-release.
    Ordered,
    /// `yield`, `wfe`, or the `isb` that Rust and others use in their place.
    SpinHint,
    Call(i64),
    Jump(i64),
    /// A conditional jump.
    Branch(i64),
    /// A call, jump or return through a register.
    Indirect,
    /// A load of a constant from within the code.
    Literal(i64),
    Unallocated,
    Other,
}

pub(super) fn words(code: &[u8]) -> impl Iterator<Item = u32> {
    code.as_chunks().0.iter().map(|bytes| u32::from_le_bytes(*bytes))
}

/// Returns the signed field of `width` bits that begins at bit `low`.
fn field(word: u32, low: u32, width: u32) -> i64 {
    ((word << (32 - low - width)).cast_signed() >> (32 - width)).into()
}

pub(super) fn decode(word: u32) -> Kind {
    let is = |mask: u32, value: u32| word & mask == value;
    match word {
        _ if SPIN_HINTS.contains(&word) => Kind::SpinHint,
        // The masks match, in order: `ldar` and `stlr`; `ldapr`.
        _ if is(0x3fa0_0000, 0x0880_0000) || is(0x3fff_fc00, 0x38bf_c000) => Kind::Ordered,
        // The masks match, in order: `cas`; `casp`; `swp` and the `ldadd` family.
        _ if is(0x3fa0_0000, 0x08a0_0000) || is(0xbfa0_0000, 0x0820_0000) => Kind::Atomic,
        _ if is(0x3f20_0c00, 0x3820_0000) => Kind::Atomic,
        _ if is(0x3fc0_0000, 0x0840_0000) => Kind::LoadExclusive,
        _ if is(0x3fc0_0000, 0x0800_0000) => Kind::StoreExclusive,
        _ if is(0xfc00_0000, 0x9400_0000) => Kind::Call(4 * field(word, 0, 26)),
        _ if is(0xfc00_0000, 0x1400_0000) => Kind::Jump(4 * field(word, 0, 26)),
        // The masks match, in order: `b.cond`; `cbz` and `cbnz`; `tbz` and `tbnz`.
        _ if is(0xff00_0000, 0x5400_0000) => Kind::Branch(4 * field(word, 5, 19)),
        _ if is(0x7e00_0000, 0x3400_0000) => Kind::Branch(4 * field(word, 5, 19)),
        _ if is(0x7e00_0000, 0x3600_0000) => Kind::Branch(4 * field(word, 5, 14)),
        _ if is(0xfe00_0000, 0xd600_0000) => Kind::Indirect,
        _ if is(0x3b00_0000, 0x1800_0000) => Kind::Literal(4 * field(word, 5, 19)),
        _ if is(0x1a00_0000, 0x0200_0000) => Kind::Unallocated,
        _ => Kind::Other,
    }
}

/// Returns true if `code` starts with a spin hint.
pub(crate) fn is_spin_hint(code: &[u8]) -> bool {
    words(code).next().is_some_and(|word| SPIN_HINTS.contains(&word))
}

/// Returns the indices at which `code` has the bytes of a spin hint, without decoding it.
pub(crate) fn find_spin_hint_bytes(code: &[u8]) -> Vec<usize> {
    let hints = words(code).enumerate().filter(|(_, word)| SPIN_HINTS.contains(word));
    hints.map(|(index, _)| 4 * index).collect()
}

/// Returns the atomic instructions, spin hints, calls and jumps in `code`, located at `start`.
/// Returns `None` if `code` contains data other than its literal pools.
pub(crate) fn decode_operations(code: &[u8], start: u64) -> Option<Vec<Operation>> {
    let words: Vec<u32> = words(code).collect();
    let (mut operations, mut literals) = (Vec::new(), Vec::new());
    let is_data = |literals: &[u64], at: u64| literals.iter().any(|it| at.wrapping_sub(*it) < 16);
    for (index, word) in words.iter().enumerate() {
        let mut address = start + 4 * index as u64;
        let next = address + 4;
        let kind = match decode(*word) {
            Kind::Atomic | Kind::Ordered | Kind::LoadExclusive => OperationKind::Atomic,
            Kind::SpinHint => OperationKind::SpinHint,
            Kind::Call(to) => OperationKind::Call(address.wrapping_add_signed(to)),
            Kind::Jump(to) | Kind::Branch(to) => {
                OperationKind::Jump(address.wrapping_add_signed(to))
            }
            Kind::Literal(at) => {
                literals.push(address.wrapping_add_signed(at));
                continue;
            }
            Kind::Unallocated if !is_data(&literals, address) => return None,
            _ if words.get(index + 3) == Some(&BR_X17) => {
                let Some((slot, _)) = decode_global_load(&words[index..], address) else {
                    continue;
                };
                address -= 4 * u64::from(words[..index].ends_with(&[BTI_C]));
                OperationKind::Jump(slot)
            }
            _ => continue,
        };
        operations.push(Operation { address, next, kind });
    }
    operations.retain(|operation| !is_data(&literals, operation.address));
    Some(operations)
}

/// Decodes `adrp`, an optional `add`, and `ldr` or `ldp`. Returns the address that they load from,
/// and how many words they load.
fn decode_global_load(words: &[u32], address: u64) -> Option<(u64, u64)> {
    let adrp = *words.first().filter(|word| *word & 0x9f00_0000 == 0x9000_0000)?;
    let pages = field(adrp, 5, 19) << 2 | i64::from(adrp >> 29 & 3);
    let mut base = (address & !0xfff).wrapping_add_signed(pages << 12);
    for word in words[1..].iter().take_while(|word| *word >> 5 & 31 == adrp & 31) {
        let immediate = u64::from(word >> 10 & 0xfff);
        match word & 0xffc0_0000 {
            0x9100_0000 => base = base.wrapping_add(immediate),
            0xf940_0000 => return Some((base.wrapping_add(8 * immediate), 1)),
            0xa940_0000 => return Some((base.wrapping_add_signed(8 * field(*word, 15, 7)), 2)),
            _ => break,
        }
    }
    None
}

/// Returns the addresses of the global variables that `code` loads. `start` is the code's address.
pub(crate) fn loaded_addresses(code: &[u8], start: u64) -> Vec<u64> {
    let words: Vec<u32> = words(code).collect();
    let load_at = |index| decode_global_load(&words[index..], start + 4 * index as u64);
    let loads = (0..words.len()).filter_map(load_at);
    loads.flat_map(|(first, count)| (0..count).map(move |index| first + 8 * index)).collect()
}
