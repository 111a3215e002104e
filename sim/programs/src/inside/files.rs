//! Files: those that would tell a program this machine, the times of all others, and what of a
//! node's folder its disk would still have after a power loss.

use super::threads::{State, Thread, Verdict};
use super::{BASE, Cell, Random, Warden, memory};
use nix::mount::{MsFlags, mount};
use nix::sys::ptrace;
use nix::unistd::Pid;
use std::collections::{BTreeMap, VecDeque};
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

/// The folder that all nodes share, as the warden and as programs see it.
pub(super) fn shared() -> PathBuf {
    Path::new(BASE).join("seen")
}

/// The file that is `/proc/self/stat` for programs.
pub(super) const STAT: &str = "proc.self.stat";

const MEMORY: &str = "MemTotal:        8388608 kB\nMemFree:         4194304 kB\n\
    MemAvailable:    6291456 kB\nBuffers:               0 kB\nCached:          1048576 kB\n\
    SwapTotal:             0 kB\nSwapFree:              0 kB\n";
const PROCESSORS: &str = "cpu  1 0 1 1000 0 0 0 0 0 0\ncpu0 1 0 1 1000 0 0 0 0 0 0\nctxt 1\n\
    btime 1735600000\nprocesses 2\nprocs_running 1\nprocs_blocked 0\n";
/// What it says.
pub(super) const PROCESS: &str = "2 (program) S 1 2 2 0 -1 4194304 100 0 0 0 1 1 0 0 20 0 1 0 0 \
    100000000 5000 18446744073709551615 1 1 0 0 0 0 0 0 0 0 0 0 17 0 0 0 0 0 0 0 0 0 0 0 0 0 0\n";
const PAGES: &str = "Rss:               20000 kB\nPss:               20000 kB\n\
    Private_Dirty:     20000 kB\nAnonHugePages:         0 kB\n";
const MOUNTS: &str = "/dev/root / ext4 rw 0 0\nproc /proc proc rw 0 0\n";
const MOUNT_TABLE: &str =
    "22 1 8:1 / / rw - ext4 /dev/root rw\n23 22 0:21 / /proc rw - proc proc rw\n";

/// What stands in a file that would tell of this machine; `None` for all others.
fn told(path: &str, tid: i32) -> Option<String> {
    let name = path.rsplit('/').next().unwrap_or_default();
    let text = match path {
        "/proc/meminfo" => MEMORY,
        "/proc/stat" => PROCESSORS,
        "/proc/loadavg" => "0.00 0.00 0.00 1/2 2\n",
        "/proc/uptime" => "100000.00 100000.00\n",
        "/sys/devices/system/cpu/online" | "/sys/devices/system/cpu/possible" => "0\n",
        _ if !path.starts_with("/proc/") => return None,
        _ => match name {
            "stat" => PROCESS,
            "statm" => "25000 5000 1000 500 0 5000 0\n",
            "smaps" | "smaps_rollup" => PAGES,
            "cgroup" => "0::/\n",
            "cgroups" => "#subsys_name\thierarchy\tnum_cgroups\tenabled\n",
            "mountinfo" => MOUNT_TABLE,
            "mounts" => MOUNTS,
            "maps" => return Some(maps(tid)),
            _ => return None,
        },
    };
    Some(text.to_string())
}

/// A process's memory map without the numbers of this machine's devices and files.
fn maps(tid: i32) -> String {
    let maps = fs::read_to_string(format!("/proc/{tid}/maps")).unwrap_or_default();
    let line = |line: &str| {
        let mut words = line.split_whitespace();
        let (range, rights, at) = (words.next()?, words.next()?, words.next()?);
        let name = words.nth(2).unwrap_or_default();
        Some(format!("{range} {rights} {at} 00:00 0 {:20}{name}\n", ""))
    };
    maps.lines().filter_map(line).collect()
}

