//! Checks the model against power losses on real ext4, recorded by `tests/programs/long/ext4.py`.
//! Set `SQUALL_EXT4_CASES` to a directory to use its recordings instead of the stored ones.

use super::interpreter::Interpreter;
use super::{LOSSES, contents};
use crate::disk::outcome::Choose;
use crate::disk::*;
use FilesystemModel::{Ext4, Posix};
use std::path::PathBuf;

/// The mode and the contents of a file.
type FileState = (u32, Vec<u8>);

struct Case {
    sequence: String,
    /// The state that ext4 showed, in the format of `file_operations.c`.
    state: String,
}

#[expect(clippy::disallowed_methods, reason = "configures the tests, not a run")]
fn directory() -> PathBuf {
    let stored = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/programs/ext4");
    std::env::var_os("SQUALL_EXT4_CASES").unwrap_or(stored.into()).into()
}

fn cases() -> Vec<Case> {
    let text = std::fs::read_to_string(directory().join("recorded.txt")).unwrap();
    let lines = text.lines().map(|line| line.split_once(" => ").unwrap());
    let cases: Vec<_> = lines
        .map(|(sequence, state)| Case { sequence: sequence.into(), state: state.into() })
        .collect();
    assert!(cases.len() >= 300, "only {} cases", cases.len());
    cases
}

/// Asserts that a property holds for every case, and lists those for which it does not.
fn check_cases(property: impl Fn(&Case) -> bool) {
    let failures = cases().into_iter().filter(|case| !property(case));
    let failures: Vec<_> = failures.map(|it| format!("{} => {}", it.sequence, it.state)).collect();
    assert!(failures.is_empty(), "{} cases fail:\n{}", failures.len(), failures.join("\n"));
}

/// Lists the paths below a directory in `file_operations.c` order. Only files get an inode id.
fn list(image: &Image, directory: InodeId, prefix: &str) -> Vec<(String, Option<InodeId>)> {
    let mut paths = Vec::new();
    for (name, &id) in &image.get(directory).unwrap().entries {
        let path = format!("{prefix}{}", String::from_utf8_lossy(name));
        let is_file = image.get(id).unwrap().kind == Kind::File;
        paths.push((path.clone(), is_file.then_some(id)));
        paths.extend(list(image, id, &format!("{path}/")));
    }
    paths
}

fn file_state(inode: &Inode) -> FileState {
    (inode.attributes.mode, contents(inode))
}

fn format_state(image: &Image) -> String {
    let mut text = "state".to_string();
    for (path, id) in list(image, InodeId::ROOT, "") {
        let Some((mode, contents)) = id.and_then(|id| image.get(id)).map(file_state) else {
            text += &format!(" {path}=dir");
            continue;
        };
        text += &format!(" {path}={mode:o}");
        for run in contents.chunk_by(|a, b| a == b) {
            text += &format!(",{}*{}", run[0], run.len());
        }
    }
    text
}

fn parse_state(state: &str) -> Vec<(&str, Option<FileState>)> {
    let parse_file = |text: &str| {
        let mut fields = text.split(',');
        let mode = u32::from_str_radix(fields.next()?, 8).ok()?;
        let runs = fields.map(|run| run.split_once('*').unwrap());
        let runs = runs.map(|(byte, count)| vec![byte.parse().unwrap(); count.parse().unwrap()]);
        Some((mode, runs.collect::<Vec<_>>().concat()))
    };
    let entries = state.split(' ').filter_map(|entry| entry.split_once('='));
    entries.map(|(path, text)| (path, parse_file(text))).collect()
}

