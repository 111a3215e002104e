//! The files of `/proc` that describe the whole machine.

use super::process::{cpu_ticks, state};
use super::{Contents, KERNEL_RELEASE, KERNEL_VERSION, TICK};
use crate::arch::cpu_model::describe_cpu;
use crate::cpus::CpuSet;
use crate::node::Node;

/// The files of `/proc` that are passed through unchanged, because they describe only the kernel's
/// build or the node's own namespaces.
const REAL: [&str; 13] = [
    "filesystems",
    "sys/kernel/cap_last_cap",
    "sys/kernel/domainname",
    "sys/kernel/hostname",
    "sys/kernel/msgmax",
    "sys/kernel/msgmnb",
    "sys/kernel/msgmni",
    "sys/kernel/ngroups_max",
    "sys/kernel/ostype",
    "sys/kernel/sem",
    "sys/kernel/shmall",
    "sys/kernel/shmmax",
    "sys/kernel/shmmni",
];

/// The files of `/proc` whose contents are one constant line.
const CONSTANTS: &[(&str, &str)] = &[
    ("cgroups", "#subsys_name\thierarchy\tnum_cgroups\tenabled"),
    ("cmdline", "root=/dev/sda1 ro"),
    ("diskstats", "   8       0 sda 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0"),
    ("partitions", "major minor  #blocks  name\n"),
    ("swaps", "Filename\t\t\t\tType\t\tSize\t\tUsed\t\tPriority"),
    ("sys/fs/aio-max-nr", "1048576"),
    ("sys/fs/aio-nr", "0"),
    ("sys/fs/epoll/max_user_watches", "1048576"),
    ("sys/fs/file-max", "1048576"),
    ("sys/fs/file-nr", "1024\t0\t1048576"),
    ("sys/fs/inotify/max_queued_events", "16384"),
    ("sys/fs/inotify/max_user_instances", "128"),
    ("sys/fs/inotify/max_user_watches", "65536"),
    ("sys/fs/nr_open", "1048576"),
    ("sys/fs/pipe-max-size", "1048576"),
    ("sys/fs/suid_dumpable", "0"),
    ("sys/kernel/core_pattern", "core"),
    ("sys/kernel/core_uses_pid", "0"),
    ("sys/kernel/numa_balancing", "0"),
    ("sys/kernel/osrelease", KERNEL_RELEASE),
    ("sys/kernel/overflowgid", "65534"),
    ("sys/kernel/overflowuid", "65534"),
    ("sys/kernel/panic", "0"),
    ("sys/kernel/panic_on_oops", "0"),
    ("sys/kernel/perf_event_paranoid", "2"),
    ("sys/kernel/pid_max", "4194304"),
    ("sys/kernel/random/entropy_avail", "256"),
    ("sys/kernel/random/poolsize", "256"),
    ("sys/kernel/random/urandom_min_reseed_secs", "60"),
    ("sys/kernel/random/write_wakeup_threshold", "256"),
    ("sys/kernel/randomize_va_space", "0"),
    ("sys/kernel/threads-max", "65536"),
    ("sys/net/core/netdev_max_backlog", "1000"),
    ("sys/net/core/optmem_max", "131072"),
    ("sys/net/core/rmem_default", "212992"),
    ("sys/net/core/rmem_max", "212992"),
    ("sys/net/core/somaxconn", "4096"),
    ("sys/net/core/wmem_default", "212992"),
    ("sys/net/core/wmem_max", "212992"),
    ("sys/net/ipv4/conf/all/forwarding", "0"),
    ("sys/net/ipv4/ip_default_ttl", "64"),
    ("sys/net/ipv4/ip_forward", "0"),
    ("sys/net/ipv4/ip_local_port_range", "32768\t60999"),
    ("sys/net/ipv4/ip_local_reserved_ports", ""),
    ("sys/net/ipv4/ip_nonlocal_bind", "0"),
    ("sys/net/ipv4/ip_unprivileged_port_start", "0"),
    ("sys/net/ipv4/tcp_abort_on_overflow", "0"),
    ("sys/net/ipv4/tcp_congestion_control", "cubic"),
    ("sys/net/ipv4/tcp_fastopen", "0"),
    ("sys/net/ipv4/tcp_fin_timeout", "60"),
    ("sys/net/ipv4/tcp_keepalive_intvl", "75"),
    ("sys/net/ipv4/tcp_keepalive_probes", "9"),
    ("sys/net/ipv4/tcp_keepalive_time", "7200"),
    ("sys/net/ipv4/tcp_max_syn_backlog", "4096"),
    ("sys/net/ipv4/tcp_retries2", "15"),
    ("sys/net/ipv4/tcp_rmem", "4096\t131072\t6291456"),
    ("sys/net/ipv4/tcp_syn_retries", "6"),
    ("sys/net/ipv4/tcp_synack_retries", "5"),
    ("sys/net/ipv4/tcp_syncookies", "1"),
    ("sys/net/ipv4/tcp_tw_reuse", "1"),
    ("sys/net/ipv4/tcp_window_scaling", "1"),
    ("sys/net/ipv4/tcp_wmem", "4096\t16384\t4194304"),
    ("sys/net/ipv6/bindv6only", "0"),
    ("sys/net/ipv6/conf/all/disable_ipv6", "1"),
    ("sys/net/ipv6/conf/all/forwarding", "0"),
    ("sys/net/ipv6/conf/default/disable_ipv6", "1"),
    ("sys/net/ipv6/conf/lo/disable_ipv6", "1"),
    ("sys/net/ipv6/ip_nonlocal_bind", "0"),
    ("sys/vm/dirty_background_bytes", "0"),
    ("sys/vm/dirty_background_ratio", "10"),
    ("sys/vm/dirty_bytes", "0"),
    ("sys/vm/dirty_expire_centisecs", "3000"),
    ("sys/vm/dirty_ratio", "20"),
    ("sys/vm/dirty_writeback_centisecs", "500"),
    ("sys/vm/max_map_count", "1048576"),
    ("sys/vm/min_free_kbytes", "67584"),
    ("sys/vm/mmap_min_addr", "65536"),
    ("sys/vm/nr_hugepages", "0"),
    ("sys/vm/overcommit_memory", "1"),
    ("sys/vm/overcommit_ratio", "50"),
    ("sys/vm/panic_on_oom", "0"),
    ("sys/vm/swappiness", "0"),
    ("sys/vm/vfs_cache_pressure", "100"),
    ("sys/vm/zone_reclaim_mode", "0"),
];

