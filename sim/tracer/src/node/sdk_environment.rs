//! Restores the variables of the Antithesis SDKs in the environment of a new program. Without them,
//! a program that `env -i`, `su` or `sudo` starts would discard its assertions.

use super::{Node, Tid};
use crate::ptrace::{Failure, Ptr, Tracee};
use crate::sandbox::SDK_VARIABLES;

const WORD: usize = size_of::<u64>();

/// The vectors on a new program's stack; see "Process Initialization" in the System V ABI.
struct InitialStack {
    /// `argc` and `argv`, with its terminator.
    arguments: Vec<u64>,
    /// `envp`, without its terminator.
    environment: Vec<u64>,
    /// The auxiliary vector, with its terminator.
    auxiliary: Vec<[u64; 2]>,
    /// The address after the auxiliary vector.
    end: u64,
}

impl InitialStack {
    fn read(tracee: &Tracee) -> Result<InitialStack, Failure> {
        let start = Ptr::<u64>::new(tracee.registers()?.stack_pointer());
        let arguments = tracee.read_array(start, tracee.read(start)? as usize + 2)?;
        let (mut environment, mut auxiliary) = (Vec::new(), Vec::<[u64; 2]>::new());
        let envp = start.at(arguments.len());
        while let pointer @ 1.. = tracee.read(envp.at(environment.len()))? {
            environment.push(pointer);
        }
        let auxv = envp.at(environment.len() + 1).cast();
        while auxiliary.last().is_none_or(|[key, _]| *key != libc::AT_NULL) {
            auxiliary.push(tracee.read(auxv.at(auxiliary.len()))?);
        }
        Ok(InitialStack { end: auxv.at(auxiliary.len()).raw(), arguments, environment, auxiliary })
    }

    /// Moves the vectors down the stack, and adds the NUL-terminated `variables` to `envp`.
    fn write_with(self, tracee: &Tracee, variables: &[String]) -> Result<(), Failure> {
        let (mut words, strings) = (self.arguments, variables.concat());
        words.extend(self.environment);
        let count = words.len() + variables.len() + 1 + 2 * self.auxiliary.len();
        let start = (self.end - (count * WORD + strings.len()) as u64) & !15;
        let mut address = start + (count * WORD) as u64;
        for variable in variables {
            words.push(address);
            address += variable.len() as u64;
        }
        words.push(0);
        words.extend(self.auxiliary.as_flattened());
        let bytes = [bytemuck::cast_slice(&words), strings.as_bytes()].concat();
        tracee.write_array(Ptr::new(start), &bytes)?;
        tracee.set_registers(&tracee.registers()?.with_stack_pointer(start))
    }
}

impl Node {
    /// Records the SDK variables in a newly executed program's environment. Missing or empty
    /// variables are set to their defaults.
    pub(super) fn restore_sdk_variables(&mut self, pid: Tid) -> Result<(), Failure> {
        let tracee = &self.threads[&pid].tracee;
        let mut stack = InitialStack::read(tracee)?;
        let job = self.job_of(pid);
        let mut missing = SDK_VARIABLES.to_vec();
        stack.environment.retain(|pointer| {
            // `read_string` fails beyond `PATH_MAX` bytes, but such a variable cannot be a path.
            let variable = tracee.read_string(Ptr::new(*pointer)).unwrap_or_default();
            self.report_files.declare(job, &variable);
            for (name, _) in SDK_VARIABLES {
                match variable.strip_prefix(name.as_bytes()) {
                    Some(b"=") => return false,
                    Some([b'=', value @ ..]) => {
                        self.sdk_files.declare(name, value);
                        missing.retain(|(other, _)| *other != name);
                    }
                    _ => {}
                }
            }
            true
        });
        if missing.is_empty() {
            return Ok(());
        }
        let variables: Vec<_> =
            missing.iter().map(|(name, value)| format!("{name}={value}\0")).collect();
        match stack.write_with(tracee, &variables) {
            // Nothing was written: a very long argument list leaves no mapped stack below it.
            Err(Failure::Errno(_)) => self.sdk_files.has_lost_records = true,
            result => result?,
        }
        Ok(())
    }
}
