//! `squall bench`: benchmarks of the simulation kernel and of the search strategies.

mod general;
mod kernel;
mod search;
mod summary;

use crate::catalogue::Catalogue;
use crate::host::console::Console;
use crate::host::exit::{CliError, Exit};

/// Arguments of `squall bench`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct BenchArgs {
    /// The benchmark to run.
    #[command(subcommand)]
    what: BenchCommand,
}

/// The available benchmarks.
#[derive(Clone, Debug, clap::Subcommand)]
enum BenchCommand {
    /// Measure how often and how quickly each strategy finds each known bug.
    Search(search::SearchArgs),
    /// Measure how many messages per second the simulator delivers.
    Kernel(kernel::KernelArgs),
}

pub(crate) fn run_benchmark(
    catalogue: &Catalogue,
    options: &BenchArgs,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    match &options.what {
        BenchCommand::Search(options) => search::bench_search(catalogue, options, console),
        BenchCommand::Kernel(options) => kernel::bench_kernel(catalogue, options, console),
    }
}
