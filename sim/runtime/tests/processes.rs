//! Runs a protocol of tasks and streams as processes. With `AS_NODE`, this binary is that protocol.

#![allow(clippy::disallowed_methods, reason = "these tests run outside the simulation")]

use libtest_mimic::{Arguments, Trial};
use squall::prelude::*;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Child, Command, ExitCode, Stdio};
use std::{env, fs, path::PathBuf};

/// n1 stores a number and streams that many chunks to n2, which replies to the client.
struct Relay;

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
enum Packet {
    Ask(Request<Register>),
    Chunk(u64),
    Padding(String),
    Tell(NodeId, Reply<Register>),
}

async fn relay(cx: squall::Handle<Packet>) {
    let mut chunks = Vec::new();
    loop {
        match cx.recv().await {
            (client, Packet::Ask(request)) => {
                // A write of 9000 + N stores 1 MiB, and sends N MiB before its reply.
                if let RegisterOp::Write(value @ 9000..) = *request.operation() {
                    let padding = || "x".repeat(1 << 20);
                    cx.with_context(move |cx| cx.disk().slot("padding").write(&padding()));
                    cx.sync().await.unwrap();
                    (9000..value).for_each(|_| cx.send(client, Packet::Padding(padding())));
                    cx.send(client, Packet::Tell(client, request.reply(RegisterAnswer::Value(0))));
                    continue;
                }
                if let RegisterOp::Write(value) = *request.operation() {
                    cx.with_context(move |cx| {
                        cx.work(Span::secs(1000));
                        cx.disk().slot("../next").write(&value);
                        cx.disk().slot::<u64>("../next").rename("value");
                        cx.always("lucky", value != 13);
                    });
                    cx.sync().await.unwrap();
                }
                let value =
                    cx.query_context(|cx| cx.disk().slot("value").read().unwrap_or(0)).await;
                for chunk in 0..value {
                    cx.send_when_writable(NodeId::node(1), Packet::Chunk(chunk)).await;
                }
                cx.sleep(Span::millis(1)).await;
                let reply = request.reply(RegisterAnswer::Value(value));
                cx.send(NodeId::node(1), Packet::Tell(client, reply));
            }
            (_, Packet::Chunk(chunk)) => chunks.push(chunk),
            (_, Packet::Padding(_)) => {}
            (_, Packet::Tell(client, reply)) => {
                let Some(&RegisterAnswer::Value(count)) = reply.answer() else { panic!() };
                assert!(chunks.drain(..).eq(0..count));
                cx.send(client, Packet::Tell(client, reply));
            }
        }
    }
}

impl Protocol for Relay {
    type Config = ();
    type Node = squall::TaskNode<Packet>;
    type Model = Register;
    const NAME: &'static str = "relay";
    const LINKS: Links = Links::Stream;

    fn node((): &(), _: Boot) -> Self::Node {
        squall::task_node(relay)
    }

    fn ask(request: Request<Register>, _: &Cluster<'_>) -> (NodeId, Packet) {
        (NodeId::node(0), Packet::Ask(request))
    }

    fn answer(packet: Packet) -> Option<Reply<Register>> {
        if let Packet::Tell(_, reply) = packet { Some(reply) } else { None }
    }
}

struct Pair {
    data: PathBuf,
    addresses: [String; 2],
    nodes: Vec<Child>,
}

impl Pair {
    fn command(&self, arguments: &str) -> Command {
        let mut command = Command::new(env::current_exe().unwrap());
        command.env("AS_NODE", "").args(["--peers", &self.addresses.join(","), "--data"]);
        command.arg(&self.data).args(arguments.split(' '));
        command
    }

    fn restart(&mut self) {
        self.kill();
        self.addresses = [(); 2]
            .map(|()| TcpListener::bind("127.0.0.1:0").unwrap())
            .map(|it| it.local_addr().unwrap().to_string());
        for name in ["n1", "n2"] {
            let mut command = self.command(&format!("node {name} --attached"));
            let mut node = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
            BufReader::new(node.stdout.take().unwrap()).lines().next().unwrap().unwrap();
            self.nodes.push(node);
        }
    }

    fn kill(&mut self) {
        for mut node in self.nodes.drain(..) {
            node.kill().and_then(|()| node.wait()).unwrap();
        }
    }

    #[track_caller]
    fn expect(&self, arguments: &str, code: i32, text: &str) {
        let output =
            self.command(&arguments.replace("call", "call --timeout 100s")).output().unwrap();
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(output.status.code() == Some(code) && printed.contains(text), "{printed}");
    }
}

