//! A database's command-line client that runs on a node, and takes queries on its standard input.

use super::dialect::{Dialect, END};
use super::nodes::Nodes;
use squall::prelude::{NodeId, Time};
use squall_tracer::ipc::{Command, ExitStatus, Input, JobId};

const SIGKILL: i32 = 9;

/// Why a client has not answered. The client does not run afterwards.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Failure {
    /// The client or one of its libraries is not installed.
    NoClient,
    Locked,
    TooLarge,
    Timeout,
    /// The client has exited for another reason, such as a refused login or an error of the query.
    Exited,
}

pub(super) struct Session {
    node: NodeId,
    job: JobId,
    dialect: &'static Dialect,
}

impl Session {
    /// Starts a client, and waits until it has logged in.
    pub(super) fn open(
        nodes: &mut Nodes<'_>,
        node: NodeId,
        dialect: &'static Dialect,
        mut command: Command,
        deadline: Time,
    ) -> Result<Session, Failure> {
        if nodes.cx.now() >= deadline || !nodes.is_up(node) {
            return Err(Failure::Timeout);
        }
        (command.has_stdin, command.may_be_missing) = (true, true);
        command.stop_signal = Some(SIGKILL);
        // Loading a locale takes time, and would translate the client's messages.
        command.environment.push(("LC_ALL".to_string(), "C".to_string()));
        let session = Session { node, job: nodes.run.next_job_id(), dialect };
        nodes.run.database_tap.borrow_mut().add_client(node, session.job);
        nodes.send(node, Input::Spawn(session.job, Box::new(command)));
        session.ask(nodes, "", deadline)?;
        Ok(session)
    }

    /// Returns the lines that the client prints for `query`.
    pub(super) fn ask(
        &self,
        nodes: &mut Nodes<'_>,
        query: &str,
        deadline: Time,
    ) -> Result<String, Failure> {
        let input = format!("{query}\n{}\n", self.dialect.print_end);
        nodes.send(self.node, Input::Stdin(self.job, input.into_bytes()));
        let result = loop {
            if let Some(result) = self.take_result(nodes) {
                break result;
            } else if !nodes.step(deadline) {
                break Err(Failure::Timeout);
            }
        };
        if matches!(result, Err(Failure::Timeout | Failure::TooLarge)) {
            self.close(nodes);
        }
        result
    }

    pub(super) fn close(&self, nodes: &mut Nodes<'_>) {
        nodes.send(self.node, Input::Terminate(self.job));
    }

    fn take_result(&self, nodes: &Nodes<'_>) -> Option<Result<String, Failure>> {
        let mut tap = nodes.run.database_tap.borrow_mut();
        let client = tap.client(self.job);
        let result = if client.has_overflowed {
            Err(Failure::TooLarge)
        } else if let Some(lines) = strip_end(&client.stdout) {
            Ok(String::from_utf8_lossy(lines).into_owned())
        } else if *client.exit.as_ref()? == ExitStatus::Code(127) {
            Err(Failure::NoClient)
        } else if String::from_utf8_lossy(&client.stderr).contains(self.dialect.lock_error) {
            Err(Failure::Locked)
        } else {
            Err(Failure::Exited)
        };
        (client.stdout, client.stderr) = Default::default();
        Some(result)
    }
}

/// Returns the lines before [`END`], if that is the last line of `output`.
fn strip_end(output: &[u8]) -> Option<&[u8]> {
    let lines = output.strip_suffix(b"\n")?.strip_suffix(END.as_bytes())?;
    (lines.is_empty() || lines.ends_with(b"\n")).then_some(lines)
}
