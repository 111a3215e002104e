//! Tests of files whose names are made at run time, against a reference model and under faults.

use squall::engine::stream::StreamKind;
use squall::prelude::*;
use squall::{Harness, Outcome};
use std::collections::BTreeMap;

/// The values in each log, slot and raw file. The first letter of a name gives the kind.
type Files = BTreeMap<String, Vec<u8>>;

#[derive(Clone, Debug, Hash)]
enum Command {
    /// Appends to a log or a raw file, or replaces the value of a slot.
    Put(String, u8),
    Remove(String),
    Rename(String, String),
    SyncFile(String),
    Sync,
}

fn is_slot(name: &str) -> bool {
    name.starts_with('s')
}

#[derive(Default)]
struct Store {
    files: Files,
    segment: u8,
    rotates: bool,
}

impl Store {
    fn read_all(&mut self, cx: &mut Context<'_, Self>) {
        let disk = cx.disk();
        let names = disk.list().filter(|name| !is_slot(name)).chain(disk.list_slots());
        let names: Vec<String> = names.map(String::from).collect();
        assert!(names.is_sorted(), "{names:?}");
        self.files.clear();
        for name in names {
            let values = match &name[..1] {
                "s" => Vec::from_iter(cx.disk().slot::<u8>(&name).read()),
                "l" => cx.disk().log(&name).read(),
                _ => cx.disk().read(&name).unwrap_or_default().to_vec(),
            };
            self.files.insert(name, values);
        }
    }
}

impl Node for Store {
    type Message = Command;
    type Timer = ();

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        self.read_all(cx);
        if self.rotates {
            self.segment = self.files.values().flatten().copied().max().unwrap_or(0);
            cx.set_timer((), Span::millis(100));
        }
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, _: NodeId, command: Command) {
        let mut disk = cx.disk();
        match command {
            Command::Put(name, value) if is_slot(&name) => disk.slot(&name).write(&value),
            Command::Put(name, value) if name.starts_with('l') => disk.log(&name).append(&value),
            Command::Put(name, value) => disk.append(&name, &[value]),
            Command::Remove(name) if is_slot(&name) => disk.slot::<u8>(&name).remove(),
            Command::Remove(name) => disk.remove(&name),
            Command::Rename(name, to) if is_slot(&name) => disk.slot::<u8>(&name).rename(&to),
            Command::Rename(name, to) => disk.rename(&name, &to),
            Command::SyncFile(name) => disk.sync_file(&name),
            Command::Sync => disk.sync(),
        }
        self.read_all(cx);
    }

    /// Starts a new segment and snapshot, and then removes the previous ones.
    fn on_timer(&mut self, cx: &mut Context<'_, Self>, (): ()) {
        let (old, new) = (self.segment, self.segment + 1);
        cx.set_timer((), Span::millis(100));
        // The log outlives the temporary name, and does not keep the context borrowed.
        let mut log = cx.disk().log(&format!("log-{new}"));
        if log.try_append(&new).is_err() {
            cx.disk().slot::<u8>(&format!("snapshot-{old}")).remove();
            return cx.disk().sync();
        }
        cx.disk().sync_file(&format!("log-{new}"));
        cx.disk().slot(&format!("snapshot-{new}")).write(&new);
        cx.disk().sync();
        cx.disk().remove(&format!("log-{old}"));
        cx.disk().slot::<u8>(&format!("snapshot-{old}")).remove();
        cx.disk().sync();
        self.segment = new;
        if new == 25 {
            cx.disk().remove("snapshot-25");
        }
    }
}

struct Storage;

impl Protocol for Storage {
    const NAME: &'static str = "storage";
    type Config = ();
    type Node = Store;
    type Model = NoClients;

    fn node((): &(), boot: Boot) -> Store {
        Store { rotates: boot.peers().len() == 0, ..Store::default() }
    }

    fn ask(_: Request<NoClients>, cluster: &Cluster<'_>) -> (NodeId, Command) {
        (cluster.any(), Command::Sync)
    }

    fn answer(_: Command) -> Option<Reply<NoClients>> {
        None
    }

    fn properties((): &()) -> Properties<Self> {
        Properties::<Self>::none().always("named", "Files hold their number.", |world, _| {
            let disk = world.disk(NodeId::node(0));
            for name in disk.durable_files().filter(|name| !is_slot(name)) {
                assert_eq!(name, format!("log-{}", disk.durable_log::<u8>(name)[0]));
            }
            for name in disk.durable_slots() {
                let value = disk.durable_slot::<u8>(name).expect("the slot has a value");
                assert_eq!(name, format!("snapshot-{value}"));
            }
            Ok(())
        })
    }
}

#[derive(Default)]
struct ReferenceModel {
    live: Files,
    /// The files after the last sync of the whole disk, unless one file has been synced since.
    synced: Option<Files>,
    /// The contents that each name has had since it was last synced.
    versions: BTreeMap<String, Vec<Option<Vec<u8>>>>,
}

