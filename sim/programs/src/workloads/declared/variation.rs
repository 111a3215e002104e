//! Varies the workload of declared operations between runs, and simplifies their arguments.

use super::call::{Arg, Call};
use crate::config::{Argument, Declaration, Declarations, Session, declared_operations};
use crate::workloads::model::Operation;
use serde::Deserialize;
use serde_json::{Value, json};
use squall::engine::plan::Plan;
use squall::engine::run::Outcome;
use squall::engine::scenario::tables::{Arrivals, Consistency};
use squall::engine::scenario::{Document, Scenario, ScenarioError};
use squall::engine::stream::StreamKind;
use squall::engine::subject::{DeclaredOperations, Derivation, RunOptions};
use squall::prelude::*;
use std::collections::BTreeMap;

pub(super) const MIN_CLIENTS: u32 = 2;
/// One in this many seeds has heavy load and no chaos. These seeds are evenly spaced, since a
/// random choice could leave a short range of seeds without any fault.
const HEAVY_INTERVAL: u64 = 8;
/// The number of operations in a run with heavy load. This limit bounds the run's cost.
const HEAVY_OPERATIONS: u64 = 1000;
/// An operation with neither `model` nor `read_back` is omitted from one in this many runs.
const OMISSION_ODDS: u64 = 3;

pub(crate) struct Variation;

impl DeclaredOperations for Variation {
    fn names(&self, config: &Value) -> Vec<String> {
        declared_operations(config).into_keys().collect()
    }

    fn reads(&self, config: &Value) -> Vec<String> {
        let mut all = declared_operations(config);
        all.retain(|_, it| matches!(it.model.as_deref(), Some("read" | "contains")));
        all.into_keys().collect()
    }

    fn vary(
        &self,
        document: &Document,
        config: &Value,
        seed: u64,
        scenario: &mut Scenario,
    ) -> Vec<(String, String)> {
        let (declarations, mut varied) = (declared_operations(config), Vec::new());
        if declarations.is_empty() {
            return varied;
        }
        let is_open = |key: &str| !document.has_key(&key.split('.').collect::<Vec<_>>());
        let draw = |key: &str, count| Stream::named(seed, StreamKind::Vary, key).below(count);
        let mut record = |key: &str, value: String| varied.push((key.to_string(), value));
        let (workload, clients) = (&mut scenario.workload, &mut scenario.cluster.clients);
        let has_open_pace = is_open("workload.pace") && workload.arrivals == Arrivals::Closed;
        // A heavy workload ends early, so avoid it if the scenario has faults, phases or measures.
        let is_heavy = seed % HEAVY_INTERVAL == HEAVY_INTERVAL - 1
            && has_open_pace
            && ["faults", "workload.phases", "measures"].into_iter().all(is_open);
        // Checking these consistency models takes time exponential in the number of clients.
        let needs_few_clients = match scenario.checks.consistency {
            Some(Consistency::Linearizable) => config["workload"] == "queue",
            other => other == Some(Consistency::Sequential),
        };
        if is_open("cluster.clients") && !needs_few_clients {
            *clients = MIN_CLIENTS << if is_heavy { 2 } else { draw("cluster.clients", 3) };
            record("cluster.clients", clients.to_string());
        }
        if is_open("workload.keys") && declarations.values().any(|it| has_keys(it, config)) {
            workload.keys = 1 << draw("workload.keys", 6);
            record("workload.keys", workload.keys.to_string());
        }
        if is_open("workload.mix") {
            let session = Session::deserialize(&config["session"]).unwrap_or_default();
            let mut drawn = declarations.clone();
            drawn.retain(|name, _| !session.steps().any(|step| step == name));
            workload.mix = draw_mix(&drawn, seed);
            let weights: Vec<String> =
                workload.mix.iter().map(|(name, weight)| format!("{name} = {weight}")).collect();
            record("workload.mix", format!("{{ {} }}", weights.join(", ")));
        }
        if has_open_pace {
            // The requests of a whole application cost far more than those of a store.
            let is_derived = declarations.values().any(|it| it.derived);
            let gap = if is_derived {
                32 << draw("workload.pace", 3)
            } else {
                4 << draw("workload.pace", 5)
            };
            let millis = if is_heavy { 1 } else { u64::from(*clients) * gap };
            let pace = SpanRange::new(Span::millis(millis), Span::millis(2 * millis));
            record("workload.pace", workload.pace.insert(pace).to_string());
        }
        if is_heavy && workload.operations.is_none() {
            record("workload.operations", workload.operations.insert(HEAVY_OPERATIONS).to_string());
        }
        if is_heavy && !is_open("chaos") {
            scenario.chaos = Default::default();
            record("chaos", "{}".to_string());
        }
        varied
    }

