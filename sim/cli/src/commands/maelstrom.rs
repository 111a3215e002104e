//! `squall maelstrom test`: translates Maelstrom's command-line options into a scenario file and
//! runs that scenario.

use crate::args::{self, ParsedArgs};
use crate::catalogue::Catalogue;
use crate::host::console::Console;
use crate::host::exit::{CliError, Exit};
use crate::options::heading;
use clap::ValueEnum;
use squall_config::toml;
use std::ffi::OsString;
use std::fmt::Write;
use std::path::Path;
use std::{fs, io};

/// The first line of a generated scenario file. Only files with this prefix may be overwritten.
const GENERATED_HEADER: &str = "# Written by `squall maelstrom test`";

/// The length of the fault-free phase at the end of a run, in seconds.
const CALM_SECS: u64 = 12;

/// Arguments of `squall maelstrom`: Maelstrom's options under their original names, plus squall's
/// own.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(crate) struct MaelstromArgs {
    /// The Maelstrom subcommand; only `test` is supported.
    #[arg(value_name = "test", value_parser = parse_action)]
    action: MaelstromAction,
    /// The Maelstrom workload to run.
    #[arg(short, long, value_name = "NAME", default_value = "lin-kv")]
    #[arg(help_heading = heading::WORKLOAD)]
    workload: String,
    /// The program that runs on every node.
    #[arg(long, value_name = "FILE", help_heading = heading::CLUSTER)]
    bin: String,
    /// Arguments to pass to the program, after `--`.
    #[arg(value_name = "ARGS", last = true)]
    arguments: Vec<String>,
    /// The number of nodes, named n0, n1, …; by default there are five, named n1 to n5.
    #[arg(long, value_name = "N", help_heading = heading::CLUSTER)]
    node_count: Option<u32>,
    /// The names of the nodes, such as n1,n2,n3; --node-count overrides them.
    #[arg(short, long, alias = "node", value_name = "NAMES", value_delimiter = ',')]
    #[arg(help_heading = heading::CLUSTER)]
    nodes: Vec<String>,
    /// The number of clients, each with one request in flight; 4n means four per node.
    #[arg(long, value_name = "N|Nn", default_value = "1n", help_heading = heading::WORKLOAD)]
    concurrency: String,
    /// The duration of the workload and the faults, in simulated seconds.
    #[arg(long, value_name = "SECONDS", default_value_t = 60, help_heading = heading::WORKLOAD)]
    time_limit: u32,
    /// The total number of operations per second, across all clients.
    #[arg(long, value_name = "RATE", default_value_t = 5.0, help_heading = heading::WORKLOAD)]
    rate: f64,
    /// The mean latency between nodes in milliseconds; 0 means 0.1 ms.
    #[arg(long, value_name = "MILLIS", default_value_t = 0, help_heading = heading::FAULTS)]
    latency: u32,
    /// The distribution of message latencies.
    #[arg(long, value_name = "TYPE", default_value = "constant", help_heading = heading::FAULTS)]
    latency_dist: LatencyDistribution,
    /// Random faults to inject, separated by commas.
    #[arg(long, value_name = "FAULTS", value_delimiter = ',', help_heading = heading::FAULTS)]
    nemesis: Vec<Nemesis>,
    /// The mean time between two faults of the same kind, in seconds.
    #[arg(long, value_name = "SECONDS", default_value_t = 10, help_heading = heading::FAULTS)]
    nemesis_interval: u32,
    /// The node topology for `broadcast`: line, grid, tree, tree2, tree3, tree4 or total.
    #[arg(long, value_name = "SPEC", default_value = "grid", help_heading = heading::CLUSTER)]
    topology: String,
    /// The isolation level to check transactions against.
    #[arg(long, value_name = "MODEL", default_value = "strict-serializable")]
    #[arg(help_heading = heading::CHECKS)]
    consistency_models: String,
    /// The number of keys in use at any one time.
    #[arg(long, value_name = "N", help_heading = heading::WORKLOAD)]
    key_count: Option<u32>,
    /// The maximum number of steps in a transaction; 4 by default.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1000))]
    #[arg(help_heading = heading::WORKLOAD)]
    max_txn_length: Option<u32>,
    /// The maximum number of writes to a key before transactions move to a new key; 16 by default.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1000))]
    #[arg(help_heading = heading::WORKLOAD)]
    max_writes_per_key: Option<u32>,
    /// The fraction of operations that must succeed: total, or a number from 0 to 1.
    #[arg(long, value_name = "total|SHARE", help_heading = heading::CHECKS)]
    availability: Option<String>,
    /// The fraction of messages between nodes that are lost, such as 5%.
    #[arg(long, value_name = "SHARE", help_heading = heading::FAULTS)]
    loss: Option<String>,
    /// The fraction of messages between nodes that are delivered twice, such as 5%.
    #[arg(long, value_name = "SHARE", help_heading = heading::FAULTS)]
    duplication: Option<String>,
    /// The seed, in decimal or hex (0x…); by default a random seed is chosen and printed.
    #[arg(long, value_name = "N", conflicts_with = "seeds", help_heading = heading::SELECTION)]
    seed: Option<String>,
    /// Run several seeds: 100 means 0..100, and 5..=9 includes 9.
    #[arg(long, alias = "test-count", value_name = "N|A..B|A..=B")]
    #[arg(help_heading = heading::SELECTION)]
    seeds: Option<String>,
    /// The number of parallel runs; by default one per core. Does not affect the result.
    #[arg(long, value_name = "N", help_heading = heading::EXECUTION)]
    jobs: Option<usize>,
    /// Write the scenario to this file; by default to maelstrom-WORKLOAD.toml.
    #[arg(long, value_name = "FILE", help_heading = heading::OUTPUT)]
    scenario: Option<String>,
    /// Save each node's files and standard error output in this directory.
    #[arg(long, value_name = "DIR", help_heading = heading::OUTPUT)]
    keep: Option<String>,
    /// Print every event as it happens.
    #[arg(long, alias = "log-net-send", alias = "log-net-recv", alias = "log-stderr")]
    #[arg(help_heading = heading::OUTPUT)]
    events: bool,
    /// Repeat the run in a second process and compare the two event by event.
    #[arg(long, help_heading = heading::CHECKS)]
    check_determinism: bool,
    /// Print JSON: one line per run, plus a summary if there are several runs.
    #[arg(long, help_heading = heading::OUTPUT)]
    json: bool,
}

