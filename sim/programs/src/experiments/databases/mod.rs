//! Reads the tables of the SQL databases in a run.
//!
//! A server is queried with its own command-line client, which keeps running on the server's node.
//! SQLite files are copied out of their node, and opened in this process.

#![cfg_attr(not(target_os = "linux"), allow(dead_code))]

mod collector;
mod dialect;
mod files;
mod mysql;
mod nodes;
mod postgres;
mod problem;
mod server;
mod session;
#[cfg_attr(not(target_os = "linux"), path = "unsupported.rs")]
mod sqlite;
mod tap;
mod values;

pub(crate) use tap::DatabaseTap;

use crate::config::{DatabaseUrl, initial_nodes_of};
use crate::host::Run;
use crate::workloads::model::Operation;
use collector::Collector;
use dialect::Dialect;
use files::FileSource;
use nodes::Nodes;
use server::Server;
use squall::engine::host::ScriptContext;
use squall_experiments::Tables;
use std::collections::BTreeSet;

/// The databases of a run, with what earlier reads have learned about them.
#[derive(Default)]
pub(crate) struct Databases {
    servers: Vec<Server>,
    files: Vec<FileSource>,
}

/// Implements [`squall_experiments::System::read_tables`]. Without `only`, this also looks for new
/// tables, databases and files.
pub(super) fn read_tables(
    run: &Run,
    cx: &mut dyn ScriptContext<Operation>,
    only: Option<&BTreeSet<String>>,
) -> Tables {
    let config = &run.task.as_ref().expect("a script has a task").config;
    let mut databases = run.databases.borrow_mut();
    match &config.compare.rows {
        None => databases.add_detected(run),
        Some(urls) if databases.is_empty() => databases.add_configured(urls, run),
        Some(_) => {}
    }
    let mut nodes = Nodes { run, config, cx };
    let mut collector = Collector::new(only, &config.compare.ignore);
    for server in &mut databases.servers {
        server.read(&mut nodes, &mut collector);
    }
    files::read_all(&mut databases.files, &mut nodes, &mut collector);
    collector.finish()
}

impl Databases {
    fn is_empty(&self) -> bool {
        self.servers.is_empty() && self.files.is_empty()
    }

    fn add_detected(&mut self, run: &Run) {
        let tap = run.database_tap.borrow();
        for found in &tap.servers {
            if !self.servers.iter().any(|server| server.is(found.node, found.dialect)) {
                self.servers.push(Server::new(found.node, found.dialect, None));
            }
        }
        for node in tap.sqlite_nodes.iter() {
            if !self.files.iter().any(|source| source.node == *node) {
                self.files.push(FileSource::new(*node, None));
            }
        }
    }

    fn add_configured(&mut self, urls: &[String], run: &Run) {
        for url in urls.iter().filter_map(|text| DatabaseUrl::parse(text)) {
            for node in initial_nodes_of(&url.node_kind, &run.roster) {
                match Dialect::of_kind(url.kind) {
                    Some(dialect) => {
                        self.servers.push(Server::new(node, dialect, Some(url.clone())));
                    }
                    None => self.files.push(FileSource::new(node, url.name.clone())),
                }
            }
        }
    }
}
