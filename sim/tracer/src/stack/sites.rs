//! Identifies the call stack of a syscall, cheaply enough to do so for every syscall.
//!
//! Only a new stack is unwound. A known one is recognised by the return addresses in its slots.

use super::ProcessCode;
use super::unwind::Cursor;
use crate::ptrace::{Ptr, Tracee};

const PAGE_SIZE: u64 = 4096;
const FRAMES_MAX: usize = 24;
/// A frame further than this many bytes from the stack pointer may be on another stack.
const DISTANCE_MAX: u64 = 32 * 1024;
/// The maximum size of a [`KnownStacks`]. Recursion can produce any number of distinct stacks.
const STACKS_MAX: usize = 256;

/// The distinct call stacks from which one process has made one kind of syscall.
#[derive(Clone, Debug, Default)]
pub(crate) struct KnownStacks(Vec<KnownStack>);

#[derive(Clone, Debug)]
struct KnownStack {
    pc: u64,
    /// The innermost return address, if it is still in the link register.
    link: Option<u64>,
    /// The offset of each return address from the stack pointer, and its value.
    slots: Vec<(u64, u64)>,
}

impl KnownStacks {
    /// Returns the index of a stopped thread's stack, or `None` if there are too many stacks.
    pub(crate) fn identify(&mut self, tracee: &Tracee) -> Option<usize> {
        let top = Cursor::new(&tracee.registers().ok()?);
        let mut words: Vec<u64> = Vec::new();
        // The stack is read by pages, because it can end at any page boundary.
        let mut word_at = |offset: u64| {
            while words.len() as u64 <= offset / 8 {
                let start = top.sp().wrapping_add(8 * words.len() as u64);
                let count = (PAGE_SIZE - start % PAGE_SIZE).div_ceil(8) as usize;
                words.append(&mut tracee.read_array(Ptr::new(start), count).ok()?);
            }
            Some(words[offset as usize / 8])
        };
        let known = self.0.iter().position(|stack| {
            stack.pc == top.pc()
                && (stack.link.is_none() || stack.link == top.link())
                && stack.slots.iter().all(|(at, pc)| word_at(*at) == Some(*pc))
        });
        if known.is_some() || self.0.len() == STACKS_MAX {
            return known;
        }
        let code = ProcessCode::read(tracee.host_tid);
        let (mut cursor, mut link, mut slots) = (top, None, Vec::new());
        while slots.len() < FRAMES_MAX
            && let Some(caller) = cursor.caller(&code, tracee)
            // Stop at JIT code, which has no file and no reliable frame pointer.
            && code.mapping_at(caller.pc()).is_some_and(|mapping| mapping.has_file())
        {
            cursor = caller;
            if caller.slot.is_none() && link.is_none() && top.link() == Some(caller.pc()) {
                link = top.link();
                continue;
            }
            let Some(offset) = caller.slot.map(|slot| slot.wrapping_sub(top.sp())) else { break };
            if offset > DISTANCE_MAX || word_at(offset) != Some(caller.pc()) {
                break;
            }
            slots.push((offset, caller.pc()));
        }
        self.0.push(KnownStack { pc: top.pc(), link, slots });
        Some(self.0.len() - 1)
    }
}
