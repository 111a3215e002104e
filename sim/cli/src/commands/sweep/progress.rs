//! Displays the progress of a sweep, as a progress bar on a terminal and as periodic log lines
//! otherwise.

use crate::host::console::Console;
use crate::output::formatting::{format_count, format_number, format_rate, format_ratio};
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use squall_explore::sweep::Progress;
use std::time::Duration;

/// Interval between progress lines when stderr is not a terminal.
const LINE_INTERVAL: Duration = Duration::from_secs(10);
/// Maximum number of failure groups listed below the progress bar.
const MAX_GROUPS_LISTED: usize = 5;

/// Updates the progress bar, or prints progress lines when stderr is not a terminal.
pub(super) struct ProgressReporter {
    bar: Option<ProgressBar>,
    started_at: Duration,
    last_update: Duration,
    /// Total number of runs, if known in advance.
    runs: Option<u64>,
    time_limit: Option<Duration>,
}

impl ProgressReporter {
    pub(super) fn new(
        console: &Console<'_>,
        runs: Option<u64>,
        time_limit: Option<Duration>,
    ) -> ProgressReporter {
        let bar = console.err_is_terminal.then(|| {
            let bar = ProgressBar::with_draw_target(runs, ProgressDrawTarget::stderr());
            let bar_template = if runs.is_some() { "{wide_bar} " } else { "" };
            let style = ProgressStyle::with_template(&format!("{bar_template}{{msg}}"));
            bar.with_style(style.expect("the progress bar template is valid"))
        });
        let started_at = (console.clock)();
        ProgressReporter { bar, started_at, last_update: started_at, runs, time_limit }
    }

    /// Returns true if it is time to update the progress display.
    pub(super) fn is_due(&self, console: &Console<'_>) -> bool {
        self.bar.is_some() || (console.clock)().saturating_sub(self.last_update) >= LINE_INTERVAL
    }

    pub(super) fn update(&mut self, progress: &Progress, console: &mut Console<'_>) {
        self.last_update = (console.clock)();
        let line = self.format_status(progress, self.last_update.saturating_sub(self.started_at));
        match &self.bar {
            None => console.eprint_line(&line),
            Some(bar) => {
                bar.set_position(progress.runs);
                bar.set_message(
                    std::iter::once(line)
                        .chain(format_detail_lines(progress))
                        .collect::<Vec<_>>()
                        .join("\n"),
                );
            }
        }
    }

    /// Removes the progress bar from the terminal.
    pub(super) fn finish(&self) {
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
    }

    /// Formats a status line such as `1,204 of 10,000 runs, 130/s, 1,300 s simulated/s, 2 groups,
    /// 35 min left`.
    fn format_status(&self, progress: &Progress, elapsed: Duration) -> String {
        let nanos = u64::try_from(elapsed.as_nanos()).unwrap_or(u64::MAX);
        let simulated = progress.tallies.iter().map(|tally| tally.simulated_ns).sum::<u64>();
        let mut parts = vec![match self.runs {
            Some(runs) => {
                format!("{} of {}", format_number(progress.runs), format_count(runs, "run"))
            }
            None => format_count(progress.runs, "run"),
        }];
        if nanos > 0 && progress.runs > 0 {
            parts.extend(format_rate(progress.runs, nanos));
            parts.push(format!("{} s simulated/s", format_ratio(simulated, nanos)));
        }
        parts.push(format_count(progress.findings.count(), "group"));
        if self.time_limit.is_some_and(|time_limit| time_limit <= elapsed) {
            parts.push("finishing the runs in progress".to_string());
        } else if let Some(remaining) = self.estimate_remaining_time(progress.runs, elapsed) {
            parts.push(format!("{} left", format_approx_duration(remaining)));
        }
        parts.join(", ")
    }

    fn estimate_remaining_time(&self, done: u64, elapsed: Duration) -> Option<Duration> {
        let time = self.time_limit.map(|time_limit| time_limit.saturating_sub(elapsed));
        let runs = self.runs.filter(|_| done > 0).map(|runs| {
            let remaining_ratio = runs.saturating_sub(done) as f64 / done as f64;
            Duration::try_from_secs_f64(elapsed.as_secs_f64() * remaining_ratio)
                .unwrap_or(Duration::MAX)
        });
        time.into_iter().chain(runs).min()
    }
}

/// Formats a wall-clock duration coarsely, such as `41 s`, `35 min` or `2.5 h`.
pub(super) fn format_approx_duration(time: Duration) -> String {
    match time.as_secs() {
        seconds @ 0..120 => format!("{seconds} s"),
        seconds @ 120..7_200 => format!("{} min", seconds / 60),
        seconds => format!("{}.{} h", seconds / 3_600, seconds % 3_600 / 360),
    }
}

/// Formats the lines below the progress bar: the failure groups and the number of marks reached.
fn format_detail_lines(progress: &Progress) -> Vec<String> {
    let groups = progress.findings.sorted_by_severity();
    let group = |group: &squall_explore::sweep::Finding| {
        format!("  {} in {}", group.signature, format_count(group.runs, "run"))
    };
    let mut lines: Vec<String> = groups.iter().take(MAX_GROUPS_LISTED).map(group).collect();
    let points = || progress.tallies.iter().flat_map(|tally| tally.coverage.reached.values());
    let reached = points().filter(|seen| seen.runs > 0).count();
    if points().count() > 0 {
        lines.push(format!(
            "  {reached} of {} reached",
            format_count(points().count() as u64, "mark")
        ));
    }
    lines
}
