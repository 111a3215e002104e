//! Rewrites `maps`, `smaps` and `smaps_rollup` in `/proc/PID`. Addresses are the same in every run,
//! but device numbers, inode numbers and page statistics depend on the host.

use super::process::RESIDENT_KIB;
use super::virtual_inode;
use crate::arch::RESIDENT_PAGES_KEY;
use crate::node::Node;

/// The width to which the fields before the path are padded in a line of `/proc/PID/maps`.
const HEADER_WIDTH: usize = 72;

pub(super) fn rewrite(node: &mut Node, real: &str) -> Option<String> {
    // Each mapping is reported with 4 KiB resident, since no mapping is smaller than one page.
    rewrite_with(real, 4, &mut |device, inode| virtual_inode(node, device, inode))
}

pub(super) fn rewrite_rollup(_: &mut Node, real: &str) -> Option<String> {
    rewrite_with(real, RESIDENT_KIB, &mut |_, _| 0)
}

fn rewrite_with(
    real: &str,
    resident_kib: u64,
    inode_of: &mut dyn FnMut(u64, u64) -> u64,
) -> Option<String> {
    let mut text = String::with_capacity(real.len());
    for line in real.lines() {
        let key = line.split(' ').next()?;
        text += &match key {
            _ if !key.ends_with(':') => rewrite_header(line, inode_of)?,
            "Size:" | "KernelPageSize:" | "MMUPageSize:" | "VmFlags:" => line.into(),
            "Rss:" | "Pss:" | RESIDENT_PAGES_KEY => format!("{key:16}{resident_kib:8} kB"),
            _ if line.ends_with(" kB") => format!("{key:16}{:8} kB", 0),
            _ => format!("{key:16}{:8}", 0),
        };
        text.push('\n');
    }
    Some(text)
}

fn rewrite_header(line: &str, inode_of: &mut dyn FnMut(u64, u64) -> u64) -> Option<String> {
    let fields: Vec<&str> = line.splitn(6, ' ').collect();
    let [range, permissions, offset, device, inode, path] = fields[..] else { return None };
    if device == "00:00" {
        return Some(line.into());
    }
    let (major, minor) = device.split_once(':')?;
    let (major, minor) = (u32::from_str_radix(major, 16), u32::from_str_radix(minor, 16));
    let inode = inode_of(rustix::fs::makedev(major.ok()?, minor.ok()?), inode.parse().ok()?);
    let header = format!("{range} {permissions} {offset} 08:01 {inode}");
    Some(format!("{header:HEADER_WIDTH$} {}", crate::snapshot::original_path(path.trim_start())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mappings_keep_addresses_and_paths_only() {
        let real = "1000-3000 r--p 00000000 fe:00 247278     /srv/a b\nSize:  8 kB\nRss:  8 kB\n\
                    Referenced:  8 kB\n3000-4000 rw-p 00000000 00:00 0 \n";
        let text = rewrite_with(real, 4, &mut |device, inode| device + inode % 10).unwrap();
        assert_eq!(
            text.split_whitespace().collect::<Vec<_>>().join(" "),
            "1000-3000 r--p 00000000 08:01 65032 /srv/a b Size: 8 kB Rss: 4 kB Referenced: 0 kB \
             3000-4000 rw-p 00000000 00:00 0"
        );
    }
}
