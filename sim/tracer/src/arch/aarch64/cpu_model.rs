//! The processor that nodes see: a Neoverse N1, without the features that the host lacks. Programs
//! learn of features from the auxiliary vector, which hides the ID registers, `RNDR`, SVE and SME.

use crate::arch::Call;
use crate::error::Error;
use crate::ptrace::{Failure, Tracee};

/// The feature names, in the order of their bits in `AT_HWCAP`. A dash marks a hidden feature.
const FEATURES: &str = "fp asimd - aes pmull sha1 sha2 crc32 atomics fphp asimdhp - asimdrdm - - \
                        lrcpc dcpop - - - asimddp";
const AT_HWCAP3: u64 = 29;
const AT_MINSIGSTKSZ: u64 = 51;
const PR_PAC_SET_ENABLED_KEYS: u64 = 60;
const ADDRESS_KEYS: u64 = 0b1111;

#[expect(unsafe_code, reason = "`getauxval` takes no pointer")]
fn host_value(key: u64) -> u64 {
    unsafe { libc::getauxval(key) }
}

fn features() -> impl Iterator<Item = (usize, &'static str)> {
    let host = host_value(libc::AT_HWCAP);
    FEATURES.split(' ').enumerate().filter(move |(bit, name)| *name != "-" && host >> bit & 1 == 1)
}

/// The entries of the auxiliary vector that describe the processor.
pub(crate) fn auxiliary_values() -> [(u64, u64); 4] {
    let bits = features().map(|(bit, _)| 1 << bit).sum();
    [(libc::AT_HWCAP, bits), (libc::AT_HWCAP2, 0), (AT_HWCAP3, 0), (AT_MINSIGSTKSZ, 5120)]
}

pub(crate) fn check_host() -> Result<(), Error> {
    if host_value(libc::AT_PAGESZ) != 4096 {
        return Err(Error::Platform);
    }
    let reason = "this kernel cannot trap reads of Arm's counter (PR_SET_TSC)";
    let setting = rustix::process::time_stamp_counter_readability();
    setting.map(drop).map_err(|_| Error::OldKernel(reason.to_string()))
}

/// Makes reads of the counter raise SIGSEGV in a new program. Also disables pointer authentication,
/// whose keys are random, if the processor has it. `execve` resets both settings.
pub(crate) fn apply(tracee: &mut Tracee) -> Result<(), Failure> {
    tracee.execute(libc::SYS_prctl, &[libc::PR_SET_TSC as u64, libc::PR_TSC_SIGSEGV as u64])?;
    let disable = Call::new(libc::SYS_prctl, &[PR_PAC_SET_ENABLED_KEYS, ADDRESS_KEYS, 0]);
    tracee.execute_raw(disable).map(drop)
}

/// Returns one CPU's entry in `/proc/cpuinfo`.
pub(crate) fn describe_cpu(cpu: u32, _count: u32) -> String {
    let names = features().map(|(_, name)| name).collect::<Vec<_>>().join(" ");
    format!(
        "processor\t: {cpu}\nBogoMIPS\t: 50.00\nFeatures\t: {names}\nCPU implementer\t: 0x41\n\
         CPU architecture: 8\nCPU variant\t: 0x3\nCPU part\t: 0xd0c\nCPU revision\t: 1\n\n"
    )
}

/// Describes what programs can learn about the host's processor.
pub(crate) fn describe_host() -> String {
    format!("the fixed Arm model (features {:x})", auxiliary_values()[0].1)
}

/// Ends the process with exit code 0. On Arm, the CPU model works without CPUID faulting.
pub(crate) fn exit_if_fixed() {
    std::process::exit(0);
}
