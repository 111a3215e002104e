//! Recognises the reports of sanitizers, other than data races.

const MEMORY_ERRORS: [&str; 3] = [
    "==ERROR: AddressSanitizer: ",
    "==WARNING: MemorySanitizer: ",
    "WARNING: ThreadSanitizer: heap-use-after-free",
];

/// Returns the source file if `line` is a report of undefined behaviour, which begins with
/// `FILE:LINE:COLUMN: runtime error: `.
pub(crate) fn undefined_behaviour_file(line: &str) -> Option<&str> {
    let (location, _) = line.split_once(": runtime error: ")?;
    let mut parts = location.rsplitn(3, ':');
    let has_position = parts.by_ref().take(2).all(|number| number.parse::<u32>().is_ok());
    let file = parts.next()?;
    // Reject a timestamp such as `12:34:56`, which also has two colons.
    let is_path = !file.contains(' ') && !file.ends_with(|last: char| last.is_ascii_digit());
    (has_position && is_path).then_some(file)
}

/// Returns true if `line` begins the report of an invalid memory access.
pub(crate) fn is_memory_error(line: &str) -> bool {
    MEMORY_ERRORS.iter().any(|header| line.contains(header))
}
