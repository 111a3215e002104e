//! Finds the frames of a stack that are in the project's own code, and not in its libraries.

use super::ProcessCode;
use super::binary::Binary;
use super::goroutines::Goroutine;
use crate::arch::Registers;
use crate::frame::{Frame, SourceLine};
use crate::ptrace::Tracee;

/// How many of the innermost own frames are listed.
const LINES_MAX: usize = 4;
/// The executables whose own frames say nothing about the program that they run.
const INTERPRETERS: [&str; 8] = ["python", "pypy", "node", "ruby", "php", "perl", "java", "beam"];
/// The parts of a source path that mark a library which is linked into the executable.
const LIBRARY_PATHS: [&str; 10] = [
    "/rustc/",
    "/rust/deps/",
    "/registry/src/",
    "/git/checkouts/",
    "/usr/include/",
    "/sysdeps/",
    "/vendor/",
    "/third_party/",
    "/deps/",
    "/sqlite3.c",
];
/// The frames beyond these functions have only started an executor or the task of a connection.
const EXECUTORS: [&str; 4] = [
    "tokio::runtime::task::",
    "tokio::runtime::scheduler::",
    "tokio_postgres::connection::",
    "hyper::client::conn::",
];

/// The kind of Go library that may do its I/O on a goroutine of its own.
#[derive(Clone, Copy)]
pub(crate) enum Client {
    Network,
    Database,
}

impl Client {
    /// Returns true for a function in which a goroutine waits for such a library.
    fn is_awaited_in(self, function: &str) -> bool {
        match self {
            Client::Network => [
                "net/http.(*Transport).roundTrip",
                "google.golang.org/grpc.(*ClientConn).Invoke",
                "google.golang.org/grpc.invoke",
            ]
            .contains(&function),
            Client::Database => function.starts_with("database/sql."),
        }
    }
}

/// The main module of a Go program.
#[derive(Default)]
pub(super) struct MainModule {
    path: Option<String>,
    /// The import path of the package `main`.
    main_package: String,
}

impl MainModule {
    pub(super) fn of(binary: &Binary) -> MainModule {
        let (_, info) = binary.section(".go.buildinfo").unwrap_or_default();
        let info = String::from_utf8_lossy(info);
        let find = |key| info.split_once(key)?.1.split(['\t', '\n']).next().map(String::from);
        MainModule { path: find("\nmod\t"), main_package: find("path\t").unwrap_or_default() }
    }

    pub(super) fn has_function(&self, name: &str) -> bool {
        let rest = self.path.as_ref().and_then(|module| name.strip_prefix(module));
        name.starts_with("main.") || rest.is_some_and(|rest| rest.starts_with(['.', '/']))
    }

    /// Formats a frame's line with the path that it has within the module.
    fn format_line(&self, frame: &Frame) -> Option<String> {
        let (function, SourceLine { path, line }) =
            (frame.function.as_deref()?, frame.source.as_ref()?);
        if !self.has_function(function) || !path.ends_with(".go") {
            return None;
        }
        let module = self.path.as_deref().unwrap_or(&self.main_package);
        let directory = if function.starts_with("main.") {
            self.main_package.strip_prefix(module).unwrap_or_default()
        } else {
            let rest = &function[module.len()..];
            let last = rest.split('[').next()?.rfind('/').unwrap_or(0);
            &rest[..last + rest[last..].find('.')?]
        };
        let file = path.rsplit('/').next()?;
        Some(format!("{directory}/{file}:{line}").trim_start_matches('/').replace("%2e", "."))
    }
}

/// Shortens a path to its file name, or to the part from its last directory `src`.
fn shorten_path(path: &str) -> &str {
    let start = path.rfind("/src/").or_else(|| path.rfind('/'));
    if path.starts_with("src/") { path } else { &path[start.map_or(0, |slash| slash + 1)..] }
}

impl ProcessCode {
    /// Returns the own lines of a thread in a C, C++ or Rust program with debug information.
    pub(crate) fn list_native_lines(&self, tracee: &Tracee) -> Vec<String> {
        let executable = std::fs::read_link(format!("/proc/{}/exe", self.host_pid));
        let executable = executable.unwrap_or_default().to_string_lossy().into_owned();
        let name = executable.rsplit('/').next().unwrap_or_default();
        let mapping = self.mappings.iter().find(|mapping| mapping.path == executable);
        let binary = mapping.and_then(|mapping| Binary::load(self.host_pid, mapping));
        if !binary.is_some_and(|binary| binary.has_dwarf())
            || INTERPRETERS.iter().any(|prefix| name.starts_with(prefix))
        {
            return Vec::new();
        }
        let mut lines = Vec::new();
        for Frame { file, function, source, .. } in self.stack_of(tracee) {
            let function = function.unwrap_or_default();
            if lines.len() == LINES_MAX || EXECUTORS.iter().any(|own| function.contains(own)) {
                break;
            } else if let Some(SourceLine { path, line }) = source.filter(|_| file == executable)
                && !LIBRARY_PATHS.iter().any(|part| path.contains(part))
            {
                lines.push(format!("{}:{line}", shorten_path(&path)));
            }
        }
        lines
    }

