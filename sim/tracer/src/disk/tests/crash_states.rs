//! Tests of torn writes, of the report of a power loss, and of the list of crash states.

use super::*;

fn all_states(machine: &Machine) -> BTreeSet<Vec<u8>> {
    let states = machine.disk.crash_states(1000, 0);
    assert!(!states.is_sampled);
    let contents: BTreeSet<_> =
        states.power_losses.iter().map(|it| after(machine, &it.1)).collect();
    assert_eq!(contents.len(), states.power_losses.len(), "two states are equal");
    contents
}

fn after(machine: &Machine, choices: &[u64]) -> Vec<u8> {
    let mut disk = machine.disk.fork();
    disk.lose_power_as(choices);
    contents(disk.image().get(machine.names[&b'a']).unwrap())
}

fn runs(runs: &[(u8, usize)]) -> Vec<u8> {
    runs.iter().flat_map(|&(byte, count)| vec![byte; count]).collect()
}

#[test]
fn overwritten_sectors_survive_independently_and_atomically() {
    let (mut machine, id) = Machine::with_synced_file(Ext4, &[1; 4096]);
    machine.disk.write(id, 0, &runs(&[(2, 1536), (1, 2560)]));
    let state = |bits: u8| {
        let sector = |index: u8| (1 + (bits >> index & 1), 512);
        runs(&[sector(0), sector(1), sector(2), (1, 2560)])
    };
    assert_eq!(all_states(&machine), (0..8).map(state).collect());
}

#[test]
fn write_within_one_sector_is_never_torn() {
    let (mut machine, id) = Machine::with_synced_file(Posix, &[1; 1024]);
    machine.disk.write(id, 512, &[2; 512]);
    assert_eq!(all_states(&machine), [runs(&[(1, 1024)]), runs(&[(1, 512), (2, 512)])].into());
}

#[test]
fn append_on_ext4_survives_as_prefix_with_or_without_its_size() {
    let (mut machine, id) = Machine::with_synced_file(Ext4, &[1; 500]);
    machine.disk.write(id, 500, &[2; 100]);
    let tails: [&[(u8, usize)]; 4] = [&[], &[(0, 100)], &[(2, 12), (0, 88)], &[(2, 100)]];
    assert_eq!(all_states(&machine), tails.map(|tail| [vec![1; 500], runs(tail)].concat()).into());
}

/// Real ext4 shows all of these states except the fourth, which needs an interrupted writeback.
#[test]
fn append_on_ext4_can_be_cut_at_block_boundary() {
    let (mut machine, id) = Machine::with_synced_file(Ext4, &[1; 4040]);
    machine.disk.write(id, 4040, &[2; 202]);
    let tails: [&[(u8, usize)]; 6] =
        [&[], &[(0, 56)], &[(2, 56)], &[(0, 202)], &[(2, 56), (0, 146)], &[(2, 202)]];
    assert_eq!(all_states(&machine), tails.map(|tail| [vec![1; 4040], runs(tail)].concat()).into());
}

#[test]
fn sample_has_both_extremes_and_every_single_lost_page() {
    let (mut machine, id) = Machine::with_synced_file(Ext4, &[1; 4 * 4096]);
    machine.disk.write(id, 0, &[2; 4 * 4096]);
    let states = machine.disk.crash_states(32, 0);
    assert!(states.is_sampled);
    let sample: BTreeSet<_> = states.power_losses.iter().map(|it| after(&machine, &it.1)).collect();
    assert_eq!(sample.len(), 32);
    assert!(sample.contains(&vec![1; 4 * 4096]) && sample.contains(&vec![2; 4 * 4096]));
    for page in 0..4 {
        let state = runs(&[(2, page * 4096), (1, 4096), (2, (3 - page) * 4096)]);
        assert!(sample.contains(&state), "page {page}");
    }
}

#[test]
fn report_distinguishes_intact_torn_and_lost_writes() {
    let (mut machine, id) = Machine::with_synced_file(Ext4, b"");
    for offset in (0..1000).step_by(200) {
        machine.disk.write(id, offset, &[1; 200]);
    }
    let writes = machine.disk.lose_power(Survival::Tear, 0).writes;
    let fates: Vec<_> = writes.iter().map(|it| (it.bytes.clone(), it.survived.first())).collect();
    assert_eq!(
        fates,
        [(0..400, Some(&(0..400))), (400..600, Some(&(400..512))), (600..1000, None)]
    );
    assert_eq!(writes.iter().map(UnsyncedWrite::is_torn).collect::<Vec<_>>(), [false, true, false]);
}

#[test]
fn unchanged_sectors_do_not_make_lost_write_torn() {
    let (mut machine, id) = Machine::with_synced_file(Ext4, &[1; 4096]);
    machine.disk.write(id, 0, &runs(&[(2, 10), (1, 4086)]));
    let writes = machine.disk.lose_power(Survival::None, 0).writes;
    assert!(writes.len() == 1 && writes[0].survived.is_empty(), "{writes:?}");
}
