//! The processor that nodes see: x86-64-v3 with AES, and without `rdrand` and `rdseed`. Features
//! that the host lacks are missing, and the layout of `xsave` is the host's.

use crate::arch::{ARCH_SET_CPUID, Call};
use crate::error::Error;
use crate::ptrace::{Failure, Tracee};
use std::arch::x86_64::{__cpuid_count, CpuidResult};

const BRAND: &[u8] = b"Virtual CPU @ 2.00GHz";
/// Family 6, model 85, stepping 4, as in `/proc/cpuinfo`.
const SIGNATURE: u32 = 0x0005_0654;
/// SSE3 to SSE4.2, PCLMULQDQ, FMA, CMPXCHG16B, MOVBE, POPCNT, AES, XSAVE, OSXSAVE, AVX and F16C.
const LEAF_1_ECX: u32 = 0x3ed8_3203;
/// The features that every x86-64 processor has, up to SSE2.
const LEAF_1_EDX: u32 = 0x078b_fbff;
/// BMI1, AVX2 and BMI2.
const LEAF_7_EBX: u32 = 0x128;
/// LAHF and LZCNT.
const EXTENDED_ECX: u32 = 0x21;
/// SYSCALL, NX, RDTSCP and long mode.
const EXTENDED_EDX: u32 = 0x2810_0800;
const INVARIANT_TSC: u32 = 1 << 8;
const XSAVE_LEAF: u32 = 0xd;
const AT_MINSIGSTKSZ: u64 = 51;

/// The auxiliary vector entries that describe the processor. `AT_MINSIGSTKSZ` is large enough for a
/// host with AVX-512.
pub(crate) fn auxiliary_values() -> [(u64, u64); 3] {
    [(libc::AT_HWCAP, LEAF_1_EDX as u64), (libc::AT_HWCAP2, 0), (AT_MINSIGSTKSZ, 3632)]
}

/// Every x86-64 host can trap `rdtsc`, and has pages of 4 KiB.
pub(crate) fn check_host() -> Result<(), Error> {
    Ok(())
}

/// Makes `cpuid` raise SIGSEGV in a new program, if the processor has CPUID faulting.
pub(crate) fn apply(tracee: &mut Tracee) -> Result<(), Failure> {
    tracee.execute_raw(Call::new(libc::SYS_arch_prctl, &[ARCH_SET_CPUID, 0])).map(drop)
}

fn host_cpuid(leaf: u32, subleaf: u32) -> [u32; 4] {
    let CpuidResult { eax, ebx, ecx, edx } = __cpuid_count(leaf, subleaf);
    [eax, ebx, ecx, edx]
}

/// Returns EAX, EBX, ECX and EDX after `cpuid` on a node.
pub(super) fn cpuid(leaf: u32, subleaf: u32) -> [u32; 4] {
    let host = host_cpuid(leaf, subleaf);
    let text = |bytes: &[u8; 4]| u32::from_le_bytes(*bytes);
    // Leaf 4 describes a cache with lines of 64 bytes. `kind` holds its level and its type.
    let cache = |kind: u32, ways: u32, sets: u32| [kind, (ways - 1) << 22 | 63, sets - 1, 0];
    match (leaf, subleaf) {
        (0, _) => [XSAVE_LEAF, text(b"Genu"), text(b"ntel"), text(b"ineI")],
        (1, _) => [SIGNATURE, 0x0001_0800, host[2] & LEAF_1_ECX, LEAF_1_EDX],
        // The descriptor 0xff refers to leaf 4.
        (2, _) => [0xff01, 0, 0, 0],
        (4, 0) => cache(0x121, 8, 64),
        (4, 1) => cache(0x122, 8, 64),
        (4, 2) => cache(0x143, 16, 1024),
        (4, 3) => cache(0x163, 16, 16_384),
        (7, 0) => [0, host[1] & LEAF_7_EBX, 0, 0],
        // The topology has one thread in a core, and one core in a package.
        (0xb, 0 | 1) => [0, 1, (subleaf + 1) << 8 | subleaf, 0],
        (XSAVE_LEAF, _) => host,
        (0x8000_0000, _) => [0x8000_0008, 0, 0, 0],
        (0x8000_0001, _) => [0, 0, host[2] & EXTENDED_ECX, host[3] & EXTENDED_EDX],
        (0x8000_0002..=0x8000_0004, _) => {
            let mut brand = [[0_u32; 4]; 3];
            bytemuck::bytes_of_mut(&mut brand)[..BRAND.len()].copy_from_slice(BRAND);
            brand[(leaf - 0x8000_0002) as usize]
        }
        // These values match the L2 cache in leaf 4 and the address sizes in `/proc/cpuinfo`.
        (0x8000_0006, _) => [0, 0, 0x0400_8040, 0],
        (0x8000_0007, _) => [0, 0, 0, INVARIANT_TSC],
        (0x8000_0008, _) => [48 << 8 | 46, 0, 0, 0],
        _ => [0; 4],
    }
}

/// Returns one CPU's entry in `/proc/cpuinfo`. It lists the feature flags of x86-64-v2; programs
/// detect further features with `cpuid`.
pub(crate) fn describe_cpu(cpu: u32, count: u32) -> String {
    format!(
        "\
processor\t: {cpu}
vendor_id\t: GenuineIntel
cpu family\t: 6
model\t\t: 85
model name\t: Virtual CPU @ 2.00GHz
stepping\t: 4
cpu MHz\t\t: 2000.000
cache size\t: 16384 KB
physical id\t: 0
siblings\t: {count}
core id\t\t: {cpu}
cpu cores\t: {count}
apicid\t\t: {cpu}
fpu\t\t: yes
flags\t\t: fpu tsc cx8 cmov clflush mmx fxsr sse sse2 syscall nx lm constant_tsc nonstop_tsc pni \
ssse3 cx16 sse4_1 sse4_2 popcnt lahf_lm
bogomips\t: 4000.00
clflush size\t: 64
cache_alignment\t: 64
address sizes\t: 46 bits physical, 48 bits virtual

"
    )
}

/// Describes what programs can learn about the host's processor.
pub(crate) fn describe_host() -> String {
    let info = std::fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    if info.contains(" cpuid_fault") {
        let (basic, extended, size) = (cpuid(1, 0)[2], cpuid(7, 0)[1], cpuid(XSAVE_LEAF, 0)[1]);
        return format!("the fixed model (features {basic:x}-{extended:x}, xsave size {size})");
    }
    let name = info.lines().find_map(|line| line.strip_prefix("model name\t: "));
    format!("{} ({:x}) without CPUID faulting", name.unwrap_or_default(), host_cpuid(1, 0)[0])
}

/// Ends the process with exit code 0 if `cpuid` can be made to raise SIGSEGV. Some hypervisors
/// accept the request and ignore it.
#[expect(unsafe_code, reason = "rustix has no wrappers for these calls")]
pub(crate) fn exit_if_fixed() {
    extern "C" fn exit(_: i32) {
        // SAFETY: `_exit` is async-signal-safe.
        unsafe { libc::_exit(0) }
    }
    // SAFETY: the handler does not return, and `ARCH_SET_CPUID` takes no pointer.
    unsafe {
        libc::signal(libc::SIGSEGV, exit as *const () as libc::sighandler_t);
        libc::syscall(libc::SYS_arch_prctl, ARCH_SET_CPUID, 0_u64);
    }
    std::hint::black_box(host_cpuid(0, 0));
}
