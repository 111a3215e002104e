//! Chooses the hang to report among parallel runs: the one that serial execution would hit first.

use squall_explore::watchdog::HangReport;
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(super) struct Hangs {
    /// The number of the task that each busy thread is running.
    running: BTreeMap<usize, u64>,
    /// The hang with the lowest task number so far.
    first: Option<(u64, HangReport)>,
}

impl Hangs {
    pub(super) fn set_current_task(&mut self, thread: usize, number: Option<u64>) {
        match number {
            Some(number) => self.running.insert(thread, number),
            None => self.running.remove(&thread),
        };
    }

    pub(super) fn record(&mut self, thread: usize, report: HangReport) {
        // The thread has no task if the task ended just after its watchdog fired.
        let number = self.running.get(&thread).copied().unwrap_or(u64::MAX);
        if self.first_task().is_none_or(|first| number < first) {
            self.first = Some((number, report));
        }
    }

    /// Returns the lowest number of a task that has hung so far.
    pub(super) fn first_task(&self) -> Option<u64> {
        self.first.as_ref().map(|(number, _)| *number)
    }

    /// Returns the first hang, once every earlier task has ended.
    pub(super) fn settled_report(&self) -> Option<HangReport> {
        let (first, report) = self.first.as_ref()?;
        self.running.values().all(|number| number >= first).then(|| report.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use squall_engine::handler_tracker::Callback;
    use std::time::Duration;

    fn report(run: &str) -> HangReport {
        HangReport {
            run: run.to_string(),
            handler: None,
            outside: Callback::Property,
            patience: Duration::ZERO,
            diagnosis: String::new(),
        }
    }

    #[test]
    fn hang_waits_for_earlier_tasks_and_yields_to_their_hangs() {
        let mut hangs = Hangs::default();
        (0..4).for_each(|thread| hangs.set_current_task(thread, Some(thread as u64)));
        hangs.record(2, report("third"));
        hangs.record(1, report("second"));
        hangs.record(3, report("fourth"));
        assert_eq!(hangs.settled_report(), None);
        hangs.set_current_task(0, None);
        assert_eq!(hangs.settled_report(), Some(report("second")));
    }
}