const AFTER: &str = "\
The test is written to a scenario file. Pass that file and the seed of a failing run to
`squall run`, `shrink`, `replay` or `explain`.";

/// A supported Maelstrom subcommand.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum MaelstromAction {
    Test,
}

fn parse_action(arg: &str) -> Result<MaelstromAction, &'static str> {
    match arg {
        "test" => Ok(MaelstromAction::Test),
        "serve" => {
            Err("`squall replay FILE --seed N` shows a run, and `squall report FILE --seed N \
                        --html run.html` writes it for a browser")
        }
        _ => Err("write `squall maelstrom test`"),
    }
}

/// The distribution of message latencies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum LatencyDistribution {
    /// Every message has the same latency.
    Constant,
    /// Uniform between 0 and twice the mean.
    Uniform,
    /// Exponentially distributed around the mean.
    Exponential,
}

/// A kind of fault that `--nemesis` can inject.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Nemesis {
    /// Partitions between groups of nodes.
    Partition,
    /// One-way partitions, in which a node can only send or only receive.
    OneWay,
    /// Process kills and power losses, followed by a restart.
    Kill,
    /// Process pauses.
    Pause,
    /// Wall clock offsets of up to ten seconds.
    Clock,
}

/// Formats a `[chaos]` table that injects each kind of fault every `seconds` on average.
fn format_chaos_table(faults: &[Nemesis], seconds: u32, nodes: u32) -> String {
    let (half, every) = (u64::from(seconds) * 500, format!("every = \"{seconds}s\""));
    let duration = format!("\"{half}ms..{seconds}s\"");
    let mut shapes = Vec::new();
    if faults.contains(&Nemesis::Partition) {
        shapes.extend(["halves", "isolate-one", "minority"]);
        // With only two nodes, a ring partition would not block any link.
        shapes.extend((nodes > 2).then_some("majorities-ring"));
    }
    if faults.contains(&Nemesis::OneWay) {
        shapes.push("one-way");
    }
    let mut text = String::from("\n[chaos]\n");
    if !shapes.is_empty() {
        text += &format!("partition = {{ {every}, for = {duration}, shapes = {shapes:?} }}\n");
    }
    for (fault, keys) in [
        (Nemesis::Kill, format!("crash = {{ {every}, down = {duration} }}\n")),
        (Nemesis::Pause, format!("pause = {{ {every}, for = {duration} }}\n")),
        (
            Nemesis::Clock,
            format!("clock = {{ {every}, for = {duration}, offset = \"-10s..10s\" }}\n"),
        ),
    ] {
        if faults.contains(&fault) {
            text += &keys;
        }
    }
    text
}

