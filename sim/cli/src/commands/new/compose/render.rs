//! Formats translated services as a scenario.

use super::health::{HealthCheck, Probe};
use super::kind::Kind;
use super::source::Remarks;
use crate::commands::new::scenario_file::command_examples;
use crate::output::toml::{quote, quote_all};
use std::time::Duration;

const TEMPLATE: &str = include_str!("../../../../template/compose.toml.txt");
/// The faults that need several nodes.
const NETWORK_FAULTS: &str = r#"partition  = { every = "5s", for = "1s..3s" }
connection = { every = "5s" }
# A container that is recreated can get a new address.
address    = { every = "15s", down = "1s..3s" }
# Slow lookups. With `fail = "50%"`, a program that needs a name to start also needs `restart`.
dns        = { every = "15s", for = "1s..3s", delay = "0s..1s" }
"#;

pub(super) fn render(file_name: &str, kinds: &[Kind], remarks: &Remarks) -> String {
    let nodes: Vec<String> =
        kinds.iter().map(|kind| format!("{} = {}", key(&kind.name), kind.nodes)).collect();
    let built = kinds.iter().rev().filter(|kind| kind.is_built);
    let address =
        built.chain(kinds.iter().rev()).find_map(|kind| match kind.ready.as_ref()?.probe {
            Probe::Port(port) | Probe::Http { port, .. } => Some(format!("{}:{port}", kind.name)),
            Probe::Command(_) => None,
        });
    let about = format!("the services of {file_name} recover from faults");
    let programs: String = kinds.iter().map(render_kind).collect();
    let (head, tail) = TEMPLATE.split_once("@programs@").expect("the template has programs");
    let head = head.replace("@nodes@", &nodes.join(", ")).replace("@about@", &quote(&about));
    let examples = command_examples(address.as_deref().unwrap_or(&kinds[0].name));
    let is_single_node = matches!(kinds, [Kind { nodes: 1, .. }]);
    let tail = tail.replace("@network@", if is_single_node { "" } else { NETWORK_FAULTS });
    let mut text = head + &programs + &tail.replace("@examples@", &examples);
    for (title, list) in [("Not translated", &remarks.untranslated), ("Notes", &remarks.notes)] {
        if !list.is_empty() {
            text += &format!("\n# {title}:\n");
            text.extend(list.iter().map(|(at, remark)| comment(&format!("  {at}: {remark}"))));
        }
    }
    text
}

fn render_kind(kind: &Kind) -> String {
    let mut text = format!("\n[config.programs.{}]\n", key(&kind.name));
    text += &comment(&format!("Needs {}.", kind.needs));
    let init: Vec<String> = kind.init.iter().map(|command| quote_all(command)).collect();
    let settings = [
        ("command", Some(quote_all(&kind.command))),
        ("init", (!init.is_empty()).then(|| format!("[{}]", init.join(", ")))),
        ("ready", kind.ready.as_ref().map(render_ready)),
        ("after", (!kind.after.is_empty()).then(|| quote_all(&kind.after))),
        ("restart", kind.restart.map(quote)),
        ("fail_on", Some(quote_all(&["{panic}".to_string()]))),
        ("user", kind.user.as_deref().map(quote)),
        ("stop_timeout", kind.stop_timeout.map(render_duration)),
    ];
    for (name, value) in settings {
        text.extend(value.map(|value| format!("{name} = {value}\n")));
    }
    for (table, entries) in
        [("environment", &kind.environment), ("copy", &kind.copy), ("files", &kind.files)]
    {
        for (name, value) in entries {
            text += &format!("{table}.{} = {}\n", key(name), quote(value));
        }
    }
    text
}

fn render_ready(check: &HealthCheck) -> String {
    let probe = match &check.probe {
        Probe::Port(port) => format!("port = {port}"),
        Probe::Http { port, path } => format!("port = {port}, http = {}", quote(path)),
        Probe::Command(words) => format!("command = {}", quote_all(words)),
    };
    match check.within {
        Some(within) => format!("{{ {probe}, within = {} }}", render_duration(within)),
        None => format!("{{ {probe} }}"),
    }
}

fn render_duration(duration: Duration) -> String {
    match duration.subsec_millis() {
        0 => format!("\"{}s\"", duration.as_secs()),
        _ => format!("\"{}ms\"", duration.as_millis()),
    }
}

fn key(name: &str) -> String {
    let is_bare = name.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c));
    if is_bare && !name.is_empty() { name.to_string() } else { quote(name) }
}

fn comment(text: &str) -> String {
    format!("# {}\n", text.replace(char::is_control, " "))
}