impl Warden {
    /// A thread opens a file: perhaps it gets another one.
    pub(super) fn opens(&mut self, at: usize) -> Verdict {
        let Thread { tid, process, node, regs, .. } = self.threads[at];
        let is_at = regs.orig_rax as i64 == libc::SYS_openat;
        let (path, flags) = if is_at { (regs.rsi, regs.rdx) } else { (regs.rdi, regs.rsi) };
        let path = memory::text(tid, path);
        let cell = &mut self.cells[node];
        if cell.has_stat && process == cell.first && path == "/proc/self/stat" {
            return Verdict::Kernel;
        }
        let Some(other) = cell.stand_in(&path, tid) else {
            if flags as i32 & libc::O_CREAT != 0 {
                cell.disk.renamed = true;
            }
            if cell.start.syncs && flags as i32 & libc::O_DSYNC != 0 {
                cell.doubt("writes with O_SYNC, which counts as not synced");
            }
            return Verdict::Kernel;
        };
        // Below the stack is room that the thread does not use while it makes a call.
        let mut regs = regs;
        let place = regs.rsp - 1024;
        memory::write(tid, place, format!("{other}\0").as_bytes());
        if is_at {
            regs.rsi = place;
        } else {
            regs.rdi = place;
        }
        let _ = ptrace::setregs(Pid::from_raw(tid), regs);
        Verdict::Watched
    }

    /// Sets the times that a program reads of a file right: this machine's clock wrote them. A file
    /// that changed since the run began is as old as the moment at which a program first saw it so.
    pub(super) fn set_times_right(&mut self, tid: i32, node: usize, at: u64, extended: bool) {
        let (inode, changed, first, times) =
            if extended { (32, 112, 64, 4) } else { (8, 88, 72, 3) };
        let [inode] = memory::words(tid, at + inode);
        let [device] = memory::words(tid, if extended { at + 136 } else { at });
        let [seconds, nanos] = memory::words(tid, at + changed);
        let real = (seconds, nanos as u32);
        if seconds < self.began {
            return;
        }
        let wall = self.cells[node].now.wall;
        let seen = self.seen.entry([device, inode]).or_insert((real, wall));
        if seen.0 != real {
            *seen = (real, wall);
        }
        let parts = [seen.1 / 1_000_000_000, seen.1 % 1_000_000_000];
        let bytes = parts.map(u64::to_le_bytes).concat();
        let length = if extended { 12 } else { 16 };
        for time in 0..times {
            memory::write(tid, at + first + 16 * time, &bytes[..length]);
        }
    }

    /// A call about names, room or syncs.
    pub(super) fn touches_disk(&mut self, at: usize, call: i64) -> Verdict {
        let Thread { tid, process, node, regs, .. } = self.threads[at];
        let descriptor = || self.copy(process, regs.rdi).map(File::from);
        match call {
            libc::SYS_fallocate => {
                // Room is not set aside, so that files stay sparse.
                let grows = regs.rsi & !1 == 0;
                let Some(file) = descriptor().filter(|_| grows) else { return Verdict::Kernel };
                let end = regs.rdx + regs.r10;
                let short = regs.rsi == 0 && file.metadata().is_ok_and(|file| file.len() < end);
                if short && self.cells[node].disk.full {
                    return Verdict::Answer(-i64::from(libc::ENOSPC));
                }
                match short && file.set_len(end).is_err() {
                    true => Verdict::Kernel,
                    false => Verdict::Answer(0),
                }
            }
            libc::SYS_fsync | libc::SYS_fdatasync | libc::SYS_sync_file_range => {
                let Some(file) = descriptor() else { return Verdict::Kernel };
                self.syncs(tid, node, Some(file))
            }
            libc::SYS_sync | libc::SYS_syncfs => self.syncs(tid, node, None),
            libc::SYS_msync => {
                self.cells[node].doubt("syncs memory by msync, which counts as not synced");
                Verdict::Kernel
            }
            _ => {
                self.cells[node].disk.renamed = true;
                Verdict::Kernel
            }
        }
    }

    /// A thread waits until the disk has a file, or all.
    fn syncs(&mut self, tid: i32, node: usize, file: Option<File>) -> Verdict {
        let disk = &mut self.cells[node].disk;
        disk.syncs.push_back((tid, file));
        disk.begun += 1;
        self.wait(tid, State::Sync, None);
        Verdict::Wait
    }