/// Formats `[[faults]]` entries that inject one fault of each kind early in the run. Without them,
/// some seeds would have no faults, because `[chaos]` is random.
fn format_initial_faults(faults: &[Nemesis], interval: u32, time_limit: u32) -> String {
    let window = u64::from(interval.min(time_limit)) * 1000;
    let at = format!("at = \"{}ms..{}ms\"", window / 10, window / 2);
    let duration = format!("\"{}ms..{interval}s\"", u64::from(interval) * 500);
    let random_node = "nodes = \"random 1\"";
    let mut text = String::new();
    for (fault, keys) in [
        (Nemesis::Partition, format!("for = {duration}\npartition = \"random-split\"")),
        (Nemesis::OneWay, format!("for = {duration}\npartition = \"one-way\"")),
        (Nemesis::Kill, format!("{random_node}\ncrash = {{ down = {duration} }}")),
        (Nemesis::Pause, format!("for = {duration}\n{random_node}\npause = {{}}")),
        (
            Nemesis::Clock,
            format!("for = {duration}\n{random_node}\nclock = {{ offset = \"-10s..10s\" }}"),
        ),
    ] {
        if faults.contains(&fault) {
            text += &format!("\n[[faults]]\n{at}\n{keys}\n");
        }
    }
    text
}

/// Writes the scenario file for the given options and passes it to `squall run`.
pub(crate) fn run_maelstrom_test(
    catalogue: &Catalogue,
    options: &MaelstromArgs,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    let MaelstromAction::Test = options.action;
    let path = match &options.scenario {
        Some(path) => path.clone(),
        None => format!("maelstrom-{}.toml", options.workload),
    };
    write_scenario_file(&path, &options.to_scenario_toml()?)?;
    console.eprint_line(&format!("scenario written to {path}"));
    let jobs = options.jobs.map(|jobs| jobs.to_string());
    let mut command = vec!["squall", "run", &path];
    for (name, value) in [
        ("--seed", &options.seed),
        ("--seeds", &options.seeds),
        ("--jobs", &jobs),
        ("--keep", &options.keep),
    ] {
        command.extend(value.iter().flat_map(|value| [name, value.as_str()]));
    }
    for (name, is_set) in [
        ("--events", options.events),
        ("--check-determinism", options.check_determinism),
        ("--json", options.json),
    ] {
        command.extend(is_set.then_some(name));
    }
    match args::parse(command.into_iter().map(OsString::from)) {
        ParsedArgs::Command(_, command) => crate::dispatch(catalogue, &command, console),
        ParsedArgs::Invalid(message) => Err(CliError::Usage(message)),
        ParsedArgs::HelpOrVersion(_) | ParsedArgs::Guide(_) | ParsedArgs::MissingCommand(_) => {
            unreachable!("the generated arguments are a `run` command without --help")
        }
    }
}

