//! Lists the distinct states in which a power loss could leave a disk, without changing the disk.

use super::outcome::Choose;
use super::{Disk, Image, Page};
use crate::random::Random;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::rc::Rc;

/// The number of attempts allowed per requested state. An attempt is one list of choices, and
/// different lists can lead to the same state.
const ATTEMPTS_PER_STATE: usize = 16;

/// The states in which a crash could leave a node's files. Equal digests stand for equal names,
/// attributes and contents; timestamps are ignored.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CrashStates {
    /// The digest of the state after the processes are killed. Unsynced changes survive a kill.
    pub kill: u64,
    /// The digest of each distinct state after a power loss, with the choices that lead to it.
    pub power_losses: Vec<(u64, Vec<u64>)>,
    /// Whether `power_losses` is only a sample.
    pub is_sampled: bool,
    /// Whether a program has ever changed a file through a mapping.
    pub has_mapped_stores: bool,
}

impl Disk {
    /// Lists at most `limit` states. `history` is mixed into the digest of the state after a kill.
    pub(crate) fn crash_states(&self, limit: usize, history: u64) -> CrashStates {
        let mut survey = Survey::new(self);
        let least = survey.try_choices(&mut |_| 0);
        let most = survey.try_choices(&mut |count| count - 1);
        let mut hasher = DefaultHasher::new();
        (least.digest, most.digest, history).hash(&mut hasher);
        let is_sampled = limit > 0 && !survey.enumerate(limit);
        if is_sampled {
            let (choices, seed) = (most.counts.len(), most.digest);
            survey.clear();
            survey.add(least);
            survey.add(most);
            survey.sample(limit, choices, &mut Random::new(seed));
        }
        survey.states.truncate(limit);
        let (kill, power_losses) = (hasher.finish(), survey.states);
        CrashStates { kill, power_losses, is_sampled, has_mapped_stores: self.has_stored }
    }

    /// Returns the digest of the durable state.
    #[cfg(test)]
    pub(super) fn digest(&self) -> u64 {
        Survey::new(self).digest(&self.image)
    }
}

/// The state to which one list of choices leads.
struct Attempt {
    digest: u64,
    choices: Vec<usize>,
    /// The number of alternatives at each choice.
    counts: Vec<usize>,
}

struct Survey<'a> {
    disk: &'a Disk,
    /// Cached digests of the durable image's pages, keyed by address. All outcomes share these
    /// pages.
    page_digests: BTreeMap<*const Page, Option<u64>>,
    seen: BTreeSet<u64>,
    states: Vec<(u64, Vec<u64>)>,
}

impl Survey<'_> {
    fn new(disk: &Disk) -> Survey<'_> {
        let pages = disk.image.inodes().flat_map(|(_, inode)| inode.pages.values());
        let page_digests = pages.map(|page| (Rc::as_ptr(page), page_digest(page))).collect();
        Survey { disk, page_digests, seen: BTreeSet::new(), states: Vec::new() }
    }

    fn try_choices(&self, choose: Choose<'_>) -> Attempt {
        let (mut choices, mut counts) = (Vec::new(), Vec::new());
        let mut choose = |count| {
            counts.push(count);
            choices.push(choose(count));
            choices[choices.len() - 1]
        };
        let mut disk = self.disk.fork();
        disk.commit_chosen_metadata(&mut choose);
        for id in disk.reachable_dirty_files() {
            let outcome = disk.select_with_tears(id, &mut choose);
            disk.commit_file_outcome(id, outcome);
        }
        disk.image.remove_unreachable();
        Attempt { digest: self.digest(&disk.image), choices, counts }
    }

    fn add(&mut self, attempt: Attempt) {
        if self.seen.insert(attempt.digest) {
            let choices = attempt.choices.into_iter().map(|choice| choice as u64);
            self.states.push((attempt.digest, choices.collect()));
        }
    }

    fn clear(&mut self) {
        self.seen.clear();
        self.states.clear();
    }

    /// Tries all lists of choices in lexicographic order. Returns false if there are too many.
    fn enumerate(&mut self, limit: usize) -> bool {
        let mut prefix = Vec::new();
        for _ in 0..limit.saturating_mul(ATTEMPTS_PER_STATE) {
            let mut given = prefix.into_iter();
            let attempt = self.try_choices(&mut |_| given.next().unwrap_or(0));
            prefix = attempt.choices.clone();
            let last = (0..prefix.len()).rfind(|&at| prefix[at] + 1 < attempt.counts[at]);
            self.add(attempt);
            if self.states.len() > limit {
                return false;
            }
            let Some(last) = last else { return true };
            prefix.truncate(last + 1);
            prefix[last] += 1;
        }
        false
    }

    /// Adds random states. Most bugs need only one lost or torn change, so the attempts cycle
    /// through four styles: lose one change; randomize one change; randomize one and lose all later
    /// ones; randomize all. `choices` is the number of choices if everything is kept.
    fn sample(&mut self, limit: usize, choices: usize, random: &mut Random) {
        let mut below = |count: usize| random.below(count.max(1) as u64) as usize;
        let first_loss = below(choices);
        for number in 0..limit.saturating_mul(ATTEMPTS_PER_STATE) {
            if self.states.len() >= limit {
                return;
            }
            let style = number % 4;
            let place = if style == 0 {
                (first_loss + number / 4) % choices.max(1)
            } else {
                below(choices)
            };
            let (mut index, mut may_be_torn) = (0, false);
            let attempt = self.try_choices(&mut |count| {
                let is_here = index == place;
                let choice = match style {
                    0 if is_here => 0,
                    _ if style == 3 || is_here || may_be_torn => below(count),
                    2 if index > place => 0,
                    _ => count - 1,
                };
                (index, may_be_torn) = (index + 1, is_here && choice == 1);
                choice
            });
            self.add(attempt);
        }
    }

    fn digest(&self, image: &Image) -> u64 {
        let mut hasher = DefaultHasher::new();
        for (id, inode) in image.inodes() {
            let attributes = &inode.attributes;
            (id, inode.size, &inode.entries, &attributes.extended).hash(&mut hasher);
            (attributes.mode, attributes.user, attributes.group).hash(&mut hasher);
            for (index, page) in &inode.pages {
                let known = self.page_digests.get(&Rc::as_ptr(page)).copied();
                if let Some(digest) = known.unwrap_or_else(|| page_digest(page)) {
                    (index, digest).hash(&mut hasher);
                }
            }
        }
        hasher.finish()
    }
}

/// Returns `None` for a page of zeros, which reads like a hole.
fn page_digest(page: &Page) -> Option<u64> {
    if *page == [0; _] {
        return None;
    }
    let mut hasher = DefaultHasher::new();
    hasher.write(page);
    Some(hasher.finish())
}
