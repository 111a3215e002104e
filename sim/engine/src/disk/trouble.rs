//! Applies active disk faults: I/O errors, lost or misdirected writes, a full disk and slow syncs.
//!
//! Invariant: this module consumes no randomness unless the disk has an active fault.

use super::{Change, Disk, DiskError, Image, Name, SECTOR};
use crate::ids::Time;
use crate::scenario::fault;
use crate::stream::Stream;
use crate::units::{Ratio, Span};

/// A fault that is active on a disk, with its own random stream.
#[derive(Debug)]
pub(crate) struct Trouble {
    pub(crate) fault: u32,
    pub(crate) kind: fault::Disk,
    pub(crate) stream: Stream,
    /// The latest time at which the fault ends.
    pub(crate) until: Time,
}

/// The outcome of a sync.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncFate {
    /// The sync succeeds, and the changes that it covers are durable.
    Durable,
    /// The sync reports success, but makes nothing durable.
    Lie,
    /// The sync fails, and the changes that it covers are lost.
    Failed,
}

impl Disk {
    /// Replaces the disk's random stream with `stream`, and the stream of each active fault with
    /// the one that `stream_for_fault` returns.
    pub(crate) fn draw_from(&mut self, stream: Stream, mut of_fault: impl FnMut(u32) -> Stream) {
        self.stream = stream;
        for trouble in &mut self.troubles {
            trouble.stream = of_fault(trouble.fault);
        }
    }

    pub(crate) fn trouble(&mut self, trouble: Trouble) {
        self.unreliable |= trouble.kind.loses();
        self.troubles.push(trouble);
    }

    /// Sets the end time of a fault. The disk needs it in advance, because a handler runs before
    /// the simulation reaches the times of its effects.
    pub(crate) fn expect_relief(&mut self, fault: u32, until: Time) {
        let held = self.troubles.iter_mut().filter(|trouble| trouble.fault == fault);
        held.for_each(|trouble| trouble.until = until);
    }

    /// Records the time that the running handler has reached.
    pub(super) fn reach(&mut self, instant: Time) {
        self.reached = instant;
    }

    /// Returns the faults that are still active at the running handler's current time.
    fn in_force(&mut self) -> impl Iterator<Item = &mut Trouble> {
        let reached = self.reached;
        self.troubles.iter_mut().filter(move |trouble| trouble.until >= reached)
    }

    pub(crate) fn relieve(&mut self, fault: u32) {
        self.troubles.retain(|trouble| trouble.fault != fault);
    }

    /// Returns the first active fault that fires for an operation. Every fault with a non-zero
    /// probability consumes randomness, even if an earlier fault has fired.
    fn meets(&mut self, share: impl Fn(&fault::Disk) -> Ratio) -> Option<&mut Trouble> {
        let mut met = None;
        for trouble in self.in_force() {
            let share = share(&trouble.kind);
            if share != Ratio::ZERO && trouble.stream.chance(share) {
                met = met.or(Some(trouble));
            }
        }
        met
    }

    /// Returns an error if a `write_error` fault or a full disk rejects `change`.
    pub(super) fn takes(&mut self, change: &Change) -> Result<(), DiskError> {
        if self.meets(|kind| kind.write_error).is_some() {
            return Err(DiskError::Failed);
        }
        let length = self.live.get(change.file()).map_or(0, |contents| contents.len() as u64);
        let grows = match change {
            Change::Write { at, bytes, .. } => at + bytes.len() as u64 > length,
            Change::Truncate { length: wanted, .. } => *wanted > length,
            Change::Rename { .. } | Change::Remove { .. } => false,
        };
        let full = grows && self.in_force().any(|trouble| trouble.kind.full);
        if full { Err(DiskError::Full) } else { Ok(()) }
    }

    /// Applies `phantom` and `miswrite` faults to a change. Returns the change that actually
    /// reaches the disk, or `None` if the write is dropped.
    pub(super) fn written_as(&mut self, change: Change) -> Option<Change> {
        let Change::Write { file, at, bytes } = change else { return Some(change) };
        if self.meets(|kind| kind.phantom).is_some() {
            self.astray = true;
            return None;
        }
        if self.troubles.iter().all(|trouble| trouble.kind.miswrite == Ratio::ZERO) {
            return Some(Change::Write { file, at, bytes });
        }
        let names: Vec<Name> = self.live.names().cloned().collect();
        let Some(trouble) = self.meets(|kind| kind.miswrite) else {
            return Some(Change::Write { file, at, bytes });
        };
        let other = &names[trouble.stream.below(names.len() as u64) as usize];
        let shift = (1 + trouble.stream.below(3)) * SECTOR;
        let at = if *other != file { at } else { at.checked_sub(shift).unwrap_or(at + shift) };
        self.astray = true;
        Some(Change::Write { file: other.clone(), at, bytes })
    }

