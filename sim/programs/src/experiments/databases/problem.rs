//! Why a database or a table could not be read.

use super::collector::{MAX_ROWS, MAX_TOTAL_SIZE};
use super::dialect::{Dialect, LOCK_TIMEOUT_SECS};
use super::files::MAX_FILE_SIZE;
use super::server::MAX_DATABASES;
use super::session::Failure;
use std::fmt;

const SKIP: &str = "list the other databases in `config.compare.rows`, or set it to `[]`";

/// The text is a sentence with a remedy. It has no time, count or password, so that runs agree.
pub(super) enum Problem {
    /// Has the name of the node.
    Server(&'static Dialect, String, ServerProblem),
    /// Has the name of the node.
    File(String, FileProblem),
    /// Has the name of the table.
    Table(String, TableProblem),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ServerProblem {
    NoClient,
    LoginRefused,
    NoAnswer,
    NoListing,
    TooManyDatabases,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum FileProblem {
    NodeDown,
    /// Has the path in `config.compare.rows`.
    Missing(String),
    TooLarge,
    Damaged,
    NoCopy,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TableProblem {
    TooManyRows,
    TooLarge,
    Locked,
    Denied,
    Failed,
}

impl ServerProblem {
    pub(super) fn of_login(failure: Failure) -> ServerProblem {
        match failure {
            Failure::NoClient => ServerProblem::NoClient,
            Failure::Timeout => ServerProblem::NoAnswer,
            Failure::Locked | Failure::TooLarge | Failure::Exited => ServerProblem::LoginRefused,
        }
    }
}

impl TableProblem {
    pub(super) fn of_query(failure: Failure) -> TableProblem {
        match failure {
            Failure::Locked | Failure::Timeout => TableProblem::Locked,
            Failure::TooLarge => TableProblem::TooLarge,
            Failure::NoClient | Failure::Exited => TableProblem::Failed,
        }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&match self {
            Problem::Server(dialect, node, problem) => describe_server(dialect, node, *problem),
            Problem::File(node, problem) => describe_file(node, problem),
            Problem::Table(name, problem) => describe_table(name, *problem),
        })
    }
}

fn describe_server(dialect: &Dialect, node: &str, problem: ServerProblem) -> String {
    let server = format!("{} on {node}", dialect.name);
    match problem {
        ServerProblem::NoClient => {
            let clients = dialect.clients.join("` or `");
            format!("{server} has no client; install `{clients}` beside it, or on the node's PATH")
        }
        ServerProblem::LoginRefused => format!(
            "{server} refused a login; give the user, password and database in \
             `config.compare.rows`"
        ),
        ServerProblem::NoAnswer => {
            format!("{server} did not answer; if it starts slowly, raise `config.compare.wait`")
        }
        ServerProblem::NoListing => format!("{server} did not list its tables; {SKIP}"),
        ServerProblem::TooManyDatabases => format!(
            "{server} has more than {MAX_DATABASES} databases; choose some in `config.compare.rows`"
        ),
    }
}

/// Omits the path of a file that was found by its header, because the path may be generated.
fn describe_file(node: &str, problem: &FileProblem) -> String {
    let file = format!("a SQLite file on {node}");
    match problem {
        FileProblem::NodeDown => format!("{file} cannot be read while the node is down; {SKIP}"),
        FileProblem::Missing(path) => {
            format!("{node} has no file `{path}`; correct its URL in `config.compare.rows`")
        }
        FileProblem::TooLarge => format!("{file} exceeds {} MiB; {SKIP}", MAX_FILE_SIZE >> 20),
        FileProblem::Damaged => format!("{file} is damaged or encrypted; {SKIP}"),
        FileProblem::NoCopy => format!("{file} could not be copied; make room in TMPDIR"),
    }
}

fn describe_table(name: &str, problem: TableProblem) -> String {
    let reason = match problem {
        TableProblem::TooManyRows => format!("has more than {MAX_ROWS} rows"),
        TableProblem::TooLarge => {
            format!("exceeds the limit of {} MiB for all tables", MAX_TOTAL_SIZE >> 20)
        }
        TableProblem::Locked => format!("was locked for more than {LOCK_TIMEOUT_SECS}s"),
        TableProblem::Denied => "needs a user with more rights in `config.compare.rows`".into(),
        TableProblem::Failed => "could not be read".into(),
    };
    format!("table `{name}` {reason}; to skip it, add `table:{name}` to `config.compare.ignore`")
}
