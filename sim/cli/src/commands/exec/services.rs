//! Adds the services of a Compose project to the scenario of `squall exec`.

use crate::host::console::Console;
use crate::host::exit::CliError;
use crate::ops::inputs::print_remarks;
use squall_config::compose::{Runtime, is_compose_file, translate};
use std::path::{Path, PathBuf};
use toml::{Table, Value};

/// The kind of the tests' node. Unlike `node`, it is no likely name of a service.
pub(super) const TEST_KIND: &str = "exec";

pub(super) struct Services {
    pub(super) file: PathBuf,
    scenario: Table,
}

impl Services {
    /// Also looks for `path` in the parents of `directory`, since `go test` enters each package.
    pub(super) fn load(
        path: &str,
        directory: &Path,
        console: &mut Console<'_>,
    ) -> Result<Services, CliError> {
        let invalid = |problem: &str| CliError::Usage(format!("--with {path}: {problem}"));
        if !is_compose_file(path) {
            return Err(invalid("expected a Compose file, which ends in .yaml or .yml"));
        }
        let file = directory.ancestors().map(|it| it.join(path)).find(|it| it.is_file());
        let file = file.ok_or_else(|| invalid("no such file here or in a parent directory"))?;
        let project = translate(&file, Runtime::Services, console.environment)?;
        print_remarks(&project.remarks, console);
        let scenario = project.text.parse::<Table>().map_err(|error| invalid(error.message()))?;
        if project.kinds.iter().any(|kind| kind.name == TEST_KIND) {
            return Err(invalid("the service `exec` has the name of the tests' node; rename it"));
        }
        if scenario.get("config").is_some_and(|config| config.get("drivers").is_some()) {
            return Err(invalid("remove `config.drivers`, because the tests take their place"));
        }
        Ok(Services { file, scenario })
    }

    /// Returns the scenario `text` with the services. The project's settings take precedence.
    pub(super) fn add_to(&self, text: &str) -> String {
        let mut table = text.parse().expect("the generated scenario is valid TOML");
        merge(&mut table, &self.scenario);
        table.to_string()
    }
}

fn merge(base: &mut Table, other: &Table) {
    for (key, value) in other {
        match (base.get_mut(key), value) {
            (Some(Value::Table(old)), Value::Table(new)) => merge(old, new),
            (Some(Value::Array(old)), Value::Array(new)) => old.extend_from_slice(new),
            _ => _ = base.insert(key.clone(), value.clone()),
        }
    }
}
