//! Entry point of the `squall` binary.

fn main() -> std::process::ExitCode {
    squall_programs::take_part().unwrap_or_else(|| {
        squall::logs::init();
        squall_cli::main(&squall_scenarios::with_programs())
    })
}
