//! `squall bench kernel`: measures the simulator's message throughput against a minimal event loop
//! that does the same work.

use crate::catalogue::Catalogue;
use crate::host::console::Console;
use crate::host::exit::{CliError, Exit};
use crate::output::json::VERSION;
use serde_json::json;
use std::num::NonZeroU16;

/// Arguments of `squall bench kernel`.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(super) struct KernelArgs {
    /// Measure only these workloads; by default, all of them.
    #[arg(value_name = "WORKLOAD")]
    workloads: Vec<String>,
    /// The number of measurements of each implementation; the median is reported.
    #[arg(long, value_name = "N", default_value_t = NonZeroU16::new(9).expect("9 is non-zero"))]
    turns: NonZeroU16,
    /// Print JSON: one object per line for each workload.
    #[arg(long)]
    json: bool,
}

const AFTER: &str = "\
Both loops deliver the same messages, taking turns on one core. The bare loop is a binary heap, a
small PRNG and a hash, without network, disks, clocks, faults, checks or traces. Only the ratio can
be compared between machines.

In pingpong, one message goes back and forth between two nodes. In flood-N, each of N nodes has ten
messages in flight, and forwards each message that it receives to a random node. In timers-N, a node
also resets its timer on each message.";

/// Benchmarks the selected workloads and prints one row for each.
pub(super) fn bench_kernel(
    catalogue: &Catalogue,
    options: &KernelArgs,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    let all: Vec<&str> = catalogue.workloads().map(|(name, _)| name).collect();
    if let Some(unknown) = options.workloads.iter().find(|name| !all.contains(&name.as_str())) {
        let hint = match all.is_empty() {
            true => "this program has none".to_string(),
            false => format!("the workloads are {}", all.join(", ")),
        };
        return Err(CliError::Usage(format!("no workload named `{unknown}`; {hint}")));
    }
    if all.is_empty() {
        return Err(CliError::Usage("this program has no workloads to measure".to_string()));
    }
    if !options.json {
        console.print_line("million deliveries per second")?;
        console.print_line(&format!("{:<12} {:>9} {:>9} {:>9}", "", "squall", "bare", "ratio"))?;
    }
    let selected = catalogue.workloads().filter(|(name, _)| {
        options.workloads.is_empty() || options.workloads.iter().any(|other| other == name)
    });
    for (name, measure) in selected {
        console.flush()?;
        if (console.interrupted)() {
            return Ok(Exit::Interrupted);
        }
        let [squall, bare] = measure(usize::from(options.turns.get()), console.clock);
        let line = match options.json {
            true => json!({
                "version": VERSION,
                "kind": "kernel",
                "workload": name,
                "deliveries_per_second": squall,
                "bare_deliveries_per_second": bare,
            })
            .to_string(),
            false => {
                let (squall, bare, ratio) = (squall / 1e6, bare / 1e6, squall / bare);
                format!("{name:<12} {squall:>9.2} {bare:>9.2} {ratio:>9.2}")
            }
        };
        console.print_line(&line)?;
    }
    console.flush()?;
    Ok(Exit::Fine)
}
