//! Computes the registers of a frame's caller on x86-64: from Go's function table, from
//! `.eh_frame`, or else from the frame pointer.

use super::ProcessCode;
use super::binary::{Binary, Slice};
use crate::arch::Registers;
use crate::ptrace::{Address, Ptr, Tracee};
use addr2line::gimli::{
    BaseAddresses, CfaRule, EhFrame, EhFrameHdr, LittleEndian, Register, RegisterRule,
    UnwindContext, UnwindSection,
};
use libc::{R8, R9, R10, R11, R12, R13, R14, R15, RAX, RBP, RBX, RCX, RDI, RDX, RIP, RSI, RSP};

// DWARF register numbers.
const BP: usize = 6;
const SP: usize = 7;
const PC: usize = 16;

/// For each DWARF register, its index in [`Registers`].
const IN_PTRACE: [i32; 17] =
    [RAX, RDX, RCX, RBX, RSI, RDI, RBP, RSP, R8, R9, R10, R11, R12, R13, R14, R15, RIP];
/// For each DWARF register, its index in `struct sigcontext`.
const IN_SIGCONTEXT: [usize; 17] = [13, 12, 14, 11, 9, 8, 10, 15, 0, 1, 2, 3, 4, 5, 6, 7, 16];
/// The offset of `struct sigcontext` in `struct ucontext`.
const SIGCONTEXT_OFFSET: u64 = 40;
/// The code to which a signal handler returns: `mov rax, SYS_rt_sigreturn; syscall`.
const SIGRETURN: [u8; 9] = [0x48, 0xc7, 0xc0, 0x0f, 0, 0, 0, 0x0f, 0x05];

/// The registers of one frame, by DWARF number.
#[derive(Clone, Copy)]
pub(super) struct Cursor {
    registers: [u64; 17],
    /// Whether the program counter is a return address, and not an interrupted instruction.
    pub(super) is_after_call: bool,
}

enum Step {
    Caller(Cursor),
    Outermost,
}

fn read_word(tracee: &Tracee, address: u64) -> Option<u64> {
    tracee.read(Ptr::new(address)).ok()
}

impl Cursor {
    pub(super) fn new(registers: &Registers) -> Cursor {
        let registers = IN_PTRACE.map(|index| registers.0[index as usize]);
        Cursor { registers, is_after_call: false }
    }

    pub(super) fn pc(&self) -> u64 {
        self.registers[PC]
    }

    pub(super) fn sp(&self) -> u64 {
        self.registers[SP]
    }

    pub(super) fn caller(&self, code: &ProcessCode, tracee: &Tracee) -> Option<Cursor> {
        let Some(mapping) = code.mapping_at(self.pc()) else {
            // A call through a bad pointer has pushed only its return address.
            return self.pop(tracee, self.registers[SP]);
        };
        if mapping.is_clock() {
            return self.pop(tracee, self.registers[SP]);
        }
        let instructions = tracee.read_array(Address::new(self.pc()), SIGRETURN.len());
        if instructions.is_ok_and(|bytes| bytes == SIGRETURN) {
            return self.interrupted_by_signal(tracee);
        }
        let binary = code.binary_at(self.pc() - u64::from(self.is_after_call));
        let step = binary.and_then(|(binary, address)| {
            let go = self.step_in_go(&binary, address, tracee);
            go.or_else(|| self.step_with_eh_frame(&binary, address, tracee))
        });
        match step {
            Some(Step::Caller(caller)) => Some(caller),
            Some(Step::Outermost) => None,
            None => self.follow_frame_pointer(tracee),
        }
    }

    /// Returns from the frame whose return address is stored at `slot`.
    fn pop(mut self, tracee: &Tracee, slot: u64) -> Option<Cursor> {
        self.registers[PC] = read_word(tracee, slot)?;
        self.registers[SP] = slot.checked_add(8)?;
        self.is_after_call = true;
        Some(self)
    }

    fn follow_frame_pointer(&self, tracee: &Tracee) -> Option<Cursor> {
        let frame = self.registers[BP];
        let mut caller = self.pop(tracee, frame.checked_add(8)?)?;
        caller.registers[BP] = read_word(tracee, frame).filter(|saved| *saved != frame)?;
        Some(caller)
    }

    fn interrupted_by_signal(&self, tracee: &Tracee) -> Option<Cursor> {
        let context = Ptr::<u64>::new(self.registers[SP].checked_add(SIGCONTEXT_OFFSET)?);
        let saved = tracee.read_array(context, IN_SIGCONTEXT.len()).ok()?;
        Some(Cursor { registers: IN_SIGCONTEXT.map(|index| saved[index]), is_after_call: false })
    }

    fn step_in_go(&self, binary: &Binary, address: u64, tracee: &Tracee) -> Option<Step> {
        let function = binary.go.as_ref()?.function_at(address)?;
        if function.is_outermost() {
            return Some(Step::Outermost);
        }
        let size = function.frame_size(address)?;
        let slot = self.registers[SP].checked_add(size)?;
        let mut caller = self.pop(tracee, slot)?;
        if size >= 8 {
            caller.registers[BP] = read_word(tracee, slot - 8)?;
        }
        Some(Step::Caller(caller))
    }

    fn step_with_eh_frame(&self, binary: &Binary, address: u64, tracee: &Tracee) -> Option<Step> {
        let (start, data) = binary.section(".eh_frame")?;
        let frames: EhFrame<Slice> = EhFrame::new(data, LittleEndian);
        let mut bases = BaseAddresses::default().set_eh_frame(start);
        let mut index = None;
        if let Some((start, data)) = binary.section(".eh_frame_hdr") {
            bases = bases.set_eh_frame_hdr(start);
            index = EhFrameHdr::new(data, LittleEndian).parse(&bases, 8).ok();
        }
        let entry = match index.as_ref().and_then(|index| index.table()) {
            Some(table) => {
                table.fde_for_address(&frames, &bases, address, EhFrame::cie_from_offset)
            }
            None => frames.fde_for_address(&bases, address, EhFrame::cie_from_offset),
        };
        let mut context = UnwindContext::new();
        let row =
            entry.ok()?.unwind_info_for_address(&frames, &bases, &mut context, address).ok()?;
        let value = |register: Register| self.registers.get(usize::from(register.0)).copied();
        // Functions that need an expression, because they realign the stack, keep a frame pointer.
        let CfaRule::RegisterAndOffset { register, offset } = *row.cfa() else { return None };
        let cfa = value(register)?.wrapping_add_signed(offset);
        let mut caller = Cursor { is_after_call: true, ..*self };
        caller.registers[SP] = cfa;
        for (number, target) in (0..).zip(&mut caller.registers) {
            *target = match row.register(Register(number)) {
                Some(RegisterRule::Offset(at)) => read_word(tracee, cfa.wrapping_add_signed(at))?,
                Some(RegisterRule::ValOffset(at)) => cfa.wrapping_add_signed(at),
                Some(RegisterRule::Register(other)) => value(other)?,
                _ if usize::from(number) == PC => return Some(Step::Outermost),
                _ => continue,
            };
        }
        Some(Step::Caller(caller))
    }
}
