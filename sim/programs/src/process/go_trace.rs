//! Finds the innermost function and line of the program itself in the stack trace of a Go panic.

/// The first path elements of the packages in Go's standard library.
const STANDARD_PACKAGES: &str = "archive bufio bytes cmp compress container context crypto \
    database debug embed encoding errors expvar flag fmt go hash html image index internal io \
    iter log maps math mime net os path plugin reflect regexp runtime slices sort strconv \
    strings sync syscall testing text time unicode unique unsafe vendor weak";

/// Parses the lines after `panic:`. Only the first goroutine is read, because it panicked.
#[derive(Debug, Default)]
pub(crate) struct GoTrace {
    goroutines: usize,
    pub(crate) function: Option<String>,
    /// The function on the previous line, if it is not in the standard library.
    pending: Option<String>,
    /// The innermost lines outside the standard library, and outside the modules of others.
    line: Option<String>,
    own_line: Option<String>,
}

impl GoTrace {
    pub(crate) fn push(&mut self, line: &str) {
        let pending = self.pending.take();
        if line.starts_with([' ', '\t']) {
            return pending.map_or((), |function| self.push_location(&function, line.trim()));
        } else if line.starts_with("goroutine ") {
            self.goroutines += 1;
        }
        let call = line.trim_end().strip_suffix(')').and_then(|call| call.rsplit_once('('));
        let Some((function, _)) = call else { return };
        if self.goroutines != 1 || function.contains(' ') {
            return;
        }
        if function == "panic" {
            // Discard the frames so far, which belong to a deferred function.
            *self = GoTrace { goroutines: 1, ..GoTrace::default() };
        } else if !is_standard(function) {
            self.function.get_or_insert_with(|| function.to_string());
            self.pending = Some(function.to_string());
        }
    }

    /// Reads a line such as `/src/shop/db/users.go:44 +0x1d`.
    fn push_location(&mut self, function: &str, text: &str) {
        let location = text.rsplit_once(" +0x").map_or(text, |(location, _)| location);
        let parents = usize::from(!function.starts_with("main."));
        let start = location.rmatch_indices('/').nth(parents).map_or(0, |(slash, _)| slash + 1);
        if location.contains(".go:") {
            self.line.get_or_insert_with(|| location[start..].to_string());
            if !location.contains("@v") && !location.contains("/vendor/") {
                self.own_line.get_or_insert_with(|| location[start..].to_string());
            }
        }
    }

    /// Returns the line of the panic. A program from `go install` is itself a versioned module.
    pub(crate) fn line(&self) -> Option<&str> {
        self.own_line.as_deref().or(self.line.as_deref())
    }
}

fn is_standard(function: &str) -> bool {
    let root = function.split_once('/').or_else(|| function.split_once('.'));
    root.is_some_and(|(root, _)| STANDARD_PACKAGES.split(' ').any(|package| package == root))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_is_the_innermost_one_of_the_project() {
        let text = "goroutine 7 [running]:\nmain.recovered.func1()\n\t/shop/main.go:5 +0x1\n\
            panic({0x1, 0x2})\n\t/go/src/runtime/panic.go:9 +0x2\n\
            gorm.io/gorm.(*DB).Save(0x0)\n\t/go/pkg/mod/gorm.io/gorm@v1.2.3/api.go:8 +0x3\n\
            example.com/shop/db.Put(...)\n\t/shop/db/users.go:44\n\
            main.serve()\n\t/shop/main.go:20 +0x4";
        let mut trace = GoTrace::default();
        text.lines().for_each(|line| trace.push(line));
        assert_eq!(trace.line(), Some("db/users.go:44"));
        assert_eq!(trace.function.as_deref(), Some("gorm.io/gorm.(*DB).Save"));
    }
}
