//! Displays the progress of a sweep, as a progress bar on a terminal and as periodic log lines
//! otherwise.

use crate::console::Console;
use crate::words::{count, number, rate, ratio};
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use squall_explore::sweep::Progress;
use std::time::Duration;

/// Interval between progress lines when stderr is not a terminal.
const LINE_EVERY: Duration = Duration::from_secs(10);
/// Maximum number of failure groups listed below the progress bar.
const NAMED: usize = 5;

/// Updates the progress bar, or prints progress lines when stderr is not a terminal.
pub(super) struct Teller {
    bar: Option<ProgressBar>,
    begun: Duration,
    told: Duration,
    /// Total number of runs, if known in advance.
    runs: Option<u64>,
    lasts: Option<Duration>,
}

impl Teller {
    pub(super) fn new(console: &Console<'_>, runs: Option<u64>, lasts: Option<Duration>) -> Teller {
        let bar = console.err_is_terminal.then(|| {
            let bar = ProgressBar::with_draw_target(runs, ProgressDrawTarget::stderr());
            let whole = if runs.is_some() { "{wide_bar} " } else { "" };
            let style = ProgressStyle::with_template(&format!("{whole}{{msg}}"));
            bar.with_style(style.expect("the progress bar template is valid"))
        });
        let begun = (console.clock)();
        Teller { bar, begun, told: begun, runs, lasts }
    }

    /// Returns true if it is time to update the progress display.
    pub(super) fn is_due(&self, console: &Console<'_>) -> bool {
        self.bar.is_some() || (console.clock)().saturating_sub(self.told) >= LINE_EVERY
    }

    pub(super) fn tell(&mut self, progress: &Progress, console: &mut Console<'_>) {
        self.told = (console.clock)();
        let line = self.line(progress, self.told.saturating_sub(self.begun));
        match &self.bar {
            None => console.remark(&line),
            Some(bar) => {
                bar.set_position(progress.runs);
                bar.set_message(
                    std::iter::once(line).chain(below(progress)).collect::<Vec<_>>().join("\n"),
                );
            }
        }
    }

    /// Removes the progress bar from the terminal.
    pub(super) fn end(&self) {
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
    }

    /// Formats a status line such as `1,204 of 10,000 runs, 130/s, 1,300 s simulated/s, 2 groups,
    /// 35 min left`.
    fn line(&self, progress: &Progress, took: Duration) -> String {
        let nanos = u64::try_from(took.as_nanos()).unwrap_or(u64::MAX);
        let simulated = progress.tallies.iter().map(|tally| tally.simulated_ns).sum::<u64>();
        let mut parts = vec![match self.runs {
            Some(runs) => format!("{} of {}", number(progress.runs), count(runs, "run")),
            None => count(progress.runs, "run"),
        }];
        parts.extend(rate(progress.runs, nanos));
        if nanos > 0 {
            parts.push(format!("{} s simulated/s", ratio(simulated, nanos)));
        }
        parts.push(count(progress.findings.count(), "group"));
        parts.extend(self.left(progress.runs, took).map(|left| format!("{} left", about(left))));
        parts.join(", ")
    }

    fn left(&self, done: u64, took: Duration) -> Option<Duration> {
        let time = self.lasts.map(|lasts| lasts.saturating_sub(took));
        let runs = self.runs.filter(|_| done > 0).map(|runs| {
            let share = runs.saturating_sub(done) as f64 / done as f64;
            Duration::try_from_secs_f64(took.as_secs_f64() * share).unwrap_or(Duration::MAX)
        });
        time.into_iter().chain(runs).min()
    }
}

/// Formats a wall-clock duration coarsely, such as `41 s`, `35 min` or `2.5 h`.
fn about(time: Duration) -> String {
    match time.as_secs() {
        seconds @ 0..120 => format!("{seconds} s"),
        seconds @ 120..7_200 => format!("{} min", seconds / 60),
        seconds => format!("{}.{} h", seconds / 3_600, seconds % 3_600 / 360),
    }
}

/// Formats the lines below the progress bar: the failure groups and the number of marks reached.
fn below(progress: &Progress) -> Vec<String> {
    let groups = progress.findings.ranked();
    let group = |group: &squall_explore::sweep::Finding| {
        format!("  {} in {}", group.signature, count(group.runs, "run"))
    };
    let mut lines: Vec<String> = groups.iter().take(NAMED).map(group).collect();
    let points = || progress.tallies.iter().flat_map(|tally| tally.coverage.reached.values());
    let reached = points().filter(|seen| seen.runs > 0).count();
    if points().count() > 0 {
        lines.push(format!("  {reached} of {} reached", count(points().count() as u64, "mark")));
    }
    lines
}
