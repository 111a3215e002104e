//! The command line of a deployed protocol.

use crate::server::{Server, Storage};
use crate::{Client, Deployable, Error, invalid, peers::Peers, tcp::Tcp};
use clap::Parser;
use serde_json::json;
use signal_hook::consts::{SIGINT, SIGTERM};
use squall_engine::units::Span;
use std::io::{self, BufRead, Write};
use std::process::{self, ExitCode, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::{net::SocketAddr, path::Path, path::PathBuf, sync::Arc, thread, time::Duration};

/// Runs a protocol's nodes as real processes, without authentication or encryption.
#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    command: Command,
    /// All nodes as [KIND=]HOST:PORT, in the same order for every node and client.
    #[arg(long, global = true, default_value = "127.0.0.1:7001,127.0.0.1:7002,127.0.0.1:7003")]
    peers: String,
    /// The parent of the nodes' data directories; by default `data`, or none for `maelstrom`.
    #[arg(long, global = true, value_name = "DIR")]
    data: Option<PathBuf>,
    /// Refuse to start a node that has no data directory, instead of creating one.
    #[arg(long, global = true)]
    require_data: bool,
    /// A TOML file with the keys of a scenario's `[config]`.
    #[arg(long, global = true, value_name = "FILE")]
    config: Option<PathBuf>,
}

impl Args {
    fn storage(&self) -> Storage<'_> {
        let parent = self.data.as_deref().unwrap_or(Path::new("data"));
        Storage { parent, must_exist: self.require_data }
    }
}

#[derive(clap::Subcommand)]
enum Command {
    /// Start every node on this machine, each as a process.
    Cluster,
    /// Run one node, such as n1.
    Node {
        name: String,
        /// Listen here instead of on the node's address in --peers.
        #[arg(long, value_name = "IP:PORT")]
        listen: Option<SocketAddr>,
        /// Tell the node that its earlier data directory was lost.
        #[arg(long)]
        disk_lost: bool,
        /// Stop at the end of standard input, so that no node outlives `cluster`.
        #[arg(long, hide = true)]
        attached: bool,
    },
    /// Send an operation in JSON, and print its result.
    Call {
        operation: String,
        /// How long to wait for the result.
        #[arg(long, default_value = "5s")]
        timeout: Span,
        /// Append the operation and its outcome to a history for `squall check`.
        #[arg(long, value_name = "FILE")]
        history: Option<PathBuf>,
    },
    /// Run one node of Maelstrom's workload lin-kv, on standard input and output.
    Maelstrom,
}

/// Runs the command line: `cluster`, `node`, `call` or `maelstrom`. The exit code is 2 for bad
/// input, 4 if an operation may have taken effect, and 1 for any other failure.
#[must_use]
pub fn main<P: Deployable>() -> ExitCode {
    let args = Args::parse();
    run::<P>(&args).unwrap_or_else(|error| {
        eprintln!("error: {error}");
        let is_call = matches!(args.command, Command::Call { .. });
        ExitCode::from(match error {
            Error::Invalid(_) => 2,
            _ if is_call && !error.had_no_effect() => 4,
            _ => 1,
        })
    })
}

