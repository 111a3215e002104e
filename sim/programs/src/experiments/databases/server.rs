//! Logs in to a database server, lists its tables and reads them.

use super::collector::{Collector, MAX_ROWS, TableBuilder};
use super::dialect::{Dialect, ListedTable, Listing, Login};
use super::nodes::Nodes;
use super::problem::{Problem, ServerProblem, TableProblem};
use super::session::{Failure, Session};
use super::tap::FoundServer;
use super::values;
use crate::config::DatabaseUrl;
use squall::prelude::{NodeId, Span, Time};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::path::Path;

/// The limit on one read of a server.
const READ_TIMEOUT: Span = Span::secs(10);
/// The pauses between logins to a server that may be recovering, in milliseconds.
const RETRY_DELAYS: [u64; 5] = [100, 400, 1000, 2000, 4000];
/// Limits the connections that a server's clients take from the application.
pub(super) const MAX_DATABASES: usize = 8;

pub(super) struct Server {
    node: NodeId,
    dialect: &'static Dialect,
    url: Option<DatabaseUrl>,
    /// The outcome of logging in, and the value of [`FoundServer::restarts`] at that time.
    access: Option<(Result<Access, ServerProblem>, u32)>,
    /// The first is the database of the login.
    databases: Vec<Database>,
}

/// A way to start a client.
#[derive(Clone)]
struct Access {
    program: String,
    login: Login,
    uses_tcp: bool,
}

#[derive(Default)]
struct Database {
    name: Option<String>,
    session: Option<Session>,
    listing: Option<Listing>,
}

/// One read of a server.
struct Reader<'r, 'n> {
    nodes: &'r mut Nodes<'n>,
    node: NodeId,
    dialect: &'static Dialect,
    url: Option<&'r DatabaseUrl>,
    deadline: Time,
}

impl Server {
    pub(super) fn new(node: NodeId, dialect: &'static Dialect, url: Option<DatabaseUrl>) -> Server {
        Server { node, dialect, url, access: None, databases: Vec::new() }
    }

    pub(super) fn is(&self, node: NodeId, dialect: &Dialect) -> bool {
        self.node == node && self.dialect == dialect
    }

    pub(super) fn read(&mut self, nodes: &mut Nodes<'_>, collector: &mut Collector<'_>) {
        if let Err(problem) = self.read_databases(nodes, collector) {
            collector.report(&Problem::Server(self.dialect, nodes.name(self.node), problem));
        }
    }

    fn read_databases(
        &mut self,
        nodes: &mut Nodes<'_>,
        collector: &mut Collector<'_>,
    ) -> Result<(), ServerProblem> {
        let Server { node, dialect, .. } = *self;
        if !nodes.wait_for_start(node) {
            return Err(ServerProblem::NoAnswer);
        }
        let deadline = nodes.cx.now() + READ_TIMEOUT;
        let mut reader = Reader { nodes, node, dialect, url: self.url.as_ref(), deadline };
        let restarts = reader.found().map_or(0, |server| server.restarts);
        self.access.take_if(|(result, restarts_then)| match result {
            Ok(_) => false,
            Err(problem) => *problem == ServerProblem::NoAnswer || *restarts_then != restarts,
        });
        let (access, _) = self.access.get_or_insert_with(|| {
            let result = reader.log_in(restarts > 0).map(|(access, session)| {
                let name = access.login.database.clone();
                self.databases = vec![Database { name, session: Some(session), listing: None }];
                access
            });
            (result, restarts)
        });
        let access = access.clone()?;
        let mut result = reader.read_database(&access, &mut self.databases[0], collector);
        if !reader.update_databases(&mut self.databases) {
            result = result.and(Err(ServerProblem::TooManyDatabases));
        }
        for database in &mut self.databases[1..] {
            result = result.and(reader.read_database(&access, database, collector));
        }
        result
    }
}

impl Reader<'_, '_> {
    fn found(&self) -> Option<FoundServer> {
        self.nodes.run.database_tap.borrow().server(self.node, self.dialect).cloned()
    }

    fn log_in(&mut self, has_restarted: bool) -> Result<(Access, Session), ServerProblem> {
        let mut logins = self.list_logins();
        logins.dedup();
        let executable = self.found().map(|server| server.executable);
        for program in list_clients(executable.as_deref(), self.dialect.clients) {
            let mut accesses = Vec::new();
            for uses_tcp in [true, false] {
                for login in logins.iter().cloned() {
                    accesses.push(Access { program: program.clone(), login, uses_tcp });
                }
            }
            match self.open_any(&accesses, has_restarted) {
                Ok(opened) => return Ok(opened),
                Err(Failure::NoClient) => {}
                Err(failure) => return Err(ServerProblem::of_login(failure)),
            }
        }
        Err(ServerProblem::NoClient)
    }

