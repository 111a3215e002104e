//! Shows a test while it runs: each finding as soon as its repro exists, and the progress below.

use super::findings::Numbered;
use crate::commands::sweep::progress::format_approx_duration;
use crate::commands::sweep::same_lines::Lines;
use crate::host::console::{Console, sanitize};
use crate::ops::test_result::Heading;
use crate::output::formatting::{format_count, format_number, to_single_line};
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use squall_experiments::{Count, Covered, CoveredPass};
use squall_explore::sweep::Finding;
use squall_explore::text::truncate_end;
use std::time::Duration;

/// The time between two updates on a terminal, and between two lines of a log.
const TERMINAL_INTERVAL: Duration = Duration::from_secs(1);
const LINE_INTERVAL: Duration = Duration::from_secs(30);

/// How far a test has got.
pub(super) struct Status {
    pub(super) coverage: Covered,
    pub(super) seeds: u64,
    /// The captions of the runs in progress.
    pub(super) running: Vec<String>,
    pub(super) time_left: Duration,
}

pub(super) struct LiveView {
    out: String,
    /// Whether standard output is reserved for JSON.
    uses_stderr: bool,
    bar: Option<ProgressBar>,
    next_update: Duration,
    printed: Vec<(Heading, Finding)>,
}

/// Formats the counts of a pass, such as `races 3/4`.
fn format_counts(pass: CoveredPass) -> Vec<String> {
    let format = |(name, count): (&str, Count)| {
        let (done, planned) = (format_number(count.done), format_number(count.planned));
        (count.planned > 0).then(|| format!("{name} {done}/{planned}"))
    };
    let counts = [("races", pass.pairs), ("faults", pass.places), ("outages", pass.outages)];
    counts.into_iter().filter_map(format).collect()
}

impl Status {
    fn format_progress(&self, findings: usize) -> String {
        let Covered { first_pass, later_passes, .. } = self.coverage;
        let (name, pass) = if first_pass.runs.done < first_pass.runs.planned {
            ("first pass: ", first_pass)
        } else {
            ("later passes: ", later_passes)
        };
        let mut parts = format_counts(pass);
        if let Some(first) = parts.first_mut() {
            first.insert_str(0, name);
        }
        parts.extend((self.seeds > 0).then(|| format_count(self.seeds, "seed")));
        parts.push(format_count(findings as u64, "finding"));
        parts.push(format!("{} left", format_approx_duration(self.time_left)));
        parts.join(", ")
    }
}

impl LiveView {
    pub(super) fn new(out: &str, uses_stderr: bool, console: &Console<'_>) -> LiveView {
        let bar = console.err_is_terminal.then(|| {
            let style = ProgressStyle::with_template("{msg}").expect("the template is valid");
            ProgressBar::with_draw_target(None, ProgressDrawTarget::stderr()).with_style(style)
        });
        let delay = if bar.is_some() { Duration::ZERO } else { LINE_INTERVAL };
        let next_update = (console.clock)() + delay;
        LiveView { out: out.to_string(), uses_stderr, bar, next_update, printed: Vec::new() }
    }

    pub(super) fn has_printed(&self, finding: &Finding) -> bool {
        self.printed.iter().any(|(heading, _)| heading.stem == finding.stem)
    }

    pub(super) fn print(
        &mut self,
        new: (Heading, Finding),
        lines: &Lines,
        console: &mut Console<'_>,
    ) {
        self.printed.push(new);
        let numbered = (1..).zip(&self.printed);
        let mut before = Vec::from_iter(numbered.map(|(number, (heading, finding))| Numbered {
            number,
            heading,
            finding,
        }));
        let last = before.pop().expect("a finding has been added");
        let paint = if self.uses_stderr { Default::default() } else { console.paint };
        let block = last.format_whole(&before, lines, &self.out, paint);
        let mut write = || {
            for line in &block {
                if self.uses_stderr {
                    console.eprint_line(line);
                } else {
                    // The final report returns any error of this stream.
                    _ = console.print_line(line);
                }
            }
            _ = console.flush();
        };
        match &self.bar {
            Some(bar) => bar.suspend(write),
            None => write(),
        }
    }

    /// Shows the result of `find_status`, if that is due.
    pub(super) fn update(&mut self, find_status: &dyn Fn() -> Status, console: &mut Console<'_>) {
        let now = (console.clock)();
        if now < self.next_update {
            return;
        }
        let status = find_status();
        let progress = status.format_progress(self.printed.len());
        let Some(bar) = &self.bar else {
            self.next_update = now + LINE_INTERVAL;
            return console.eprint_line(&progress);
        };
        self.next_update = now + TERMINAL_INTERVAL;
        let running = status.running.iter().take(2).map(|caption| format!("running: {caption}"));
        let fit = |line: String| {
            let line = truncate_end(&to_single_line(&line), console.paint.wrap_width());
            format!("\n{}", sanitize(&line, Default::default()))
        };
        bar.set_message(String::from_iter([progress].into_iter().chain(running).map(fit)));
    }

    /// Removes the progress from the terminal.
    pub(super) fn clear(&mut self) {
        self.bar.take().inspect(ProgressBar::finish_and_clear);
    }

    /// Returns the headings of the printed findings, in the order of their numbers.
    pub(super) fn list_headings(&self) -> Vec<Heading> {
        self.printed.iter().map(|(heading, _)| heading.clone()).collect()
    }
}
