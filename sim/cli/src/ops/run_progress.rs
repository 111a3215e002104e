//! Shows how far a slow run has advanced in simulated time.

use crate::host::console::write_progress;
use crate::output::formatting::format_duration;
use squall_engine::event::Event;
use squall_engine::plan::Plan;
use squall_engine::subject::Subject;
use squall_engine::trace::{Reader, RunState};
use squall_engine::units::Span;
use std::io::Write;
use std::time::Duration;

/// Runs that end sooner show no progress on a terminal.
const TERMINAL_DELAY: Duration = Duration::from_secs(3);
const TERMINAL_INTERVAL: Duration = Duration::from_millis(200);
/// The interval between lines when stderr is not a terminal.
const LINE_INTERVAL: Duration = Duration::from_secs(30);

/// A reader that periodically passes a status line to `show`, and an empty line when it is dropped.
pub(crate) struct RunProgress<'a, F: FnMut(&str)> {
    clock: &'a dyn Fn() -> Duration,
    show: F,
    seed: u64,
    duration_ns: u64,
    interval: Duration,
    next_update: Duration,
    has_shown: bool,
}

impl<'a, F: FnMut(&str)> RunProgress<'a, F> {
    /// Returns `None` for Rust nodes, whose runs are short and are slowed down by any reader.
    pub(crate) fn for_programs(
        subject: &dyn Subject,
        plan: &Plan,
        clock: &'a dyn Fn() -> Duration,
        is_terminal: bool,
        show: F,
    ) -> Option<Self> {
        let duration_ns = plan.scenario.duration.as_nanos();
        subject
            .capabilities()
            .expensive_runs
            .then(|| Self::new(plan.seed, duration_ns, clock, is_terminal, show))
    }

    /// Like [`RunProgress::for_programs`], but also for Rust nodes on a terminal, because recording
    /// a run is slow in any case.
    pub(crate) fn for_recording(
        subject: &dyn Subject,
        plan: &Plan,
        clock: &'a dyn Fn() -> Duration,
        is_terminal: bool,
        show: F,
    ) -> Option<Self> {
        let duration_ns = plan.scenario.duration.as_nanos();
        (is_terminal || subject.capabilities().expensive_runs)
            .then(|| Self::new(plan.seed, duration_ns, clock, is_terminal, show))
    }

    fn new(
        seed: u64,
        duration_ns: u64,
        clock: &'a dyn Fn() -> Duration,
        is_terminal: bool,
        show: F,
    ) -> Self {
        let (delay, interval) = if is_terminal {
            (TERMINAL_DELAY, TERMINAL_INTERVAL)
        } else {
            (LINE_INTERVAL, LINE_INTERVAL)
        };
        let next_update = clock() + delay;
        RunProgress { clock, show, seed, duration_ns, interval, next_update, has_shown: false }
    }

    /// Returns true if the next status line is due, and then schedules the one after it.
    fn take_turn(&mut self) -> bool {
        let now = (self.clock)();
        if now < self.next_update {
            return false;
        }
        (self.next_update, self.has_shown) = (now + self.interval, true);
        true
    }

    fn update(&mut self, simulated_ns: u64) {
        if !self.take_turn() {
            return;
        }
        let [simulated, duration] = [simulated_ns, self.duration_ns].map(format_duration);
        let state = match simulated_ns {
            0 => "starting".to_string(),
            _ if simulated_ns <= self.duration_ns => format!("{simulated} of {duration} simulated"),
            _ => format!("{simulated} simulated, extended for the final checks"),
        };
        (self.show)(&format!("seed {}: {state}", self.seed));
    }
}

impl<F: FnMut(&str)> Reader for RunProgress<'_, F> {
    fn wants_text(&self) -> bool {
        false
    }

    fn wants_logs(&self) -> bool {
        false
    }

    fn boot_step(&mut self, elapsed: Span, node: &str, _: &[String]) {
        if self.take_turn() {
            let elapsed = format_duration(elapsed.as_nanos());
            (self.show)(&format!("seed {}: booting, {elapsed} simulated, in {node}", self.seed));
        }
    }

    fn event(&mut self, event: &Event, _: &dyn RunState) {
        self.update(event.at.as_nanos());
    }
}

impl<F: FnMut(&str)> Drop for RunProgress<'_, F> {
    fn drop(&mut self) {
        if self.has_shown {
            (self.show)("");
        }
    }
}

/// Returns a `show` function that rewrites one line on a terminal and appends lines otherwise.
pub(crate) fn show_on_stderr(err: &mut dyn Write, is_terminal: bool) -> impl FnMut(&str) {
    move |status| {
        if is_terminal {
            write_progress(err, status);
        } else if !status.is_empty() {
            let _ = writeln!(err, "{status}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;

    const SECOND: u64 = 1_000_000_000;

    /// Returns stderr of a 10 s run whose n-th simulated second ends at the n-th wall time.
    fn stderr_of_run(is_terminal: bool, wall_ms: &[u64]) -> String {
        let (now, mut err) = (Cell::new(Duration::ZERO), Vec::new());
        let clock = || now.get();
        let show = show_on_stderr(&mut err, is_terminal);
        let mut progress = RunProgress::new(7, 10 * SECOND, &clock, is_terminal, show);
        for (second, wall_ms) in (1..).zip(wall_ms) {
            now.set(Duration::from_millis(*wall_ms));
            progress.update(second * SECOND);
        }
        drop(progress);
        String::from_utf8(err).expect("progress is UTF-8")
    }

    #[test]
    fn terminal_shows_one_line_after_a_delay_and_clears_it() {
        assert_eq!(stderr_of_run(true, &[100, 2_900]), "");
        assert_eq!(
            stderr_of_run(true, &[100, 3_000, 3_100, 3_200]),
            "\r\x1b[2Kseed 7: 2 s of 10 s simulated\r\x1b[2Kseed 7: 4 s of 10 s simulated\r\x1b[2K"
        );
    }

    #[test]
    fn boot_shows_progress() {
        let (now, mut lines) = (Cell::new(Duration::ZERO), Vec::new());
        let (clock, show) = (|| now.get(), |line: &str| lines.push(line.to_string()));
        let mut progress = RunProgress::new(7, SECOND, &clock, true, show);
        now.set(TERMINAL_DELAY);
        progress.boot_step(Span::secs(2), "db1", &[]);
        drop(progress);
        assert_eq!(lines, ["seed 7: booting, 2 s simulated, in db1", ""]);
    }

    #[test]
    fn extended_run_does_not_look_finished() {
        let stderr = stderr_of_run(false, &[&[0; 11][..], &[30_000]].concat());
        assert_eq!(stderr, "seed 7: 12 s simulated, extended for the final checks\n");
    }

    #[test]
    fn log_gets_a_line_every_30_seconds() {
        assert_eq!(
            stderr_of_run(false, &[29_000, 30_000, 59_000, 60_000]),
            "seed 7: 2 s of 10 s simulated\nseed 7: 4 s of 10 s simulated\n"
        );
    }
}
