//! Groups the nodes into services, and finds who calls whom.

use crate::data::{Member, Probe, Service, ServiceCall, Step, Topology};
use crate::run::script::ScriptCaller;
use squall_config::programs::Program;
use std::collections::BTreeSet;

pub(super) fn find_executable(program: &Program) -> Option<&String> {
    program.entrypoint.iter().flatten().chain(&program.command).next()
}

/// Returns the executable with its first argument, unless that is an option. Different services
/// often are subcommands of one executable, or scripts of one interpreter.
fn find_role(program: &Program) -> Vec<&String> {
    let words = program.entrypoint.iter().flatten().chain(&program.command);
    words.take(2).take_while(|word| !word.starts_with('-')).collect()
}

/// Returns the nodes that may serve an operation: those of its kind, and then those with the same
/// executable. Only a read can show that one of the latter does.
pub(super) fn list_candidates(caller: &ScriptCaller<'_>, operation: &str) -> Vec<Member> {
    let (config, mut members) = (caller.config, Vec::new());
    let serves = config.server_kind(operation);
    let destination = config.operations[operation].destination();
    let usual_port = destination.map(|(_, port)| port).or(config.port);
    let executable = config.programs.get(serves).and_then(find_executable);
    for (kind, program) in &config.programs {
        for (replica, node) in caller.system.replicas(kind) {
            let listening = caller.system.list_ports(&node);
            let published = program.ports.iter().map(|port| port.get());
            let port =
                usual_port.into_iter().chain(published).find(|port| listening.contains(port));
            if kind == serves || find_executable(program) == executable && port.is_some() {
                let port = if kind == serves { None } else { port };
                members.push(Member {
                    serves: serves.to_string(),
                    kind: kind.clone(),
                    replica,
                    node,
                    port,
                });
            }
        }
    }
    members.sort_by_key(|member| member.kind != serves);
    members
}

/// Joins the services of two nodes.
fn join(services: &mut Vec<Service>, nodes: [&String; 2]) {
    let [one, other] =
        nodes.map(|node| services.iter().position(|service| service.nodes.contains(node)));
    if let Some((one, other)) = one.zip(other).filter(|(one, other)| one != other) {
        let Service { name, nodes } = services.remove(one.max(other));
        let kept = &mut services[one.min(other)];
        kept.name += &format!("+{name}");
        kept.nodes.extend(nodes);
    }
}

pub(super) fn learn(caller: &ScriptCaller<'_>, probes: &[Probe]) -> Topology {
    let (mut topology, mut programs) = (Topology::default(), Vec::new());
    for (kind, program) in &caller.config.programs {
        let nodes = Vec::from_iter(caller.system.replicas(kind).into_iter().map(|(_, node)| node));
        programs.extend(nodes.iter().map(|node| (node.clone(), find_role(program))));
        if !nodes.is_empty() {
            topology.services.push(Service { name: kind.clone(), nodes });
        }
    }
    let identify = |node: &String| {
        let role = programs.iter().find(|(other, _)| other == node).map(|(_, role)| role);
        (role, caller.system.list_ports(node))
    };
    let links = caller.system.list_links();
    let pairs = BTreeSet::from_iter(links.iter().map(|link| [&link.client, &link.server]));
    for &[client, server] in &pairs {
        // Compose files list the members of a dependency such as etcd as separate services.
        if pairs.contains(&[server, client]) && identify(client) == identify(server) {
            join(&mut topology.services, [client, server]);
        }
    }
    for Probe { members, .. } in probes {
        members
            .iter()
            .for_each(|member| join(&mut topology.services, [&members[0].node, &member.node]));
    }
    for probe in probes {
        let service = topology.name_service(&probe.members[0].node).to_string();
        topology
            .clusters
            .extend(probe.is_shared().then(|| (service.clone(), probe.members[1].clone())));
        topology.setup_stores.insert(service);
    }
    for pair in pairs {
        let [client, server] = pair.map(|node| topology.name_service(node).to_string());
        topology.links.insert((client, server));
    }
    topology
}

impl Topology {
    /// Returns the calls between different services. Those within one depend on who is the leader.
    pub(super) fn list_calls(&self, steps: &[Step]) -> BTreeSet<ServiceCall> {
        let mut calls = BTreeSet::new();
        for step in steps.iter().filter(|step| step.point.is_some()) {
            let [caller, server] =
                [&step.caller, &step.node].map(|node| self.name_service(node).to_string());
            if caller != server && step.call.as_ref().is_none_or(|call| !call.is_upkeep()) {
                // Concurrent requests decide by chance which calls share a pipeline.
                let shapes = step.call.iter().flat_map(|call| call.list_shapes()).map(Some);
                for shape in shapes.chain(step.call.is_none().then_some(None)) {
                    calls.insert(ServiceCall {
                        caller: caller.clone(),
                        server: server.clone(),
                        shape,
                    });
                }
            }
        }
        calls
    }

    /// Returns the client and the server of each connection that is open now.
    pub(crate) fn list_open_links(&self, caller: &ScriptCaller<'_>) -> Vec<(String, String)> {
        let name = |node: &str| self.name_service(node).to_string();
        let open = caller.system.list_links().into_iter().filter(|link| link.is_open);
        open.map(|link| (name(&link.client), name(&link.server))).collect()
    }
}
