//! The requests of an experiment as plain data, from which exports write scripts.

use crate::data::{
    Call, CallRecord, Class, Disturbance, Experiment, Group, Reply, Request, Schedule,
    find_swappable,
};
use crate::explain::wording::letter;
use crate::kinds::hangs;
use crate::kinds::recovery::STILL_FAILS;
use crate::run::caller::{Caller, Origin};
use crate::run::script::{DEFAULT_WAIT, REPEATED_VALUES, REPETITION_NUMBERS, REQUEST_NUMBERS};
use serde_json::Value;
use squall_config::programs::{Argument, Compare, Config, Declaration, kind_of};
use squall_engine::plan::Plan;
use squall_engine::scenario::{Roster, Waiver};
use squall_engine::units::Span;
use std::collections::BTreeMap;

/// Where the value of an argument comes from.
#[derive(Clone, Debug, PartialEq)]
pub enum Source {
    Constant(Value),
    /// A value that is new in each round: a number, or a text with the pattern of
    /// [`Argument::Text`]. Sources with the same `index` get the same number.
    Fresh {
        pattern: Option<String>,
        index: usize,
    },
    /// A part of an earlier request or its response, as in [`Argument::Result`].
    Result {
        request: String,
        pointer: String,
    },
}

#[derive(Clone, Debug)]
pub struct RecipeRequest {
    /// Differs from the names of the recipe's other requests.
    pub name: String,
    pub operation: String,
    pub declaration: Declaration,
    pub args: BTreeMap<String, Source>,
    /// Whether a setup continues if the request fails.
    pub is_optional: bool,
}

/// How the requests are sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sending {
    /// At once, or one while the other is held at a step.
    Pair {
        is_held: bool,
    },
    Burst,
    /// One request meets a fault.
    Fault,
    InTurn,
    /// The service is idle for hours first.
    AfterIdling,
}

/// What shows the failure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Symptom {
    /// The statuses of the requests.
    Statuses,
    /// A JSON pointer, in which `*` is every item, into the responses of a read.
    Field {
        operation: String,
        pointer: String,
    },
    /// A 5xx, or no response.
    Errors,
    Rows {
        table: String,
    },
}

#[derive(Clone, Debug)]
pub struct Recipe {
    pub config: Config,
    pub sending: Sending,
    pub symptom: Symptom,
    /// The steps of the session.
    pub login: Vec<RecipeRequest>,
    pub setup: Vec<RecipeRequest>,
    pub requests: Vec<RecipeRequest>,
    /// The reads of the symptom's field, with any requests of `compare.finally` between them.
    pub reads: Vec<RecipeRequest>,
    /// The valid requests that follow, with their setup, if the symptom is errors.
    pub later: Vec<RecipeRequest>,
    pub wait: Span,
    pub uses_replicas: bool,
}

/// What an outage takes away, in the terms of the scenario's programs.
#[derive(Clone, Debug)]
pub struct OutageRecipe {
    pub action: OutageAction,
    /// The kinds of the nodes.
    pub kinds: Vec<String>,
    pub length: Span,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutageAction {
    Kill,
    Erase,
    Move,
    Disconnect,
}

impl OutageRecipe {
    /// Returns `None` unless the plan is that of an outage. A cut link stands for its server.
    pub fn of_plan(plan: &Plan) -> Option<OutageRecipe> {
        let Schedule::Outage(outage) = Experiment::of_plan(plan)?.schedule else { return None };
        let all = outage.disturbance.list_nodes();
        let (action, nodes) = match outage.disturbance {
            Disturbance::None => return None,
            Disturbance::CutAll(_) => (OutageAction::Disconnect, all),
            Disturbance::CutLink([_, server]) => (OutageAction::Disconnect, server.nodes),
            Disturbance::Isolate { node, .. } => (OutageAction::Disconnect, vec![node]),
            Disturbance::Empty(_) => (OutageAction::Erase, all),
            Disturbance::Move(_) => (OutageAction::Move, all),
            Disturbance::Down(_) | Disturbance::KillMember(_) | Disturbance::KillAll(_) => {
                (OutageAction::Kill, all)
            }
        };
        let roster = Roster::new(&plan.cluster, &[]);
        let found = nodes.iter().filter_map(|node| roster.find(node));
        let mut kinds = Vec::from_iter(found.map(|node| kind_of(node, &roster).to_string()));
        kinds.dedup();
        Some(OutageRecipe { action, kinds, length: outage.length })
    }
}

/// Follows a script without sending anything, as if every request succeeded.
struct Writer<'a> {
    caller: Caller<'a, ()>,
    /// The numbers of the fresh values, in the order of their first use.
    numbers: Vec<u64>,
}

