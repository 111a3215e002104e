//! `squall doctor`: checks that this machine meets the requirements of each protocol or of some
//! scenarios, and prints a fix for each one that is not met.

use crate::catalogue::Catalogue;
use crate::host::console::Console;
use crate::host::exit::{CliError, Exit};
use crate::ops::inputs::select_scenarios;
use squall_engine::subject::Finding;

#[derive(Debug, clap::Args)]
pub(crate) struct DoctorArgs {
    /// Check the software that these scenarios need: names, patterns or files.
    #[arg(value_name = "SCENARIO")]
    scenarios: Vec<String>,
    /// Print only the commands that install what is missing, for a shell.
    #[arg(long, requires = "scenarios")]
    script: bool,
}

pub(crate) fn run_doctor(
    catalogue: &Catalogue,
    args: &DoctorArgs,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    let findings = if args.scenarios.is_empty() {
        let named = |(name, findings): (&str, Vec<Finding>)| {
            findings.into_iter().map(|finding| (name.to_string(), finding)).collect::<Vec<_>>()
        };
        catalogue.subjects().flat_map(|(name, it)| named((name, it.findings()))).collect()
    } else {
        scenario_findings(catalogue, args)?
    };
    let mut exit = Exit::Fine;
    for (name, Finding { what, remedy }) in findings {
        match (remedy, args.script) {
            (None, true) => {}
            (Some(command), true) => console.print_line(&command)?,
            (None, false) => {
                let head = console.paint.success("ok");
                console.print_line(&format!("{head}      {name}: {what}"))?;
            }
            (Some(remedy), false) => {
                exit = Exit::Violated;
                let head = console.paint.failure("lacks");
                console.print_line(&format!("{head}   {name}: {what}"))?;
                console.print_line(&format!("        {remedy}"))?;
            }
        }
    }
    Ok(exit)
}

/// Returns each finding once, with the first scenario that it concerns.
fn scenario_findings(
    catalogue: &Catalogue,
    args: &DoctorArgs,
) -> Result<Vec<(String, Finding)>, CliError> {
    let mut findings: Vec<(String, Finding)> = Vec::new();
    for scenario in select_scenarios(catalogue, &args.scenarios, &[])? {
        let (subject, plan) = (scenario.planner.subject(), scenario.planner.plan(0)?);
        let mut found = subject.needs(&plan);
        if !args.script {
            found.extend(subject.check_host(&plan));
        }
        if found.is_empty() {
            found.push(Finding::satisfied("needs no other software"));
        }
        for finding in found {
            if findings.iter().all(|(_, other)| *other != finding) {
                findings.push((scenario.name.clone(), finding));
            }
        }
    }
    Ok(findings)
}
