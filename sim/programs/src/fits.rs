//! What programs cannot be made to do, in a sentence each.

use crate::config::{Client, Config};
use squall::engine::scenario::fault::Disk;
use squall::engine::scenario::{Roster, Scenario};
use squall::prelude::Ratio;

/// Why a scenario cannot be run with these programs, if it cannot.
pub(crate) fn misfit(scenario: &Scenario, config: &Config) -> Option<String> {
    let roster = Roster::new(&scenario.cluster, &[]);
    if let Some(kind) = roster.kinds().find(|kind| !config.programs.contains_key(*kind)) {
        return Some(format!("[config.programs.{kind}] is missing: what do its nodes run?"));
    }
    let kinds: Vec<&str> = roster.kinds().collect();
    if let Some(kind) = config.programs.keys().find(|kind| !kinds.contains(&kind.as_str())) {
        let kinds = kinds.join(", ");
        return Some(format!(
            "nobody runs [config.programs.{kind}]: the kinds of nodes are {kinds}"
        ));
    }
    if let Some(place) = config.texts().find_map(|text| unknown_place(text, &roster)) {
        return Some(format!("`{{ip.{place}}}` is the address of nobody in this cluster"));
    }
    asked(scenario, config)
        .or_else(|| client_kind(scenario, config))
        .or_else(|| operations(scenario, config))
        .or_else(|| faults(scenario))
}

fn client_kind(scenario: &Scenario, config: &Config) -> Option<String> {
    let kind = scenario.cluster.client_kind.as_deref().filter(|kind| !kind.is_empty())?;
    if config.client != Client::Lines || config.asked() != Some(kind) {
        return Some(format!(
            "`cluster.client_kind` is `{kind}`, which needs `client = \"lines\"` and \
             `asks = \"{kind}\"`"
        ));
    }
    (config.programs.len() == 1)
        .then(|| format!("`cluster.client_kind` is `{kind}`, which leaves no servers"))
}

/// The first name in a `{ip.NAME}` that nobody has.
fn unknown_place<'t>(text: &'t str, roster: &Roster) -> Option<&'t str> {
    let places = text.split("{ip.").skip(1).filter_map(|rest| Some(rest.split_once('}')?.0));
    places.into_iter().find(|name| roster.find(name).is_none())
}

/// Who the clients ask has to be known.
fn asked(scenario: &Scenario, config: &Config) -> Option<String> {
    let kinds = config.programs.keys().map(String::as_str).collect::<Vec<_>>().join(", ");
    match config.asked() {
        _ if scenario.cluster.clients == 0 => None,
        None => Some(format!("`config.asks` is missing: which of {kinds} do clients ask?")),
        Some(kind) if !config.programs.contains_key(kind) => {
            Some(format!("`config.asks` is `{kind}`; there are {kinds}"))
        }
        Some(_) => None,
    }
}

/// The operations that a client knows; `None`: all.
fn known(client: Client) -> Option<&'static [&'static str]> {
    match client {
        Client::Redis => Some(&["read", "write", "cas", "add", "remove", "contains"]),
        Client::Etcd => Some(&["read", "write", "cas"]),
        Client::Http => Some(&["read"]),
        Client::Lines => None,
    }
}

fn operations(scenario: &Scenario, config: &Config) -> Option<String> {
    let known = known(config.client)?;
    let workload = &scenario.workload;
    let mixes = workload.phases.iter().map(|phase| &phase.mix).chain([&workload.mix]);
    let asked = mixes.flatten().filter(|(_, weight)| **weight > 0).map(|(name, _)| name.as_str());
    // Without a mix clients read and write.
    let usual = if workload.mix.is_empty() { &["read", "write"][..] } else { &[] };
    let clients = scenario.cluster.clients > 0;
    let asked = asked.chain(usual.iter().copied()).find(|name| clients && !known.contains(name))?;
    let (client, known) = (format!("{:?}", config.client).to_lowercase(), known.join(", "));
    Some(format!("the client `{client}` cannot `{asked}`; set `workload.mix` to some of {known}"))
}

/// The first fault of a scenario that does nothing to programs.
pub(crate) fn faults(scenario: &Scenario) -> Option<String> {
    let own = scenario.faults.iter();
    let mut triggers = own.clone().filter_map(|fault| fault.when.as_ref());
    if triggers.any(|when| when.file.is_some()) {
        return Some("`when.file` knows no file of a program; leave it out for any sync".into());
    }
    let slows = own.clone().filter_map(|fault| fault.slow.as_ref()).any(|slow| slow.cpu.is_some());
    if slows || scenario.chaos.slow.as_ref().is_some_and(|slow| slow.cpu.is_some()) {
        return Some("`slow.cpu` does nothing to programs: computing takes them no time".into());
    }
    let drawn = scenario.chaos.disk.iter().flat_map(|disk| &disk.ways);
    let way = own.filter_map(|fault| fault.disk.as_ref()).chain(drawn).find_map(beyond_reach)?;
    Some(format!(
        "`disk.{way}` cannot be done to programs; `full`, `sync_error`, `latency` and `stall` can"
    ))
}

/// What a disk would do wrong that never reaches the files of a program.
fn beyond_reach(disk: &Disk) -> Option<&'static str> {
    let shares = [
        ("misread", disk.misread),
        ("miswrite", disk.miswrite),
        ("phantom", disk.phantom),
        ("read_error", disk.read_error),
        ("write_error", disk.write_error),
        ("lie", disk.lie),
    ];
    let share = shares.iter().find(|(_, share)| *share != Ratio::ZERO).map(|(name, _)| *name);
    share.or((disk.rot > 0).then_some("rot"))
}