/// Writes the scenario file. Refuses to overwrite a file that this command did not generate.
fn write_scenario_file(path: &str, text: &str) -> Result<(), CliError> {
    let refuse = |reason: String| Err(CliError::Usage(format!("cannot write {path}: {reason}")));
    match fs::read_to_string(path) {
        Ok(old) if !old.starts_with(GENERATED_HEADER) => {
            return refuse("this command did not write it; name another with --scenario".into());
        }
        Err(error) if error.kind() != io::ErrorKind::NotFound => return refuse(error.to_string()),
        _ => {}
    }
    fs::write(path, text).or_else(|error| refuse(error.to_string()))
}

impl MaelstromArgs {
    /// Generates the TOML text of the scenario for these options.
    fn to_scenario_toml(&self) -> Result<String, CliError> {
        if self.node_count == Some(0) || self.time_limit == 0 || self.nemesis_interval == 0 {
            return usage_error(
                "--node-count, --time-limit and --nemesis-interval must be at least 1",
            );
        }
        if !(0.001..=1e6).contains(&self.rate) {
            return usage_error(&format!("--rate {}: must be from 0.001 to 1000000", self.rate));
        }
        let (nodes, first) = self.node_range()?;
        let is_partition = |fault: &Nemesis| matches!(fault, Nemesis::Partition | Nemesis::OneWay);
        if nodes == 1 && self.nemesis.iter().any(is_partition) {
            return usage_error("--nemesis: a partition needs at least 2 nodes");
        }
        let mut text = format!(
            "{GENERATED_HEADER}, which overwrites it. Copy it before editing.
format = 1

[scenario]
about    = {}
protocol = \"maelstrom\"
duration = \"{}s\"
calm     = \"{CALM_SECS}s\"                     # recovery, then final reads

[cluster]
nodes   = {nodes}
first   = {first}                         # the first node is n{first}
clients = {}

[config]
workload = {}
command  = [{}]
topology = {}
consistency_model = {}
{}
[network]
latency = {}
",
            toml::quote(&format!("{} on Maelstrom's workload {}", self.bin, self.workload)),
            u64::from(self.time_limit) + CALM_SECS,
            self.client_count(nodes)?,
            toml::quote(&self.workload),
            self.format_command(),
            toml::quote(&self.topology),
            toml::quote(&self.consistency_models),
            self.format_txn_limits(),
            self.format_latency(),
        );
        let mut line =
            |line: String| writeln!(text, "{line}").expect("writing to a String cannot fail");
        for (key, share) in [("loss", &self.loss), ("duplication", &self.duplication)] {
            share.iter().for_each(|share| line(format!("{key} = {}", toml::quote(share))));
        }
        line(format!("\n[workload]\narrivals = {{ poisson = \"{}/s\" }}", self.rate));
        line("one_at_a_time = true".to_string());
        line(format!("timeout  = \"{}ms\"", self.client_timeout_ms()));
        self.key_count.iter().for_each(|keys| line(format!("keys     = {keys}")));
        if !self.nemesis.is_empty() {
            let first =
                format_initial_faults(&self.nemesis, self.nemesis_interval, self.time_limit);
            line(format_chaos_table(&self.nemesis, self.nemesis_interval, nodes) + &first);
        }
        if let Some(given) = &self.availability {
            let share = parse_availability(given)?;
            line(format!("\n[measures]\navailability = {{ min = \"{}%\" }}", share * 100.0));
        }
        Ok(text)
    }

    /// Returns the node count and the number at which node names start, such as 1 for `n1`.
    fn node_range(&self) -> Result<(u32, u8), CliError> {
        if let Some(count) = self.node_count {
            return Ok((count, 0));
        }
        let Some(name) = self.nodes.first() else { return Ok((5, 1)) };
        let count = self.nodes.len() as u32;
        if let Some(first) = name.strip_prefix('n').and_then(|number| number.parse::<u8>().ok()) {
            let expected = (0..count).map(|index| format!("n{}", u32::from(first) + index));
            if expected.collect::<Vec<String>>() == self.nodes {
                return Ok((count, first));
            }
        }
        let given = self.nodes.join(",");
        usage_error(&format!("--nodes {given}: expected consecutive names such as n1,n2,n3"))
    }

