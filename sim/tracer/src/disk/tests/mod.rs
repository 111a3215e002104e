//! Example tests of both file system models, and a property test against a reference implementation
//! that stores every state. `recorded` compares the models with real ext4.

mod crash_states;
mod guarantees;
mod interpreter;
mod recorded;

use super::*;
use crate::random::Random;
use FilesystemModel::{Ext4, Posix};

const SECOND: u64 = 1_000_000_000;
const ROOT: InodeId = InodeId::ROOT;
const LOSSES: [Survival; 5] =
    [Survival::None, Survival::Prefix, Survival::Tear, Survival::Reorder, Survival::Any];

/// A disk with one directory, and the names that a program would see in it.
struct Machine {
    disk: Disk,
    names: BTreeMap<u8, InodeId>,
    next_inode: u64,
}

impl Machine {
    fn new(model: FilesystemModel) -> Machine {
        let mut disk = Disk::new(model, Some(30 * SECOND), true);
        disk.create(ROOT, Inode::new(Kind::Directory, Attributes::default()));
        Machine { disk, names: BTreeMap::new(), next_inode: 10 }
    }

    fn set_names(&mut self, operation: NameOperation, names: &[(u8, Option<InodeId>)]) {
        let entries = names.iter().map(|&(name, new)| {
            let old = self.names.remove(&name);
            self.names.extend(new.map(|id| (name, id)));
            Entry { directory: ROOT, name: vec![name], old, new }
        });
        self.disk.log(Metadata::Names(operation, entries.collect()));
    }

    fn create(&mut self, name: u8, contents: &[u8]) -> InodeId {
        let id = InodeId(self.next_inode);
        self.next_inode += 1;
        self.disk.create(id, Inode::new(Kind::File, Attributes::default()));
        self.set_names(NameOperation::Create, &[(name, Some(id))]);
        self.disk.write(id, 0, contents);
        id
    }

    fn with_synced_file(model: FilesystemModel, contents: &[u8]) -> (Machine, InodeId) {
        let mut machine = Machine::new(model);
        let id = machine.create(b'a', contents);
        machine.sync(&SyncScope::Everything);
        (machine, id)
    }

    fn rename(&mut self, from: u8, to: u8) {
        self.set_names(NameOperation::Rename, &[(from, None), (to, Some(self.names[&from]))]);
    }

    fn sync(&mut self, scope: &SyncScope) {
        self.disk.sync(scope, self.disk.next_sequence());
    }

    fn durable_names(&self) -> BTreeMap<u8, InodeId> {
        let entries = &self.disk.image().get(ROOT).unwrap().entries;
        entries.iter().map(|(name, &id)| (name[0], id)).collect()
    }

    fn durable_contents(&self, id: InodeId) -> Vec<u8> {
        contents(self.disk.image().get(id).unwrap())
    }

    fn durable(&self, name: u8) -> Option<Vec<u8>> {
        self.durable_names().get(&name).map(|&id| self.durable_contents(id))
    }
}

fn contents(inode: &Inode) -> Vec<u8> {
    let mut bytes = vec![0; inode.size.next_multiple_of(PAGE_SIZE) as usize];
    for (index, page) in &inode.pages {
        bytes[(index * PAGE_SIZE) as usize..][..page.len()].copy_from_slice(&page[..]);
    }
    bytes.truncate(inode.size as usize);
    bytes
}

fn fsync(id: InodeId) -> SyncScope {
    SyncScope::Inode { id, bytes: 0..u64::MAX, data_only: false }
}

fn fdatasync(id: InodeId) -> SyncScope {
    SyncScope::Inode { id, bytes: 0..u64::MAX, data_only: true }
}

#[test]
fn fsync_of_new_file_persists_its_name_only_on_ext4() {
    for (model, expected) in [(Ext4, Some(b"data".to_vec())), (Posix, None)] {
        let mut machine = Machine::new(model);
        let id = machine.create(b'a', b"data");
        machine.sync(&fsync(id));
        assert_eq!(machine.durable(b'a'), expected);
    }
}

