//! Caches the tracer's responses, so that runs with a common prefix need not execute it again.
//!
//! A node is a function of its requests, so all runs of a node form a tree. While a run stays in
//! that tree, its node does not exist. At the first new request, the node is restored from its
//! latest snapshot, and repeats the requests since then.
//!
//! The host's clock decides where snapshots are taken, which affects only the speed.

use super::process::Process;
use super::{decode, encode};
use crate::error::{During, Error};
use crate::ipc::{Input, Obstacle, Reply, Request, Response, SnapshotRequest, Warning};
use std::time::{Duration, Instant};

const ROOT: usize = 0;
/// Limits the number of snapshots, which use threads, descriptors and mounts as well as memory.
const SNAPSHOTS_MAX: usize = 48;
/// The tree of requests may use `1 / TREE_SHARE` of the memory limit.
const TREE_SHARE: u64 = 8;
/// A snapshot may use `1 / SNAPSHOT_SHARE` of the memory limit, because older ones are evicted only
/// after it exists. The snapshots of a boot may together use the rest: see [`Cache::is_pinned`].
const SNAPSHOT_SHARE: u64 = 4;
/// The time to copy a small node. It is also the estimate until a copy has been timed.
const COPY_TIME_MIN: Duration = Duration::from_millis(15);
/// A node is snapshotted once repeating its requests costs this many times more than copying it.
/// `BRANCH_FACTOR` applies where runs are known to diverge, and `PATH_FACTOR` elsewhere.
const BRANCH_FACTOR: u32 = 2;
const PATH_FACTOR: u32 = 8;

/// Whether a tracer can serve another run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Reuse {
    /// The tracer can serve another run.
    Possible,
    /// The tracer has failed or its cache is full, so it must be replaced.
    Exhausted,
    /// Tracers must not be reused: the programs are not repeatable, or coverage is being measured.
    Never,
}

/// A request and its reply in the tree. The entry also identifies the node's state afterwards.
#[derive(Debug, Default)]
struct Entry {
    parent: usize,
    children: Vec<usize>,
    request: Vec<u8>,
    reply: Vec<u8>,
    /// Whether the request kills all processes. A snapshot taken then is cheap and rarely fails.
    is_crash: bool,
    /// Whether the boot ends here, so that all runs of that boot can start from this state.
    is_boot_end: bool,
}

#[derive(Clone, Copy, Debug)]
struct Snapshot {
    entry: usize,
    bytes: u64,
}

#[derive(Clone, Copy, Debug, Default)]
struct Cursor {
    /// The entry of the node's latest request in this run. It is stale once the tree is full.
    entry: usize,
    /// The entry at which the node's boot has ended in this run, or [`ROOT`].
    boot_end: usize,
    /// Whether the node exists in the tracer.
    is_live: bool,
    /// The time that the node's requests have taken since its latest snapshot on this path.
    unsaved: Duration,
    /// The total time that runs have spent on repeating requests since the node's last snapshot.
    repeated: Duration,
    /// The value of `unsaved` when the tracer last refused to take a snapshot.
    refused_at: Duration,
    copy_time: Duration,
}

/// The end of a node's boot, at which the tracer has refused a snapshot.
#[derive(Debug)]
pub(super) struct RefusedBoot {
    entry: usize,
    pub(super) obstacle: Obstacle,
    /// The time that the current run has spent on repeating the requests up to `entry`.
    pub(super) repeated: Duration,
}

#[derive(Debug)]
pub(super) struct Cache {
    pub(super) refused_boots: Vec<RefusedBoot>,
    pub(super) settings: Vec<u8>,
    pub(super) has_hit: bool,
    memory: u64,
    entries: Vec<Entry>,
    entry_bytes: u64,
    /// The least recently used snapshot comes first.
    snapshots: Vec<Snapshot>,
    cursors: Vec<Cursor>,
    reuse: Reuse,
}

#[expect(clippy::disallowed_methods, reason = "see the module's documentation")]
fn now() -> Instant {
    Instant::now()
}

/// Sends a snapshot request. Ignores errors: if the tracer has failed, the next request says so.
fn control(process: &mut Process, node: usize, snapshot: SnapshotRequest) -> Response {
    let request = Request { node: node as u32, snapshot: Some(snapshot), ..Request::default() };
    encode(&request).and_then(|it| decode(&process.exchange(&it)?)).unwrap_or_default()
}

impl Cache {
    pub(super) fn new(settings: Vec<u8>, memory: u64) -> Cache {
        Cache {
            settings,
            refused_boots: Vec::new(),
            has_hit: false,
            memory,
            entries: vec![Entry::default()],
            entry_bytes: 0,
            snapshots: Vec::new(),
            cursors: Vec::new(),
            reuse: Reuse::Possible,
        }
    }

