//! `mmap` and related syscalls, for shared mappings of files on the node's disk.

use super::resolve::resolve;
use super::write::is_writable;
use super::{CWD, or_end_run, sync};
use crate::error::{During, Error};
use crate::node::{File, Node};
use crate::ptrace::Failure;
use crate::storage::{FileKey, OpenFile, SyncRequest};
use crate::syscall::{Action, Context, Fd, Handled, ok};
use procfs_core::FromBufRead;
use procfs_core::process::{MMPermissions, MMapPath, MemoryMap, MemoryMaps};
use rustix::fs::makedev;
use std::ops::Range;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;

fn addresses(start: u64, length: usize) -> Range<u64> {
    start..start.saturating_add(length as u64)
}

fn mapped_file(map: &MemoryMap) -> FileKey {
    FileKey { device: makedev(map.dev.0 as u32, map.dev.1 as u32), inode: map.inode }
}

fn read_shared_mappings(host_tid: i32) -> Result<Vec<MemoryMap>, Error> {
    let operation = "read the mappings of a process";
    let text = std::fs::read(format!("/proc/{host_tid}/maps")).during(operation)?;
    let text = String::from_utf8_lossy(&text);
    let mut maps = MemoryMaps::from_buf_read(text.as_bytes()).during(operation)?.0;
    maps.retain(|map| map.perms.contains(MMPermissions::SHARED));
    Ok(maps)
}

/// Returns the calling process's shared mappings that overlap `range` and map a file on the node's
/// disk.
fn shared_mappings(cx: &Context<'_>, range: &Range<u64>) -> Result<Vec<MemoryMap>, Failure> {
    let mut maps = read_shared_mappings(cx.tracee.host_tid)?;
    maps.retain(|map| {
        map.address.0 < range.end
            && range.start < map.address.1
            && cx.node.storage.is_disk(mapped_file(map).device)
    });
    Ok(maps)
}

/// If a file has been mapped for writing and any process still has a shared mapping of it, returns
/// that mapping's entry in `/proc/PID/map_files`.
pub(super) fn find_mapping(node: &Node, key: FileKey) -> Option<PathBuf> {
    if !node.storage.may_be_mapped(key) {
        return None;
    }
    node.processes.values().filter(|process| process.has_mapped_file).find_map(|process| {
        let maps = read_shared_mappings(process.host_pid).ok()?;
        let (start, end) = maps.iter().find(|map| mapped_file(map) == key)?.address;
        Some(format!("/proc/{}/map_files/{start:x}-{end:x}", process.host_pid).into())
    })
}

fn record_writable(cx: &mut Context<'_>, file: &OpenFile) -> Result<(), Failure> {
    cx.node.process_mut(cx.pid).has_mapped_file = true;
    or_end_run(cx.node.storage.record_writable_mapping(file))
}

pub(in crate::syscall) fn mmap(
    cx: &mut Context<'_>,
    _address: u64,
    length: usize,
    protection: i32,
    flags: i32,
    fd: Fd,
    _offset: i64,
) -> Handled {
    let is_shared_file = flags & (libc::MAP_SHARED | libc::MAP_ANONYMOUS) == libc::MAP_SHARED;
    if !is_shared_file {
        return Ok(Action::PassThrough);
    }
    match cx.file(fd)? {
        File::Regular(file) if is_writable(file) && cx.node.storage.is_disk(file.device) => {}
        _ => return Ok(Action::PassThrough),
    }
    let address = cx.execute_original()?;
    if protection & libc::PROT_WRITE == 0 {
        cx.node.storage.record_read_only_mapping(addresses(address as u64, length));
    } else {
        let file = or_end_run(OpenFile::new(cx.copy(fd)?))?;
        record_writable(cx, &file)?;
    }
    ok(address)
}

pub(in crate::syscall) fn mprotect(
    cx: &mut Context<'_>,
    address: u64,
    length: usize,
    protection: i32,
) -> Handled {
    let range = addresses(address, length);
    if protection & libc::PROT_WRITE == 0 || !cx.node.storage.may_be_mapped_read_only(&range) {
        return Ok(Action::PassThrough);
    }
    cx.execute_original()?;
    for map in shared_mappings(cx, &range)? {
        // An unlinked file cannot be found by its path. It is skipped, because its contents cannot
        // survive a power loss.
        if let MMapPath::Path(path) = &map.pathname
            && let Ok(file) = resolve(cx, CWD, path.as_os_str().as_bytes(), false)
            && file.key() == mapped_file(&map)
        {
            record_writable(cx, &file)?;
        }
    }
    ok(0)
}

pub(in crate::syscall) fn mremap(
    cx: &mut Context<'_>,
    address: u64,
    _length: usize,
    new_length: usize,
    _flags: i32,
    _new_address: u64,
) -> Handled {
    if !cx.node.storage.may_be_mapped_read_only(&addresses(address, 1)) {
        return Ok(Action::PassThrough);
    }
    let address = cx.execute_original()?;
    cx.node.storage.record_read_only_mapping(addresses(address as u64, new_length));
    ok(address)
}

pub(in crate::syscall) fn msync(
    cx: &mut Context<'_>,
    address: u64,
    length: usize,
    flags: i32,
) -> Handled {
    if let Some(handled) = sync::resume(cx) {
        return handled;
    }
    if flags & libc::MS_SYNC == 0 || length == 0 {
        return Ok(Action::PassThrough);
    }
    cx.execute_original()?;
    let range = addresses(address, length);
    let request = |map: &MemoryMap| {
        let (start, end) = map.address;
        let offset = |address: u64| map.offset + (address.clamp(start, end) - start);
        let bytes = offset(range.start)..offset(range.end);
        SyncRequest::File { key: mapped_file(map), bytes, data_only: true }
    };
    let maps = shared_mappings(cx, &range)?;
    let requests = maps.iter().rev().map(request).collect();
    sync::begin(cx, requests, 0)
}
