//! Reports a node's preemptions and stalls, and replaces the random ones with those of a
//! [`DelayScript`].
//!
//! A delay is identified by its place and by how often that place has been passed. This mostly
//! stays the same when other delays are left out.

use super::Node;
use super::preemption::Delay;
use super::process::Tid;
use crate::ipc::{Boot, DelayScript, ThreadDelay};
use crate::stack::stack_of;
use crate::syscall::table;
use std::collections::BTreeMap;

/// A placeholder thread id in a [`ScriptState`] key. That key counts the visits of all threads.
const ANY_THREAD: i32 = 0;
/// The most reports about one thread during one delay of another.
const OVERTAKER_REPORTS_MAX: usize = 32;

/// A place at which a thread can be delayed. Syscalls are given by number.
#[derive(Clone, Copy, Debug)]
pub(super) enum Site {
    BeforeSyscall(i64),
    AfterSyscall(i64),
    /// The preemption point with this index in `Node::points`.
    Point(usize),
    /// The synchronisation site at this offset in its file.
    Sync(u64),
}

impl Site {
    /// Returns a number that no other site has.
    pub(super) fn key(self) -> u64 {
        match self {
            Site::BeforeSyscall(number) => number.cast_unsigned() << 2,
            Site::AfterSyscall(number) => number.cast_unsigned() << 2 | 1,
            Site::Point(index) => (index as u64) << 2 | 2,
            Site::Sync(offset) => offset << 2 | 3,
        }
    }
}

#[derive(Clone, Debug, Default)]
struct Counter {
    passes: u64,
    /// The script's delays, each with the visit number at which it applies, in ascending order.
    listed: Vec<(u64, Delay)>,
}

/// The visit counters since the last boot, keyed by site description and thread id.
#[derive(Clone, Debug, Default)]
pub(super) struct ScriptState {
    counters: BTreeMap<(String, i32), Counter>,
    /// The number of delays that were reported with their stacks.
    reported: usize,
}

impl ScriptState {
    pub(super) fn new(boot: &Boot) -> ScriptState {
        let mut state = ScriptState::default();
        let Some(DelayScript { only: Some(delays), counts_per_thread, .. }) = &boot.delay_script
        else {
            return state;
        };
        for delay in delays {
            let (thread, nth) = if *counts_per_thread {
                (delay.thread, delay.nth_in_thread)
            } else {
                (ANY_THREAD, delay.nth_in_node)
            };
            let listed =
                &mut state.counters.entry((delay.place.clone(), thread)).or_default().listed;
            let index = listed.partition_point(|(other, _)| *other < nth);
            listed.insert(index, (nth, delay.stall.map_or(Delay::Preempt, Delay::Stall)));
        }
        state
    }

    /// Counts a visit to `place`. Returns the visit's number, and the script's delay for it if any.
    fn pass(&mut self, place: &str, thread: i32) -> (u64, Option<Delay>) {
        let Counter { passes, listed } =
            self.counters.entry((place.to_string(), thread)).or_default();
        *passes += 1;
        let index = listed.binary_search_by_key(passes, |(nth, _)| *nth);
        (*passes, index.ok().map(|index| listed[index].1))
    }
}

impl Node {
    /// Returns the scripted delay at `site`, or the random delay `drawn` if no script replaces it.
    /// `is_shuffle` marks a draw for `shuffle_threads`, which is counted separately.
    pub(super) fn apply_delay_script(
        &mut self,
        tid: Tid,
        site: Site,
        is_shuffle: bool,
        drawn: Option<Delay>,
    ) -> Option<Delay> {
        self.report_overtaker(tid, true);
        let Some(script) = &self.boot.delay_script else { return drawn };
        let place = self.describe_site(site) + if is_shuffle { " (shuffled)" } else { "" };
        let (nth_in_node, for_node) = self.script_state.pass(&place, ANY_THREAD);
        let (nth_in_thread, for_thread) = self.script_state.pass(&place, tid.0);
        let delay = if script.only.is_some() { for_node.or(for_thread) } else { drawn }?;
        let stall = if let Delay::Stall(nanos) = delay { Some(nanos) } else { None };
        let record = ThreadDelay { place, nth_in_node, nth_in_thread, stall, ..Default::default() };
        self.report_delay(tid, record);
        Some(delay)
    }

    /// If the node has a delay script, reports that fault `id` stalls a thread before a syscall.
    pub(super) fn report_stall_fault(&mut self, tid: Tid, syscall: i64, id: u32) {
        let place = self.describe_site(Site::BeforeSyscall(syscall));
        self.report_delay(tid, ThreadDelay { place, fault: Some(id), ..Default::default() });
    }

    fn report_delay(&mut self, tid: Tid, mut delay: ThreadDelay) {
        let Some(script) = &self.boot.delay_script else { return };
        delay.thread = tid.0;
        if script.has_stacks {
            self.thread_mut(tid).overtakers = Some((self.script_state.reported, Vec::new()));
            self.script_state.reported += 1;
            delay.thread_name = self.thread_name(tid);
            delay.stack = stack_of(&self.threads[&tid].tracee);
        }
        self.response.delays.push(delay);
    }

    /// If the script asks for stacks, reports that `tid` runs while other threads are delayed.
    pub(super) fn report_overtaker(&mut self, tid: Tid, is_at_site: bool) {
        if !self.boot.delay_script.as_ref().is_some_and(|script| script.has_stacks) {
            return;
        }
        let limit = if is_at_site { OVERTAKER_REPORTS_MAX } else { 1 };
        for delayed in self.delayed_threads() {
            if let Some((index, reported)) = &mut self.thread_mut(delayed).overtakers
                && reported.iter().filter(|it| **it == tid).count() < limit
            {
                reported.push(tid);
                let (index, thread_name) = (*index, self.thread_name(tid));
                let stack = stack_of(&self.threads[&tid].tracee);
                let record =
                    ThreadDelay { thread: tid.0, thread_name, stack, ..Default::default() };
                self.response.overtakers.push((index, record));
            }
        }
    }

    pub(super) fn delayed_threads(&self) -> Vec<Tid> {
        self.threads.iter().filter(|(_, it)| it.is_delayed).map(|(tid, _)| *tid).collect()
    }

    fn describe_site(&self, site: Site) -> String {
        match site {
            Site::BeforeSyscall(number) => format!("before {}", table::name(number)),
            Site::AfterSyscall(number) => format!("after {}", table::name(number)),
            Site::Point(index) => format!("at {}", self.points[index].code),
            Site::Sync(offset) => format!("at site {offset:#x}"),
        }
    }
}
