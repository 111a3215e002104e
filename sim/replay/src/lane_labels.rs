//! Abbreviates the names of a diagram's lanes so that no two labels are the same.

use std::collections::{BTreeMap, BTreeSet};

/// Returns a label for each name. Different names get different labels, and the labels of one kind
/// of node start alike: `consumer1` and `controller1` become `cs1` and `ct1`.
///
/// The labels have at most `width` characters if that is enough to tell them apart. Otherwise they
/// are wider, and the caller must make room for the widest.
#[must_use]
pub fn abbreviate_names(names: &[&str], width: usize) -> Vec<String> {
    let longest = names.iter().map(|name| name.chars().count()).max().unwrap_or(0);
    let distinct = names.iter().collect::<BTreeSet<_>>().len();
    let is_unique = |labels: &Vec<String>| labels.iter().collect::<BTreeSet<_>>().len() == distinct;
    let mut attempts = (width.max(1)..longest).filter_map(|width| fit_labels(names, width));
    attempts.find(is_unique).unwrap_or_else(|| names.iter().map(ToString::to_string).collect())
}

/// Returns labels of at most `width` characters, or `None` if that is too narrow for some name.
fn fit_labels(names: &[&str], width: usize) -> Option<Vec<String>> {
    // The number of characters that each kind can use next to its longest number.
    let mut rooms: BTreeMap<&str, usize> = BTreeMap::new();
    for (kind, number) in names.iter().map(|name| split_number(name)) {
        let room = rooms.entry(kind).or_insert(width);
        *room = width.checked_sub(number.len())?.max(1).min(*room);
    }
    let fits = |kind: &str| kind.chars().count() <= rooms[kind];
    let whole = rooms.keys().filter(|kind| fits(kind));
    let mut codes: BTreeMap<&str, String> = whole.map(|kind| (*kind, kind.to_string())).collect();
    for (kind, room) in rooms.iter().filter(|(kind, _)| !fits(kind)) {
        let others = rooms.keys().filter(|other| *other != kind);
        let shared = others.map(|other| common_prefix_length(kind, other)).max().unwrap_or(0);
        let is_free = |code: &String| codes.values().all(|taken| taken != code);
        let code = candidate_codes(kind, *room, shared).into_iter().find(is_free)?;
        codes.insert(kind, code);
    }
    let label = |name: &&str| {
        let (kind, number) = split_number(name);
        let label = format!("{}{number}", codes[kind]);
        if label.chars().count() <= width { label } else { number.to_string() }
    };
    Some(names.iter().map(label).collect())
}

/// Returns the abbreviations of `kind` to `room` characters, the best one first. `shared` is the
/// length of the longest prefix that it has in common with another kind.
fn candidate_codes(kind: &str, room: usize, shared: usize) -> Vec<String> {
    let prefix = |length: usize| kind.chars().take(length).collect::<String>();
    if shared < room || shared == kind.chars().count() {
        return vec![prefix(room)];
    }
    // A label keeps the first letter of its name.
    if room == 1 {
        return Vec::new();
    }
    let distinctive = kind.chars().skip(shared).filter(|ch| ch.is_alphanumeric());
    distinctive.map(|ch| format!("{}{ch}", prefix(room - 1))).collect()
}

/// Splits `backend12` into `backend` and `12`, and the group `backend*8` into `backend` and `*8`.
fn split_number(name: &str) -> (&str, &str) {
    let kind = name.trim_end_matches(|ch: char| ch.is_ascii_digit());
    name.split_at(kind.strip_suffix('*').unwrap_or(kind).len())
}

fn common_prefix_length(one: &str, other: &str) -> usize {
    one.chars().zip(other.chars()).take_while(|(one, other)| one == other).count()
}