#[test]
fn fdatasync_of_overwrite_leaves_journal_uncommitted() {
    let (mut machine, id) = Machine::with_synced_file(Ext4, b"old!");
    machine.create(b'b', b"");
    machine.disk.write(id, 0, b"data");
    machine.sync(&fdatasync(id));
    assert_eq!(machine.disk.lose_power(Survival::None, 0).summary(), ["creation of /b"]);
    assert_eq!(machine.durable(b'a').unwrap(), b"data");
}

#[test]
fn sync_does_not_cover_later_writes() {
    let (mut machine, id) = Machine::with_synced_file(Ext4, b"old!");
    let before = machine.disk.next_sequence();
    machine.disk.write(id, 0, b"data");
    machine.disk.sync(&fsync(id), before);
    assert_eq!(machine.disk.lose_power(Survival::None, 0).summary(), ["write to /a"]);
    assert_eq!(machine.durable(b'a').unwrap(), b"old!");
}

#[test]
fn failed_write_persists_only_if_its_page_is_dirtied_again() {
    let (mut machine, id) = Machine::with_synced_file(Ext4, b"old!");
    machine.disk.write(id, 0, b"new");
    machine.disk.fail_sync(&fsync(id), machine.disk.next_sequence());
    machine.sync(&fsync(id));
    machine.disk.advance(60 * SECOND, 0);
    assert_eq!(machine.durable(b'a').unwrap(), b"old!");
    assert_eq!(machine.disk.cached_page(id, 0)[..4], *b"new!");
    machine.disk.write(id, 3, b"?");
    machine.sync(&fsync(id));
    assert_eq!(machine.durable(b'a').unwrap(), b"new?");
}

#[test]
fn ext4_commits_name_after_5_s_and_data_after_30_s() {
    let mut machine = Machine::new(Ext4);
    machine.create(b'a', b"data");
    for (seconds, expected) in [(4, None), (5, Some("")), (29, Some("")), (30, Some("data"))] {
        machine.disk.advance(seconds * SECOND, 0);
        assert_eq!(machine.durable(b'a').as_deref(), expected.map(str::as_bytes));
    }
}

fn outcomes(run: impl Fn() -> Machine, survival: Survival) -> BTreeSet<Vec<u8>> {
    let outcome = |seed| {
        let mut machine = run();
        machine.disk.lose_power(survival, seed);
        machine.durable(b'a').unwrap()
    };
    (0..100).map(outcome).collect()
}

#[test]
fn replacing_by_rename_can_leave_empty_file_only_on_posix() {
    for (model, expected) in [(Ext4, &["data", "old!"][..]), (Posix, &["", "data", "old!"])] {
        let run = || {
            let (mut machine, _) = Machine::with_synced_file(model, b"old!");
            machine.create(b'b', b"data");
            machine.rename(b'b', b'a');
            machine
        };
        let expected = expected.iter().map(|text| text.as_bytes().to_vec()).collect();
        assert_eq!(outcomes(run, Survival::Prefix), expected);
    }
}

#[test]
fn tear_ends_file_at_sector_boundary_only_on_posix() {
    let torn = |kept: usize, zeros: usize| [vec![1; kept], vec![0; zeros]].concat();
    for (model, expected) in
        [(Posix, [torn(512, 0), torn(1024, 0)]), (Ext4, [torn(512, 988), torn(1024, 476)])]
    {
        let run = || {
            let (mut machine, id) = Machine::with_synced_file(model, &[1; 100]);
            machine.disk.write(id, 100, &[1; 1400]);
            machine.disk.write(id, 1500, &[1; 1500]);
            machine
        };
        assert_eq!(outcomes(run, Survival::Tear), expected.into());
    }
}

#[test]
fn ext4_tears_first_write_to_new_blocks_only_between_them() {
    let run = || {
        let (mut machine, id) = Machine::with_synced_file(Ext4, b"");
        machine.disk.write(id, 0, &[1; 5000]);
        machine
    };
    assert_eq!(outcomes(run, Survival::Tear), [vec![1; 4096]].into());
    let lengths =
        outcomes(run, Survival::Any).into_iter().map(|it| it.partition_point(|b| *b == 1));
    assert_eq!(lengths.collect::<BTreeSet<_>>(), [0, 4096, 5000].into());
}