fn cpuinfo(cpus: CpuSet) -> String {
    cpus.iter().map(|cpu| describe_cpu(cpu, cpus.count())).collect()
}

/// Returns the contents of the system-wide file `name` in `/proc`.
pub(super) fn contents(node: &mut Node, name: &str) -> Contents {
    if let Some((_, line)) = CONSTANTS.iter().find(|(constant, _)| *constant == name) {
        return Contents::Generated(format!("{line}\n"));
    }
    Contents::Generated(match name {
        "cpuinfo" => cpuinfo(node.cpus()),
        "loadavg" => loadavg(node),
        "meminfo" => meminfo(node.boot.limits.memory),
        "stat" => stat(node),
        "sys/kernel/random/boot_id" => uuid(node.boot_id),
        "sys/kernel/random/uuid" => uuid([node.random.next(), node.random.next()]),
        "uptime" => uptime(node),
        "version" => format!("Linux version {KERNEL_RELEASE} (squall) (gcc) {KERNEL_VERSION}\n"),
        "vmstat" => vmstat(node.boot.limits.memory),
        _ if REAL.contains(&name) || name.starts_with("sys/fs/mqueue/") => return Contents::Real,
        _ => return Contents::Hidden,
    })
}

/// Returns the free memory to report. Memory use is not simulated, so three quarters of the total
/// are always free.
fn free_memory(total: u64) -> u64 {
    total / 4 * 3
}

