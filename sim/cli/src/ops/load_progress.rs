//! Shows how much of a large trace file has been loaded.

use std::io::{self, Read};
use std::time::Duration;

/// The time before the first update, and between updates.
const INTERVAL: Duration = Duration::from_millis(200);

/// A reader that periodically passes a status line to `show`, and an empty line when it is dropped.
pub(super) struct LoadProgress<'a, R, F: FnMut(&str)> {
    source: R,
    /// The size of the file in bytes, or 0 if it is unknown, as for a pipe.
    size: u64,
    position: u64,
    clock: &'a dyn Fn() -> Duration,
    show: F,
    next_update: Duration,
    has_shown: bool,
}

impl<'a, R, F: FnMut(&str)> LoadProgress<'a, R, F> {
    pub(super) fn new(source: R, size: u64, clock: &'a dyn Fn() -> Duration, show: F) -> Self {
        let next_update = clock() + INTERVAL;
        LoadProgress { source, size, position: 0, clock, show, next_update, has_shown: false }
    }
}

impl<R: Read, F: FnMut(&str)> Read for LoadProgress<'_, R, F> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let now = (self.clock)();
        if now >= self.next_update {
            (self.next_update, self.has_shown) = (now + INTERVAL, true);
            let amount = match (self.position * 100).checked_div(self.size) {
                Some(percent) => format!("{}%", percent.min(100)),
                None => format!("{} kB", self.position / 1_000),
            };
            (self.show)(&format!("loading the trace: {amount}"));
        }
        let length = self.source.read(buffer)?;
        self.position += length as u64;
        Ok(length)
    }
}

impl<R, F: FnMut(&str)> Drop for LoadProgress<'_, R, F> {
    fn drop(&mut self) {
        if self.has_shown {
            (self.show)("");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;

    /// Returns the status lines for a file of four blocks, each of which takes `step_ms`.
    fn statuses(step_ms: u64) -> Vec<String> {
        let (now, mut shown) = (Cell::new(Duration::ZERO), Vec::new());
        let clock = || now.get();
        let show = |status: &str| shown.push(status.to_string());
        let mut source = LoadProgress::new(io::repeat(0), 400, &clock, show);
        for _ in 0..4 {
            source.read_exact(&mut [0; 100]).unwrap();
            now.set(now.get() + Duration::from_millis(step_ms));
        }
        drop(source);
        shown
    }

    #[test]
    fn only_a_slow_load_shows_progress_and_clears_it() {
        assert_eq!(statuses(10), [""; 0]);
        assert_eq!(statuses(150), ["loading the trace: 50%", ""]);
    }
}
