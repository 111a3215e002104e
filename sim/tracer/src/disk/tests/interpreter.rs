//! Runs operation sequences of `file_operations.c` on the disk model, as syscall handlers would.

use super::guarantees::Guarantees;
use crate::disk::*;
use std::ops::Range;

const ROOT: InodeId = InodeId::ROOT;
const PAUSE: u64 = 20_000_000;

pub(super) struct Interpreter {
    pub(super) disk: Disk,
    pub(super) guarantees: Guarantees,
    /// The file in each slot, and the mode in which it was opened.
    slots: BTreeMap<String, (InodeId, String)>,
    next_inode: u64,
}

impl Interpreter {
    pub(super) fn run(model: FilesystemModel, sequence: &str) -> Interpreter {
        let (disk, guarantees) = (Disk::new(model, None, false), Guarantees::default());
        let mut this = Interpreter { disk, guarantees, slots: BTreeMap::new(), next_inode: ROOT.0 };
        this.create(Kind::Directory);
        for operation in sequence.split(';') {
            this.perform(&operation.split(' ').collect::<Vec<_>>());
        }
        this
    }

    fn create(&mut self, kind: Kind) -> InodeId {
        let id = InodeId(self.next_inode);
        self.next_inode += 1;
        self.disk.create(id, Inode::new(kind, Attributes { mode: 0o644, ..Attributes::default() }));
        self.guarantees.create(id);
        id
    }

    /// Returns an `Entry` change that would remove `path` from its directory.
    fn entry(&self, path: &str) -> Entry {
        let (parent, name) = path.rsplit_once('/').unwrap_or((".", path));
        let (directory, name) = (self.lookup(parent).unwrap(), name.as_bytes().to_vec());
        Entry { old: self.guarantees.lookup(directory, &name), directory, name, new: None }
    }

    fn lookup(&self, path: &str) -> Option<InodeId> {
        if path == "." { Some(ROOT) } else { self.entry(path).old }
    }

    fn set_names(&mut self, operation: NameOperation, names: &[(&str, Option<InodeId>)]) {
        let entries: Vec<_> =
            names.iter().map(|&(path, new)| Entry { new, ..self.entry(path) }).collect();
        entries.iter().for_each(|entry| self.guarantees.set_entry(entry));
        self.disk.log(Metadata::Names(operation, entries));
    }

    fn create_at(&mut self, path: &str, kind: Kind) -> InodeId {
        let id = self.create(kind);
        self.set_names(NameOperation::Create, &[(path, Some(id))]);
        id
    }

    fn sync(&mut self, scope: SyncScope) {
        self.guarantees.sync(&scope);
        self.disk.sync(&scope, self.disk.next_sequence());
    }

    fn perform(&mut self, words: &[&str]) {
        use NameOperation::{Link, Remove, Rename};
        match *words {
            ["mkdir", path] => _ = self.create_at(path, Kind::Directory),
            ["rmdir" | "unlink", path] => self.set_names(Remove, &[(path, None)]),
            ["link", from, to] => self.set_names(Link, &[(to, self.lookup(from))]),
            ["linkat", slot, to] => self.set_names(Link, &[(to, Some(self.slots[slot].0))]),
            ["rename", from, to] => {
                self.set_names(Rename, &[(from, None), (to, self.lookup(from))])
            }
            ["exchange", from, to] => {
                self.set_names(Rename, &[(from, self.lookup(to)), (to, self.lookup(from))]);
            }
            [name @ ("fsync-dir" | "fdatasync-dir"), path] => {
                let (id, data_only) = (self.lookup(path).unwrap(), name == "fdatasync-dir");
                self.sync(SyncScope::Inode { id, bytes: 0..u64::MAX, data_only });
            }
            ["syncfs"] => self.sync(SyncScope::Everything),
            ["pause"] => self.disk.advance(self.disk.now + PAUSE, 0),
            ["open", slot, path, mode] => {
                let existing = self.lookup(path);
                let id = existing.unwrap_or_else(|| self.create_at(path, Kind::File));
                if existing.is_some() && mode == "trunc" {
                    self.resize(id, 0);
                }
                self.slots.insert(slot.to_string(), (id, mode.to_string()));
            }
            ["tmpfile", slot] => {
                let id = self.create(Kind::File);
                self.disk.keep_unnamed(id);
                self.slots.insert(slot.to_string(), (id, "plain".to_string()));
            }
            ["chmod", slot, mode] => {
                let (id, mode) = (self.slots[slot].0, u32::from_str_radix(mode, 8).unwrap());
                self.guarantees.set_mode(id, mode);
                let attributes = Attributes { mode, ..Attributes::default() };
                self.disk.log(Metadata::Attributes(id, attributes));
            }
            [name, slot, ref numbers @ ..] => {
                let numbers: Vec<_> = numbers.iter().map(|it| it.parse().unwrap()).collect();
                self.perform_on_slot(name, slot, &numbers);
            }
            _ => panic!("unknown operation {words:?}"),
        }
    }

    fn perform_on_slot(&mut self, name: &str, slot: &str, numbers: &[u64]) {
        let (id, mode) = self.slots[slot].clone();
        let number = |index: usize| numbers.get(index).copied().unwrap_or(0);
        let (bytes, byte) = (number(0)..number(0) + number(1), number(2) as u8);
        let sync = |bytes, data_only| SyncScope::Inode { id, bytes, data_only };
        match name {
            "close" => self.disk.close(id),
            "dup" => {}
            "write" => {
                self.guarantees.fill(id, &bytes, byte);
                self.disk.write(id, bytes.start, &vec![byte; bytes.clone().count()]);
                match mode.as_str() {
                    "sync" | "dsync" => self.sync(sync(bytes, mode == "dsync")),
                    "direct" => self.disk.start_writeback(id, bytes, true),
                    _ => {}
                }
            }
            "store" => {
                self.guarantees.fill(id, &bytes, byte);
                self.disk.store(id, bytes.start, &vec![byte; bytes.count()]);
            }
            "truncate" => self.resize(id, bytes.start),
            "allocate" => self.extend(id, bytes.end, bytes),
            "reserve" => self.extend(id, 0, bytes),
            "punch" => self.punch_hole(id, bytes),
            "zero" => {
                self.punch_hole(id, bytes.clone());
                self.extend(id, bytes.end, bytes);
            }
            "msync" => self.sync(sync(bytes, true)),
            "fsync" | "fdatasync" => self.sync(sync(0..u64::MAX, name == "fdatasync")),
            "start-range" => self.disk.start_writeback(id, bytes, false),
            "write-range" => self.disk.start_writeback(id, bytes, true),
            _ => panic!("unknown operation {name}"),
        }
    }

    fn resize(&mut self, id: InodeId, size: u64) {
        if size > self.guarantees.size(id) {
            return self.extend(id, size, 0..0);
        }
        self.guarantees.resize(id, size);
        self.disk.truncate(id, size);
    }

    fn extend(&mut self, id: InodeId, size: u64, reserved: Range<u64>) {
        self.guarantees.resize(id, size.max(self.guarantees.size(id)));
        self.disk.extend(id, size, reserved);
    }

    fn punch_hole(&mut self, id: InodeId, bytes: Range<u64>) {
        let size = self.guarantees.size(id);
        self.guarantees.fill(id, &(bytes.start.min(size)..bytes.end.min(size)), 0);
        self.disk.punch_hole(id, bytes);
    }
}