    /// Formats the transaction limits that the user specified as `[config]` lines.
    fn format_txn_limits(&self) -> String {
        let keys = [
            ("max_txn_length", self.max_txn_length),
            ("max_writes_per_key", self.max_writes_per_key),
        ];
        let given = keys.into_iter().filter_map(|(key, limit)| Some((key, limit?)));
        given.map(|(key, limit)| format!("{key} = {limit}\n")).collect()
    }

    fn client_count(&self, nodes: u32) -> Result<u32, CliError> {
        let clients = match self.concurrency.strip_suffix('n') {
            Some(times) => times.parse::<u32>().ok().and_then(|times| times.checked_mul(nodes)),
            None => self.concurrency.parse().ok(),
        };
        let given = &self.concurrency;
        clients.filter(|clients| *clients > 0).ok_or_else(|| {
            CliError::Usage(format!("--concurrency {given}: expected a number such as 10 or 4n"))
        })
    }

    /// Formats the program and its arguments as TOML array elements. A file in the current
    /// directory gets a `./` prefix so that it is not looked up in `PATH`.
    fn format_command(&self) -> String {
        let is_local = !self.bin.contains('/') && Path::new(&self.bin).is_file();
        let bin = if is_local { format!("./{}", self.bin) } else { self.bin.clone() };
        let args = std::iter::once(&bin).chain(&self.arguments);
        args.map(|arg| toml::quote(arg)).collect::<Vec<String>>().join(", ")
    }

    fn format_latency(&self) -> String {
        let mean = if self.latency == 0 { "100us".into() } else { format!("{}ms", self.latency) };
        match self.latency_dist {
            LatencyDistribution::Constant => format!("{{ constant = \"{mean}\" }}"),
            LatencyDistribution::Uniform => {
                format!("\"0ms..{}ms\"", u64::from(self.latency.max(1)) * 2)
            }
            LatencyDistribution::Exponential => {
                format!("{{ exponential = {{ mean = \"{mean}\" }} }}")
            }
        }
    }

    /// Returns the client timeout in milliseconds, which matches Maelstrom's.
    fn client_timeout_ms(&self) -> u64 {
        if self.workload == "lin-kv" { (u64::from(self.latency) * 10).max(1000) } else { 5000 }
    }
}

/// Parses the value of `--availability` as a fraction from 0 to 1.
fn parse_availability(text: &str) -> Result<f64, CliError> {
    let share = if text == "total" { Ok(1.0) } else { text.parse::<f64>() };
    match share {
        Ok(share) if (0.0..=1.0).contains(&share) => Ok(share),
        _ => {
            usage_error(&format!("--availability {text}: expected `total` or a number from 0 to 1"))
        }
    }
}