/// Calls `run` once for every sequence of choices, and returns each result with its choices.
fn enumerate<T>(mut run: impl FnMut(Choose<'_>) -> T) -> Vec<(T, Vec<usize>)> {
    let (mut results, mut choices) = (Vec::new(), Vec::new());
    loop {
        let mut counts = Vec::new();
        let result = run(&mut |count| {
            counts.push(count);
            choices.resize(choices.len().max(counts.len()), 0);
            choices[counts.len() - 1]
        });
        results.push((result, choices.clone()));
        let Some(last) = (0..choices.len()).rfind(|&it| choices[it] + 1 < counts[it]) else {
            return results;
        };
        choices.truncate(last + 1);
        choices[last] += 1;
    }
}

/// The outcomes of a power loss that share the same surviving metadata.
struct Outcomes {
    choices: Vec<usize>,
    paths: Vec<(String, Option<InodeId>)>,
    has_allowed_names: bool,
    /// Every state of each reachable or dirty file, with choices that lead to it.
    files: BTreeMap<InodeId, BTreeMap<FileState, Vec<usize>>>,
}

impl Outcomes {
    fn new(model: FilesystemModel, sequence: &str, choose: Choose<'_>) -> Outcomes {
        let Interpreter { mut disk, guarantees, .. } = Interpreter::run(model, sequence);
        let mut choices = Vec::new();
        disk.commit_chosen_metadata(&mut |count| {
            choices.push(choose(count));
            choices[choices.len() - 1]
        });
        let paths = list(&disk.image, InodeId::ROOT, "");
        let mut files = BTreeMap::new();
        for id in paths.iter().filter_map(|(_, id)| *id) {
            files.insert(id, [(file_state(disk.image.get(id).unwrap()), Vec::new())].into());
        }
        for &id in disk.dirty.keys() {
            let file_choices = disk.file_choices(id);
            let states = enumerate(|choose| {
                let outcome = file_choices.select(choose);
                let mut inode = disk.image.get(id).unwrap().clone();
                outcome.writes.iter().for_each(|write| inode.write(write));
                inode.size = outcome.size;
                file_state(&inode)
            });
            files.insert(id, states.into_iter().collect());
        }
        Outcomes { choices, paths, has_allowed_names: guarantees.allows_names(&disk.image), files }
    }

    fn reachable_files(&self) -> impl Iterator<Item = (InodeId, &FileState)> {
        let ids = self.paths.iter().filter_map(|(_, id)| *id);
        ids.flat_map(|id| self.files[&id].keys().map(move |state| (id, state)))
    }

    /// Returns the choices that lead to a state, if it is one of these outcomes.
    fn find(&self, state: &[(&str, Option<FileState>)]) -> Option<Vec<usize>> {
        if !self.paths.iter().map(|(path, _)| path).eq(state.iter().map(|(path, _)| path)) {
            return None;
        }
        let mut choices = self.choices.clone();
        for (id, states) in &self.files {
            choices.extend(match self.paths.iter().position(|(_, it)| *it == Some(*id)) {
                Some(index) => states.get(state[index].1.as_ref()?)?,
                None => states.values().next()?,
            });
        }
        Some(choices)
    }
}

/// Returns the outcomes in which a prefix of the metadata changes survives. On ext4, there are no
/// others.
fn prefix_outcomes(model: FilesystemModel, sequence: &str) -> Vec<Outcomes> {
    let count = Interpreter::run(model, sequence).disk.optional_changes().count();
    let with_prefix = |length: usize| {
        let mut survives = (0..).map(|index| usize::from(index < length));
        let mut choose = |_| if model == Ext4 { length } else { survives.next().unwrap() };
        Outcomes::new(model, sequence, &mut choose)
    };
    (0..=count).map(with_prefix).collect()
}

#[test]
fn both_models_can_produce_every_state_of_real_ext4() {
    check_cases(|case| {
        let state = parse_state(&case.state);
        [Ext4, Posix].into_iter().all(|model| {
            let outcomes = prefix_outcomes(model, &case.sequence);
            outcomes.iter().filter_map(|it| it.find(&state)).any(|choices| {
                let (mut disk, mut choices) =
                    (Interpreter::run(model, &case.sequence).disk, choices.into_iter());
                disk.lose_power_with(Survival::Reorder, &mut |_| choices.next().unwrap());
                format_state(&disk.image) == case.state
            })
        })
    });
}

#[test]
fn posix_model_allows_every_outcome_of_ext4_model() {
    check_cases(|case| {
        let posix = prefix_outcomes(Posix, &case.sequence);
        prefix_outcomes(Ext4, &case.sequence).iter().all(|ext4| {
            let same_names: Vec<_> = posix.iter().filter(|it| it.paths == ext4.paths).collect();
            same_names.iter().any(|posix| {
                ext4.reachable_files().all(|(id, state)| posix.files[&id].contains_key(state))
            })
        })
    });
}

#[test]
fn every_outcome_has_what_posix_guarantees() {
    check_cases(|Case { sequence, .. }| {
        let guarantees = Interpreter::run(Posix, sequence).guarantees;
        let outcomes = enumerate(|choose| Outcomes::new(Posix, sequence, choose));
        let outcomes = outcomes.into_iter().map(|(outcomes, _)| outcomes);
        outcomes.chain(prefix_outcomes(Ext4, sequence)).all(|outcomes| {
            let mut files = outcomes.reachable_files();
            outcomes.has_allowed_names
                && files.all(|(id, (mode, contents))| guarantees.allows_file(id, *mode, contents))
        })
    });
}

/// Seeded power losses include torn writes, which the enumerated outcomes do not.
#[test]
fn seeded_power_losses_keep_what_posix_guarantees() {
    check_cases(|case| {
        (0..32).all(|seed| {
            let model = [Ext4, Posix][seed / 16];
            let Interpreter { mut disk, guarantees, .. } = Interpreter::run(model, &case.sequence);
            let survival = if seed % 16 < 8 { LOSSES[seed % 4] } else { Survival::Any };
            disk.lose_power(survival, (case.sequence.len() * 32 + seed) as u64);
            let mut files = list(&disk.image, InodeId::ROOT, "").into_iter().filter_map(|it| it.1);
            guarantees.allows_names(&disk.image)
                && files.all(|id| {
                    let (mode, contents) = file_state(disk.image.get(id).unwrap());
                    guarantees.allows_file(id, mode, &contents)
                })
        })
    });
}

/// Checks that a torn write leaves only file sizes that an untorn outcome can also leave. Real ext4
/// shows no other sizes.
#[test]
fn torn_writes_on_ext4_leave_no_other_sizes() {
    check_cases(|Case { sequence, .. }| {
        let outcomes = prefix_outcomes(Ext4, sequence);
        let files = outcomes.iter().flat_map(Outcomes::reachable_files);
        let sizes: BTreeSet<_> = files.map(|(id, (_, bytes))| (id, bytes.len() as u64)).collect();
        let disk = Interpreter::run(Ext4, sequence).disk;
        (0..15).all(|seed| {
            let mut disk = disk.fork();
            disk.lose_power(
                [Survival::Prefix, Survival::Tear, Survival::Any][seed % 3],
                seed as u64,
            );
            let mut files = list(&disk.image, InodeId::ROOT, "").into_iter().filter_map(|it| it.1);
            files.all(|id| sizes.contains(&(id, disk.image.size(id))))
        })
    });
}

#[test]
fn complete_list_of_crash_states_has_every_seeded_power_loss() {
    let mut complete = 0;
    for (index, Case { sequence, .. }) in cases().iter().enumerate() {
        let disk = Interpreter::run([Ext4, Posix][index % 2], sequence).disk;
        let states = disk.crash_states(12, 0);
        for (digest, choices) in &states.power_losses {
            let mut copy = disk.fork();
            copy.lose_power_as(choices);
            assert_eq!(copy.digest(), *digest, "{choices:?} after {sequence}");
        }
        if states.is_sampled {
            continue;
        }
        complete += 1;
        for seed in 0..20 {
            let (mut copy, survival) = (disk.fork(), LOSSES[seed % 5]);
            copy.lose_power(survival, seed as u64);
            let is_listed = states.power_losses.iter().any(|(digest, _)| *digest == copy.digest());
            assert!(is_listed, "{survival:?} after {sequence}: {}", format_state(&copy.image));
        }
    }
    assert!(complete > 100, "only {complete} lists are complete");
}

/// `differences.txt` lists the cases in which `unsynced = "drop"` and real ext4 disagree, each with
/// its line number and the model's state. The tests of real programs read that file too.
#[test]
fn drop_leaves_the_state_of_real_ext4_except_for_listed_differences() {
    let (cases, mut differences) = (cases(), String::new());
    for (line, case) in (1..).zip(&cases) {
        let mut disk = Interpreter::run(Ext4, &case.sequence).disk;
        disk.lose_power(Survival::None, 0);
        let state = format_state(&disk.image);
        if state != case.state {
            differences += &format!("{line} {state}\n");
        }
    }
    let count = differences.lines().count();
    println!("`drop` differs from ext4 in {count} of {} cases", cases.len());
    let path = directory().join("differences.txt");
    #[expect(clippy::disallowed_methods, reason = "configures the tests, not a run")]
    if std::env::var_os("UPDATE_EXPECT").is_some() {
        std::fs::write(&path, &differences).unwrap();
    }
    assert_eq!(std::fs::read_to_string(path).unwrap(), differences, "see UPDATE_EXPECT=1");
    assert!(count * 5 < cases.len(), "`drop` differs from ext4 in {count} cases");
}
