//! Starts and calls the nodes of a test, by default two of `Relay` on loopback.

use std::io::{BufRead, BufReader};
use std::net::TcpListener;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::{env, fs, path::PathBuf, thread, time::Duration};

pub(crate) const PROTOCOL_VARIABLE: &str = "AS_PROTOCOL";
/// Ends a test that would hang. No test that passes waits this long.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(100);

pub(crate) struct NodeProcess {
    pub(crate) process: Child,
    /// The first line of standard output.
    pub(crate) announcement: String,
    errors: Receiver<String>,
}

impl NodeProcess {
    /// Runs a `node` command, and waits until it listens.
    pub(crate) fn start(mut command: Command) -> NodeProcess {
        command.arg("--attached").stdin(Stdio::piped());
        let mut process = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let (sender, errors) = channel();
        let lines = BufReader::new(process.stderr.take().unwrap()).lines();
        thread::spawn(move || lines.map_while(Result::ok).try_for_each(|line| sender.send(line)));
        let Some(Ok(announcement)) = BufReader::new(process.stdout.take().unwrap()).lines().next()
        else {
            let status = process.wait().unwrap();
            panic!("the node ended with {status}: {:?}", Vec::from_iter(errors));
        };
        NodeProcess { process, announcement, errors }
    }

    /// Waits for a line of standard error that contains `text`, and returns it.
    #[track_caller]
    pub(crate) fn expect_warning(&self, text: &str) -> String {
        let mut others = Vec::new();
        while let Ok(line) = self.errors.recv_timeout(TIMEOUT) {
            if line.contains(text) {
                return line;
            }
            others.push(line);
        }
        panic!("no line has `{text}`: {others:?}");
    }

    /// Kills the node, and returns the rest of its standard error.
    pub(crate) fn kill(mut self) -> Vec<String> {
        self.process.kill().and_then(|()| self.process.wait()).unwrap();
        self.errors.into_iter().collect()
    }
}

pub(crate) struct Pair {
    pub(crate) protocol: &'static str,
    pub(crate) data: PathBuf,
    pub(crate) addresses: Vec<String>,
    pub(crate) nodes: Vec<NodeProcess>,
}

pub(crate) fn free_addresses(count: usize) -> Vec<String> {
    let listeners: Vec<_> = (0..count).map(|_| TcpListener::bind("127.0.0.1:0").unwrap()).collect();
    listeners.iter().map(|listener| listener.local_addr().unwrap().to_string()).collect()
}

impl Pair {
    pub(crate) fn new(test: &str) -> Pair {
        let data = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(test);
        let _ = fs::remove_dir_all(&data);
        Pair { protocol: "relay", data, addresses: free_addresses(2), nodes: Vec::new() }
    }

    pub(crate) fn command(&self, arguments: &str) -> Command {
        let mut command = Command::new(env::current_exe().unwrap());
        command.env(PROTOCOL_VARIABLE, self.protocol).args(["--peers", &self.addresses.join(",")]);
        command.arg("--data").arg(&self.data).args(arguments.split(' '));
        command
    }

    pub(crate) fn start(&self, arguments: &str) -> NodeProcess {
        NodeProcess::start(self.command(arguments))
    }

    pub(crate) fn restart(&mut self) {
        self.kill();
        self.addresses = free_addresses(self.addresses.len());
        for number in 1..=self.addresses.len() {
            self.nodes.push(self.start(&format!("node n{number}")));
        }
    }

    pub(crate) fn kill(&mut self) {
        for node in self.nodes.drain(..) {
            node.kill();
        }
    }

    #[track_caller]
    pub(crate) fn expect(&self, arguments: &str, code: i32, text: &str) {
        let output =
            self.command(&arguments.replace("call", "call --timeout 100s")).output().unwrap();
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(output.status.code() == Some(code) && printed.contains(text), "{printed}");
    }
}