#[test]
fn reorder_leaves_gaps_in_appends_only_on_posix() {
    for (model, can_have_gap) in [(Ext4, false), (Posix, true)] {
        let run = || {
            let (mut machine, id) = Machine::with_synced_file(model, b"");
            machine.disk.write(id, 0, &[1; 8192]);
            machine
        };
        let outcomes = outcomes(run, Survival::Reorder);
        let has_gap = |contents: &Vec<u8>| contents.windows(2).any(|pair| pair == [0, 1]);
        assert_eq!(outcomes.iter().any(has_gap), can_have_gap);
    }
}

#[test]
fn replacement_can_hold_zeros_until_a_commit_follows_its_writeback() {
    for (delay, expected) in [(0, &[&b"data"[..], &[0; 4]][..]), (SECOND, &[b"data"])] {
        let run = || {
            let (mut machine, _) = Machine::with_synced_file(Ext4, b"old!");
            machine.create(b'b', b"data");
            machine.rename(b'b', b'a');
            machine.disk.advance(delay, 0);
            machine.sync(&fsync(ROOT));
            machine
        };
        assert_eq!(outcomes(run, Survival::None), [b"data".to_vec()].into());
        assert_eq!(
            outcomes(run, Survival::Reorder),
            expected.iter().map(|it| it.to_vec()).collect()
        );
    }
}

#[test]
fn periodic_commit_persists_size_of_append_within_block_without_its_data() {
    for (seconds, expected) in [(4, &b"old"[..]), (5, b"old\0\0\0"), (30, b"oldnew")] {
        let (mut machine, id) = Machine::with_synced_file(Ext4, b"old");
        machine.disk.write(id, 3, b"new");
        machine.disk.advance(seconds * SECOND, 0);
        machine.disk.lose_power(Survival::None, 0);
        assert_eq!(machine.durable(b'a').unwrap(), expected);
    }
}

#[test]
fn unnamed_file_is_freed_when_closed() {
    let (mut machine, id) = (Machine::new(Ext4), InodeId(3));
    machine.disk.create(id, Inode::new(Kind::File, Attributes::default()));
    machine.disk.keep_unnamed(id);
    machine.disk.extend(id, 10, 0..0);
    machine.sync(&fsync(id));
    assert_eq!(machine.durable_contents(id), [0; 10]);
    machine.disk.close(id);
    assert!(machine.disk.image().get(id).is_none());
}

#[test]
fn backup_has_what_was_durable_at_its_time() {
    let (mut machine, id) = Machine::with_synced_file(Ext4, b"old!");
    machine.disk.advance(10 * SECOND, 0);
    machine.disk.write(id, 0, b"data");
    // The write is durable from 40 s on.
    machine.disk.advance(50 * SECOND, 0);
    for (age, expected) in [(11, b"old!"), (10, b"data"), (99, b"old!")] {
        machine.disk.restore_backup(age * SECOND);
        assert_eq!(machine.durable(b'a').unwrap(), expected);
    }
}

#[test]
fn removed_file_is_freed_when_removal_commits() {
    let (mut machine, id) = Machine::with_synced_file(Posix, b"data");
    machine.set_names(NameOperation::Remove, &[(b'a', None)]);
    assert!(machine.disk.image().get(id).is_some());
    machine.sync(&fsync(ROOT));
    assert!(machine.disk.image().get(id).is_none());
}

/// The reference implementation. It stores the last state of the disk that a sync made durable, and
/// every later state.
#[derive(Default)]
struct Reference {
    names: Vec<BTreeMap<u8, InodeId>>,
    contents: BTreeMap<InodeId, Vec<Vec<u8>>>,
}

fn keep_last<T>(states: &mut Vec<T>) {
    states.drain(..states.len() - 1);
}

impl Reference {
    fn change(&mut self, id: InodeId, change: impl FnOnce(&mut Vec<u8>)) {
        let states = self.contents.entry(id).or_insert_with(|| vec![Vec::new()]);
        let mut contents = states.last().unwrap().clone();
        change(&mut contents);
        states.push(contents);
    }