    /// Decides the outcome of a new sync. The sync always fails if an earlier failure has not yet
    /// been reported to the node.
    pub(super) fn sync_fate(&mut self) -> SyncFate {
        if self.meets(|kind| kind.sync_error).is_some() || self.untold.is_some() {
            return SyncFate::Failed;
        }
        match self.meets(|kind| kind.lie) {
            Some(_) => SyncFate::Lie,
            None => SyncFate::Durable,
        }
    }

    /// Samples the extra latency that the active faults add to a new sync.
    pub(super) fn delayed(&mut self) -> Span {
        let mut delay = Span::ZERO;
        for Trouble { kind, stream, .. } in self.in_force() {
            delay += kind.latency.map_or(Span::ZERO, |range| stream.span(range));
            if let Some(stall) = kind.stall.filter(|stall| stream.chance(stall.share)) {
                delay += stream.span(stall.by);
            }
        }
        delay
    }

    /// Applies read faults to a read of the files in `names`. Returns the altered files if the read
    /// returns a wrong sector, or `None` if the read is unaffected.
    ///
    /// # Errors
    /// Returns an error if the read fails or the disk detects corruption.
    pub(super) fn seen(&mut self, names: &[Name]) -> Result<Option<Image>, DiskError> {
        if self.refuses_reads {
            return Err(DiskError::Corrupt);
        }
        if self.troubles.is_empty() {
            return Ok(None);
        }
        if self.meets(|kind| kind.read_error).is_some() {
            return Err(DiskError::Failed);
        }
        let sectors = |image: &Image| -> Vec<(Name, u64)> {
            let count = |contents: &[u8]| (contents.len() as u64).div_ceil(SECTOR);
            let of = |(name, contents): (&Name, &[u8])| {
                (0..count(contents)).map(|sector| (name.clone(), sector)).collect::<Vec<_>>()
            };
            image.files("").flat_map(of).collect()
        };
        let all = sectors(&self.live);
        let own: Vec<(Name, u64)> =
            all.iter().filter(|(name, _)| names.contains(name)).cloned().collect();
        let verified = self.verified;
        let Some(trouble) = self.meets(|kind| kind.misread).filter(|_| !own.is_empty()) else {
            return Ok(None);
        };
        if verified {
            return Err(DiskError::Corrupt);
        }
        let (file, sector) = own[trouble.stream.below(own.len() as u64) as usize].clone();
        let (other, from) = all[trouble.stream.below(all.len() as u64) as usize].clone();
        let mut image = self.live.only(names);
        let source = self.live.get(&other).expect("the file has a sector");
        let source = &source[(from * SECTOR) as usize..];
        let contents = image.open(&file);
        let target = &mut contents[(sector * SECTOR) as usize..];
        let count = target.len().min(source.len()).min(SECTOR as usize);
        target[..count].copy_from_slice(&source[..count]);
        Ok(Some(image))
    }

    /// Flips `bits` random bits of the durable data.
    pub(crate) fn rot(&mut self, bits: u32, stream: &mut Stream) {
        self.rotted |= bits > 0;
        let length = |(name, contents): (&Name, &[u8])| (name.clone(), contents.len() as u64);
        let files: Vec<(Name, u64)> = self.durable.files("").map(length).collect();
        let total: u64 = files.iter().map(|(_, length)| length).sum();
        for _ in 0..bits {
            let mut at = stream.below(total.max(1) * 8);
            for (name, length) in &files {
                let length = length * 8;
                if at < length {
                    for image in [&mut self.durable, &mut self.live] {
                        if image.get(name).is_some_and(|contents| at / 8 < contents.len() as u64) {
                            image.open(name)[(at / 8) as usize] ^= 1 << (at % 8);
                        }
                    }
                    break;
                }
                at -= length;
            }
        }
    }
}