    /// The oldest sync of a node is over.
    pub(super) fn synced(&mut self, node: usize, well: bool) -> io::Result<()> {
        let cell = &mut self.cells[node];
        let Some((tid, file)) = cell.disk.syncs.pop_front() else { return Ok(()) };
        if well {
            let folder = cell.folder();
            match file {
                Some(file) => cell.disk.keep(&file)?,
                None => cell.disk.keep_all(&folder)?,
            }
            if std::mem::take(&mut cell.disk.renamed) {
                cell.disk.names = names(&folder)?;
            }
        }
        if let Some(thread) = self.thread(tid).filter(|thread| thread.state == State::Sync) {
            thread.answer = Some(if well { 0 } else { -i64::from(libc::EIO) });
            thread.state = State::Ready;
        }
        Ok(())
    }
}

impl Cell {
    /// The path, as the program sees it, of what it gets in place of a file of this machine.
    fn stand_in(&mut self, path: &str, tid: i32) -> Option<String> {
        let drawn = match path {
            "/dev/urandom" | "/dev/random" => Some(self.random.bytes(16_384)),
            "/proc/sys/kernel/random/uuid" => Some(identifier(&mut self.random)),
            // A node has the same after each of its starts.
            "/proc/sys/kernel/random/boot_id" => {
                let letters = self.start.name.bytes().map(u64::from);
                Some(identifier(&mut Random(letters.fold(0, |sum, letter| sum << 8 | letter))))
            }
            _ => None,
        };
        if let Some(bytes) = drawn {
            self.opened += 1;
            let name = format!("random.{}.{}", self.start.name, self.opened);
            fs::write(shared().join(&name), bytes).ok()?;
            return Some(format!("{BASE}/{name}"));
        }
        if path.starts_with("/sys/fs/cgroup") {
            return Some(format!("{BASE}/none")); // live figures of this machine
        }
        let text = told(path, tid)?;
        let name = path.replace('/', ".");
        let name = name.trim_start_matches('.');
        // All but memory maps are the same each time.
        if name.ends_with(".maps") || self.stand_ins.insert(name.to_string()) {
            fs::write(shared().join(name), text).ok()?;
        }
        Some(format!("{BASE}/{name}"))
    }
}

/// A random identifier as the kernel writes it.
fn identifier(random: &mut Random) -> Vec<u8> {
    let (high, low) = (random.next(), random.next());
    let (one, two, three) = (high >> 32, high >> 16 & 0xffff, high & 0xfff);
    let (four, five) = (low >> 48 & 0x3fff | 0x8000, low & 0xffff_ffff_ffff);
    format!("{one:08x}-{two:04x}-4{three:03x}-{four:04x}-{five:012x}\n").into_bytes()
}

/// How much a node may write, in bytes.
const ROOM: u64 = 8 << 30;

/// Gives a node a file system of its own for its folder.
pub(super) fn make_disk(folder: &Path) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    mount_disk(folder, MsFlags::empty(), ROOM)
}

/// Leaves a node no room beyond what it uses, or gives it some again.
pub(super) fn limit(folder: &Path, full: bool) -> io::Result<()> {
    let about = rustix::fs::statvfs(folder)?;
    let used = (about.f_blocks - about.f_bfree) * about.f_frsize;
    mount_disk(folder, MsFlags::MS_REMOUNT, if full { used } else { ROOM })
}

/// Mounts a file system in memory with as much room.
pub(super) fn mount_disk(folder: &Path, how: MsFlags, size: u64) -> io::Result<()> {
    let about = format!("mode=755,size={size}");
    let mounted = mount(Some("tmpfs"), folder, Some("tmpfs"), how, Some(about.as_str()));
    mounted.map_err(|error| io::Error::other(format!("a disk of its own: {error}")))
}

/// What a node's disk has: each file as of its last sync, and the names as of the last sync of any,
/// as a file system with a journal has them.
#[derive(Debug, Default)]
pub(super) struct Disk {
    images: BTreeMap<u64, Vec<u8>>,
    names: Vec<Name>,
    /// Whether names have changed since.
    pub(super) renamed: bool,
    /// Whether it has no room for more.
    pub(super) full: bool,
    /// Syncs under way: who waits, and for which file.
    pub(super) syncs: VecDeque<(i32, Option<File>)>,
    /// How many have begun since somebody asked.
    pub(super) begun: u32,
}

