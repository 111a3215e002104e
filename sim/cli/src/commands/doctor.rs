//! `squall doctor`: checks that this machine meets each protocol's requirements, and prints a fix
//! for each one that is not met.

use crate::catalogue::Catalogue;
use crate::host::console::Console;
use crate::host::exit::{CliError, Exit};

pub(crate) fn run_doctor(
    catalogue: &Catalogue,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    let mut exit = Exit::Fine;
    for (name, subject) in catalogue.subjects() {
        for finding in subject.findings() {
            let what = finding.what;
            match finding.remedy {
                None => {
                    let head = console.paint.success("ok");
                    console.print_line(&format!("{head}      {name}: {what}"))?;
                }
                Some(remedy) => {
                    exit = Exit::Violated;
                    let head = console.paint.failure("lacks");
                    console.print_line(&format!("{head}   {name}: {what}"))?;
                    console.print_line(&format!("        {remedy}"))?;
                }
            }
        }
    }
    Ok(exit)
}
