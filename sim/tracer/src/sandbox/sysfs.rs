//! The files of `/sys`, which describe the simulated machine.

use crate::cpus::CpuSet;
use std::path::Path;
use std::{fs, io};

/// The directory, relative to `/sys`, whose contents depend on the number of CPUs.
pub(super) const SYSTEM: &str = "devices/system";

/// The level, type and size of each cache of a CPU. The last-level cache is shared by all CPUs.
const CACHES: [(&str, &str, &str); 4] = [
    ("1", "Data", "32K"),
    ("1", "Instruction", "32K"),
    ("2", "Unified", "1024K"),
    ("3", "Unified", "16384K"),
];

/// Writes the whole `/sys` tree for a machine with the given CPUs.
pub(super) fn write_all(sys: &Path, cpus: CpuSet) -> io::Result<()> {
    let ethernet = [("ifindex", "2"), ("mtu", "1500"), ("operstate", "up"), ("type", "1")];
    write_directory(&sys.join("class/net/eth0"), &ethernet)?;
    let loopback = [("ifindex", "1"), ("mtu", "65536"), ("operstate", "unknown"), ("type", "772")];
    write_directory(&sys.join("class/net/lo"), &loopback)?;
    for interface in ["eth0", "lo"] {
        // The address is a placeholder. For `eth0`, each node mounts its own file over it.
        let link = [("addr_len", "6"), ("address", "00:00:00:00:00:00"), ("carrier", "1")];
        write_directory(&sys.join("class/net").join(interface), &link)?;
    }
    write_system(&sys.join(SYSTEM), cpus)?;
    write_directory(&sys.join("block"), &[])?;
    write_directory(&sys.join("fs/cgroup"), &[])?;
    let huge_pages = [
        ("defrag", "always defer defer+madvise madvise [never]"),
        ("enabled", "always madvise [never]"),
        ("hpage_pmd_size", "2097152"),
    ];
    write_directory(&sys.join("kernel/mm/transparent_hugepage"), &huge_pages)
}

/// Writes `/sys/devices/system` for one CPU package and one NUMA node, with one thread per core.
pub(super) fn write_system(system: &Path, cpus: CpuSet) -> io::Result<()> {
    let (list, mask) = (&*cpus.format_list(), &*cpus.format_mask(cpus));
    let states = [("kernel_max", "63"), ("online", list), ("possible", list), ("present", list)];
    write_directory(&system.join("cpu"), &states)?;
    for cpu in cpus.iter() {
        let (id, own_mask) = (&*cpu.to_string(), &*CpuSet::single(cpu).format_mask(cpus));
        let topology = [
            ("core_id", id),
            ("core_siblings", mask),
            ("core_siblings_list", list),
            ("physical_package_id", "0"),
            ("thread_siblings", own_mask),
            ("thread_siblings_list", id),
        ];
        write_directory(&system.join(format!("cpu/cpu{cpu}/topology")), &topology)?;
        for (index, (level, kind, size)) in CACHES.into_iter().enumerate() {
            let is_shared = index == CACHES.len() - 1;
            let cache = [
                ("coherency_line_size", "64"),
                ("level", level),
                ("shared_cpu_list", if is_shared { list } else { id }),
                ("shared_cpu_map", if is_shared { mask } else { own_mask }),
                ("size", size),
                ("type", kind),
            ];
            write_directory(&system.join(format!("cpu/cpu{cpu}/cache/index{index}")), &cache)?;
        }
    }
    write_directory(&system.join("node"), &[("online", "0"), ("possible", "0")])?;
    let numa_node = [("cpulist", list), ("cpumap", mask), ("distance", "10")];
    write_directory(&system.join("node/node0"), &numa_node)
}

fn write_directory(directory: &Path, files: &[(&str, &str)]) -> io::Result<()> {
    fs::create_dir_all(directory)?;
    files.iter().try_for_each(|(name, value)| fs::write(directory.join(name), format!("{value}\n")))
}