    pub(super) fn request(
        &mut self,
        process: &mut Process,
        request: &Request,
        progress: &dyn Fn(),
    ) -> Reply {
        let reply = self.answer(process, request, progress);
        match &reply {
            Ok(response) => {
                let coverage = &response.coverage;
                if !(coverage.files.is_empty() && coverage.problems.is_empty())
                    || response.warnings.iter().any(|it| matches!(it, Warning::NotRepeatable(_)))
                {
                    self.reuse = Reuse::Never;
                }
            }
            Err(_) if self.reuse == Reuse::Possible => self.reuse = Reuse::Exhausted,
            Err(_) => {}
        }
        reply
    }

    fn answer(&mut self, process: &mut Process, request: &Request, progress: &dyn Fn()) -> Reply {
        let (node, encoded) = (request.node as usize, encode(request)?);
        let reads_node =
            request.survey.is_some() || request.wants_stacks || request.files.is_some();
        if request.dump.is_some() || reads_node || request.ends_coverage {
            // These requests only read nodes.
            let dumped = request.dump.iter().flat_map(|dump| &dump.nodes).map(|it| it.0 as usize);
            for node in dumped.chain(reads_node.then_some(node)) {
                self.revive(process, node, progress)?;
            }
            return decode(&process.exchange(&encoded)?);
        }
        let Cursor { entry: parent, is_live, .. } = *self.cursor(node);
        let mut children = self.entries[parent].children.iter().copied();
        let known = children.find(|child| self.entries[*child].request == encoded);
        if !is_live && let Some(entry) = known {
            (self.cursors[node].entry, self.has_hit) = (entry, true);
            return decode(&self.entries[entry].reply);
        }
        self.revive(process, node, progress)?;
        let started = now();
        let reply = process.exchange(&encoded)?;
        self.cursors[node].unsaved += started.elapsed();
        let response = decode(&reply)?;
        if self.reuse == Reuse::Possible {
            let is_crash = matches!(
                request.inputs.last(),
                Some(Input::Kill | Input::PowerLoss { .. } | Input::PowerLossAs(_))
            );
            let new = Entry { parent, request: encoded, reply, is_crash, ..Entry::default() };
            self.cursors[node].entry = known.unwrap_or_else(|| self.add(new));
        }
        Ok(response)
    }

    fn cursor(&mut self, node: usize) -> &mut Cursor {
        let new = Cursor { copy_time: COPY_TIME_MIN, ..Cursor::default() };
        self.cursors.resize(self.cursors.len().max(node + 1), new);
        &mut self.cursors[node]
    }

    fn add(&mut self, entry: Entry) -> usize {
        let index = self.entries.len();
        let bytes = 2 * size_of::<Entry>() + entry.request.capacity() + entry.reply.capacity();
        self.entry_bytes += bytes as u64;
        if self.entry_bytes > self.memory / TREE_SHARE {
            self.reuse = Reuse::Exhausted;
        }
        self.entries[entry.parent].children.push(index);
        self.entries.push(entry);
        index
    }

    /// Recreates a node in the tracer. Needed if the cache has answered all of its requests so far.
    fn revive(
        &mut self,
        process: &mut Process,
        node: usize,
        progress: &dyn Fn(),
    ) -> Result<(), Error> {
        if std::mem::replace(&mut self.cursor(node).is_live, true) {
            return Ok(());
        }
        if self.catch_up(process, node, progress)? {
            return Ok(());
        }
        self.reuse = Reuse::Never;
        self.snapshots.clear();
        control(process, node, SnapshotRequest::Restore(None));
        if self.catch_up(process, node, progress)? {
            return Ok(());
        }
        let reason = "its programs have behaved differently; set SQUALL_SNAPSHOT_MEMORY=0";
        Err(reason).during("repeat the beginning of an earlier run")
    }

    /// Restores the node's latest snapshot, and repeats the requests since then. Returns false if a
    /// response differs from the cached one.
    fn catch_up(
        &mut self,
        process: &mut Process,
        node: usize,
        progress: &dyn Fn(),
    ) -> Result<bool, Error> {
        let (mut entry, mut path) = (self.cursors[node].entry, Vec::new());
        while entry != ROOT && !self.restore(process, node, entry) {
            path.push(entry);
            entry = self.entries[entry].parent;
        }
        let restored_at = now();
        while let Some(entry) = path.pop() {
            progress();
            let (started, Entry { request, reply, children, is_crash, .. }) =
                (now(), &self.entries[entry]);
            if process.exchange(request)? != *reply {
                return Ok(false);
            }
            if let Some(boot) = self.refused_boots.iter_mut().find(|it| it.entry == entry) {
                boot.repeated += restored_at.elapsed();
            }
            let Cursor { unsaved, repeated, refused_at, copy_time, .. } = &mut self.cursors[node];
            *unsaved += started.elapsed();
            *repeated += started.elapsed();
            let is_branch =
                path.is_empty() || *is_crash || children.len() > 1 && refused_at.is_zero();
            if *unsaved > *refused_at + *copy_time * PATH_FACTOR
                || is_branch && *repeated > *copy_time * BRANCH_FACTOR && *unsaved > *copy_time / 4
            {
                progress();
                self.save(process, node, entry);
            }
        }
        progress();
        Ok(true)
    }

