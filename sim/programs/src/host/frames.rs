//! Abridges stacks to the frames of the program itself. A debugger shows the others.

use squall_tracer::ipc::Frame;

/// The name prefixes of the functions in Go's and Rust's runtimes.
const RUNTIME_FUNCTIONS: [&str; 13] = [
    "runtime.",
    "internal/",
    "syscall.",
    "std::",
    "<std::",
    "alloc::",
    "<alloc::",
    "core::",
    "<core::",
    "<&dyn core::",
    "__rust",
    "panic_abort::",
    "rust_",
];
/// The file name prefixes of libc, the JVM and `CPython`.
const RUNTIME_FILES: [&str; 7] =
    ["libc.so", "libjvm.so", "libjli.so", "libjava.so", "libnio.so", "libpython", "python3"];

/// Returns true for a frame of libc, of a language's runtime, or of generated code.
pub(super) fn is_runtime(frame: &Frame) -> bool {
    let function = frame.function.as_deref().unwrap_or_default();
    let file = frame.file.rsplit('/').next().unwrap_or_default();
    file.is_empty() && function.is_empty()
        || frame.source.as_ref().is_some_and(|source| source.path.starts_with("/rustc/"))
        || RUNTIME_FILES.iter().any(|it| file.starts_with(it))
        || RUNTIME_FUNCTIONS.iter().any(|it| function.starts_with(it))
}

/// Returns the innermost function of the program itself, without the suffix that a compiler gives
/// to a specialised copy. The system's libraries are skipped, because they differ between hosts.
pub(super) fn innermost_function(stack: &[Frame]) -> Option<&str> {
    const SUFFIXES: [&str; 6] =
        [".cold", ".constprop.", ".isra.", ".llvm.", ".lto_priv.", ".part."];
    let is_own = |frame: &&Frame| {
        let is_system = ["/lib", "/usr/lib"].iter().any(|it| frame.file.starts_with(it));
        frame.file.starts_with('/')
            && !is_runtime(frame)
            && !(is_system && frame.file.contains(".so"))
    };
    let function = stack.iter().find(is_own)?.function.as_deref()?;
    let end = SUFFIXES.iter().filter_map(|suffix| function.find(suffix)).min();
    Some(&function[..end.unwrap_or(function.len())])
}

/// Formats the innermost frame outside a runtime, Go's standard library and `_testmain.go`.
pub(super) fn format_own_frame(stack: &[Frame]) -> Option<String> {
    let path = |frame: &Frame| frame.source.as_ref().map(|it| it.path.clone()).unwrap_or_default();
    // Every goroutine's outermost frame shows where the standard library is.
    let outermost = stack.last().map(path).unwrap_or_default();
    let root = outermost.rsplit_once("/runtime/").map(|(root, _)| root);
    let is_standard =
        |path: String| path.starts_with(root.unwrap_or("sync/")) || path == "_testmain.go";
    stack.iter().find(|it| !is_runtime(it) && !is_standard(path(it))).map(Frame::to_string)
}

/// Collapses recursion: a cycle of frames that occurs three or more times in a row is listed once.
pub(super) fn fold_recursion(mut frames: &[String]) -> Vec<String> {
    const MAX_CYCLE: usize = 8;
    let mut folded = Vec::new();
    while let Some(first) = frames.first() {
        let repeating = |period: usize| {
            period
                + frames.iter().zip(frames.iter().skip(period)).take_while(|(a, b)| a == b).count()
        };
        if let Some(period) = (1..=MAX_CYCLE).find(|period| repeating(*period) >= 3 * period) {
            folded.extend(frames[..period].iter().map(|frame| format!("{frame} (recursive)")));
            frames = &frames[repeating(period)..];
        } else {
            folded.push(first.clone());
            frames = &frames[1..];
        }
    }
    folded
}

/// Formats the program's own frames, and the runtime frames that they call directly. If the whole
/// stack is in the runtime, formats only its innermost frame.
pub(super) fn abridge(stack: &[Frame]) -> Vec<String> {
    let is_own = |index: usize| stack.get(index).is_some_and(|frame| !is_runtime(frame));
    let listed = (0..stack.len()).filter(|index| is_own(*index) || is_own(index + 1));
    let mut lines: Vec<String> = listed.map(|index| stack[index].to_string()).collect();
    if lines.is_empty() {
        lines.extend(stack.first().map(|frame| format!("{frame}, in the runtime")));
    }
    fold_recursion(&lines)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn abridged(functions: &[&str]) -> Vec<String> {
        let frame = |function: &&str| {
            let mut frame = Frame::default();
            (frame.file, frame.function) = ("/app".to_string(), Some(function.to_string()));
            frame
        };
        abridge(&functions.iter().map(frame).collect::<Vec<_>>())
    }

    #[test]
    fn only_the_entry_into_the_runtime_is_kept() {
        let stack = ["runtime.gopark", "runtime.chanrecv1", "main.wait", "runtime.goexit"];
        assert_eq!(abridged(&stack), ["runtime.chanrecv1 (app+0x0)", "main.wait (app+0x0)"]);
        assert_eq!(abridged(&stack[..2]), ["runtime.gopark (app+0x0), in the runtime"]);
        let stack = ["<std::sys::fs::File>::fsync", "<std::fs::File>::sync_all", "db::put"];
        assert_eq!(abridged(&stack), ["<std::fs::File>::sync_all (app+0x0)", "db::put (app+0x0)"]);
    }
}
