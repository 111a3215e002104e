//! Records how real systems behave under elementary faults, and compares the models with that.
//!
//! `tests/conformance/README.md` describes the files and the observations.

mod harness;

use harness::comparison::{RecordedFault, compare};
use harness::{Fault, Observation, Runner, Side, System};
use std::path::Path;
use std::process::{Command, ExitCode};

const USAGE: &str = "usage: conformance record|compare SYSTEM [FAULT...] --squall PATH [--verbose]
Run it in the root of the repository.";

struct Options {
    action: Action,
    system: System,
    faults: Vec<Fault>,
    squall: String,
    verbose: bool,
}

enum Action {
    Record,
    Compare,
}

fn main() -> ExitCode {
    let result = parse_options().and_then(|options| match options.action {
        Action::Record => record(&options).map(|()| ExitCode::SUCCESS),
        Action::Compare => print_comparison(&options),
    });
    result.unwrap_or_else(|error| {
        eprintln!("conformance: {error}");
        ExitCode::from(2)
    })
}

fn parse_options() -> Result<Options, String> {
    let (mut words, mut squall, mut verbose) = (Vec::new(), None, false);
    let mut arguments = std::env::args().skip(1);
    while let Some(argument) = arguments.next() {
        match argument.as_str() {
            "--squall" => squall = arguments.next(),
            "--verbose" => verbose = true,
            _ => words.push(argument),
        }
    }
    let ([action, system, names @ ..], Some(squall)) = (&words[..], squall) else {
        return Err(USAGE.to_string());
    };
    let action = match action.as_str() {
        "record" => Action::Record,
        "compare" => Action::Compare,
        _ => return Err(USAGE.to_string()),
    };
    let system = System::load(Path::new(""), system)?;
    let mut faults = system.faults().to_vec();
    let known: Vec<String> = faults.iter().map(Fault::to_string).collect();
    if let Some(name) = names.iter().find(|name| !known.contains(name)) {
        return Err(format!("no fault named {name}; expected one of: {}", known.join(", ")));
    }
    faults.retain(|fault| names.is_empty() || names.contains(&fault.to_string()));
    Ok(Options { action, system, faults, squall, verbose })
}

impl Runner for Options {
    fn squall(&self, arguments: &[String]) -> Result<(), String> {
        if self.verbose {
            let quoted: Vec<String> = arguments.iter().map(|word| format!("{word:?}")).collect();
            println!("{} {}", self.squall, quoted.join(" "));
        }
        run(Command::new(&self.squall).args(arguments)).map(drop)
    }

    fn inspect(&self, timeline: &dyn Fn() -> String) {
        if self.verbose {
            println!("{}", timeline());
        }
    }
}

/// Returns the standard output of a command that must succeed.
fn run(command: &mut Command) -> Result<String, String> {
    let program = command.get_program().display().to_string();
    let output = command.output().map_err(|error| format!("cannot run {program}: {error}"))?;
    let [out, err] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    if !output.status.success() {
        return Err(format!("{program} ended with {}:\n{out}{err}", output.status));
    }
    Ok(out.into_owned())
}

fn record(options: &Options) -> Result<(), String> {
    let system = &options.system;
    let output = run(Command::new("sh").args(["-c", &system.settings.version]))?;
    let version = output.lines().next().ok_or("the `version` command printed nothing")?;
    for &fault in &options.faults {
        let runs = system.observe(Side::Real, fault, options)?;
        println!("{} {fault}: {}", system.name, Observation::median(&runs));
        let mut record = system.read_record()?;
        let conditions = system.conditions(fault);
        record.insert(fault, RecordedFault { version: version.to_string(), conditions, runs });
        let text = serde_json::to_string_pretty(&record).expect("a record is valid JSON") + "\n";
        let path = system.record_path();
        std::fs::write(&path, text).map_err(|error| format!("{}: {error}", path.display()))?;
    }
    Ok(())
}

fn print_comparison(options: &Options) -> Result<ExitCode, String> {
    let system = &options.system;
    let (record, page) = (system.read_record()?, system.read_page()?);
    let mut code = ExitCode::SUCCESS;
    for &fault in &options.faults {
        let runs = system.observe(Side::Model, fault, options)?;
        let model = Observation::median(&runs);
        println!("{} {fault}\n  model  {model}", system.name);
        if options.verbose {
            for run in &runs {
                println!("         ({run})");
            }
        }
        if let Some(real) = record.get(&fault) {
            println!("  real   {} ({})", Observation::median(&real.runs), real.version);
        }
        for known in system.settings.differences.iter().filter(|known| known.fault == fault) {
            println!("  known  {}: {}", known.observation, known.stated);
        }
        for problem in compare(system, fault, model, &record, &page) {
            println!("  FAILS  {problem}");
            code = ExitCode::FAILURE;
        }
    }
    Ok(code)
}
