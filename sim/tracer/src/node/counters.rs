//! Reads the coverage counters of processes before their memory disappears.

use super::Node;
use super::process::Tid;
use super::signals::Dispositions;
use crate::coverage::Coverage;
use std::iter::successors;

impl Node {
    /// Records whether a newly executed program has counters, if the run measures coverage.
    pub(super) fn detect_counters(&mut self, pid: Tid) {
        let shared = self.shared.clone();
        let (mut coverage, process) = (shared.coverage.borrow_mut(), self.process_mut(pid));
        process.has_counters =
            coverage.as_mut().is_some_and(|it| it.is_instrumented(process.host_pid));
    }

    pub(crate) fn read_counters(&self, pid: Tid) {
        let process = &self.processes[&pid];
        // The memory of a `vfork` child stays with its parent.
        if process.has_counters
            && process.vfork_parent.is_none()
            && let Some(coverage) = &mut *self.shared.coverage.borrow_mut()
        {
            coverage.read(&self.threads[&pid].tracee, process.threads.len(), true);
        }
    }

    /// Reads a process, and the descendants that `PR_SET_PDEATHSIG` can kill with it.
    pub(super) fn read_counters_before_exit(&self, pid: Tid) {
        for (other, _) in self.processes.iter().filter(|(_, process)| process.has_counters) {
            let parent = |child: &Tid| self.processes.get(child)?.lineage.parent;
            // A reused pid can close a cycle.
            let mut ancestors = successors(Some(*other), parent).take(self.processes.len());
            if ancestors.any(|ancestor| ancestor == pid) {
                self.read_counters(*other);
            }
        }
    }

    pub(super) fn read_counters_before_signal(&self, tid: Tid, signal: i32) {
        let thread = &self.threads[&tid];
        if self.processes.values().any(|process| process.has_counters)
            && Dispositions::read(&thread.tracee).is_ok_and(|it| it.is_fatal(signal))
        {
            self.read_counters_before_exit(thread.pid);
        }
    }

    pub(crate) fn read_all_counters(&self) {
        self.processes.keys().for_each(|pid| self.read_counters(*pid));
    }

    /// Reads all processes at the end of a run, including those in which only a library may have
    /// counters. Searching for such libraries at every exit would slow down all programs.
    pub(crate) fn read_final_counters(&self, coverage: &mut Coverage) {
        for (pid, process) in &self.processes {
            coverage.read(&self.threads[pid].tracee, process.threads.len(), process.has_counters);
        }
    }
}
