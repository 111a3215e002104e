//! `squall new --compose`: translates a Compose file into a scenario that runs local programs.

mod health;
mod images;
mod kind;
mod names;
mod render;
mod service;
mod source;
mod variables;
mod volumes;
mod yaml;

use super::scenario_file;
use crate::host::console::Console;
use crate::host::exit::{CliError, Exit};
use crate::output::formatting::shell_quote;
use kind::Kind;
use names::Names;
use service::{Project, Service};
use source::{Location, Remarks};
use std::collections::BTreeSet;
use std::path::Path;
use variables::Variables;
use yaml::Value;

/// Writes the scenario beside the Compose file, so that relative paths keep their meaning.
pub(super) fn create_compose_scenario(
    file: &Path,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    let (kinds, remarks) = translate(file, console.environment)?;
    let file_name = file.file_name().unwrap_or_default().to_string_lossy();
    let path = file.with_extension("toml");
    scenario_file::create(&path, &render::render(&file_name, &kinds, &remarks))?;

    let (squall, path) = (console.program.clone(), shell_quote(&path.to_string_lossy()));
    let nodes: Vec<String> = kinds.iter().map(|it| format!("{} {}", it.nodes, it.name)).collect();
    console.print_line(&format!("{path}: {}", nodes.join(", ")))?;
    console.print_line("\nsquall runs no images. Each service needs a program on this machine:")?;
    let width = kinds.iter().map(|kind| kind.name.len()).max().unwrap_or_default();
    for Kind { name, needs, .. } in &kinds {
        console.print_line(&format!("  {name:width$}  {needs}"))?;
    }
    for (title, list) in [("Not translated", &remarks.untranslated), ("Notes", &remarks.notes)] {
        if !list.is_empty() {
            console.print_line(&format!("\n{title}:"))?;
        }
        for (at, remark) in list {
            console.print_line(&format!("  {at}: {remark}"))?;
        }
    }
    console.print_line(&format!("\nrun     {squall} run {path} --seeds 10"))?;
    let edit = "edit    nothing sends requests until you add a driver:";
    console.print_line(&format!("{edit} `{squall} help guide services`"))?;
    Ok(Exit::Fine)
}

fn translate(
    file: &Path,
    shell: &dyn Fn(&str) -> Option<String>,
) -> Result<(Vec<Kind>, Remarks), CliError> {
    let dir = file.parent().unwrap_or(Path::new(""));
    let mut remarks = Remarks::default();
    let variables = Variables::load(dir, shell, &mut remarks)?;
    let mut project = Project { dir, variables, remarks };
    let mut services = read_services(file, &mut project)?;
    let mut remarks = project.remarks;
    resolve_dependencies(&mut services, &mut remarks)?;
    let names = Names::assign(&services, &mut remarks);
    let dependencies = services.iter().flat_map(|service| &service.dependencies);
    let jobs: BTreeSet<String> =
        dependencies.filter(|it| it.must_complete).map(|it| it.name.clone()).collect();
    let mut kinds = Vec::new();
    for service in services {
        let runs_once = jobs.contains(&service.name);
        kinds.push(kind::translate(service, runs_once, &names, &mut remarks));
    }
    remarks.sort();
    Ok((kinds, remarks))
}

/// Returns the services that Compose would start, of which there is at least one.
fn read_services(file: &Path, project: &mut Project<'_>) -> Result<Vec<Service>, CliError> {
    let start = Location::start_of(file);
    let root = yaml::parse(&source::read_text(file)?, &start)?;
    if !matches!(root.value, Value::Map(_)) {
        return Err(root.expected("a Compose file with `services`"));
    }
    let mut fields = root.into_fields("")?;
    let mut node = fields.take("services").ok_or_else(|| start.error("there are no `services`"))?;
    project.variables.interpolate_tree(&mut node, &mut project.remarks)?;
    let (at, mut services) = (node.at.clone(), Vec::new());
    for (name, node) in node.into_fields("services")?.entries {
        services.extend(service::read(&name, node, project)?);
    }
    if services.is_empty() {
        return Err(at.error("no service would start; check `profiles` and `replicas`"));
    }
    // These do not affect how services run. A volume's options would.
    fields.take("version");
    fields.take("name");
    for (name, volume) in fields.take_fields("volumes")?.entries {
        volume.into_fields(&format!("volumes.{name}"))?.finish(&mut project.remarks);
    }
    fields.finish(&mut project.remarks);
    for extension in ["override.yaml", "override.yml"] {
        let other = file.with_extension(extension);
        if other.is_file() {
            let remark = "the whole file (merge it with `docker compose config`)";
            project.remarks.skip(&Location::start_of(&other), remark);
        }
    }
    Ok(services)
}

/// Drops optional dependencies on absent services, and rejects other such ones and cycles.
fn resolve_dependencies(services: &mut [Service], remarks: &mut Remarks) -> Result<(), CliError> {
    let names: BTreeSet<String> = services.iter().map(|service| service.name.clone()).collect();
    for Service { name, dependencies, .. } in services.iter_mut() {
        for absent in dependencies.extract_if(.., |it| !names.contains(&it.name)) {
            let problem = format!("`{name}` depends on `{}`, which is not started", absent.name);
            if absent.is_required {
                let names = Vec::from_iter(names.iter().map(String::as_str)).join(", ");
                return Err(absent.at.error(format!("{problem}; the services are {names}")));
            }
            remarks.note(&absent.at, problem);
        }
    }
    let mut checked = BTreeSet::new();
    services.iter().try_for_each(|it| reject_cycles(it, services, &mut Vec::new(), &mut checked))
}

/// Searches depth-first from `service`, which the services in `path` wait for.
fn reject_cycles<'s>(
    service: &'s Service,
    services: &'s [Service],
    path: &mut Vec<&'s str>,
    checked: &mut BTreeSet<&'s str>,
) -> Result<(), CliError> {
    if !checked.insert(&service.name) {
        return Ok(());
    }
    path.push(&service.name);
    for dependency in &service.dependencies {
        if let Some(first) = path.iter().position(|name| *name == dependency.name) {
            let cycle = format!("{} -> {}", path[first..].join(" -> "), dependency.name);
            return Err(dependency.at.error(format!("`depends_on` has a cycle: {cycle}")));
        }
        let next = services.iter().find(|other| other.name == dependency.name);
        reject_cycles(next.expect("dependencies are resolved"), services, path, checked)?;
    }
    path.pop();
    Ok(())
}
