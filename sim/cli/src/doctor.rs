//! `squall doctor`: checks that this machine meets each protocol's requirements, and prints a fix
//! for each one that is not met.

use crate::catalogue::Catalogue;
use crate::console::Console;
use crate::exit::{Exit, Stop};

pub(crate) fn doctor(catalogue: &Catalogue, console: &mut Console<'_>) -> Result<Exit, Stop> {
    let mut exit = Exit::Fine;
    for (name, subject) in catalogue.subjects() {
        for finding in subject.findings() {
            let what = finding.what;
            match finding.remedy {
                None => {
                    let head = console.paint.good("ok");
                    console.line(&format!("{head}      {name}: {what}"))?;
                }
                Some(remedy) => {
                    exit = Exit::Violated;
                    let head = console.paint.bad("lacks");
                    console.line(&format!("{head}   {name}: {what}"))?;
                    console.line(&format!("        {remedy}"))?;
                }
            }
        }
    }
    Ok(exit)
}
