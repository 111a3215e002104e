//! Reads the coverage counters of processes before their memory disappears.

use super::Node;
use super::process::Tid;
use super::signals::Dispositions;
use crate::coverage::Coverage;
use std::iter::successors;

impl Node {
    /// If the run measures coverage, records whether a newly executed program has counters.
    pub(super) fn detect_counters(&mut self, pid: Tid) {
        let shared = self.shared.clone();
        let (mut coverage, process) = (shared.coverage.borrow_mut(), self.process_mut(pid));
        process.has_counters =
            coverage.as_mut().is_some_and(|it| it.is_instrumented(process.host_pid));
    }

    pub(crate) fn read_counters(&self, pid: Tid) {
        let process = &self.processes[&pid];
        // A `vfork` child shares its parent's memory, so its counters are read with the parent's.
        if process.has_counters
            && process.vfork_parent.is_none()
            && let Some(coverage) = &mut *self.shared.coverage.borrow_mut()
        {
            coverage.read(&self.threads[&pid].tracee, process.threads.len(), true);
        }
    }

    /// Reads the counters of an exiting process. Also reads its descendants' counters, because
    /// `PR_SET_PDEATHSIG` may kill the descendants too.
    pub(super) fn read_counters_before_exit(&self, pid: Tid) {
        for (other, _) in self.processes.iter().filter(|(_, process)| process.has_counters) {
            let parent = |child: &Tid| self.processes.get(child)?.lineage.parent;
            // Bound the walk, because a reused pid can make the chain of parents cyclic.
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

    /// Reads the counters of all processes at the end of a run. If an executable has no counters,
    /// its libraries are searched too. That search would be too slow to do at every exit.
    pub(crate) fn read_final_counters(&self, coverage: &mut Coverage) {
        for (pid, process) in &self.processes {
            coverage.read(&self.threads[pid].tracee, process.threads.len(), process.has_counters);
        }
    }
}
