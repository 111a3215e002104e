//! Finds the stacks of the goroutines that are not on a thread.

use super::ProcessCode;
use super::binary::Binary;
use crate::arch::{Registers, loaded_addresses};
use crate::ipc::{Frame, Stack};
use crate::ptrace::{Ptr, Tracee};

const GOROUTINES_MAX: u64 = 10_000;
// The indices of words in Go's `runtime.g`.
const STACK_LOW: usize = 0;
const STACK_HIGH: usize = 1;
const THREAD: usize = 6;
const SAVED_SP: usize = 7;
const SAVED_PC: usize = 8;
/// The goroutine id is word 20 in Go 1.23 and 1.24, and otherwise 19. The status precedes it.
const ID_CANDIDATES: [usize; 2] = [20, 19];
/// The statuses `_Grunnable`, `_Gwaiting` and `_Gpreempted`.
const OFF_THREAD: [u64; 3] = [1, 4, 9];
/// The statuses `_Grunning` and `_Gsyscall`.
const ON_THREAD: [u64; 2] = [2, 3];
/// The bits of the status other than `_Gscan`.
const STATUS_MASK: u64 = 0xfff;

pub(super) struct Goroutine {
    pub(super) id: u64,
    status: u64,
    /// The first words of its `runtime.g`.
    words: [u64; 21],
}

impl Goroutine {
    fn last_saved(&self) -> Registers {
        let registers = Registers::default().with_stack_pointer(self.words[SAVED_SP]);
        registers.with_instruction_pointer(self.words[SAVED_PC])
    }

    /// Returns where the stack begins, if the goroutine is waiting or runnable.
    pub(super) fn saved_registers(&self) -> Option<Registers> {
        OFF_THREAD.contains(&self.status).then(|| self.last_saved())
    }

    /// Returns where the stack begins, if the goroutine is on the thread with these registers. In a
    /// call of C, the thread is on the stack of its `g0`, which is the first word of `runtime.m`.
    pub(super) fn registers_on(&self, thread: &Registers, memory: &Tracee) -> Option<Registers> {
        let pointer = thread.stack_pointer();
        if !ON_THREAD.contains(&self.status) {
            return None;
        } else if (self.words[STACK_LOW]..self.words[STACK_HIGH]).contains(&pointer) {
            return Some(*thread);
        }
        let system: u64 = memory.read(Ptr::new(self.words[THREAD])).ok()?;
        let [low, high]: [u64; 2] = memory.read(Ptr::new(system)).ok()?;
        (low..high).contains(&pointer).then(|| self.last_saved())
    }
}

impl ProcessCode {
    pub(crate) fn has_go(&self) -> bool {
        let mut binaries = self.mappings.iter().filter_map(|it| Binary::load(self.host_pid, it));
        binaries.any(|binary| binary.go.is_some())
    }

    /// Returns the stacks of the waiting and runnable goroutines, except the runtime's own.
    pub(crate) fn goroutine_stacks(&self, tracee: &Tracee) -> Vec<Stack> {
        let is_in_runtime = |frame: &Frame| {
            frame.function.as_ref().is_some_and(|function| function.starts_with("runtime."))
        };
        let (mut stacks, mut known) = (Vec::new(), Vec::new());
        for goroutine in self.list_goroutines(tracee) {
            let Some(registers) = goroutine.saved_registers() else { continue };
            // Many goroutines have the same stack, and symbolising it is the slow part.
            let addresses = self.unwind(tracee, &registers);
            let index =
                known.iter().position(|(other, _)| *other == addresses).unwrap_or_else(|| {
                    known.push((addresses.clone(), self.symbolise_all(&addresses)));
                    known.len() - 1
                });
            let frames = &known[index].1;
            if !frames.iter().all(is_in_runtime) {
                let owner = format!("goroutine {}", goroutine.id);
                stacks.push(Stack { owner, frames: frames.clone() });
            }
        }
        stacks
    }

    pub(super) fn list_goroutines(&self, tracee: &Tracee) -> Vec<Goroutine> {
        let all = self.read_goroutines(tracee).unwrap_or_default();
        // The first goroutine has the id 1.
        let is_id = |index: &usize| all.first().is_some_and(|main| main[*index] == 1);
        let Some(id) = ID_CANDIDATES.into_iter().find(is_id) else { return Vec::new() };
        let to_goroutine = |words: [u64; 21]| Goroutine {
            id: words[id],
            status: words[id - 1] & STATUS_MASK,
            words,
        };
        all.into_iter().map(to_goroutine).collect()
    }

    /// Returns the first words of each `runtime.g`.
    fn read_goroutines(&self, tracee: &Tracee) -> Option<Vec<[u64; 21]>> {
        let list = self.mappings.iter().find_map(|mapping| {
            let binary = Binary::load(self.host_pid, mapping)?;
            let text = binary.go.as_ref()?.text;
            let bias = mapping.address_of(binary.offset_of(text)?)?.wrapping_sub(text);
            let list =
                binary.find_variable("runtime.allgs").or_else(|| find_stripped_list(&binary))?;
            Some(list.wrapping_add(bias))
        })?;
        let [start, count]: [u64; 2] = tracee.read(Ptr::new(list)).ok()?;
        let pointers =
            tracee.read_array(Ptr::new(start), count.min(GOROUTINES_MAX) as usize).ok()?;
        pointers.into_iter().map(|address| tracee.read(Ptr::new(address)).ok()).collect()
    }
}

/// Finds `runtime.allgs` in a program without symbols, such as a `go test` binary. The function
/// `runtime.forEachG` loads the pointer and length of that slice, and of no other global slice.
fn find_stripped_list(binary: &Binary) -> Option<u64> {
    let (_, range, _) =
        binary.go.as_ref()?.list_functions().find(|it| it.0 == "runtime.forEachG")?;
    let code = binary.bytes_at(range.start)?.get(..range.end.checked_sub(range.start)? as usize)?;
    let loads = loaded_addresses(code, range.start);
    loads.iter().copied().find(|address| loads.contains(&(address + 8)))
}