    fn check(&self, machine: &Machine) {
        let names = machine.durable_names();
        if machine.disk.model == Ext4 {
            assert!(self.names.contains(&names), "{names:?} is not in {:?}", self.names);
        }
        for name in b'a'..=b'd' {
            assert!(self.names.iter().any(|state| state.get(&name) == names.get(&name)));
        }
        for &id in names.values() {
            let (durable, states) = (machine.durable_contents(id), &self.contents[&id]);
            let sizes = || states.iter().map(Vec::len);
            assert!((sizes().min()..=sizes().max()).contains(&Some(durable.len())));
            for (offset, &byte) in durable.iter().enumerate() {
                let has_byte = |state: &Vec<u8>| state.get(offset).unwrap_or(&0) == &byte;
                assert!(states.iter().any(has_byte), "byte {offset} of {id:?} is {byte}");
            }
        }
    }
}

fn random_operation(machine: &mut Machine, reference: &mut Reference, random: &mut Random) {
    let [name, other] = [(); 2].map(|()| b'a' + random.below(4) as u8);
    let Some(&id) = machine.names.get(&name) else {
        return reference.change(machine.create(name, b""), |_| {});
    };
    let (start, length) = (random.below(10_000), 1 + random.below(5_000));
    let range = start as usize..(start + length) as usize;
    match random.below(14) {
        0..=4 => {
            let bytes = vec![1 + random.below(255) as u8; range.len()];
            machine.disk.write(id, start, &bytes);
            reference.change(id, |contents| {
                contents.resize(contents.len().max(range.end), 0);
                contents[range].copy_from_slice(&bytes);
            });
        }
        5 => {
            if range.start > reference.contents[&id].last().unwrap().len() {
                machine.disk.extend(id, start, 0..0);
            } else {
                machine.disk.truncate(id, start);
            }
            reference.change(id, |contents| contents.resize(range.start, 0));
        }
        6 => {
            machine.disk.punch_hole(id, start..start + length);
            reference.change(id, |it| {
                it.iter_mut().take(range.end).skip(range.start).for_each(|byte| *byte = 0);
            });
        }
        7 => machine.set_names(NameOperation::Remove, &[(name, None)]),
        8 if machine.names.get(&other) != Some(&id) => machine.rename(name, other),
        9 if !machine.names.contains_key(&other) => {
            machine.set_names(NameOperation::Link, &[(other, Some(id))]);
        }
        10 => {
            machine.sync(&[fsync, fdatasync][random.below(2) as usize](id));
            keep_last(reference.contents.get_mut(&id).unwrap());
        }
        11 => {
            machine.sync(&fsync(ROOT));
            keep_last(&mut reference.names);
        }
        12 => machine.sync(&SyncScope::Inode { id, bytes: start..start + 1, data_only: true }),
        _ => machine.disk.advance(machine.disk.now + random.below(20) * SECOND, 0),
    }
}

#[test]
fn power_loss_keeps_synced_state_and_invents_nothing() {
    for seed in 0..400 {
        let mut random = Random::new(seed);
        let mut machine = Machine::new([Ext4, Posix][seed as usize % 2]);
        let mut reference = Reference { names: vec![BTreeMap::new()], ..Reference::default() };
        for _ in 0..60 {
            random_operation(&mut machine, &mut reference, &mut random);
            reference.names.push(machine.names.clone());
        }
        for id in machine.names.values() {
            let expected = reference.contents[id].last().unwrap();
            let cached = (0..4).flat_map(|index| machine.disk.cached_page(*id, index));
            assert!(cached.take(expected.len()).eq(expected.iter().copied()), "seed {seed}");
        }
        if random.below(4) == 0 {
            machine.disk.advance(machine.disk.now + 30 * SECOND, 0);
            keep_last(&mut reference.names);
            for id in machine.names.values() {
                keep_last(reference.contents.get_mut(id).unwrap());
            }
        }
        machine.disk.lose_power(LOSSES[random.below(5) as usize], seed);
        reference.check(&machine);
    }
}
