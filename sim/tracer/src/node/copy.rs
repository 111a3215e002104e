//! Copies a node between two requests; see [`crate::snapshot`].
//!
//! Each `copy` lists the fields that are not `Copy`, so a new one does not compile until it is
//! handled. A new field with the host's ids, device numbers or inode numbers needs the same care.

use super::Node;
use super::watch::Watch;
use crate::arch::ClockPage;
use crate::ptrace::interrupts::{resident_memory, set_memory_limit};
use crate::sandbox::{Purpose, Volumes};
use crate::snapshot::{Copied, Files, Processes, TOO_LARGE, measure_private_memory, refuse_if};
use crate::storage::TreeCopy;
use rustix::process::{Resource, getrlimit};
use std::collections::BTreeMap;

/// An estimate of the bytes that the kernel uses for a node's namespaces, mounts and directories.
const BASE_SIZE: u64 = 4 << 20;

impl Node {
    /// Estimates a copy's size in bytes, without the memory of its processes.
    fn size_without_memory(&self) -> Copied<u64> {
        let files = self.volumes.used()? * if self.storage.has_model() { 2 } else { 1 };
        Ok(BASE_SIZE + files + self.volumes.used_by_overlays()?)
    }

    /// Returns an upper bound on the private memory of a copy. Refuses more than `limit` bytes.
    fn estimate_private_memory(&self, limit: u64) -> Copied<u64> {
        let resident = self.private_memory();
        if resident <= limit {
            return Ok(resident);
        }
        // A copy omits pages of zeros, which are more than half of MySQL's memory.
        let mut size = 0;
        for process in self.processes.values() {
            size += measure_private_memory(process.host_pid, limit - size)?;
        }
        Ok(size)
    }

    fn private_memory(&self) -> u64 {
        self.processes.values().map(|process| resident_memory(process.host_pid)).sum()
    }

    pub(crate) fn discard(mut self) {
        self.processes.values_mut().for_each(|process| process.has_counters = false);
        self.kill();
    }

    fn check_can_copy(&self) -> Copied<()> {
        refuse_if(!crate::arch::HAS_SNAPSHOTS, "this architecture has no snapshots")?;
        refuse_if(!self.storage.shared_devices().is_empty(), "nodes share a writable mount")?;
        refuse_if(self.disk_full, "the disk is full")?;
        refuse_if(self.watch.has_events(), "a file has unhandled events")?;
        refuse_if(self.has_rare_setting, "a rare use of prctl, fcntl or unshare")?;
        refuse_if(!self.host_locks.is_empty(), "a file of the host is locked")?;
        refuse_if(!self.open_mappings.is_empty(), "a mapping keeps a file open")?;
        let all = || self.processes.values();
        let shares_memory =
            all().any(|one| all().filter(|it| it.address_space == one.address_space).count() > 1);
        refuse_if(shares_memory || self.shares_descriptor_tables, "processes share their state")?;
        refuse_if(all().any(|process| process.stopped), "a process is stopped")?;
        // A copy needs descriptors in the tracer. Leave enough of them for the running nodes.
        let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX).min(1 << 15);
        let open = rustix::fs::stat("/proc/self/fd")?.st_size as u64;
        refuse_if(open > limit / 4, "the tracer has too many open files")
    }

    /// Returns a copy, and its size in bytes, which is at most `limit`.
    pub(crate) fn copy(&self, limit: u64) -> Copied<(Node, u64)> {
        self.check_can_copy()?;
        let room = limit.checked_sub(self.size_without_memory()?).ok_or(TOO_LARGE)?;
        let estimate = self.estimate_private_memory(room)?;
        let room = room - estimate;
        set_memory_limit(u64::MAX);
        let (mut processes, mut files) = (Processes::inspect(self)?, Files::new(self, room)?);
        let volumes = self.volumes.copy(&self.shared.host, &mut files.keys)?;
        let tree = TreeCopy::new(&self.storage, volumes.disk(), volumes.memory(), &mut files.keys)?;
        let mut clock_page = None;
        if let Some(original) = &self.sandbox {
            let is_nested = self.container.has_process_one;
            let purpose = if is_nested { Purpose::CopyWithProcessOne } else { Purpose::Copy };
            let sandbox = processes.sandbox.insert(self.start_sandbox(&volumes, purpose)?);
            clock_page = Some(ClockPage::new(sandbox.clock_file())?);
            files.root = Some(sandbox.root().try_clone_to_owned()?);
            original.match_mounts(sandbox, &self.shared.host, &self.boot, &mut files.keys);
            processes.copy(self, &mut files)?;
        }
        volumes.match_free_space(&self.volumes)?;
        let mut copy = self.copy_records(volumes, &tree, &processes, &mut files)?;
        (copy.sandbox, copy.clock_page) = (processes.sandbox.take(), clock_page);
        copy.watch.discard_events();
        let omitted = estimate.saturating_sub(copy.private_memory());
        Ok((copy, limit - files.shared_memory.room - omitted))
    }

    /// Copies what the tracer itself knows about the node.
    fn copy_records(
        &self,
        volumes: Volumes,
        tree: &TreeCopy,
        copies: &Processes,
        files: &mut Files,
    ) -> Copied<Node> {
        let watch = Watch::new()?;
        let (mut jobs, mut processes, mut threads) =
            (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
        for (id, job) in &self.jobs {
            jobs.insert(*id, job.copy(files, &watch)?);
        }
        for (tid, tracee) in &copies.threads {
            threads.insert(*tid, self.threads[tid].copy(tracee.clone(), files)?);
            if let Some(process) = self.processes.get(tid) {
                processes.insert(*tid, process.for_copy(tracee.host_tid, &files.keys)?);
            }
        }
        let scheduler = self.scheduler.copy(files, &watch)?;
        files.close_unused_ends()?;
        let descriptions = self.descriptions.copy(files, &watch)?;
        let keys = &files.keys;
        let backlogs = self.unix_backlogs.iter().filter_map(|it| Some((keys.get(*it.0)?, *it.1)));
        Ok(Node {
            shared: self.shared.clone(),
            boot: self.boot.clone(),
            random: self.random.clone(),
            network: self.network.clone(),
            volumes,
            storage: self.storage.copy(tree, files)?,
            sandbox: None,
            clock_page: None,
            jobs,
            zombies: self.zombies.clone(),
            failed: self.failed.copy().ok_or("a process has left a core")?,
            sdk_files: self.sdk_files.copy(keys),
            report_files: self.report_files.copy(keys),
            processes,
            threads,
            scheduler,
            even_stalls: self.even_stalls.clone(),
            points: self.points.clone(),
            script_state: self.script_state.clone(),
            faults: self.faults.clone(),
            descriptions,
            timers: self.timers.clone(),
            watch,
            // These counts can be reset: they matter only while a thread is opening a FIFO.
            fifo_writers: BTreeMap::new(),
            host_locks: Default::default(),
            open_mappings: Vec::new(),
            held_files: self.held_files.iter().filter_map(|file| file.copy(keys)).collect(),
            inotify_cookies: self.inotify_cookies.clone(),
            unix_backlogs: backlogs.collect(),
            response: Default::default(),
            warnings: self.warnings.clone(),
            ..*self
        })
    }
}