fn usage_error<T>(message: &str) -> Result<T, CliError> {
    Err(CliError::Usage(message.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use squall_engine::scenario::Document;
    use squall_engine::scenario::tables::Nodes;

    /// Converts a command line to scenario TOML, or returns the error message.
    fn generate_scenario(line: &str) -> Result<String, String> {
        match args::parse(line.split(' ').map(OsString::from)) {
            ParsedArgs::Command(_, command) => match *command {
                args::Command::Maelstrom(options) => {
                    options.to_scenario_toml().map_err(|error| match error {
                        CliError::Usage(message) => message,
                        _ => panic!("{line}: expected a usage error"),
                    })
                }
                _ => panic!("{line}: expected the maelstrom command"),
            },
            ParsedArgs::Invalid(message) => Err(message),
            _ => panic!("{line}: no command"),
        }
    }

    #[test]
    fn options_map_to_scenario_keys() {
        let line = "squall maelstrom test -w broadcast --bin ./broadcast --node-count 25 \
                    --time-limit 20 --rate 100 --latency 100 --latency-dist exponential \
                    --concurrency 2n --nemesis partition,one-way,kill,pause,clock --topology tree4 \
                    --key-count 7 --max-txn-length 3 --max-writes-per-key 9 \
                    --availability 0.9 --loss 5% --duplication 1% -- fast";
        let line = line.split_whitespace().collect::<Vec<_>>().join(" ");
        let text = generate_scenario(&line).expect("the options are valid");
        let document = Document::parse("test", &text).expect("the output is valid TOML");
        let parsed = document.scenario().expect("the output is a valid scenario");
        assert_eq!(parsed.cluster.clients, 50);
        assert!(parsed.workload.one_at_a_time);
        let fault_kinds: Vec<&str> =
            parsed.faults.iter().map(|fault| fault.kind().name()).collect();
        assert_eq!(fault_kinds, ["partition", "partition", "crash", "pause", "clock"]);
        assert_eq!(parsed.scenario.duration.to_string(), "32s");
        for key in [
            "nodes   = 25",
            "first   = 0",
            "command  = [\"./broadcast\", \"fast\"]",
            "topology = \"tree4\"",
            "latency = { exponential = { mean = \"100ms\" } }",
            "loss = \"5%\"",
            "poisson = \"100/s\"",
            "keys     = 7",
            "max_txn_length = 3",
            "max_writes_per_key = 9",
            "crash = {",
            "availability = { min = \"90%\" }",
        ] {
            assert!(text.contains(key), "{key} is not in\n{text}");
        }
    }

    #[test]
    fn node_options_determine_node_count_and_numbering() {
        for (options, nodes, first) in [
            ("", 5, 1),
            (" --nodes n1,n2,n3", 3, 1),
            (" --nodes n0", 1, 0),
            (" -n n4 --node n5", 2, 4),
            (" --nodes n1,n2,n3 --node-count 4", 4, 0),
        ] {
            let text = generate_scenario(&format!("squall maelstrom test --bin ./x{options}"));
            let document = Document::parse("test", &text.expect(options)).expect(options);
            let parsed = document.scenario().expect(options);
            let cluster = (parsed.cluster.nodes, parsed.cluster.first);
            assert_eq!(cluster, (Nodes::Count(nodes), first), "{options}");
        }
    }

    #[test]
    fn largest_latency_and_time_limit_do_not_overflow() {
        let line = "squall maelstrom test --bin ./x --latency 4294967295 --latency-dist uniform \
                    --time-limit 4294967295";
        let text = generate_scenario(line).expect("the options are valid");
        for key in [
            "duration = \"4294967307s\"",
            "latency = \"0ms..8589934590ms\"",
            "timeout  = \"42949672950ms\"",
        ] {
            assert!(text.contains(key), "{key} is not in\n{text}");
        }
    }

    #[test]
    fn invalid_options_are_rejected() {
        for (rest, expected) in [
            ("--concurrency many", "--concurrency many: expected a number such as 10 or 4n"),
            (
                "--node-count 0",
                "--node-count, --time-limit and --nemesis-interval must be at least 1",
            ),
            ("--node-count 1 --nemesis partition", "--nemesis: a partition needs at least 2 nodes"),
            ("--rate 0", "--rate 0: must be from 0.001 to 1000000"),
            ("--nodes n1,n3", "--nodes n1,n3: expected consecutive names such as n1,n2,n3"),
            ("--nodes ant,bee", "--nodes ant,bee: expected consecutive names such as n1,n2,n3"),
            (
                "--max-txn-length 0",
                "invalid value '0' for '--max-txn-length <N>': 0 is not in 1..=1000",
            ),
            ("--availability 2", "--availability 2: expected `total` or a number from 0 to 1"),
        ] {
            let result = generate_scenario(&format!("squall maelstrom test --bin ./x {rest}"));
            assert_eq!(result, Err(expected.to_string()));
        }
    }
}
