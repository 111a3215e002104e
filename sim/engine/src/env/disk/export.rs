//! Encodes a disk's changes for `squall-runtime`, which stores them in a real file.
//!
//! Data directories contain this encoding, so the tags must not change.

use super::{Change, Disk};

fn encode(change: &Change, out: &mut Vec<u8>) {
    let (tag, number, bytes): (u8, u64, &[u8]) = match change {
        Change::Write { at, bytes, .. } => (0, *at, bytes),
        Change::Truncate { length, .. } => (1, *length, &[]),
        Change::Rename { to, .. } => (2, 0, to.as_bytes()),
        Change::Remove { .. } => (3, 0, &[]),
        Change::RenameSlot { to, .. } => (4, 0, to.as_bytes()),
        Change::RemoveSlot { .. } => (5, 0, &[]),
    };
    let head = (tag, &**change.file(), number, bytes.len());
    out.extend(postcard::to_stdvec(&head).expect("numbers and text are serializable"));
    out.extend_from_slice(bytes);
}

fn decode(input: &[u8]) -> Option<(Change, &[u8])> {
    let ((tag, file, number, bytes), rest) =
        postcard::take_from_bytes::<(u8, &str, u64, &[u8])>(input).ok()?;
    let (file, to) = (file.into(), || str::from_utf8(bytes).ok().map(Into::into));
    let change = match tag {
        0 => Change::Write { file, at: number, bytes: bytes.into() },
        1 => Change::Truncate { file, length: number },
        2 => Change::Rename { file, to: to()?, has_source: true },
        3 => Change::Remove { file },
        4 => Change::RenameSlot { file, to: to()? },
        5 => Change::RemoveSlot { file },
        _ => return None,
    };
    Some((change, rest))
}

#[doc(hidden)]
impl Disk {
    /// Moves the staged changes to `out`. Slots then take them for durable, which is safe only if
    /// a crash keeps a prefix of whole changes.
    pub fn export_changes(&mut self, out: &mut Vec<u8>) {
        self.changes.drain(..).for_each(|(_, change)| encode(&change, out));
    }

    pub fn export_files(&self, out: &mut Vec<u8>) {
        for (file, bytes) in self.live.files("") {
            encode(&Change::Write { file: file.clone(), at: 0, bytes: bytes.into() }, out);
        }
    }

    pub(crate) fn import(&mut self, mut changes: &[u8]) -> Option<()> {
        while !changes.is_empty() {
            let (change, rest) = decode(changes)?;
            change.apply(&mut self.live);
            changes = rest;
        }
        Some(())
    }
}