    fn list_logins(&self) -> Vec<Login> {
        let mut logins = match self.url {
            Some(DatabaseUrl { user: user @ Some(_), password, .. }) => {
                vec![Login { user: user.clone(), password: password.clone(), database: None }]
            }
            _ => {
                let variable = |name: &str| self.nodes.variable(self.node, name);
                let mut guesses = (self.dialect.guess_logins)(&variable);
                guesses.extend(self.nodes.first_login(self.node, self.dialect));
                guesses
            }
        };
        if let Some(name) = self.url.and_then(|url| url.name.as_ref()) {
            logins.iter_mut().for_each(|login| login.database = Some(name.clone()));
        }
        logins
    }

    /// Returns the first of `accesses` that works. A server that `may_recover` gets several tries.
    fn open_any(
        &mut self,
        accesses: &[Access],
        may_recover: bool,
    ) -> Result<(Access, Session), Failure> {
        let mut delays = RETRY_DELAYS.into_iter();
        loop {
            for access in accesses {
                match self.open(access) {
                    Err(Failure::Exited) => {}
                    result => return Ok((access.clone(), result?)),
                }
            }
            let Some(delay) = delays.next().filter(|_| may_recover) else {
                return Err(Failure::Exited);
            };
            let until = self.deadline.min(self.nodes.cx.now() + Span::millis(delay));
            while self.nodes.step(until) {}
        }
    }

    fn open(&mut self, access: &Access) -> Result<Session, Failure> {
        let default = SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, self.dialect.port);
        let mut address = self.found().map_or(default, |server| server.address);
        if address.ip().is_unspecified() {
            address.set_ip(Ipv4Addr::LOCALHOST);
        }
        address.set_port(self.url.and_then(|url| url.port).unwrap_or(address.port()));
        let mut command = self.nodes.empty_command(self.node);
        command.words.push(access.program.clone());
        (self.dialect.configure)(&mut command, &access.login, access.uses_tcp.then_some(address));
        Session::open(self.nodes, self.node, self.dialect, command, self.deadline)
    }

    /// Makes `databases` follow the listing of the first. Returns false if there are too many.
    fn update_databases(&mut self, databases: &mut Vec<Database>) -> bool {
        let Some(listing) = &databases[0].listing else { return true };
        let mut names = listing.other_databases.clone();
        let has_room = names.len() < MAX_DATABASES;
        names.truncate(MAX_DATABASES - 1);
        let mut earlier = databases.split_off(1);
        for name in names.into_iter().map(Some) {
            databases.push(match earlier.iter().position(|database| database.name == name) {
                Some(index) => earlier.remove(index),
                None => Database { name, ..Database::default() },
            });
        }
        for session in earlier.into_iter().filter_map(|dropped| dropped.session) {
            session.close(self.nodes);
        }
        has_room
    }

    fn read_database(
        &mut self,
        access: &Access,
        database: &mut Database,
        collector: &mut Collector<'_>,
    ) -> Result<(), ServerProblem> {
        let mut access = access.clone();
        access.login.database.clone_from(&database.name);
        let Database { session, listing, .. } = database;
        let listing = match listing {
            Some(listing) if !collector.wants_all() => listing,
            _ => listing.insert(self.list(&access, session)?),
        };
        let mut tables = Vec::new();
        for table in listing.tables.iter().filter(|table| collector.wants(&table.name)) {
            tables.push(table);
        }
        for denied in tables.extract_if(.., |table| table.selection.is_none()) {
            collector.add(&denied.name, Err(TableProblem::Denied));
        }
        if tables.is_empty() || self.select(&access, session, &tables, collector)?.is_ok() {
            return Ok(());
        }
        // One table has made the whole query fail, so each is read alone.
        for table in tables {
            let result = if self.nodes.cx.now() < self.deadline {
                self.select(&access, session, &[table], collector)?
            } else {
                Err(Failure::Timeout)
            };
            if let Err(failure) = result {
                collector.add(&table.name, Err(TableProblem::of_query(failure)));
            }
        }
        Ok(())
    }

    fn list(
        &mut self,
        access: &Access,
        session: &mut Option<Session>,
    ) -> Result<Listing, ServerProblem> {
        let answer = match self.ask(access, session, self.dialect.list_query)? {
            Ok(answer) => answer,
            Err(Failure::Timeout | Failure::Locked) => return Err(ServerProblem::NoAnswer),
            Err(_) => return Err(ServerProblem::NoListing),
        };
        let only_database = self.url.and_then(|url| url.name.as_deref());
        let listing = (self.dialect.parse_listing)(&answer, only_database);
        let mut listing = listing.ok_or(ServerProblem::NoListing)?;
        listing.tables.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(listing)
    }

    /// Reads `tables` with one statement, which sees one state of the database.
    fn select(
        &mut self,
        access: &Access,
        session: &mut Option<Session>,
        tables: &[&ListedTable],
        collector: &mut Collector<'_>,
    ) -> Result<Result<(), Failure>, ServerProblem> {
        let mut selects = Vec::new();
        for (number, table) in tables.iter().enumerate() {
            let selection = table.selection.as_ref().expect("denied tables have been removed");
            selects.push(format!("(SELECT {number}, {selection} LIMIT {})", MAX_ROWS + 1));
        }
        let query = (self.dialect.rows_query)(&selects.join(" UNION ALL "));
        let answer = self.ask(access, session, &query)?;
        Ok(answer.and_then(|answer| add_rows(&answer, tables, self.dialect, collector)))
    }

    /// Sends a query, and starts a client if none runs. The outer error is that of the login.
    fn ask(
        &mut self,
        access: &Access,
        session: &mut Option<Session>,
        query: &str,
    ) -> Result<Result<String, Failure>, ServerProblem> {
        let mut may_recover = self.found().is_some_and(|server| server.restarts > 0);
        if let Some(running) = session.take() {
            let result = running.ask(self.nodes, query, self.deadline);
            // The server may have ended the connection since the last query.
            if result != Err(Failure::Exited) {
                *session = result.is_ok().then_some(running);
                return Ok(result);
            }
            may_recover = true;
        }
        let opened = self.open_any(std::slice::from_ref(access), may_recover);
        let (_, running) = opened.map_err(ServerProblem::of_login)?;
        let result = running.ask(self.nodes, query, self.deadline);
        *session = result.is_ok().then_some(running);
        Ok(result)
    }
}