fn run<P: Deployable>(args: &Args) -> Result<ExitCode, Error> {
    let mut config = P::Config::default();
    if let Some(path) = &args.config {
        let text = std::fs::read_to_string(path).map_err(|it| invalid(path.display(), it))?;
        config = toml::from_str(&text).map_err(|it| invalid(path.display(), it))?;
    }
    let stop = Arc::new(AtomicBool::new(false));
    match &args.command {
        Command::Cluster => {
            return run_cluster(args, &Peers::parse::<P>(&args.peers, &config)?, &stop);
        }
        Command::Maelstrom => {
            let has_storage = args.data.is_some() || args.require_data;
            crate::maelstrom::serve::<P>(&config, has_storage.then(|| args.storage()))?;
        }
        Command::Node { name, listen, disk_lost, attached } => {
            let peers = Peers::parse::<P>(&args.peers, &config)?;
            let id = peers.roster.find(name).filter(|id| !id.is_client());
            let id =
                id.ok_or_else(|| invalid(name, format!("not a node of {}", peers.identity)))?;
            let own = &peers.addresses[id.index()];
            let address = listen.map_or(own.resolved.clone(), Ok).map_err(|error| {
                invalid(&own.text, format!("{error}; {name} needs this address, or --listen"))
            })?;
            let mut tcp = Tcp::new(&peers, id, Some(address)).map_err(|it| invalid(address, it))?;
            let storage = Some(args.storage());
            let server = Server::<P>::boot((&peers, id), &config, storage, *disk_lost, &mut tcp)?;
            stop_on_signals(&stop)?;
            if *attached {
                let stop = stop.clone();
                thread::spawn(move || {
                    let _ = io::copy(&mut io::stdin(), &mut io::sink());
                    stop.store(true, Ordering::Relaxed);
                });
            }
            let storage = server.describe_storage();
            println!("{name} listens on {address} (pid {}), and {storage}", process::id());
            server.run(&stop)?;
        }
        Command::Call { operation: text, timeout, history } => {
            let is_name = text.starts_with(char::is_alphabetic) && text != "null";
            let text = if is_name { &json!(text).to_string() } else { text };
            let operation =
                serde_json::from_str(text).map_err(|it| invalid("the operation", it))?;
            let timeout = Duration::from_nanos(timeout.as_nanos());
            let mut client = Client::<P>::new(&args.peers, config)?;
            if let Some(path) = history {
                client.record_history(path)?;
            }
            let answer = client.call(operation, timeout)?;
            writeln!(io::stdout(), "{}", json!(answer))?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn stop_on_signals(stop: &Arc<AtomicBool>) -> io::Result<()> {
    [SIGINT, SIGTERM]
        .into_iter()
        .try_for_each(|it| signal_hook::flag::register(it, stop.clone()).map(drop))
}

/// Starts the nodes one by one, so that bad input gives one error. Returns only after all of them
/// have ended, because a node that prints to a closed pipe would panic before its last sync.
fn run_cluster(args: &Args, peers: &Peers, stop: &Arc<AtomicBool>) -> Result<ExitCode, Error> {
    stop_on_signals(stop)?;
    let (mut relays, mut inputs, mut code) = (Vec::new(), Vec::new(), 0);
    for name in peers.roster.node_names() {
        let mut command = process::Command::new(std::env::current_exe()?);
        command.args(["node", &name, "--attached", "--peers", &args.peers]);
        for (flag, path) in [("--data", &args.data), ("--config", &args.config)] {
            command.args(path.iter().flat_map(|path| [flag.as_ref(), path.as_os_str()]));
        }
        command.args(args.require_data.then_some("--require-data"));
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        inputs.push(child.stdin.take());
        let output = io::BufReader::new(child.stdout.take().expect("the output is piped"));
        let mut lines = output.split(b'\n').map_while(Result::ok);
        let Some(first) = lines.next() else {
            code = child.wait()?.code().unwrap_or(1) as u8;
            break;
        };
        _ = writeln!(io::stdout(), "{}", String::from_utf8_lossy(&first));
        relays.push(thread::spawn(move || {
            lines.for_each(|it| {
                _ = writeln!(io::stdout(), "{name}: {}", String::from_utf8_lossy(&it))
            });
            child.wait().is_ok_and(|status| {
                _ = writeln!(io::stderr(), "{name} has ended with {status}");
                status.success()
            })
        }));
    }
    while code == 0 && !stop.load(Ordering::Relaxed) && !relays.iter().all(|it| it.is_finished()) {
        thread::sleep(Duration::from_millis(50));
    }
    drop(inputs);
    for relay in relays {
        code = code.max(u8::from(!relay.join().unwrap_or(false)));
    }
    Ok(ExitCode::from(code))
}
