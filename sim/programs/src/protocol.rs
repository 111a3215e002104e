//! Any programs as a protocol.

use crate::config::{Client, Config, Program, ROLES, Ready, Role, paths};
use crate::fits::misfit;
use crate::hop;
use crate::machine::Run;
use crate::milestones::with_milestones;
use crate::node::{self, Message};
use crate::runner::{Holds, Machine};
use crate::service::{Operation, Service};
use squall::engine::processes::Processes;
use squall::engine::scenario::Scenario;
use squall::engine::scenario::schema::{TableDoc, config_key_docs};
use squall::engine::scenario::tables::TimeLimit;
use squall::engine::subject::{ProtocolSubject, Subject};
use squall::prelude::*;
use std::path::Path;

/// Real programs as nodes.
#[derive(Debug)]
pub struct Programs;

impl Protocol for Programs {
    const NAME: &'static str = "programs";
    const ABOUT: &'static str = "real programs, unmodified, in virtual time on this machine";
    const PAGE: &'static str = PAGE;
    const KINDS_FREE: bool = true;
    const ROLES: &'static [&'static str] = ROLES;
    const LINKS: Links = Links::Stream;
    const PROCESSES: Option<Processes<Self>> =
        Some(Processes::<Self>::new(|node| node.held.is_starting()).with_probes(
            Operation::class,
            Operation::probe,
            || Run::current().last_error.take(),
        ));

    type Config = Config;
    type Node = node::Program;
    type Model = Service;

    fn node(config: &Config, boot: Boot) -> node::Program {
        node::Program::new(config, &boot)
    }

    fn ask(request: Request<Service>, cluster: &Cluster<'_>) -> (NodeId, Message) {
        let run = Run::current();
        let members = run.asked.as_ref().map_or(&[][..], |kind| cluster.members(kind));
        let to = match (cluster.last_responder(), members) {
            (Some(last), _) => last,
            (None, []) => cluster.any(),
            (None, _) => cluster.any_of(run.asked.as_deref().unwrap_or_default()),
        };
        let own = members.get((request.process.client as usize - 1) % members.len().max(1));
        let to = own.copied().filter(|_| run.by_lines).unwrap_or(to);
        (to, Message::Ask(request))
    }

    fn answer(message: Message) -> Option<Reply<Service>> {
        match message {
            Message::Answer(reply) => Some(reply),
            Message::Said(_) | Message::Packet(_) | Message::Ask(_) => None,
        }
    }

    fn network(config: &Config) -> Option<Box<dyn NetworkModel<Message>>> {
        if config.client == Client::Lines { Some(Box::new(hop::DirectHop)) } else { None }
    }

    fn check_config(config: &Config) -> Result<(), ConfigError> {
        config.check()
    }

    fn properties(_: &Config) -> Properties<Programs> {
        let about = "every program starts, becomes ready and keeps running";
        let properties = Properties::<Self>::none().always("runs", about, |world, moment| {
            let Moment::Rest(node) = moment else { return Ok(()) };
            match world.node(node).and_then(|program| program.held.failed.as_ref()) {
                Some((reason, sentence)) => Err(PropertyFailure::new(reason, sentence)),
                None => Ok(()),
            }
        });
        let about = "servers do not refuse everything, and serve reads and writes after the faults";
        with_milestones(properties).always_at_end(
            "serves",
            about,
            |_, history| match Run::current().refusal.borrow().as_ref() {
                Some(refusal) if history.completed_count() == 0 => Err(PropertyFailure::new(
                    "refused",
                    format!("no operation succeeded: {refusal}"),
                )),
                _ => Ok(()),
            },
        )
    }
}

const PAGE: &str = "Each node runs a program of this machine in namespaces of its own, with its \
own address, folder, clocks and processes; `[config.programs.KIND]` names the program. Only one \
thread runs at a time, until it waits, so that a run is the same each time on this machine. Nodes \
talk over TCP and UDP on IPv4; a connection breaks when nothing is acknowledged for \
`network.stream.session_timeout`. A crash loses all unsynced writes, as a power failure does, or \
only the process, as `kill -9` does: `unsynced` says which, and by default it is drawn.

Left out: computing takes no time, so runs say nothing about speed. There is no IPv6, no \
multicast and no io_uring. A page that was not synced is lost as a whole, never in part.

Some programs can make two runs differ: those that spin on memory, or keep time with \
`timer_create`. The run says so when it sees that. Real programs need Linux on x86-64, and \
namespaces.";

/// Programs as the subject of a command line.
#[must_use]
pub fn subject() -> &'static dyn Subject {
    const { &Machine::<Programs>(ProtocolSubject::new()) }
}

impl Holds for Programs {
    fn programs(config: &Config) -> Config {
        config.clone()
    }

    fn paths<'c>(config: &'c mut Config, beside: &Path) -> Vec<&'c mut String> {
        let programs = config.programs.values_mut();
        let own = programs.flat_map(|Program { command, files, .. }| paths(command, files, beside));
        own.chain(&mut config.keep).collect()
    }

    fn misfit(scenario: &Scenario, config: &Config) -> Option<String> {
        misfit(scenario, config)
    }

    fn complete(scenario: &mut Scenario, config: &Config) {
        enable_end_checks(scenario);
        hop::complete(scenario, config);
    }

    fn tables() -> Vec<(&'static str, TableDoc)> {
        vec![
            ("programs.KIND", config_key_docs::<Program>()),
            ("programs.KIND.ready", config_key_docs::<Ready>()),
            ("programs.KIND.roles.ROLE", config_key_docs::<Role>()),
        ]
    }
}

/// Turns on final reads and the recovery check, where the scenario leaves them open and checks the
/// properties that they serve.
fn enable_end_checks(scenario: &mut Scenario) {
    if scenario.cluster.clients == 0 {
        return;
    }
    let checks = &mut scenario.checks;
    if checks.consistency != Some(Consistency::None) {
        checks.final_reads.get_or_insert(TimeLimit::On);
    }
    if checks.always.as_ref().is_none_or(|names| names.iter().any(|name| name == "serves")) {
        checks.recovers_within.get_or_insert(TimeLimit::On);
    }
}