/// Returns the possible paths of a client: near the server's executable, and then on `PATH`.
fn list_clients(server: Option<&str>, names: &[&str]) -> Vec<String> {
    let mut directories = Vec::new();
    if let Some(directory) = server.and_then(|path| Path::new(path).parent()) {
        directories.extend([directory.with_file_name("bin"), directory.to_owned()]);
        directories.dedup();
    }
    let mut paths = Vec::new();
    for directory in directories {
        paths.extend(names.iter().map(|name| directory.join(name).to_string_lossy().into_owned()));
    }
    paths.extend(names.iter().map(|name| name.to_string()));
    paths
}

/// Adds the rows of `answer`. Each line has the index of a table, a tab and a JSON object.
fn add_rows(
    answer: &str,
    tables: &[&ListedTable],
    dialect: &Dialect,
    collector: &mut Collector<'_>,
) -> Result<(), Failure> {
    let mut lines_by_table = vec![Vec::new(); tables.len()];
    for line in answer.lines() {
        let (number, object) = line.split_once('\t').ok_or(Failure::Exited)?;
        let lines = number.parse().ok().and_then(|index: usize| lines_by_table.get_mut(index));
        lines.ok_or(Failure::Exited)?.push(object);
    }
    for (table, lines) in tables.iter().zip(lines_by_table) {
        let mut builder = collector.begin_table(table.key.clone());
        let result = parse_rows(&lines, dialect, &mut builder);
        collector.add(&table.name, result.map(|()| builder));
    }
    Ok(())
}

fn parse_rows(
    lines: &[&str],
    dialect: &Dialect,
    builder: &mut TableBuilder,
) -> Result<(), TableProblem> {
    if lines.len() > MAX_ROWS {
        return Err(TableProblem::TooManyRows);
    }
    for line in lines {
        let row = values::parse_row(line, dialect.has_hex_values).ok_or(TableProblem::Failed)?;
        builder.push(row, line.len())?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::postgres;
    use super::*;
    use serde_json::json;

    #[test]
    fn clients_are_sought_near_the_server_first() {
        let paths = list_clients(Some("/opt/sbin/mysqld"), &["mysql"]);
        assert_eq!(paths, ["/opt/bin/mysql", "/opt/sbin/mysql", "mysql"]);
        assert_eq!(list_clients(Some("/pg/bin/postgres"), &["psql"]), ["/pg/bin/psql", "psql"]);
    }

    #[test]
    fn rows_go_to_their_tables_and_a_bad_row_affects_only_its_own() {
        let table = |name: &str| ListedTable { name: name.to_string(), ..ListedTable::default() };
        let tables = [&table("a"), &table("b"), &table("empty")];
        let mut collector = Collector::new(None, &[]);
        let answer = "1\t{\"id\": 1e999}\n0\t{\"id\": 7}\n";
        assert_eq!(add_rows(answer, &tables, &postgres::DIALECT, &mut collector), Ok(()));
        let stray = add_rows("3\t{}\n", &tables, &postgres::DIALECT, &mut collector);
        assert_eq!(stray, Err(Failure::Exited));
        let result = collector.finish();
        assert_eq!(Vec::from_iter(result.by_name.keys()), ["a", "empty"]);
        assert_eq!(json!(result.by_name["a"].rows), json!([{"id": 7}]));
        assert_eq!(result.problems.len(), 1);
    }
}
