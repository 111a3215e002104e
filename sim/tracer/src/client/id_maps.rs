//! Writes `uid_map` and `gid_map` for the tracer's user namespace. Only a process in the parent
//! namespace can map more than one id.

use rustix::process::{getegid, geteuid};
use rustix::thread::{CapabilitySet, capabilities};
use std::{fs, io};

pub(super) fn write(pid: u32) -> io::Result<()> {
    let write = |file: &str, text: &str| fs::write(format!("/proc/{pid}/{file}"), text);
    let needed = CapabilitySet::SETUID | CapabilitySet::SETGID;
    if geteuid().is_root()
        && capabilities(None)?.effective.contains(needed)
        && fs::read("/proc/self/setgroups")?.starts_with(b"allow")
    {
        for file in ["uid_map", "gid_map"] {
            write(file, &identity_map(&fs::read_to_string(format!("/proc/self/{file}"))?))?;
        }
        return Ok(());
    }
    write("setgroups", "deny")?;
    write("uid_map", &format!("0 {} 1", geteuid().as_raw()))?;
    write("gid_map", &format!("0 {} 1", getegid().as_raw()))
}

/// Returns an id map that maps each id defined in `own_map` to itself. The highest possible id is
/// omitted. Programs that see a complete map assume that they are in the initial user namespace.
fn identity_map(own_map: &str) -> String {
    let mut map = String::new();
    for line in own_map.lines() {
        let fields: Vec<u32> = line.split_whitespace().filter_map(|it| it.parse().ok()).collect();
        if let [first, _, count] = fields[..] {
            map += &format!("{first} {first} {}\n", count.min(u32::MAX - 1));
        }
    }
    map
}

#[cfg(test)]
mod tests {
    use super::identity_map;

    #[test]
    fn identity_covers_own_ranges_but_never_all_ids() {
        assert_eq!(identity_map("   0   0 4294967295\n"), "0 0 4294967294\n");
        assert_eq!(identity_map("0 1000 1\n1 100000 65536\n"), "0 0 1\n1 1 65536\n");
    }
}
