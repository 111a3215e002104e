//! What reading a database needs of the nodes of a run.

use super::dialect::{Dialect, Login};
use crate::config::{Config, kind_of};
use crate::host::Run;
use crate::process::launch_command;
use crate::workloads::model::Operation;
use squall::engine::host::ScriptContext;
use squall::prelude::{NodeId, Span, Time};
use squall_tracer::ipc::{Command, FileRequest, Input};

/// How long a read waits for a node that is down or starting.
const START_TIMEOUT: Span = Span::secs(5);
const MAX_SECRET_SIZE: u64 = 4096;

pub(super) struct Nodes<'a> {
    pub(super) run: &'a Run,
    pub(super) config: &'a Config,
    pub(super) cx: &'a mut dyn ScriptContext<Operation>,
}

impl Nodes<'_> {
    pub(super) fn name(&self, node: NodeId) -> String {
        self.run.roster.name(node)
    }

    pub(super) fn is_up(&self, node: NodeId) -> bool {
        self.run.machine(node).is_booted()
    }

    /// Gives a node time to become ready. Returns false if it stays down.
    pub(super) fn wait_for_start(&mut self, node: NodeId) -> bool {
        let deadline = self.cx.now() + START_TIMEOUT;
        while (!self.is_up(node) || self.run.cluster().readiness(node) == Some(false))
            && self.step(deadline)
        {}
        self.is_up(node)
    }

    /// Returns false once `until` has come or the run has ended.
    pub(super) fn step(&mut self, until: Time) -> bool {
        self.cx.can_continue() && self.run.error().is_none() && self.cx.step(until)
    }

    /// Passes `input` to a node in its next step, unless the node is down.
    pub(super) fn send(&mut self, node: NodeId, input: Input) {
        if self.is_up(node) {
            self.run.machine(node).defer_inputs(vec![input]);
            self.cx.wake(node);
        }
    }

    /// Returns a command without words that has the environment of the node's program.
    pub(super) fn empty_command(&self, node: NodeId) -> Command {
        match self.config.programs.get(kind_of(node, &self.run.roster)) {
            Some(program) => launch_command(&[], program, node, self.run),
            None => Command::default(),
        }
    }

    /// Returns the user and the database of the first connection from a program to a server.
    pub(super) fn first_login(&self, server: NodeId, dialect: &Dialect) -> Option<Login> {
        let interceptor = self.run.interceptor.borrow();
        let login = interceptor.logins().iter().find(|login| {
            login.protocol == dialect.protocol
                && self.run.participant_at(*login.server.ip()) == Some(server)
        })?;
        let database = (!login.database.is_empty()).then(|| login.database.clone());
        Some(Login { user: Some(login.user.clone()), password: None, database })
    }

    /// Returns a variable of the node's program. As in the official images of databases, the
    /// variable `NAME_FILE` can name a file that has the value of `NAME`.
    pub(super) fn variable(&self, node: NodeId, name: &str) -> Option<String> {
        let environment = self.empty_command(node).environment;
        let find = |wanted: &str| {
            let (_, value) = environment.iter().rfind(|(name, _)| name == wanted)?;
            (!value.is_empty()).then(|| value.clone())
        };
        if let Some(value) = find(name) {
            return Some(value);
        }
        let paths = vec![find(&format!("{name}_FILE"))?];
        let request = FileRequest::Read { paths, max_size: MAX_SECRET_SIZE };
        let contents = self.run.request_files(node, request).pop()?.contents?;
        Some(String::from_utf8_lossy(&contents).trim_end_matches('\n').to_string())
    }
}