#[derive(Debug)]
struct Name {
    path: PathBuf,
    inode: u64,
    mode: u32,
    kind: Kind,
}

#[derive(Debug)]
enum Kind {
    Folder,
    File,
    Link(PathBuf),
}

/// Everything in a folder, folders before what is in them.
fn names(folder: &Path) -> io::Result<Vec<Name>> {
    let mut found = Vec::new();
    let mut folders = vec![PathBuf::new()];
    while let Some(inner) = folders.pop() {
        let mut entries: Vec<_> = fs::read_dir(folder.join(&inner))?.collect::<io::Result<_>>()?;
        entries.sort_by_key(fs::DirEntry::file_name);
        for entry in entries {
            let (about, path) = (entry.metadata()?, inner.join(entry.file_name()));
            let kind = if about.is_dir() {
                folders.push(path.clone());
                Kind::Folder
            } else if about.is_symlink() {
                Kind::Link(fs::read_link(entry.path())?)
            } else if about.is_file() {
                Kind::File
            } else {
                continue; // a socket or a pipe is no part of a disk
            };
            found.push(Name { path, inode: about.ino(), mode: about.mode() & 0o7777, kind });
        }
    }
    Ok(found)
}

impl Disk {
    /// The disk has a file as it is now.
    fn keep(&mut self, file: &File) -> io::Result<()> {
        let about = file.metadata()?;
        if !about.is_file() {
            return Ok(()); // of a folder only the names count
        }
        // The program may have opened it for writing alone.
        let file = File::open(format!("/proc/self/fd/{}", std::os::fd::AsRawFd::as_raw_fd(file)))?;
        let image = self.images.entry(about.ino()).or_default();
        image.resize(about.len() as usize, 0);
        let mut at = 0;
        let mut piece = vec![0; 1 << 14];
        // What was never written takes no room and is not read.
        while let Ok(start) = rustix::fs::seek(&file, rustix::fs::SeekFrom::Data(at)) {
            let end = rustix::fs::seek(&file, rustix::fs::SeekFrom::Hole(start))?;
            at = start;
            while at < end {
                let length = (end - at).min(piece.len() as u64) as usize;
                file.read_exact_at(&mut piece[..length], at)?;
                let old = &mut image[at as usize..at as usize + length];
                if old != &piece[..length] {
                    old.copy_from_slice(&piece[..length]);
                }
                at += length as u64;
            }
        }
        Ok(())
    }

    /// The disk has everything as it is now.
    pub(super) fn keep_all(&mut self, folder: &Path) -> io::Result<()> {
        self.names = names(folder)?;
        for at in 0..self.names.len() {
            if matches!(self.names[at].kind, Kind::File) {
                let file = File::open(folder.join(&self.names[at].path))?;
                self.keep(&file)?;
            }
        }
        Ok(())
    }

    /// The power was gone: a folder has what the disk has.
    pub(super) fn restore(&mut self, folder: &Path) -> io::Result<()> {
        empty(folder)?;
        for name in &self.names {
            let path = folder.join(&name.path);
            match &name.kind {
                Kind::Folder => fs::create_dir(&path)?,
                Kind::Link(to) => {
                    std::os::unix::fs::symlink(to, &path)?;
                    continue;
                }
                // A file that was never synced is there, and empty.
                Kind::File => write_sparse(&path, self.images.get(&name.inode))?,
            }
            fs::set_permissions(&path, Permissions::from_mode(name.mode))?;
        }
        *self = Disk::default();
        self.keep_all(folder)
    }
}

/// Writes a file without its empty pages, so that the next sync need not read them.
fn write_sparse(path: &Path, image: Option<&Vec<u8>>) -> io::Result<()> {
    let file = File::create(path)?;
    let Some(image) = image else { return Ok(()) };
    file.set_len(image.len() as u64)?;
    for (number, page) in image.chunks(4096).enumerate() {
        if page.iter().any(|byte| *byte != 0) {
            file.write_all_at(page, number as u64 * 4096)?;
        }
    }
    Ok(())
}

/// Removes everything in a folder.
pub(super) fn empty(folder: &Path) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        match entry.file_type()?.is_dir() {
            true => fs::remove_dir_all(entry.path())?,
            false => fs::remove_file(entry.path())?,
        }
    }
    Ok(())
}
