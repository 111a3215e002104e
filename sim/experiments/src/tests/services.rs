//! The vocabulary in which tests describe a service: its data, its handlers and their statements.

use crate::Call;
use serde_json::{Map, Value, json};
use squall_engine::ids::Time;
use squall_engine::units::Span;
use std::collections::BTreeMap;

/// The state of a service.
pub(super) struct Data {
    pub(super) now: Time,
    pub(super) seed: u64,
    /// The numbers in the database. One that has not been written is 0.
    rows: BTreeMap<&'static str, i64>,
    /// The numbers that a kill resets.
    memory: BTreeMap<&'static str, i64>,
    pub(super) last_kill: Option<Time>,
    /// Setting this fails the run, as a panic of a program does.
    pub(super) has_crashed: bool,
    pub(super) panics: Vec<crate::Panic>,
    /// The only data that appears as rows.
    pub(super) tables: BTreeMap<&'static str, Vec<Value>>,
}

impl Data {
    pub(super) fn new(seed: u64, has_sql: bool) -> Data {
        let (rows, memory) = Default::default();
        let names = ["lists", "notes"].into_iter().filter(|_| has_sql);
        let tables = names.map(|name| (name, Vec::new())).collect();
        Data {
            now: Time::ZERO,
            seed,
            rows,
            memory,
            last_kill: None,
            has_crashed: false,
            panics: Vec::new(),
            tables,
        }
    }

    pub(super) fn table(&mut self, name: &str) -> &mut Vec<Value> {
        self.tables.get_mut(name).unwrap()
    }

    pub(super) fn row(&mut self, name: &'static str) -> &mut i64 {
        self.rows.entry(name).or_default()
    }

    pub(super) fn variable(&mut self, name: &'static str) -> &mut i64 {
        self.memory.entry(name).or_default()
    }

    pub(super) fn forget_memory(&mut self) {
        self.memory.clear();
        self.last_kill = Some(self.now);
    }
}

/// The local state of one request.
pub(super) struct Handler {
    pub(super) args: Map<String, Value>,
    pub(super) replica: usize,
    /// A number that an earlier statement has read.
    pub(super) read: i64,
    /// Setting the status ends the request. Otherwise it gets 200 after its last statement.
    pub(super) status: Option<u16>,
    pub(super) body: Value,
    /// Setting this makes the current statement run again.
    pub(super) is_blocked: bool,
}

impl Handler {
    pub(super) fn new(call: &Call) -> Handler {
        Handler {
            args: call.args.clone(),
            replica: call.replica,
            read: 0,
            status: None,
            body: Value::Null,
            is_blocked: false,
        }
    }

    /// Ends the request with `status` if `condition` holds.
    pub(super) fn end_if(&mut self, condition: bool, status: u16) {
        if condition {
            self.status = Some(status);
        }
    }
}

#[derive(Clone, Copy)]
pub(super) struct Statement {
    pub(super) text: &'static str,
    pub(super) run: fn(&mut Data, &mut Handler),
}

pub(super) fn statement(text: &'static str, run: fn(&mut Data, &mut Handler)) -> Statement {
    Statement { text, run }
}

pub(super) const SELECT: Statement =
    Statement { text: "SELECT count", run: |data, handler| handler.read = *data.row("count") };
/// Writes back what [`SELECT`] has read, plus one.
pub(super) const UPDATE: Statement =
    Statement { text: "UPDATE count", run: |data, handler| *data.row("count") = handler.read + 1 };
pub(super) const INCREMENT: Statement =
    Statement { text: "INCREMENT count", run: |data, _| *data.row("count") += 1 };
pub(super) const SHOW_COUNT: Statement = Statement {
    text: "SELECT count",
    run: |data, handler| handler.body = json!({ "count": data.row("count") }),
};

pub(super) struct Service {
    /// The value of `[config]`.
    pub(super) config: Value,
    pub(super) replicas: usize,
    /// Whether the statements are decoded as SQL, and the service has tables.
    pub(super) has_sql: bool,
    /// When a failed job begins again.
    pub(super) job_retry: Option<Span>,
    handlers: BTreeMap<&'static str, Vec<Statement>>,
}

impl Service {
    /// Creates a service with the operations `write` (`POST /item`) and `read` (`GET /item`).
    pub(super) fn new(write: &[Statement], read: Statement) -> Service {
        let config = json!({ "asks": "web", "programs": { "web": { "command": ["web"] } } });
        Service { config, replicas: 1, has_sql: false, job_retry: None, handlers: BTreeMap::new() }
            .with("write", json!({ "http": "POST /item" }), write)
            .with("read", json!({ "http": "GET /item" }), &[read])
    }

    /// Adds or replaces an operation.
    pub(super) fn with(
        mut self,
        name: &'static str,
        declaration: Value,
        statements: &[Statement],
    ) -> Service {
        self.config["operations"][name] = declaration;
        self.handlers.insert(name, statements.to_vec());
        self
    }

    /// Adds a job that runs a second after each successful `write`.
    pub(super) fn with_job(mut self, statements: &[Statement], retry: Option<Span>) -> Service {
        self.handlers.insert("job", statements.to_vec());
        Service { has_sql: true, job_retry: retry, ..self }
    }

    pub(super) fn has_job(&self) -> bool {
        self.handlers.contains_key("job")
    }

    pub(super) fn statements(&self, operation: &str) -> &[Statement] {
        &self.handlers[operation]
    }
}