fn journal_survives_kill_and_torn_tail_but_refuses_corruption(pair: &mut Pair) {
    for value in [1, 2500, 7] {
        pair.expect(&format!(r#"call {{"write":{value}}}"#), 0, &format!(":{value}}}"));
    }
    pair.kill();
    let path = pair.data.join("n1/journal");
    let mut bytes = fs::read(&path).unwrap();
    fs::write(&path, &bytes[..bytes.len() - 1]).unwrap();
    pair.restart();
    pair.restart();
    pair.expect("call read", 0, ":2500}");
    pair.kill();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(&path, bytes).unwrap();
    pair.expect("node n1 --listen 127.0.0.1:0", 2, "the journal is corrupt");
}

fn node_outlives_malformed_frames_but_not_a_failed_assertion(pair: &mut Pair) {
    let greeting = postcard::to_stdvec(&("relay (n1, n2)", NodeId::client(5))).unwrap();
    let greeting = [&[0, 0, 0, greeting.len() as u8], &greeting[..]].concat();
    for frame in [&[0, 0, 0, 1, 9][..], &[2, 0, 0, 0]] {
        let mut socket = TcpStream::connect(&pair.addresses[0]).unwrap();
        socket.write_all(&[&greeting, frame].concat()).unwrap();
        // An open connection would reach the limit with keepalives.
        assert!(socket.take(200).read_to_end(&mut Vec::new()).unwrap_or(0) < 200);
    }
    pair.expect("call read", 0, ":0}");
    pair.expect(r#"call {"write":13}"#, 4, "unknown");
    assert_eq!(pair.nodes[0].wait().unwrap().code(), Some(1));
}

fn journal_and_queues_stay_bounded(pair: &mut Pair) {
    pair.expect(r#"call {"write":5}"#, 0, ":5}");
    pair.expect(r#"call {"write":9070}"#, 4, "unknown");
    for _ in 0..9 {
        pair.expect(r#"call {"write":9002}"#, 0, ":0}");
    }
    assert!(fs::metadata(pair.data.join("n1/journal")).unwrap().len() < 8 << 20);
    pair.restart();
    pair.expect("call read", 0, ":5}");
}

fn cluster_ends_only_after_its_nodes(pair: &mut Pair) {
    pair.kill();
    let mut cluster = pair.command("cluster").stdout(Stdio::piped()).spawn().unwrap();
    BufReader::new(cluster.stdout.take().unwrap()).lines().nth(1).unwrap().unwrap();
    Command::new("sh").arg("-c").arg(format!("kill {}", cluster.id())).status().unwrap();
    assert!(cluster.wait().unwrap().success());
    pair.addresses.iter().for_each(|it| drop(TcpListener::bind(it).unwrap()));
}

fn bad_input_is_refused(pair: &mut Pair) {
    pair.expect("node n1 --listen 127.0.0.1:0", 2, "another process uses this directory");
    pair.expect("cluster", 2, "in use");
    pair.expect("node n3", 2, "n3: not a node of relay (n1, n2)");
    pair.expect("call erase", 2, "expected `read` or `write`");
    pair.expect("maelstrom", 2, "needs the model `Kv`");
    pair.kill();
    fs::copy(pair.data.join("n1/journal"), pair.data.join("n2/journal")).unwrap();
    pair.expect("node n2 --listen 127.0.0.1:0", 2, "belongs to n1 of relay");
}

fn trial(test: impl Fn(&mut Pair) + Send + 'static) -> Trial {
    let name = std::any::type_name_of_val(&test);
    Trial::test(name, move || {
        let data = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(name);
        let _ = fs::remove_dir_all(&data);
        let mut pair = Pair { data, addresses: Default::default(), nodes: Vec::new() };
        pair.restart();
        test(&mut pair);
        Ok(())
    })
}

fn main() -> ExitCode {
    if env::var_os("AS_NODE").is_some() {
        return squall_runtime::main::<Relay>();
    }
    let trials = vec![
        trial(journal_survives_kill_and_torn_tail_but_refuses_corruption),
        trial(node_outlives_malformed_frames_but_not_a_failed_assertion),
        trial(journal_and_queues_stay_bounded),
        trial(cluster_ends_only_after_its_nodes),
        trial(bad_input_is_refused),
    ];
    // In parallel, one test could take a port that another has just chosen.
    let arguments = Arguments { test_threads: Some(1), ..Arguments::from_args() };
    libtest_mimic::run(&arguments, trials).exit_code()
}
