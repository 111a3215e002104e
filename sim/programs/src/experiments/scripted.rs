//! Lets the script of an experiment send declared operations, and act on the run's nodes.

use crate::config::{Argument, initial_nodes_of};
use crate::host::Run;
use crate::server;
use crate::workloads::declared::{Arg, Call, DeclaredWorkload, Record, example_value};
use crate::workloads::generator::Draft;
use crate::workloads::model::Operation;
use serde_json::{Value, json};
use squall::check_histories::KvOp;
use squall::engine::host::ScriptContext;
use squall::engine::scenario::fault::Fault;
use squall::prelude::{Key, NodeId, Span, Time};
use squall::sorted::VecMap;
use squall_experiments::{
    self as experiments, Action, CallRecord, Class, Client, GoServer, Link, Reply, Step, System,
    Watch,
};
use std::collections::BTreeSet;

/// The smallest id of a script's call. It exceeds those of final reads and recovery probes.
const FIRST_ID: u64 = 2_000_000_000;
const DOWNTIME: Span = Span::millis(100);

struct Scripted<'a> {
    cx: &'a mut dyn ScriptContext<Operation>,
    declared: &'a DeclaredWorkload,
    run: &'a Run,
    /// The latest call of each client.
    calls: VecMap<u32, Call>,
    next_id: u64,
}

impl DeclaredWorkload {
    /// Performs the run's task, and stores its trial.
    pub(crate) fn run_script(&self, run: &Run, cx: &mut dyn ScriptContext<Operation>) {
        let Some(task) = &run.task else { return };
        self.is_scripted.set(true);
        let mut system =
            Scripted { cx, declared: self, run, calls: VecMap::new(), next_id: FIRST_ID };
        let trial = experiments::run_script(task, &mut system);
        run.trial.set(Some(trial));
    }

    fn to_reply(&self, record: &Record) -> Reply {
        let (request, args) = (self.describe_request(record), record.args());
        let class = match (&record.result, record.status) {
            (Some(_), _) => Class::Succeeded,
            (None, 300..500) => Class::Rejected,
            (None, _) if self.is_rejected_2xx(record) => Class::Rejected,
            (None, 0) if record.has_failed && record.was_sent => Class::Rejected,
            (None, _) => Class::Unknown,
        };
        let (result, location) = (record.result.as_ref(), record.location.clone());
        let body = result.map(|it| it.value.clone()).unwrap_or_default();
        let answer = result.and_then(|it| it.model.as_ref()).map(|it| json!(it));
        let (status, event) = (record.status, result.map(|_| record.event));
        let line = self.fill_request_line(record);
        let (method, target) = line.split_once(' ').unwrap_or_default();
        Reply {
            method: method.to_string(),
            path: target.split('?').next().unwrap_or_default().to_string(),
            class,
            status,
            body,
            answer,
            location,
            request,
            args,
            event,
            etag: record.etag.clone(),
            error_in_body: record.error_in_body.clone(),
            has_timed_out: class == Class::Unknown && status == 0 && record.error.is_none(),
            summary: record.error.clone().unwrap_or_default(),
            retry_after: record.retry_after,
            ..Reply::default()
        }
    }
}

impl Scripted<'_> {
    fn invoke(&mut self, client: u32, call: Call) {
        let call = Call { id: self.next_id, twice: false, ..call };
        self.next_id += 1;
        self.calls.insert(client, call.clone());
        if self.cx.can_continue() {
            self.cx.invoke(client, self.declared.kind_of(&call.name), call.into());
        }
    }

    /// The workload chooses the arguments of a login, as it does for its own clients.
    fn send_login_step(&mut self, step: &experiments::Call) {
        let index = (self.next_id - FIRST_ID) as usize;
        let call = self.declared.generate_try(&step.operation, 1, index);
        self.invoke(step.client, Call { session: Some(step.session), replica: Some(0), ..call });
    }

    fn name(&self, node: NodeId) -> String {
        self.run.roster.name(node)
    }
}

impl Client for Scripted<'_> {
    fn now(&self) -> Time {
        self.cx.now()
    }

    fn step(&mut self, until: Time) -> bool {
        let has_stepped = self.cx.step(until);
        let mut interceptor = self.run.interceptor.borrow_mut();
        if let Some(index) = interceptor.pending.iter().position(|it| !self.is_busy(*it)) {
            let client = interceptor.pending.remove(index);
            interceptor.note(
                Some(client),
                experiments::Remark::Reply,
                self.reply(client).describe_status(),
            );
        }
        has_stepped
    }

    fn draw(&self, argument: &Argument, number: u64) -> Value {
        if *argument == Argument::Key {
            Key(number as u32).to_string().into()
        } else {
            example_value(argument, number)
        }
    }

    fn send(&mut self, scripted: &experiments::Call) {
        if scripted.is_login_step {
            return self.send_login_step(scripted);
        }
        let experiments::Call { client, session, replica, number, args, body, .. } =
            scripted.clone();
        let kind = self.declared.kind_of(&scripted.operation);
        let draft =
            Draft { kind, seed: number as u32, value: number, client: client + 1, index: number };
        let mut call = self.declared.generate_latest(draft);
        if let Some(Operation::Service(server::Operation::Key(
            KvOp::Read { key } | KvOp::Write { key, .. } | KvOp::Cas { key, .. },
        ))) = &mut call.model
        {
            *key = Key(scripted.key);
        }
        call.args.extend(args.into_iter().map(|(name, value)| (name, Arg::Value(value))));
        call.replica = Some(replica);
        if let Some(member) = &scripted.member {
            call.server = Some(member.kind.clone());
            call.replica = Some(member.replica);
            call.port = member.port;
        }
        self.invoke(client, Call { session: Some(session), body, ..call });
    }

    fn next_login_step(&self, session: u32) -> Option<experiments::Call> {
        let operation = self.declared.remaining_steps(session).next()?.clone();
        Some(experiments::Call { operation, session, is_login_step: true, ..Default::default() })
    }

    fn log_out(&mut self, session: u32) {
        self.declared.log_out(session);
    }

    fn is_busy(&self, client: u32) -> bool {
        self.cx.is_busy(client)
    }

    fn reply(&self, client: u32) -> Reply {
        let (journal, call) = (self.declared.journal.borrow(), &self.calls[&client]);
        match journal.records.iter().rfind(|it| it.call.id == call.id) {
            Some(record) => self.declared.to_reply(record),
            None => Reply { request: call.name.clone(), ..Reply::default() },
        }
    }
}