fn meminfo(total: u64) -> String {
    let free = free_memory(total);
    let sizes = [
        ("MemTotal:", total),
        ("MemFree:", free),
        ("MemAvailable:", free),
        ("Buffers:", 0),
        ("Cached:", 0),
        ("SwapCached:", 0),
        ("Active:", total - free),
        ("Inactive:", 0),
        ("SwapTotal:", 0),
        ("SwapFree:", 0),
        ("Dirty:", 0),
        ("Writeback:", 0),
        ("AnonPages:", total - free),
        ("Mapped:", 0),
        ("Shmem:", 0),
        ("Slab:", 0),
        ("SReclaimable:", 0),
        ("CommitLimit:", total),
        ("Committed_AS:", total - free),
        ("VmallocTotal:", 1 << 45),
        ("VmallocUsed:", 0),
        ("VmallocChunk:", 0),
        ("AnonHugePages:", 0),
    ];
    let sizes = sizes.map(|(name, bytes)| format!("{name:16}{:8} kB\n", bytes >> 10)).concat();
    sizes + "HugePages_Total:       0\nHugePages_Free:        0\nHugepagesize:       2048 kB\n"
}

fn vmstat(total: u64) -> String {
    let counters = ["pgpgin", "pgpgout", "pswpin", "pswpout", "pgfault", "pgmajfault", "oom_kill"];
    let counters = counters.map(|name| format!("{name} 0\n")).concat();
    format!("nr_free_pages {}\n{counters}", free_memory(total) >> 12)
}

fn running_threads(node: &Node) -> usize {
    node.threads.keys().filter(|tid| state(node, **tid) == Some('R')).count()
}

fn last_pid(node: &Node) -> i32 {
    node.threads.keys().next_back().map_or(1, |tid| tid.0)
}

fn loadavg(node: &Node) -> String {
    // The total includes init, which `node.threads` does not contain.
    let (running, all) = (running_threads(node), node.threads.len() + 1);
    format!("0.00 0.00 0.00 {running}/{all} {}\n", last_pid(node))
}

/// Returns the busy and idle time of one CPU since boot, in clock ticks. All CPUs report the same
/// times.
fn cpu_times(node: &Node) -> (u64, u64) {
    let busy = cpu_ticks(node.clock.monotonic);
    (busy, node.clock.monotonic / TICK - busy)
}

fn stat(node: &Node) -> String {
    let (busy, idle) = cpu_times(node);
    let times = |cpus: u64| format!("{} 0 0 {} 0 0 0 0 0 0\n", busy * cpus, idle * cpus);
    let mut cpu_lines = format!("cpu  {}", times(node.cpus().count().into()));
    for cpu in node.cpus().iter() {
        cpu_lines += &format!("cpu{cpu} {}", times(1));
    }
    let boot_time = node.clock.wall.saturating_sub(node.clock.monotonic) / 1_000_000_000;
    format!(
        "{cpu_lines}intr 0\nctxt 0\nbtime {boot_time}\nprocesses {}\n\
         procs_running {}\nprocs_blocked 0\nsoftirq 0 0 0 0 0 0 0 0 0 0 0\n",
        last_pid(node),
        running_threads(node),
    )
}

fn uptime(node: &Node) -> String {
    let (busy, idle) = cpu_times(node);
    let seconds = |ticks: u64| format!("{}.{:02}", ticks / 100, ticks % 100);
    format!("{} {}\n", seconds(busy + idle), seconds(idle * u64::from(node.cpus().count())))
}

/// Formats random bits as a version 4 UUID (RFC 9562).
fn uuid([high, low]: [u64; 2]) -> String {
    let (high, low) = (high & !0xf000 | 0x4000, low >> 2 | 1 << 63);
    let hex = format!("{high:016x}{low:016x}");
    format!("{}-{}-{}-{}-{}\n", &hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ipc::Limits;
    use procfs_core::{CpuInfo, FromRead, Meminfo};

    #[test]
    fn generated_files_parse_like_the_kernels() {
        let memory = Meminfo::from_read(meminfo(1 << 30).as_bytes()).unwrap();
        assert_eq!((memory.mem_total, memory.mem_available), (1 << 30, Some(768 << 20)));
        for cpus in [1, 6] {
            let text = cpuinfo(CpuSet::all(&Limits { cpus, ..Limits::default() }));
            assert_eq!(CpuInfo::from_read(text.as_bytes()).unwrap().num_cores(), cpus as usize);
        }
    }

    #[test]
    fn uuid_has_version_and_variant() {
        assert_eq!(uuid([u64::MAX; 2]), "ffffffff-ffff-4fff-bfff-ffffffffffff\n");
    }
}
