//! Finds databases in the tracer's responses, and hides their clients from the checks of a run.

use super::dialect::Dialect;
use squall::prelude::NodeId;
use squall::sorted::VecSet;
use squall_tracer::ipc::{
    ExitStatus, Input, JobId, ProcessEvent, Request, Response, ServerPort, Stream, TapEvent,
    Warning,
};
use std::net::SocketAddrV4;

/// The limit on each stream of a client's answer to one query.
const MAX_OUTPUT: usize = 32 << 20;

#[derive(Default)]
pub(crate) struct DatabaseTap {
    pub(super) servers: Vec<FoundServer>,
    /// The nodes on which SQLite has locked a file.
    pub(super) sqlite_nodes: VecSet<NodeId>,
    clients: Vec<ClientState>,
    /// The node and the number of each open socket of a client.
    sockets: Vec<(NodeId, u64)>,
}

/// A database server that has bound a TCP port.
#[derive(Clone)]
pub(super) struct FoundServer {
    pub(super) node: NodeId,
    pub(super) dialect: &'static Dialect,
    pub(super) executable: String,
    pub(super) address: SocketAddrV4,
    /// Increases when the server is killed, and when it binds its port again.
    pub(super) restarts: u32,
}

/// What a client has done since its latest query.
pub(super) struct ClientState {
    node: NodeId,
    job: JobId,
    pub(super) stdout: Vec<u8>,
    pub(super) stderr: Vec<u8>,
    pub(super) has_overflowed: bool,
    pub(super) exit: Option<ExitStatus>,
}

impl DatabaseTap {
    pub(super) fn add_client(&mut self, node: NodeId, job: JobId) {
        let (stdout, stderr) = Default::default();
        let client = ClientState { node, job, stdout, stderr, has_overflowed: false, exit: None };
        self.clients.push(client);
    }

    pub(super) fn client(&mut self, job: JobId) -> &mut ClientState {
        self.find_client(job).expect("a client is added before it starts")
    }

    pub(super) fn server(&self, node: NodeId, dialect: &Dialect) -> Option<&FoundServer> {
        self.servers.iter().find(|server| server.node == node && server.dialect == dialect)
    }

    fn find_client(&mut self, job: JobId) -> Option<&mut ClientState> {
        self.clients.iter_mut().find(|client| client.job == job)
    }

    fn is_client(&self, job: JobId) -> bool {
        self.clients.iter().any(|client| client.job == job)
    }

    /// Records the databases in `response`, and removes from it what their clients have caused.
    pub(crate) fn intercept(&mut self, node: NodeId, request: &Request, response: &mut Response) {
        if request.inputs.iter().any(kills_processes) {
            self.record_kill(node);
        }
        for port in response.server_ports.drain(..) {
            self.record_port(node, port);
        }
        if response.has_sqlite_lock {
            self.sqlite_nodes.insert(node);
        }
        if !self.clients.iter().any(|client| client.node == node) {
            return;
        }
        let has_client_input = request.inputs.iter().any(|input| match input {
            Input::Spawn(job, _) | Input::Stdin(job, _) | Input::Terminate(job) => {
                self.is_client(*job)
            }
            _ => false,
        });
        let has_client_result = self.take_results(response);
        response.processes.retain(|(job, _)| !self.is_client(*job));
        response.taps.retain(|(socket, event)| !self.is_client_socket(node, *socket, event));
        if has_client_input || has_client_result {
            hide_server_reaction(response);
        }
    }

    fn record_kill(&mut self, node: NodeId) {
        for server in self.servers.iter_mut().filter(|server| server.node == node) {
            server.restarts += 1;
        }
        for client in self.clients.iter_mut().filter(|client| client.node == node) {
            client.exit.get_or_insert(ExitStatus::Signal("SIGKILL".to_string()));
        }
        self.sockets.retain(|(owner, _)| *owner != node);
    }

    /// Of a server's ports, keeps the default one, or else the first.
    fn record_port(&mut self, node: NodeId, ServerPort { address, executable }: ServerPort) {
        let Some(dialect) = Dialect::of_executable(&executable) else { return };
        let is_same = |server: &&mut FoundServer| server.node == node && server.dialect == dialect;
        let Some(server) = self.servers.iter_mut().find(is_same) else {
            self.servers.push(FoundServer { node, dialect, executable, address, restarts: 0 });
            return;
        };
        server.restarts += u32::from(address == server.address);
        if [server.address.port(), dialect.port].contains(&address.port()) {
            (server.executable, server.address) = (executable, address);
        }
    }

