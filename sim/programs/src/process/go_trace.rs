//! Finds the innermost function of the program itself in the stack trace of a Go panic.

/// The first path elements of the packages in Go's standard library.
const STANDARD_PACKAGES: &str = "archive bufio bytes cmp compress container context crypto \
    database debug embed encoding errors expvar flag fmt go hash html image index internal io \
    iter log maps math mime net os path plugin reflect regexp runtime slices sort strconv \
    strings sync syscall testing text time unicode unique unsafe vendor weak";

/// Parses the lines after `panic:`. Only the first goroutine is read, because it panicked.
#[derive(Debug, Default)]
pub(super) struct GoTrace {
    goroutines: usize,
    pub(super) function: Option<String>,
}

impl GoTrace {
    /// Reads a line that is not indented.
    pub(super) fn push(&mut self, line: &str) {
        if line.starts_with("goroutine ") {
            self.goroutines += 1;
        }
        let Some((function, _)) = line.strip_suffix(')').and_then(|it| it.rsplit_once('(')) else {
            return;
        };
        if self.goroutines != 1 || function.contains(' ') {
            return;
        }
        if function == "panic" {
            // Discard the frames so far, which belong to a second panic in a deferred function.
            self.function = None;
        } else if self.function.is_none() && !is_standard(function) {
            self.function = Some(function.to_string());
        }
    }
}

fn is_standard(function: &str) -> bool {
    let root = function.split_once('/').or_else(|| function.split_once('.'));
    root.is_some_and(|(root, _)| STANDARD_PACKAGES.split(' ').any(|package| package == root))
}
