//! The operations of `[config.operations]`.
//!
//! A [`Call`] is plain data in the plan and the history. Its arguments get their final values when
//! it reaches a node, so a call that uses an earlier result stays valid while a plan is shrunk.

mod attempts;
mod body;
mod call;
mod codec;
mod comparisons;
mod cookies;
mod flow_settings;
mod generator;
mod http;
mod ids;
mod pointers;
mod properties;
mod rate_limit;
mod read_backs;
mod recovery;
mod resources;
mod responses;
mod results;
mod routes;
mod secrets;
mod sessions;
mod settings;
mod source;
mod transport;
mod variation;

pub(crate) use attempts::{Attempt, Record};
pub(crate) use call::{Arg, Args, Call, CallResult, call_of};
pub(crate) use codec::{Codec, Hop, Invocation, escape_url};
pub(crate) use comparisons::{FaultTimes, name_recovery};
pub(crate) use flow_settings::EXPECTED_MARK;
pub(crate) use generator::example_value;
pub(crate) use read_backs::Loss;
pub(crate) use recovery::Rounds;
pub(crate) use secrets::Secrets;
pub(crate) use sessions::SessionState;
pub(crate) use settings::{
    apply_defaults, validate, validate_plan, with_default_clients, with_inline_protos,
};
pub(crate) use source::with_source_operations;
pub(crate) use variation::Variation;

use super::{Generator, Workload};
use crate::base::Rules;
use crate::config::{Client, Config, Declarations};
use attempts::Journal;
use squall::engine::plan::Plan;
use squall::prelude::{Span, Time};
use squall::sorted::VecMap;
use std::cell::{Cell, RefCell};

/// The declared operations of one run.
pub(crate) struct DeclaredWorkload {
    pub(crate) declarations: Declarations,
    client: Client,
    workload: Option<Workload>,
    /// The operation generator for `workload`, or `None` if the run uses the default model.
    generator: Option<Generator>,
    seed: u64,
    keys: u32,
    calm_start: Time,
    /// The indices of the operations that the scenario has not switched off.
    enabled: Vec<usize>,
    /// Whether a final check gets the history.
    keeps_history: bool,
    codec: Codec,
    /// The names of the values that operations capture.
    captured: Vec<String>,
    /// The names of the operations that are some `read_back`.
    readers: Vec<String>,
    recovery_limit: Span,
    pub(crate) rules: Rules,
    /// Whether the checks allow the tries of recovery, before which writes are awaited.
    has_tries: bool,
    sessions: RefCell<VecMap<u32, SessionState>>,
    pub(crate) secrets: RefCell<Secrets>,
    pub(crate) read_backs: RefCell<read_backs::ReadBacks>,
    pub(crate) journal: RefCell<Journal>,
    schedule: RefCell<recovery::Schedule>,
    pointers: RefCell<pointers::Matches>,
    /// Set once a script sends the calls. They are then never repeated, and keep whole results.
    pub(crate) is_scripted: Cell<bool>,
}

impl DeclaredWorkload {
    /// Returns `None` if `config` declares no operation.
    pub(crate) fn new(plan: &Plan, config: Config, rules: Rules) -> Option<DeclaredWorkload> {
        if config.operations.is_empty() {
            return None;
        }
        let (mix, keys) = (&plan.workload.mix, plan.workload.keys);
        let is_open = mix.is_empty() || plan.varied.iter().any(|(key, _)| key == "workload.mix");
        let names = config.operations.keys().enumerate();
        let enabled = names.filter(|(_, name)| is_open || mix.get(*name) > Some(&0));
        let enabled = enabled.filter(|(_, name)| !config.is_session_step(name));
        let codec = Codec::new(&config, "".as_ref()).expect("`protos` has been validated");
        Some(DeclaredWorkload {
            secrets: RefCell::new(Secrets::new(&config)),
            codec: Codec {
                encodes_strictly: rules.encodes_strictly(),
                has_browser_sessions: rules.has_browser_sessions(),
                reads_pages: rules.reads_pages(),
                ..codec
            },
            captured: config.captured_names(),
            readers: config.operations.values().filter_map(|it| it.read_back.clone()).collect(),
            recovery_limit: crate::base::recovery_limit(plan).unwrap_or_default(),
            has_tries: flow_settings::allows_tries(&plan.checks),
            sessions: RefCell::default(),
            read_backs: RefCell::default(),
            enabled: enabled.map(|(index, _)| index).collect(),
            declarations: config.operations,
            client: config.client,
            workload: config.workload,
            generator: config.workload.map(|workload| Generator::new(workload, keys)),
            seed: plan.seed,
            keys,
            calm_start: Time::ZERO + plan.scenario.duration.saturating_sub(plan.scenario.calm),
            keeps_history: config.final_checks.iter().any(|check| check.history),
            journal: RefCell::default(),
            schedule: RefCell::default(),
            pointers: RefCell::default(),
            rules,
            is_scripted: Cell::default(),
        })
    }
}