impl ReferenceModel {
    fn apply(&mut self, command: &Command, names: &[String]) {
        match command.clone() {
            Command::Put(name, value) if is_slot(&name) => _ = self.live.insert(name, vec![value]),
            Command::Put(name, value) => self.live.entry(name).or_default().push(value),
            Command::Remove(name) => _ = self.live.remove(&name),
            Command::Rename(name, to) => {
                let values = self.live.remove(&name).expect("only existing files are renamed");
                self.live.insert(to, values);
            }
            Command::SyncFile(name) => {
                self.synced = None;
                self.versions.remove(&name);
            }
            Command::Sync => {
                self.synced = Some(self.live.clone());
                self.versions.clear();
            }
        }
        for name in names {
            self.versions.entry(name.clone()).or_default().push(self.live.get(name).cloned());
        }
    }
}

fn random_command(random: &mut Stream, names: &[String], live: &Files) -> Command {
    let index = random.below(names.len() as u64) as usize;
    let (name, sibling) = (names[index].clone(), index / 3 * 3 + random.below(3) as usize);
    match random.below(16) {
        0 => Command::Sync,
        1..=2 => Command::SyncFile(name),
        3..=5 => Command::Remove(name),
        6..=8 if live.contains_key(&name) => Command::Rename(name, names[sibling].clone()),
        _ => Command::Put(name, random.below(256) as u8),
    }
}

#[test]
fn files_match_reference_model_across_crashes() {
    let suffixes = ["-1", "-10", "-with-a-very-long-name"];
    let names = ["log", "raw", "slot"].map(|kind| suffixes.map(|suffix| format!("{kind}{suffix}")));
    let names = names.as_flattened();
    let files = |node: &Harness<Storage>| node.node().expect("the node is up").files.clone();
    for seed in 0..60 {
        let mut node: Harness<Storage> = Harness::new((), Nodes::Count(2), NodeId::node(0), seed);
        let mut random = Stream::named(seed, StreamKind::Node, "commands");
        let mut model = ReferenceModel::default();
        for _ in 0..20 {
            model.apply(&Command::Sync, names);
            for _ in 0..random.below(30) {
                let command = random_command(&mut random, names, &model.live);
                model.apply(&command, names);
                node.deliver(NodeId::node(1), command.clone());
                assert_eq!(files(&node), model.live, "seed {seed}: {command:?}");
            }
            use Unsynced::{Drop, Keep, Random, Reorder, Tear};
            let unsynced = [Drop, Keep, Random, Random, Reorder, Tear][random.below(6) as usize];
            node.crash(unsynced);
            let survivors = files(&node);
            match (unsynced, &model.synced) {
                (Keep, _) => assert_eq!(survivors, model.live, "seed {seed}"),
                (Drop, Some(synced)) => assert_eq!(&survivors, synced, "seed {seed}"),
                _ => {}
            }
            for name in names {
                let (found, allowed) = (survivors.get(name).cloned(), &model.versions[name]);
                assert!(allowed.contains(&found), "seed {seed}: {name}: {found:?}, {allowed:?}");
            }
            model.live = survivors;
        }
        node.wipe();
        assert_eq!(files(&node), Files::new());
    }
}

fn run_rotation(fault: &str) -> Outcome {
    let scenario = format!(
        "[scenario]\nduration = '3s'\ncalm = '100ms'\n[cluster]\nnodes = 1\n\
         [budget]\ndown = 1\nwiped = 1\n[[faults]]\nnodes = 'n1'\n{fault}"
    );
    let mut outcomes = squall::check::<Storage>().scenario(&scenario).seed(1).outcomes();
    let (_, outcome) = outcomes.next().expect("there is one seed");
    assert_eq!(outcome.violation(), None, "{fault}");
    outcome
}

#[test]
fn triggers_match_run_time_names_slots_and_patterns() {
    let fires = |file: &str, nth: u32| {
        let when = format!("when = {{ point = 'after-sync', file = '{file}', nth = {nth} }}");
        run_rotation(&format!("{when}\ncrash = {{ down = '1ms' }}")).unfired.is_empty()
    };
    // A file is synced once when it is created, and once when it is removed.
    assert!(fires("log-3", 2) && !fires("log-3", 3));
    assert!(fires("snapshot-3", 2) && !fires("snapshot-3", 3));
    assert!(fires("log-*", 20) && fires("snap*-2*", 5) && !fires("wal-*", 1));
}

#[test]
fn segments_survive_backups_full_disks_and_crash_points() {
    run_rotation("at = '1s'\nwipe = { backup = '450ms', down = '1ms' }");
    run_rotation("at = '1s'\nfor = '500ms'\ndisk = { full = true }");
    for step in 1..=16 {
        run_rotation(&format!("step = {step}\ncrash = {{ down = '1ms' }}"));
    }
}

#[test]
fn removing_slot_as_file_is_a_warning() {
    let warnings = run_rotation("at = '1ms'\nfor = '1ms'\npause = {}").oversights;
    let [warning] = warnings.as_slice() else { panic!("{warnings:?}") };
    assert!(warning.is_advisory() && warning.sentence.contains("use `slot(name).remove`"));
}