impl System for Scripted<'_> {
    fn can_continue(&self) -> bool {
        self.cx.can_continue()
    }

    fn workload_calls(&self) -> Vec<CallRecord> {
        let convert = |record: &Record| {
            let (operation, ancestors) = (record.call.name.clone(), record.ancestors.clone());
            let call = experiments::Call {
                operation,
                ancestors,
                session: record.session,
                ..Default::default()
            };
            CallRecord {
                call,
                reply: self.declared.to_reply(record),
                label: record.call.id.to_string(),
            }
        };
        self.declared.journal.borrow().records.iter().map(convert).collect()
    }

    fn replicas(&self, kind: &str) -> Vec<(usize, String)> {
        let nodes = initial_nodes_of(kind, &self.run.roster).enumerate();
        let nodes = nodes.filter(|it| !self.run.cluster().is_lost(it.1));
        nodes.map(|(index, node)| (index, self.name(node))).collect()
    }

    fn is_starting(&self) -> bool {
        self.run.cluster().has_unready_node()
    }

    fn list_ports(&self, node: &str) -> Vec<u16> {
        self.run
            .roster
            .find(node)
            .map(|node| self.run.health().listeners.ports(node))
            .unwrap_or_default()
    }

    fn list_links(&self) -> Vec<Link> {
        let mut links = Vec::new();
        for (peers, is_open) in self.run.health().requests.list_connections() {
            if let Some(server) = peers.server.ok().filter(|server| *server != peers.client) {
                links.push(Link {
                    client: self.name(peers.client),
                    server: self.name(server),
                    is_open,
                });
            }
        }
        links
    }

    fn inject(&mut self, fault: &Fault) -> bool {
        let has_begun = self.cx.can_continue() && self.cx.inject(fault);
        for node in self.run.roster.nodes().filter(|node| self.run.cluster().is_lost(*node)) {
            self.cx.close_client_sessions(node);
        }
        has_begun
    }

    fn forget_exchanges(&mut self) {
        self.run.interceptor.borrow_mut().exchanges.clear();
    }

    fn watch(&mut self, watch: Watch) {
        self.run.interceptor.borrow_mut().begin(watch);
    }

    fn reached(&self) -> Option<String> {
        self.run.interceptor.borrow().reached.map(|it| self.name(it))
    }

    fn has_given_up(&self) -> bool {
        self.run.interceptor.borrow().has_given_up
    }

    fn apply(&mut self, action: Action<'_>) {
        for node in self.run.interceptor.borrow_mut().apply(action) {
            self.cx.wake(node);
        }
        let find = |name| self.run.roster.find(name).expect("the experiment has been validated");
        match action {
            Action::Restart(name) => {
                let node = find(name);
                self.cx.kill(node);
                self.apply(Action::Release);
                let until = self.now() + DOWNTIME;
                while self.step(until) {}
                let experiment = self.run.task.as_ref().and_then(|task| task.experiment.as_ref());
                if experiment.is_some_and(experiments::Experiment::closes_dead_sessions) {
                    self.cx.close_client_sessions(node);
                }
                self.cx.restart(node);
            }
            Action::Pause(name) => self.cx.pause(find(name)),
            Action::Resume(name) => self.cx.restart(find(name)),
            _ => {}
        }
    }

    fn read_tables(&mut self, only: Option<&BTreeSet<String>>) -> experiments::Tables {
        super::databases::read_tables(self.run, self.cx, only)
    }

    fn find_go_server(&self, kind: &str) -> Option<GoServer> {
        let node = initial_nodes_of(kind, &self.run.roster).next()?;
        Some(GoServer { has_race_detector: self.run.machine(node).go_server? })
    }

    fn list_panics(&self) -> Vec<experiments::Panic> {
        self.run.health().list_panics(&self.run.roster)
    }

    fn take_steps(&mut self) -> Vec<Step> {
        self.apply(Action::Release);
        let mut interceptor = self.run.interceptor.borrow_mut();
        interceptor.watch = None;
        std::mem::take(&mut interceptor.steps)
    }
}