impl Writer<'_> {
    fn add_fresh(&mut self, pattern: Option<&str>, number: u64) -> Source {
        let index = self.numbers.iter().position(|other| *other == number).unwrap_or_else(|| {
            self.numbers.push(number);
            self.numbers.len() - 1
        });
        Source::Fresh { pattern: pattern.map(String::from), index }
    }

    fn add_key(&mut self, key: u32) -> Source {
        self.add_fresh(Some("k{number}"), u64::MAX - u64::from(key))
    }

    fn add_source(&mut self, argument: &Argument, number: u64) -> Source {
        let (low, high) = argument.bounds().unwrap_or_default();
        match argument {
            Argument::Key => self.add_key(number as u32),
            Argument::Text(pattern) => self.add_fresh(Some(pattern), number),
            Argument::Range(_) => Source::Constant(1.clamp(low, high).into()),
            Argument::Size(_) => Source::Constant("x".repeat(8.clamp(low, high) as usize).into()),
            _ => self.add_fresh(None, number),
        }
    }

    /// Returns `None` if an argument has no source. The request gets `name` or a numbered variant.
    fn add(&mut self, name: &str, mut call: Call, choice: usize) -> Option<RecipeRequest> {
        let mut declaration = call.declaration(self.caller.config).clone();
        let mut args = BTreeMap::new();
        for (name, value) in &call.args {
            // A read-back has the arguments of its write, which a record has without values.
            let source = match call.ancestors.first().filter(|_| value.is_null()) {
                Some(write) => Source::Result {
                    request: self.caller.records[*write].label.clone(),
                    pointer: format!("/{{{name}}}"),
                },
                None => Source::Constant(value.clone()),
            };
            args.insert(name.clone(), source);
        }
        for (name, origin) in self.caller.resolve(&call, choice).ok()? {
            let source = match origin {
                Origin::Constant(value) => Source::Constant(value),
                Origin::Drawn(number) => self.add_source(&declaration.args[&name], number),
                Origin::Result { record, pointer } => {
                    let CallRecord { call: parent, label, .. } = &self.caller.records[record];
                    call.ancestors.extend([record].iter().chain(&parent.ancestors));
                    Source::Result { request: label.clone(), pointer }
                }
            };
            args.insert(name, source);
        }
        if declaration.model.is_some() {
            args.insert("key".to_string(), self.add_key(call.key));
            args.insert("value".to_string(), self.add_fresh(None, call.number));
        }
        let is_free =
            |name: &String| self.caller.records.iter().all(|record| record.label != *name);
        let numbered = (2..).map(|number| format!("{name}-{number}"));
        let name = std::iter::once(name.to_string()).chain(numbered).find(is_free)?;
        let is_optional = declaration.derived && declaration.reads();
        declaration.body = call.body.clone().or(declaration.body);
        let names = args.keys().map(|name| (name.clone(), Value::Null));
        let reply = Reply { class: Class::Succeeded, args: names.collect(), ..Reply::default() };
        let operation = call.operation.clone();
        self.caller.records.push(CallRecord { call, reply, label: name.clone() });
        Some(RecipeRequest { name, operation, declaration, args, is_optional })
    }

    fn add_setup(&mut self, names: &[String]) -> Vec<RecipeRequest> {
        let first = u64::from(self.caller.keys) * REPETITION_NUMBERS;
        let add =
            |(number, name): (u64, &String)| self.add(name, self.caller.new_call(name, number), 0);
        (first..).zip(names).filter_map(add).collect()
    }

    /// Adds requests that do not use each other's results.
    fn add_requests(&mut self, requests: &[Request], is_pair: bool) -> Vec<RecipeRequest> {
        let first = u64::from(self.caller.keys) * REPETITION_NUMBERS + REQUEST_NUMBERS;
        let mut all = Vec::new();
        for Request { operation, client, values, args, body, swaps, .. } in requests {
            let call = self.caller.new_call(operation, first + u64::from(*values));
            let call = Call { args: args.clone(), body: body.clone(), ..call };
            let name = if is_pair { letter(*client) } else { operation };
            let Some(mut request) = self.add(name, call, 0) else { continue };
            if *swaps && let Some(names) = find_swappable(&self.caller.config.operations[operation])
            {
                let [one, other] = names.map(|name| request.args[name].clone());
                request.args.extend([(names[0].clone(), other), (names[1].clone(), one)]);
            }
            all.push(request);
        }
        all
    }

    /// Returns the setup and the requests of a group that has data of its own.
    fn add_group(&mut self, setup: &[String], requests: &[Request]) -> [Vec<RecipeRequest>; 2] {
        self.caller.keys += 1;
        [self.add_setup(setup), self.add_requests(requests, false)]
    }

    fn add_reads(&mut self, operation: &str) -> Vec<RecipeRequest> {
        let drafts = self.caller.list_drafts(operation).into_iter().rev();
        drafts.filter_map(|(_, call, choice)| self.add(operation, call, choice)).collect()
    }
}

