//! Recognises the paths that lead into `/proc`.

use std::fs;
use std::os::unix::ffi::OsStringExt;

/// The entries of `/proc/PID` that are, or contain, magic links to files outside `/proc`.
const MAGIC_LINKS: [&str; 4] = ["cwd", "fd", "map_files", "root"];

/// Normalises a path that a thread opens, and makes it relative to `/proc`. Returns `None` if the
/// path is outside `/proc`.
pub(super) fn relative_to_proc(host_tid: i32, dirfd: i32, path: &[u8]) -> Option<String> {
    if path == b"/etc/mtab" {
        return Some("mounts".into());
    }
    if path.first()? == &b'/' {
        return normalise(path);
    }
    let link = match dirfd {
        libc::AT_FDCWD => format!("/proc/{host_tid}/cwd"),
        _ => format!("/proc/{host_tid}/fd/{dirfd}"),
    };
    let directory = fs::read_link(link).ok()?.into_os_string().into_vec();
    normalise(&[&directory, &b"/"[..], path].concat())
}

fn normalise(absolute: &[u8]) -> Option<String> {
    if !absolute.windows(5).any(|window| window == b"proc/") {
        return None;
    }
    let mut components = Vec::new();
    for component in str::from_utf8(absolute).ok()?.split('/') {
        match component {
            "" | "." => {}
            ".." => drop(components.pop()),
            _ if components.get(1).is_some_and(|first: &&str| is_process(first))
                && MAGIC_LINKS.contains(&component) =>
            {
                return None;
            }
            _ => components.push(component),
        }
    }
    match &components[..] {
        ["proc", rest @ ..] if !rest.is_empty() => Some(rest.join("/")),
        _ => None,
    }
}

fn is_process(name: &str) -> bool {
    matches!(name, "self" | "thread-self") || name.bytes().all(|byte| byte.is_ascii_digit())
}

/// The category of a file in `/proc`, with the file's path relative to that category's directory.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Target<'a> {
    Net(&'a str),
    /// A file in `/proc/PID` or `/proc/PID/task/TID`.
    Process(&'a str),
    System(&'a str),
}

impl Target<'_> {
    pub(super) fn of(path: &str) -> Target<'_> {
        let (first, mut rest) = path.split_once('/').unwrap_or((path, ""));
        if first == "net" {
            return Target::Net(rest);
        } else if path == "mounts" {
            return Target::Process(path);
        } else if !is_process(first) {
            return Target::System(path);
        }
        if let Some(thread) = rest.strip_prefix("task/") {
            rest = thread.split_once('/').map_or("", |(_, name)| name);
        }
        rest.strip_prefix("net/").map_or(Target::Process(rest), Target::Net)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_normalised_until_they_leave_proc() {
        assert_eq!(normalise(b"//proc/./7/../meminfo").as_deref(), Some("meminfo"));
        assert_eq!(normalise(b"/proc/self/fdinfo/1").as_deref(), Some("self/fdinfo/1"));
        for path in ["/proc/self/fd/1", "/proc/7/cwd/stat", "/srv/proc/stat", "/proc/../etc/x"] {
            assert_eq!(normalise(path.as_bytes()), None, "{path}");
        }
    }

    #[test]
    fn threads_and_processes_have_the_same_files() {
        assert_eq!(Target::of("self/task/9/stat"), Target::Process("stat"));
        assert_eq!(Target::of("12/net/tcp"), Target::Net("tcp"));
        assert_eq!(Target::of("sys/net/core/somaxconn"), Target::System("sys/net/core/somaxconn"));
    }
}