    /// Moves the clients' output and exits out of `response`. Returns true if there were any.
    fn take_results(&mut self, response: &mut Response) -> bool {
        let count = response.output.len() + response.exits.len();
        response.output.retain(|output| {
            let Some(client) = self.find_client(output.job) else { return true };
            let is_stdout = output.stream == Stream::Stdout;
            let stream = if is_stdout { &mut client.stdout } else { &mut client.stderr };
            client.has_overflowed |= stream.len() + output.bytes.len() > MAX_OUTPUT;
            if !client.has_overflowed {
                stream.extend_from_slice(&output.bytes);
            }
            false
        });
        response.exits.retain(|(job, status)| {
            let Some(client) = self.find_client(*job) else { return true };
            response.crash.take_if(|crash| *status == ExitStatus::Signal(crash.signal.clone()));
            client.exit = Some(status.clone());
            false
        });
        response.output.len() + response.exits.len() < count
    }

    fn is_client_socket(&mut self, node: NodeId, socket: u64, event: &TapEvent) -> bool {
        if let TapEvent::Opened { job: Some(job), .. } = event
            && self.is_client(*job)
        {
            self.sockets.push((node, socket));
        }
        let is_known = self.sockets.contains(&(node, socket));
        if matches!(event, TapEvent::Ended(_)) {
            self.sockets.retain(|open| *open != (node, socket));
        }
        is_known
    }
}

fn kills_processes(input: &Input) -> bool {
    matches!(
        input,
        Input::Kill | Input::PowerLoss { .. } | Input::PowerLossAs(_) | Input::Wipe { .. }
    )
}

/// A server logs a refused login or a failed query, and its worker may exit with an error. That
/// must not match `fail_on` or count as an unexpected exit. The output before a crash is kept.
fn hide_server_reaction(response: &mut Response) {
    if response.crash.is_some() || !response.exits.is_empty() {
        return;
    }
    response.output.retain(|output| {
        !matches!(output.stream, Stream::Stdout | Stream::Stderr | Stream::Redirected)
    });
    response.processes.retain(|(_, event)| match event {
        ProcessEvent::Exited(exit) => {
            exit.is_main || !exit.ports.is_empty() || matches!(exit.status, ExitStatus::Signal(_))
        }
        _ => true,
    });
    response
        .warnings
        .retain(|warning| !matches!(warning, Warning::ClosedPort(_) | Warning::Refused(_)));
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    const SERVER: JobId = JobId(1);
    const CLIENT: JobId = JobId(2);

    /// Returns a response in which each of `jobs` prints an error.
    fn errors_of(jobs: &[JobId]) -> Response {
        let mut response = Response::default();
        for job in jobs {
            let output = json!({"job": job, "stream": "Stderr", "bytes": b"ERROR"});
            response.output.push(serde_json::from_value(output).unwrap());
        }
        response
    }

    #[test]
    fn server_output_is_hidden_only_when_it_answers_a_client() {
        let (node, request, mut tap) =
            (NodeId::node(0), Request::default(), DatabaseTap::default());
        tap.add_client(node, CLIENT);
        let mut unrelated = errors_of(&[SERVER]);
        tap.intercept(node, &request, &mut unrelated);
        assert_eq!(unrelated.output.len(), 1);

        let mut refusal = errors_of(&[SERVER, CLIENT]);
        refusal.exits.push((CLIENT, ExitStatus::Code(2)));
        tap.intercept(node, &request, &mut refusal);
        assert!(refusal.output.is_empty() && refusal.exits.is_empty());
        assert_eq!(tap.client(CLIENT).stderr, b"ERROR");
        assert_eq!(tap.client(CLIENT).exit, Some(ExitStatus::Code(2)));

        let mut failure = errors_of(&[SERVER, CLIENT]);
        failure.exits.push((SERVER, ExitStatus::Code(1)));
        tap.intercept(node, &request, &mut failure);
        assert_eq!((failure.output.len(), failure.exits.len()), (1, 1));
    }

    #[test]
    fn server_is_known_by_its_executable_and_default_port() {
        let (node, mut tap) = (NodeId::node(0), DatabaseTap::default());
        for (executable, port) in
            [("/bin/web", 5432), ("/bin/mysqld", 33060), ("/bin/mysqld", 3306)]
        {
            let address = SocketAddrV4::new([0; 4].into(), port);
            tap.record_port(node, ServerPort { address, executable: executable.to_string() });
        }
        let found = tap.servers.iter().map(|server| (server.dialect.name, server.address.port()));
        assert_eq!(Vec::from_iter(found), [("MySQL", 3306)]);
    }
}