fn find_symptom(experiment: &Experiment, config: &Config, field: Option<&str>) -> Symptom {
    let recorded = experiment.failure.as_ref().and_then(|failure| failure.field.as_deref());
    let Some(field) = recorded.or(field) else { return Symptom::Errors };
    let (operation, pointer) = field.split_at(field.find('/').unwrap_or(field.len()));
    let errors = [hangs::HANG.code(), STILL_FAILS.code(), Waiver::ConcurrentError.name()];
    let reason = experiment.failure.as_ref().map(|failure| failure.reason.as_str());
    if let Some(table) = operation.strip_prefix(Compare::TABLE_PREFIX) {
        Symptom::Rows { table: table.to_string() }
    } else if recorded.is_none() && reason.is_some_and(|reason| errors.contains(&reason)) {
        Symptom::Errors
    } else if config.operations.contains_key(operation) && field != experiment.name() {
        Symptom::Field { operation: operation.to_string(), pointer: pointer.to_string() }
    } else {
        Symptom::Statuses
    }
}

impl Recipe {
    /// Returns `None` unless the plan is that of an experiment. `field` is the first one in which
    /// its run differs. It is `None` if a program has failed before the comparison.
    pub fn of_plan(plan: &Plan, field: Option<&str>) -> Option<Recipe> {
        let (experiment, config) = (Experiment::of_plan(plan)?, Config::of_plan(plan)?);
        let is_known = |name: &String| config.operations.contains_key(name);
        let groups = experiment.list_groups();
        let reads = experiment.reads.iter().chain(&experiment.warming);
        if !groups.iter().flat_map(Group::operations).chain(reads).all(is_known) {
            return None;
        }
        let sending = match &experiment.schedule {
            Schedule::Simultaneous => Sending::Pair { is_held: false },
            Schedule::Hold(_) | Schedule::Stall(_) => Sending::Pair { is_held: true },
            Schedule::Burst(_) => Sending::Burst,
            Schedule::Fault(_) => Sending::Fault,
            Schedule::Idle(_) => Sending::AfterIdling,
            Schedule::Screen(_) | Schedule::Outage(_) => return None,
            _ => Sending::InTurn,
        };
        let mut recipe = Recipe {
            symptom: find_symptom(&experiment, &config, field),
            wait: config.compare.wait.unwrap_or(DEFAULT_WAIT) + experiment.wait_for_late_failure(),
            uses_replicas: experiment.requests.iter().any(Request::goes_to_other_node),
            config: config.clone(),
            sending,
            login: Vec::new(),
            setup: Vec::new(),
            requests: Vec::new(),
            reads: Vec::new(),
            later: Vec::new(),
        };
        let mut nothing = ();
        let mut writer = Writer { caller: Caller::new(&mut nothing, &config), numbers: Vec::new() };
        for (number, step) in (0..).zip(config.session.iter().flat_map(|session| session.steps())) {
            recipe.login.extend(writer.add(step, writer.caller.new_call(step, number), 0));
        }
        recipe.add_experiment(&experiment, &mut writer);
        Some(recipe)
    }

    fn add_experiment(&mut self, experiment: &Experiment, writer: &mut Writer<'_>) {
        let mut later = Vec::new();
        if let Schedule::Burst(burst) = &experiment.schedule {
            self.symptom = Symptom::Errors;
            for part in burst.list_parts() {
                let [setup, requests] = writer.add_group(&part.setup, &part.requests);
                self.setup.extend(setup);
                self.requests.extend(requests);
            }
            later.clone_from(&burst.later);
        } else if let Schedule::Idle(idle) = &experiment.schedule {
            later.clone_from(&idle.groups);
        } else {
            let mut requests = experiment.requests.clone();
            requests.sort_by_key(|request| request.client);
            self.setup = writer.add_setup(&experiment.setup);
            for name in &experiment.warming {
                self.setup.extend(writer.add_reads(name));
            }
            self.requests = writer.add_requests(&requests, true);
            let repeated = requests.pop().filter(|_| self.symptom == Symptom::Errors);
            let repeated = repeated.map(|last| Request { values: REPEATED_VALUES, ..last });
            self.later = writer.add_requests(repeated.as_slice(), false);
        }
        for Group { setup, requests } in &later {
            self.later.extend(writer.add_group(setup, requests).into_iter().flatten());
        }
        if let Symptom::Field { operation, .. } = &self.symptom {
            let finally = &self.config.compare.finally;
            let read = std::iter::once(operation).filter(|name| !finally.contains(name));
            let again = read.clone().filter(|_| !finally.is_empty());
            for name in read.chain(finally).chain(again) {
                self.reads.extend(writer.add_reads(name));
            }
        }
    }

    pub fn list_all(&self) -> impl Iterator<Item = &RecipeRequest> {
        [&self.login, &self.setup, &self.requests, &self.reads, &self.later].into_iter().flatten()
    }
}
