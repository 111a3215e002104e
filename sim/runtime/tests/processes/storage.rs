//! Tests of the data directory. `journal/format.rs` has those of each kind of damage.

use crate::pair::Pair;
use std::fs;

/// Leaves a journal whose last record replaces 2500 by 7, and returns its bytes.
fn write_and_kill(pair: &mut Pair) -> Vec<u8> {
    pair.restart();
    for value in [1, 2500, 7] {
        pair.expect(&format!(r#"call {{"write":{value}}}"#), 0, &format!(":{value}}}"));
    }
    pair.kill();
    fs::read(pair.data.join("n1/journal")).unwrap()
}

pub(crate) fn torn_record_is_dropped_with_warning_and_copy(pair: &mut Pair) {
    let mut bytes = write_and_kill(pair);
    bytes.pop();
    fs::write(pair.data.join("n1/journal"), &bytes).unwrap();
    fs::remove_file(pair.data.join("n1/journal.synced")).unwrap();
    pair.restart();
    let warning = pair.nodes[0].expect_warning("dropped an incomplete record");
    let (_, copy) = warning.split_once("The old journal is in ").unwrap();
    pair.restart();
    pair.expect("call read", 0, ":2500}");
    assert_eq!(fs::read(copy).unwrap(), bytes);
}

pub(crate) fn damage_to_synced_records_is_refused_and_left_unchanged(pair: &mut Pair) {
    let whole = write_and_kill(pair);
    let path = pair.data.join("n1/journal");
    let mut flipped = whole.clone();
    flipped[whole.len() / 2] ^= 1;
    for bytes in [&flipped[..], &whole[..whole.len() - 1]] {
        fs::write(&path, bytes).unwrap();
        pair.expect("node n1 --attached", 2, "the journal is corrupt at offset ");
        assert_eq!(fs::read(&path).unwrap(), bytes);
    }
    fs::write(&path, whole).unwrap();
    pair.restart();
    pair.expect("call read", 0, ":7}");
}

pub(crate) fn directory_is_announced_and_can_be_required(pair: &mut Pair) {
    for command in ["node n1 --attached --require-data", "cluster --require-data"] {
        pair.expect(command, 2, "n1: no journal is here");
        assert!(!pair.data.exists());
    }
    let directory = pair.data.join("n1");
    fs::create_dir_all(&directory).unwrap();
    pair.expect("node n1 --attached --require-data", 2, "n1: no journal is here");
    let directory = directory.canonicalize().unwrap();
    for (command, verb) in [("node n1", "created"), ("node n1 --require-data", "opened")] {
        let node = pair.start(command);
        let expected = format!("{verb} the data directory {}", directory.display());
        assert!(node.announcement.ends_with(&expected), "{}", node.announcement);
        node.kill();
    }
}

pub(crate) fn missing_journal_is_refused_beside_its_other_files(pair: &mut Pair) {
    write_and_kill(pair);
    let directory = pair.data.join("n1");
    fs::remove_file(directory.join("journal")).unwrap();
    for (name, next) in [("journal.synced", "journal.torn-1"), ("journal.torn-1", "journal.new")] {
        pair.expect("node n1 --attached", 2, &format!("the journal is missing, but {name} shows"));
        assert_eq!(fs::read_dir(&directory).unwrap().count(), 1);
        fs::rename(directory.join(name), directory.join(next)).unwrap();
    }
    let node = pair.start("node n1");
    assert!(node.announcement.contains("created the data directory"), "{}", node.announcement);
    node.kill();
}
