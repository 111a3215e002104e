//! What differs between the kinds of database servers.

use super::{mysql, postgres};
use crate::config::DatabaseKind;
use squall_tracer::ipc::Command;
use std::net::SocketAddrV4;

/// The line that a client prints after each answer.
pub(super) const END: &str = "end";
/// How long a query waits for the lock of a table.
pub(super) const LOCK_TIMEOUT_SECS: u32 = 2;

const DIALECTS: [&Dialect; 2] = [&postgres::DIALECT, &mysql::DIALECT];

/// Returns a variable of the server's environment.
pub(super) type Variables<'a> = &'a dyn Fn(&str) -> Option<String>;

pub(super) struct Dialect {
    pub(super) kind: DatabaseKind,
    pub(super) name: &'static str,
    /// The name of the decoder of the server's connections.
    pub(super) protocol: &'static str,
    pub(super) port: u16,
    /// The file names of the server's executable.
    pub(super) servers: &'static [&'static str],
    pub(super) clients: &'static [&'static str],
    /// Returns the logins that are likely to work, the best first.
    pub(super) guess_logins: fn(Variables<'_>) -> Vec<Login>,
    /// Adds the arguments and variables with which a client prints each row as a line with tabs,
    /// and exits at the first error. Without an address, the client uses its default Unix socket.
    pub(super) configure: fn(&mut Command, &Login, Option<SocketAddrV4>),
    /// Makes the client print [`END`].
    pub(super) print_end: &'static str,
    /// What the client prints if a query has reached [`LOCK_TIMEOUT_SECS`].
    pub(super) lock_error: &'static str,
    pub(super) list_query: &'static str,
    /// Parses the answer to `list_query`. The second argument is the only database to be read.
    pub(super) parse_listing: fn(&str, Option<&str>) -> Option<Listing>,
    /// Completes a union of [`ListedTable::selection`]s, each preceded by a number, to a query.
    pub(super) rows_query: fn(&str) -> String,
    /// Whether a binary value arrives as `\x` and hexadecimal digits.
    pub(super) has_hex_values: bool,
}

impl PartialEq for Dialect {
    fn eq(&self, other: &Dialect) -> bool {
        self.kind == other.kind
    }
}

impl Dialect {
    pub(super) fn of_kind(kind: DatabaseKind) -> Option<&'static Dialect> {
        DIALECTS.into_iter().find(|dialect| dialect.kind == kind)
    }

    pub(super) fn of_executable(path: &str) -> Option<&'static Dialect> {
        let name = path.rsplit('/').next()?;
        DIALECTS.into_iter().find(|dialect| dialect.servers.contains(&name))
    }
}

/// A field that is `None` has the client's default.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Login {
    pub(super) user: Option<String>,
    pub(super) password: Option<String>,
    pub(super) database: Option<String>,
}

/// What one connection can read. The listing of a read-only replica is empty.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Listing {
    pub(super) tables: Vec<ListedTable>,
    /// The server's databases that need a connection of their own.
    pub(super) other_databases: Vec<String>,
}

#[derive(Debug, Default, PartialEq)]
pub(super) struct ListedTable {
    pub(super) name: String,
    pub(super) key: Vec<String>,
    /// The SQL after `SELECT` that yields each row as a JSON object, or `None` if that is denied.
    pub(super) selection: Option<String>,
}

/// Encloses `text` in `mark`, which is doubled within it.
pub(super) fn quote(text: &str, mark: char) -> String {
    format!("{mark}{}{mark}", text.replace(mark, &format!("{mark}{mark}")))
}
