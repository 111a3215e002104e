//! Computes the registers of a frame's caller. Go's function table is tried first, then
//! `.eh_frame`, then the frame pointer.

use super::ProcessCode;
use super::binary::{Binary, Slice};
use crate::arch::Registers;
use crate::arch::frames::{
    FP, IN_PTRACE, IN_SIGCONTEXT, LINK, PC, SIGCONTEXT_OFFSET, SIGRETURN, SP,
};
use crate::ptrace::{Address, Ptr, Tracee};
use addr2line::gimli::{
    BaseAddresses, CfaRule, EhFrame, EhFrameHdr, LittleEndian, Register, RegisterRule,
    UnwindContext, UnwindSection, Vendor,
};

/// The registers of one frame, by DWARF number.
#[derive(Clone, Copy)]
pub(super) struct Cursor {
    registers: [u64; PC + 1],
    /// The address from which the program counter was read, unless that was in a register.
    pub(super) slot: Option<u64>,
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
        Cursor { registers, slot: None, is_after_call: false }
    }

    pub(super) fn pc(&self) -> u64 {
        self.registers[PC]
    }

    pub(super) fn sp(&self) -> u64 {
        self.registers[SP]
    }

    pub(super) fn link(&self) -> Option<u64> {
        LINK.map(|link| self.registers[link])
    }

    pub(super) fn caller(&self, code: &ProcessCode, tracee: &Tracee) -> Option<Cursor> {
        let instructions = tracee.read_array(Address::new(self.pc()), SIGRETURN.len());
        if instructions.is_ok_and(|bytes| bytes == SIGRETURN) {
            return self.interrupted_by_signal(tracee);
        }
        // There is no frame after a call through a bad pointer, or inside the vDSO's clock code.
        if code.mapping_at(self.pc()).is_none_or(|mapping| mapping.is_clock()) {
            return self.return_from_leaf(tracee);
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
        Some(Cursor { slot: Some(slot), is_after_call: true, ..self })
    }

    fn return_from_leaf(mut self, tracee: &Tracee) -> Option<Cursor> {
        let Some(link) = self.link() else { return self.pop(tracee, self.sp()) };
        self.registers[PC] = link;
        // The link register is valid only if this frame has not made a call, which overwrites it.
        (!self.is_after_call).then_some(Cursor { slot: None, is_after_call: true, ..self })
    }

    fn follow_frame_pointer(&self, tracee: &Tracee) -> Option<Cursor> {
        let frame = self.registers[FP];
        let mut caller = self.pop(tracee, frame.checked_add(8)?)?;
        caller.registers[FP] = read_word(tracee, frame).filter(|saved| *saved != frame)?;
        if LINK.is_some() {
            // GCC puts the frame record at the stack pointer, and Go one word below it.
            caller.registers[SP] = caller.registers[FP].checked_next_multiple_of(16)?;
        }
        Some(caller)
    }

    fn interrupted_by_signal(&self, tracee: &Tracee) -> Option<Cursor> {
        let context = Ptr::<u64>::new(self.registers[SP].checked_add(SIGCONTEXT_OFFSET)?);
        let saved = tracee.read_array(context, IN_SIGCONTEXT.len()).ok()?;
        let registers = IN_SIGCONTEXT.map(|index| saved[index as usize]);
        Some(Cursor { registers, slot: None, is_after_call: false })
    }

    fn step_in_go(&self, binary: &Binary, address: u64, tracee: &Tracee) -> Option<Step> {
        let function = binary.go.as_ref()?.function_at(address)?;
        if function.is_outermost() {
            return Some(Step::Outermost);
        }
        let size = function.frame_size(address)?;
        if let Some(link) = LINK {
            if size == 0 {
                return self.return_from_leaf(tracee).map(Step::Caller);
            }
            let mut caller = self.pop(tracee, self.sp())?;
            caller.registers[FP] = read_word(tracee, self.sp().checked_sub(8)?)?;
            caller.registers[SP] = self.sp().checked_add(size)?;
            // A signal handler injects these calls, and saves the link register in a small frame.
            if matches!(function.name()?, "runtime.asyncPreempt" | "runtime.sigpanic") {
                caller.registers[link] = read_word(tracee, caller.sp())?;
                (caller.registers[SP], caller.is_after_call) = (caller.sp() + 16, false);
            }
            return Some(Step::Caller(caller));
        }
        let slot = self.registers[SP].checked_add(size)?;
        let mut caller = self.pop(tracee, slot)?;
        if size >= 8 {
            caller.registers[FP] = read_word(tracee, slot - 8)?;
        }
        Some(Step::Caller(caller))
    }

    fn step_with_eh_frame(&self, binary: &Binary, address: u64, tracee: &Tracee) -> Option<Step> {
        let (start, data) = binary.section(".eh_frame")?;
        let mut frames: EhFrame<Slice> = EhFrame::new(data, LittleEndian);
        // This setting is harmless on x86-64: it only adds the rule for signed return addresses.
        frames.set_vendor(Vendor::AArch64);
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
        // A function that realigns the stack has a CFA expression. Use its frame pointer instead.
        let CfaRule::RegisterAndOffset { register, offset } = *row.cfa() else { return None };
        let cfa = value(register)?.wrapping_add_signed(offset);
        let column = LINK.unwrap_or(PC);
        let slot = match row.register(Register(column as u16)) {
            Some(RegisterRule::Offset(at)) => Some(cfa.wrapping_add_signed(at)),
            Some(RegisterRule::ValOffset(_) | RegisterRule::Register(_)) => None,
            None | Some(RegisterRule::SameValue) if LINK.is_some() && !self.is_after_call => None,
            _ => return Some(Step::Outermost),
        };
        let mut caller = Cursor { slot, is_after_call: true, ..*self };
        caller.registers[SP] = cfa;
        for (number, target) in (0..).zip(&mut caller.registers) {
            *target = match row.register(Register(number)) {
                Some(RegisterRule::Offset(at)) => read_word(tracee, cfa.wrapping_add_signed(at))?,
                Some(RegisterRule::ValOffset(at)) => cfa.wrapping_add_signed(at),
                Some(RegisterRule::Register(other)) => value(other)?,
                _ => continue,
            };
        }
        caller.registers[PC] = caller.registers[column];
        Some(Step::Caller(caller))
    }
}