    /// Restores the node from the snapshot at `entry`. Returns true on success.
    fn restore(&mut self, process: &mut Process, node: usize, entry: usize) -> bool {
        let Some(index) = self.snapshots.iter().position(|it| it.entry == entry) else {
            return false;
        };
        self.snapshots[index..].rotate_left(1);
        control(process, node, SnapshotRequest::Restore(Some(entry))).memory.is_some()
    }

    /// Takes a snapshot. Returns the obstacle if the tracer refuses.
    fn save(&mut self, process: &mut Process, node: usize, entry: usize) -> Option<Obstacle> {
        if self.reuse != Reuse::Possible || self.snapshots.iter().any(|it| it.entry == entry) {
            return None;
        }
        let room = self.memory - self.memory / TREE_SHARE;
        let (started, limit) = (now(), self.size_limit(node, entry, room));
        let response = control(process, node, SnapshotRequest::Save { id: entry, limit });
        let cursor = &mut self.cursors[node];
        cursor.copy_time = started.elapsed().max(COPY_TIME_MIN);
        cursor.refused_at = cursor.unsaved;
        let Some(bytes) = response.memory else { return response.obstacle.map(|it| *it) };
        (cursor.unsaved, cursor.repeated, cursor.refused_at) = Default::default();
        let snapshot = Snapshot { entry, bytes };
        self.snapshots.push(snapshot);
        let reserve = if self.is_pinned(snapshot) { 0 } else { bytes };
        while self.snapshots.len() > SNAPSHOTS_MAX
            || self.snapshots.iter().map(|it| it.bytes).sum::<u64>() + reserve > room
        {
            let evicted = self.snapshots.remove(self.choose_eviction(room));
            control(process, node, SnapshotRequest::Discard(evicted.entry));
        }
        None
    }

    /// Returns true for a snapshot of this run's boot that exceeds the ordinary limit. It is not
    /// evicted, since no later snapshot of its node is likely to fit.
    fn is_pinned(&self, snapshot: Snapshot) -> bool {
        snapshot.bytes > self.memory / SNAPSHOT_SHARE
            && self.cursors.iter().any(|cursor| cursor.boot_end == snapshot.entry)
    }

    /// Returns the size of the largest snapshot of a node at `entry` that can be kept.
    fn size_limit(&self, node: usize, entry: usize, room: u64) -> u64 {
        let pinned = self.snapshots.iter().filter(|snapshot| self.is_pinned(**snapshot));
        let pinned: u64 = pinned.map(|snapshot| snapshot.bytes).sum();
        let share = self.memory / SNAPSHOT_SHARE;
        let ordinary = share.min(room.saturating_sub(pinned) / 2);
        if entry == self.cursors[node].boot_end {
            ordinary.max((self.memory - share).saturating_sub(pinned))
        } else {
            ordinary
        }
    }

    /// Returns the index of the least recently used snapshot. Those of boots are kept while they
    /// use at most half of the room: later snapshots hide their use, and they cost the most.
    fn choose_eviction(&self, room: u64) -> usize {
        let is_boot = |it: &Snapshot| self.entries[it.entry].is_boot_end;
        let sizes =
            Vec::from_iter(self.snapshots.iter().filter(|it| is_boot(it)).map(|it| it.bytes));
        let keeps_boots = sizes.len() <= SNAPSHOTS_MAX / 2 && sizes.iter().sum::<u64>() <= room / 2;
        let is_kept =
            |snapshot: &Snapshot| keeps_boots && is_boot(snapshot) || self.is_pinned(*snapshot);
        self.snapshots.iter().position(|snapshot| !is_kept(snapshot)).unwrap_or(0)
    }

    pub(super) fn save_live_nodes(&mut self, process: &mut Process, progress: &dyn Fn()) {
        self.cursors.iter_mut().for_each(|cursor| cursor.boot_end = cursor.entry);
        for node in 0..self.cursors.len() {
            let Cursor { entry, is_live, unsaved, copy_time, .. } = self.cursors[node];
            self.entries[entry].is_boot_end = true;
            if is_live && unsaved > copy_time * BRANCH_FACTOR {
                progress();
                if let Some(obstacle) = self.save(process, node, entry) {
                    self.refused_boots.push(RefusedBoot {
                        entry,
                        obstacle,
                        repeated: Duration::ZERO,
                    });
                }
            }
        }
    }

    pub(super) fn end_run(&mut self, process: &mut Process) -> Reuse {
        self.has_hit = false;
        self.refused_boots.iter_mut().for_each(|boot| boot.repeated = Duration::ZERO);
        for cursor in &mut self.cursors {
            let Cursor { repeated, copy_time, .. } = *cursor;
            *cursor = Cursor { repeated, copy_time, ..Cursor::default() };
        }
        // Replace a tracer that has grown too large: it never frees the executables it has read.
        if self.reuse == Reuse::Possible
            && control(process, 0, SnapshotRequest::EndRun)
                .memory
                .is_none_or(|it| it > self.memory / 2)
        {
            self.reuse = Reuse::Exhausted;
        }
        self.reuse
    }
}