    /// Returns the id and the own lines of the goroutine that `tracee` runs. If it has no such
    /// line, returns those of the goroutines that wait for a `client`. `threads` are all threads of
    /// the process. Returns `None` unless the program is written in Go.
    pub(crate) fn find_go_callers(
        &self,
        tracee: &Tracee,
        threads: &[&Tracee],
        client: Client,
    ) -> Option<Vec<(u64, Vec<String>)>> {
        let mut binaries = self.mappings.iter().filter_map(|own| Binary::load(self.host_pid, own));
        let module = MainModule::of(&*binaries.find(|binary| binary.go.is_some())?);
        let goroutines = self.list_goroutines(tracee);
        let find_running = |goroutine: &Goroutine, thread: &Tracee| {
            goroutine.registers_on(&thread.registers().ok()?, tracee)
        };
        let mut own = None;
        for goroutine in &goroutines {
            if let Some(registers) = find_running(goroutine, tracee) {
                own = Some((goroutine.id, self.list_go_lines(&module, tracee, &registers, None)));
                break;
            }
        }
        if own.as_ref().is_some_and(|(_, lines)| !lines.is_empty()) {
            return Some(Vec::from_iter(own));
        }
        let mut waiting = Vec::new();
        for goroutine in &goroutines {
            let running = || threads.iter().find_map(|thread| find_running(goroutine, thread));
            let Some(registers) = goroutine.saved_registers().or_else(running) else { continue };
            let lines = self.list_go_lines(&module, tracee, &registers, Some(client));
            if !lines.is_empty() {
                waiting.push((goroutine.id, lines));
            }
        }
        Some(if waiting.is_empty() { Vec::from_iter(own) } else { waiting })
    }

    /// With `client`, the result is empty unless the innermost own frame waits for that client.
    /// This reads only Go's function table, since parsing DWARF would take seconds.
    fn list_go_lines(
        &self,
        module: &MainModule,
        tracee: &Tracee,
        registers: &Registers,
        mut client: Option<Client>,
    ) -> Vec<String> {
        let mut lines = Vec::new();
        for (address, is_after_call) in self.unwind(tracee, registers) {
            let Some((binary, address)) = self.binary_at(address - u64::from(is_after_call)) else {
                continue;
            };
            let function = binary.go.as_ref().and_then(|table| table.function_at(address)?.name());
            let function = function.unwrap_or_default();
            client.take_if(|client| client.is_awaited_in(function));
            if !module.has_function(function) {
                continue;
            } else if client.is_some() || lines.len() >= LINES_MAX {
                break;
            }
            let frames = binary.go_frames(address, &Frame::default()).unwrap_or_default();
            lines.extend(frames.iter().filter_map(|frame| module.format_line(frame)));
        }
        lines.truncate(LINES_MAX);
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn go_lines_are_relative_to_the_main_module() {
        let module = MainModule {
            path: Some("example.com/shop/v2".to_string()),
            main_package: "example.com/shop/v2/cmd/web".to_string(),
        };
        for (function, expected) in [
            ("example.com/shop/v2/db/sql.(*Store).Put.func1", Some("db/sql/a.go:7")),
            ("example.com/shop/v2/db.Get[go.shape.struct { a/b.C }]", Some("db/a.go:7")),
            ("example.com/shop/v2.Run", Some("a.go:7")),
            ("main.main", Some("cmd/web/a.go:7")),
            ("example.com/shop/v2x.Run", None),
            ("gorm.io/gorm.(*DB).Save", None),
        ] {
            let source = Some(SourceLine { path: "/home/u/a.go".to_string(), line: 7 });
            let frame = Frame { function: Some(function.to_string()), source, ..Frame::default() };
            assert_eq!(module.format_line(&frame).as_deref(), expected, "{function}");
        }
    }

    #[test]
    fn native_paths_lose_the_directories_of_the_host() {
        assert_eq!(shorten_path("/home/u/src/shop/src/db/mod.rs"), "src/db/mod.rs");
        assert_eq!(shorten_path("src/db/mod.rs"), "src/db/mod.rs");
        assert_eq!(shorten_path("/home/u/shop.c"), "shop.c");
    }
}