    fn vary_experiment(
        &self,
        plan: &Plan,
        field: Option<&str>,
        handles: &squall::RunHandles,
        run: &mut dyn FnMut(Plan) -> Option<Outcome>,
    ) {
        let doubt = squall_experiments::vary(plan, field, &mut |plan| {
            run(plan)?;
            handles.experiment_result.take()
        });
        handles.experiment_result.store(squall::Doubt(doubt));
    }

    fn derive(
        &self,
        document: &Document,
        options: RunOptions<'_>,
        earlier: &Value,
        on_progress: &mut dyn FnMut(usize, usize) -> std::ops::ControlFlow<()>,
    ) -> Result<Derivation, ScenarioError> {
        crate::subject::derivation::derive(document, &options, earlier, on_progress)
    }

    fn simplify(&self, config: &Value, operation: &Value) -> Vec<Value> {
        let Ok(Operation::Declared(call)) = Operation::deserialize(operation) else {
            return Vec::new();
        };
        let mut variants = vec![Call { twice: false, ..(*call).clone() }];
        let declaration = declared_operations(config).remove(&call.name).unwrap_or_default();
        for ((name, arg), argument) in call.args.iter().zip(declaration.args.values()) {
            for simpler in simplify_argument(arg, argument) {
                let mut variant = (*call).clone();
                variant.args.insert(name.clone(), simpler);
                variants.push(variant);
            }
        }
        variants.retain(|variant| *variant != *call);
        variants.into_iter().map(|variant| json!(Operation::from(variant))).collect()
    }
}

fn has_keys(declaration: &Declaration, config: &Value) -> bool {
    declaration.model.as_ref().is_some_and(|name| name == "txn" || config["workload"].is_null())
        || declaration.args.values().any(|argument| matches!(argument, Argument::Key))
}

/// Picks a random subset of the operations, with weights. The subset includes every operation with
/// `model` or `read_back`, and every operation whose result another member needs.
fn draw_mix(declarations: &Declarations, seed: u64) -> BTreeMap<String, u32> {
    let stream = |key: String| Stream::named(seed, StreamKind::Vary, &key);
    let is_checked = |it: &Declaration| it.model.is_some() || it.read_back.is_some();
    let mut pending = Vec::new();
    for (name, declaration) in declarations {
        if is_checked(declaration) || stream(format!("omit {name}")).below(OMISSION_ODDS) > 0 {
            pending.push(name.as_str());
        }
    }
    if pending.is_empty() {
        pending.extend(declarations.keys().map(String::as_str));
    }
    let mut mix = BTreeMap::new();
    while let Some(name) = pending.pop() {
        let mut random = stream(format!("weight of {name}"));
        let weight = if is_checked(&declarations[name]) {
            8 << random.below(4)
        } else {
            1 << random.below(6)
        };
        if mix.insert(name.to_string(), weight).is_none() {
            pending.extend(
                declarations[name].prerequisites().filter(|it| declarations.contains_key(*it)),
            );
        }
    }
    mix
}

/// Returns shrinking candidates for an argument: the simplest value, then numbers nearer `arg`.
fn simplify_argument(arg: &Arg, argument: &Argument) -> Vec<Arg> {
    let (low, high) = argument.bounds().unwrap_or_default();
    let simplest = 0.clamp(low, high);
    let approach = |value: i64| {
        let half = simplest.midpoint(value);
        [simplest, half, half.midpoint(value)].into_iter()
    };
    match (argument, arg) {
        (Argument::Key, _) => vec![Arg::Value(Key(0).to_string().into())],
        (Argument::Choice(values), _) => values.iter().take(1).cloned().map(Arg::Value).collect(),
        (Argument::Range(_), Arg::Value(value)) => {
            approach(value.as_i64().unwrap_or(simplest)).map(|it| Arg::Value(it.into())).collect()
        }
        (Argument::Size(_), Arg::Size(size)) => {
            approach(i64::from(*size)).map(|it| Arg::Size(it as u32)).collect()
        }
        _ => Vec::new(),
    }
}
