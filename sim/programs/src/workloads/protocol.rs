//! The variant of the `programs` protocol that uses the model of `config.workload` instead of the
//! default model.

use super::judge;
use super::model::{Operation, WorkloadModel};
use crate::config::released::Config;
use crate::host::Run;
use crate::process::Timer;
use crate::role_names::intern;
use crate::server::{
    Message, Program, Programs, ServerProtocol, Shared, declared_properties, target_node,
};
use crate::subject::ProgramSubject;
use squall::engine::host::Script;
use squall::engine::processes::{Processes, TryContext};
use squall::engine::subject::{ProtocolSubject, Subject};
use squall::prelude::*;
use std::rc::Rc;

#[derive(Debug)]
struct Workloads;

/// The type-erased protocol that runs a `programs` scenario if it sets `config.workload`.
pub(crate) const SUBJECT: &dyn Subject = &ProgramSubject::<Workloads>(ProtocolSubject::new());

impl Protocol for Workloads {
    const NAME: &'static str = Programs::NAME;
    const KINDS_FREE: bool = Programs::KINDS_FREE;
    const ROLES: &'static [&'static str] = Programs::ROLES;
    const LINKS: Links = Programs::LINKS;
    const PROCESSES: Option<Processes<Self>> = Some(
        Processes::<Self>::new(Program::is_starting, || Timer::Wake)
            .with_classes(Message::class, Timer::topic)
            .with_probes(Operation::class, Operation::probe),
    );

    type Config = Config;
    type Node = Program;
    type Model = WorkloadModel;

    fn node(config: &Config, boot: Boot) -> Program {
        Programs::node(config, boot)
    }

    fn ask(request: Request<WorkloadModel>, cluster: &Cluster<'_>) -> (NodeId, Message) {
        Self::ask_with(&Config::default(), request, cluster)
    }

    fn ask_with(
        config: &Config,
        request: Request<WorkloadModel>,
        cluster: &Cluster<'_>,
    ) -> (NodeId, Message) {
        let call = request.operation().call();
        let kind = call.and_then(|call| call.server.as_deref()).or(config.target_kind());
        let replica = call.and_then(|call| cluster.members(kind?).get(call.replica?).copied());
        let to =
            replica.unwrap_or_else(|| target_node(config, kind, request.process.client, cluster));
        (to, Message::from_workload_request(request))
    }

    fn answer(message: Message) -> Option<Reply<WorkloadModel>> {
        message.into_workload_reply()
    }

    fn check_config(config: &Config) -> Result<(), ConfigError> {
        Programs::check_config(config)
    }

    fn configured_roles(config: &Config) -> Vec<&'static str> {
        Programs::configured_roles(config)
    }

    fn configured_operations(config: &Config) -> Option<Vec<Kind>> {
        let names = config.decode().operations.into_keys();
        let kinds: Vec<Kind> = names.map(|name| Kind { name: intern(&name), weight: 1 }).collect();
        (!kinds.is_empty()).then_some(kinds)
    }

    fn properties(_: &Config) -> Properties<Workloads> {
        declared_properties()
    }
}

impl ServerProtocol for Workloads {
    fn complete_draft(shared: &Shared, draft: Operation) -> Operation {
        let Operation::Draft(draft) = draft else { return draft };
        if let Some(declared) = &shared.declared {
            return declared.next_call(draft).into();
        }
        shared.generator.as_ref().expect("the plan has a workload").complete(draft)
    }

    fn read_backs(shared: &Shared, history: &HistoryOf<Self>) -> Vec<Operation> {
        shared.declared.as_ref().map_or(Vec::new(), |declared| declared.read_backs(history))
    }

    fn complete_final(
        shared: &Shared,
        operation: Operation,
        client: u32,
        index: usize,
    ) -> Operation {
        match &shared.declared {
            Some(declared) => declared.generate_final(operation, client, index).into(),
            None => operation,
        }
    }

    fn next_declared_try(
        shared: &Shared,
        history: &HistoryOf<Self>,
        context: TryContext,
    ) -> Option<(Time, Operation)> {
        let (at, call) = shared.declared.as_ref()?.next_try(history, context)?;
        Some((at, call.into()))
    }

    fn declared_script(shared: &Shared, run: Rc<Run>) -> Option<Script<Operation>> {
        let declared = shared.declared.clone()?;
        Some(Box::new(move |cx| declared.run_script(&run, cx)))
    }

    fn with_history_checks(
        properties: Properties<Workloads>,
        shared: Rc<Shared>,
    ) -> Properties<Workloads> {
        let about = "something was read, and balances, dequeued values and ids are as they must be";
        properties.check_history("workload", about, move |run, _| {
            if let Some(declared) = &shared.declared {
                return declared.check(run.history);
            }
            judge::check(run.config.workload.expect("the plan has a workload"), run.history)
        })
    }
}
