//! Evaluates the assertions that programs report through the Antithesis SDKs. This module provides
//! the property `assertions`, per-assertion coverage and the `setup_complete` signal.
//! [`log_patterns`] provides the property `logs`.

mod failed;
mod failure;
mod json;
pub(crate) mod log_patterns;
mod race_reports;
mod reader;
mod record;
pub(crate) mod sanitizers;

pub(crate) use failure::{FirstFailure, LateFailure, is_property, warning};

use failed::FailedAssertions;
use log_patterns::LogPatterns;
use reader::Reader;
use record::{Assertion, Record};
use squall::engine::class::FieldClass;
use squall::engine::plan::Plan;
use squall::engine::run::Outcome;
use squall::engine::scenario::protocol_info::{ASSERTIONS, PropertyKind};
use squall::engine::scenario::{Roster, Waiver};
use squall::engine::sim::{Progress, PropertyStatus, ProtocolWarning};
use squall::prelude::*;
use squall::sorted::{VecMap, VecSet};
use squall_tracer::ipc::{ExitStatus, Input, JobId, Output, Request, Response, Stream};
use std::cell::RefCell;
use std::rc::Rc;

/// The maximum number of distinct assertion ids. A program that builds ids from data would
/// otherwise make run summaries grow without bound.
const MAX_IDS: usize = 100_000;

/// Returns the properties `assertions` and `logs`.
///
/// When one event violates several properties, only the first is reported. `assertions` and `logs`
/// come first, because they explain more than the program exit that often follows.
pub(crate) fn properties<P: Protocol>(
    assertions: Rc<Assertions>,
    log_patterns: Rc<LogPatterns>,
) -> Properties<P> {
    let observed = assertions.clone();
    let properties = Properties::<P>::none()
        .always(ASSERTIONS.name, ASSERTIONS.about, move |world, _| {
            assertions.failed.check(world.event(), world.time())
        })
        .observe(move |world, _| observed.coverage.borrow_mut().assign_event(world.event()));
    log_patterns.add_property(properties)
}

/// The assertion results that the programs of a run have reported.
#[derive(Default)]
pub(crate) struct Assertions {
    nodes: RefCell<VecMap<NodeId, NodeReports>>,
    coverage: RefCell<Coverage>,
    pub(crate) failed: FailedAssertions,
}

#[derive(Default)]
struct NodeReports {
    reader: Reader,
    /// Reads the records that the tracer has detected outside the SDKs' dedicated file.
    detected_reader: Reader,
    /// Whether `detected_reader` skipped a malformed line. Such a line may not come from an SDK.
    has_skipped_line: bool,
    stray_reader: Reader,
    /// The id of the first failed assertion found in an ordinary file, where it is not checked.
    stray_violation: Option<String>,
    /// Whether a kill truncated a record, which shows that the program buffers its SDK output.
    has_cut_record: bool,
    outdated_go_sdk: Option<String>,
    has_unread_sdk: bool,
    is_setup_complete: bool,
    /// The ids of the assertions that the node reached in its latest event. Assertions reached
    /// during startup, before time 0, count towards the node's first event.
    reached: VecSet<String>,
    /// The ids of the assertions that the node violated in its latest event.
    violated: VecSet<String>,
    has_had_event: bool,
    has_hits: bool,
    has_catalog: bool,
}

impl NodeReports {
    fn read(&mut self, output: &Output) -> Result<Vec<Record>, String> {
        if output.stream == Stream::Sdk {
            return self.reader.read(output.job, &output.bytes);
        }
        let mut records = Vec::new();
        for piece in output.bytes.split_inclusive(|byte| *byte == b'\n') {
            if output.stream == Stream::StraySdk {
                self.read_stray(output.job, piece);
                continue;
            }
            match self.detected_reader.read(output.job, piece) {
                Ok(complete) => records.extend(complete),
                Err(_) => self.has_skipped_line = true,
            }
        }
        Ok(records)
    }

    fn read_stray(&mut self, job: JobId, bytes: &[u8]) {
        for record in self.stray_reader.read(job, bytes).unwrap_or_default() {
            if let Record::Assertion(assertion) = record
                && assertion.violation().is_some()
            {
                self.stray_violation.get_or_insert(assertion.id);
            }
        }
    }

    fn has_partial_record(&self) -> bool {
        self.reader.has_partial_record() || self.detected_reader.has_partial_record()
    }

    fn record_boot(&mut self) {
        self.has_cut_record |= self.has_partial_record();
        (self.reader, self.detected_reader, self.stray_reader) = Default::default();
        self.is_setup_complete = false;
    }

    /// Describes why some assertions of the node may not have been checked, as a verb phrase.
    fn describe_loss(&self) -> Option<String> {
        const FILE: &str = "`$ANTITHESIS_OUTPUT_DIR/sdk.jsonl`";
        Some(if self.has_unread_sdk {
            "has an Antithesis SDK whose output never arrived, so its assertions are not checked; \
             do not change `ANTITHESIS_SDK_LOCAL_OUTPUT` in the program"
                .to_string()
        } else if let Some(id) = &self.stray_violation {
            format!(
                "writes a failed assertion {id:?} to an ordinary file, where it is not checked; \
                 append it to {FILE}"
            )
        } else if self.has_skipped_line {
            format!(
                "writes a malformed Antithesis record, which is not checked; append it to {FILE}"
            )
        } else if self.has_cut_record || self.has_partial_record() {
            "stopped in the middle of an Antithesis record, so buffered assertions may be lost; \
             flush after each record"
                .to_string()
        } else {
            return None;
        })
    }

    fn warnings(&self, name: &str) -> Vec<ProtocolWarning> {
        let outdated = self.outdated_go_sdk.as_ref().map(|version| {
            format!(
                "uses version {version} of the Go SDK, which silently drops an assertion if its \
                 details are not JSON, such as NaN or a channel; upgrade to 0.9.0"
            )
        });
        let mut warnings = Vec::new();
        for (rule, problem) in
            [(Waiver::UnreadAssertions, self.describe_loss()), (Waiver::OutdatedSdk, outdated)]
        {
            if let Some(problem) = problem {
                let sentence = format!("{name} {problem}");
                warnings.push(warning(rule.name(), sentence));
            }
        }
        warnings
    }
}

#[derive(Default)]
struct Coverage {
    /// Maps the id of each declared or reached assertion to the event that first reached it, if
    /// any.
    ids: VecMap<String, Option<EventId>>,
    /// The ids of the assertions that were reached since the engine last checked the properties.
    new: Vec<String>,
}

impl Coverage {
    fn assign_event(&mut self, event: EventId) {
        for id in self.new.drain(..) {
            self.ids.entry(id).or_default().get_or_insert(event);
        }
    }
}

impl Assertions {
    pub(crate) fn new(plan: &Plan, continues: bool) -> Assertions {
        let failed = FailedAssertions::new(plan.checks.allowed_assertions(), continues);
        Assertions { failed, ..Assertions::default() }
    }

    /// Removes the Antithesis SDK output from a tracer response, and evaluates its records.
    ///
    /// # Errors
    /// Returns a message with the node and the line if a record is malformed.
    pub(crate) fn take_records(
        &self,
        request: &Request,
        roster: &Roster,
        response: &mut Response,
    ) -> Result<(), String> {
        let id = NodeId::node(request.node);
        let is_record = |output: &mut Output| {
            matches!(output.stream, Stream::Sdk | Stream::DetectedSdk | Stream::StraySdk)
        };
        let outputs: Vec<Output> = response.output.extract_if(.., is_record).collect();
        let locate = |problem: String| format!("{}: {problem}", roster.name(id));
        let mut nodes = self.nodes.borrow_mut();
        let node = nodes.entry(id).or_default();
        if request.inputs.iter().any(|input| matches!(input, Input::Boot(_))) {
            node.record_boot();
        }
        node.has_unread_sdk = response.has_unread_sdk;
        for output in outputs {
            for record in node.read(&output).map_err(locate)? {
                match record {
                    Record::SetupComplete => node.is_setup_complete = true,
                    Record::OutdatedGoSdk(version) => node.outdated_go_sdk = Some(version),
                    Record::Assertion(it) => self.evaluate(it, node, &roster.name(id)),
                }
            }
            if self.coverage.borrow().ids.len() > MAX_IDS {
                return Err(locate(format!("programs report more than {MAX_IDS} assertion ids")));
            }
        }
        for (job, _) in response.exits.iter().filter(|(_, it)| *it == ExitStatus::Code(0)) {
            node.reader.finish(*job).map_err(locate)?;
        }
        Ok(())
    }

    fn evaluate(&self, assertion: Assertion, node: &mut NodeReports, name: &str) {
        node.has_hits |= assertion.hit;
        node.has_catalog |= !assertion.hit;
        if let Some(reason) = assertion.violation() {
            let failure = PropertyFailure::new(reason, assertion.describe_violation(name));
            self.failed.record(&assertion.id, failure);
            node.violated.insert(assertion.id.clone());
        }
        let mut coverage = self.coverage.borrow_mut();
        if assertion.must_be_reached() || assertion.is_reached() {
            coverage.ids.entry(assertion.id.clone()).or_default();
        }
        if assertion.is_reached() && node.reached.insert(assertion.id.clone()) {
            coverage.new.push(assertion.id);
        }
    }

    pub(crate) fn begin_event(&self, node: NodeId) {
        let mut nodes = self.nodes.borrow_mut();
        let node = nodes.entry(node).or_default();
        if std::mem::replace(&mut node.has_had_event, true) {
            node.reached.clear();
            node.violated.clear();
        }
    }

    /// Returns true if the node has sent `setup_complete` since it last booted.
    pub(crate) fn is_setup_complete(&self, node: NodeId) -> bool {
        self.nodes.borrow().get(&node).is_some_and(|node| node.is_setup_complete)
    }

    /// Adds the assertions that the node violated or reached in its latest event to `view`, the
    /// node's displayed state. The fault trigger `when.assertion` matches the reached assertions.
    pub(crate) fn view(&self, node: NodeId, view: &mut View) {
        if let Some(node) = self.nodes.borrow().get(&node) {
            for id in &node.violated {
                view.classified_field("violated", FieldClass::Violated, id);
            }
            node.reached.iter().for_each(|id| view.reached(id));
        }
    }

    /// Adds per-assertion coverage and warnings to `outcome`.
    pub(crate) fn update_outcome(&self, plan: &Plan, outcome: &mut Outcome) {
        let nodes = self.nodes.borrow();
        if !nodes.values().any(|node| node.has_hits || node.has_catalog) {
            omit_property(plan, outcome);
        }
        let roster = Roster::new(&plan.cluster, &[]);
        for (id, node) in nodes.iter() {
            outcome.oversights.extend(node.warnings(&roster.name(*id)));
        }
        let is_milestone = |id: &String| outcome.standings.iter().any(|status| status.name == *id);
        let lists_assertions = !plan.checks.sometimes.iter().all(is_milestone);
        self.add_coverage(plan, outcome);
        if !lists_assertions
            && let Some((id, _)) = nodes.iter().find(|(_, node)| node.has_hits && !node.has_catalog)
        {
            let name = roster.name(*id);
            let sentence = format!(
                "{name} reports assertions but no catalogue, so one that is never reached goes \
                 unnoticed unless `checks.sometimes` lists it"
            );
            outcome.oversights.push(warning("no-assertion-catalog", sentence));
        }
    }

    fn add_coverage(&self, plan: &Plan, outcome: &mut Outcome) {
        let mut coverage = self.coverage.borrow_mut();
        coverage.assign_event(EventId(outcome.events));
        for id in &plan.checks.sometimes {
            coverage.ids.entry(id.clone()).or_default();
        }
        // If an assertion has the same name as a built-in `sometimes` property, only the built-in
        // property is reported.
        let form = PropertyKind::Sometimes;
        for status in outcome.standings.iter().filter(|status| status.form == form) {
            coverage.ids.remove(&status.name);
        }
        for (name, event) in std::mem::take(&mut coverage.ids) {
            let progress = event.map_or(Progress::NotReached, Progress::Reached);
            outcome.standings.push(PropertyStatus { name, form, progress });
        }
    }
}

/// Removes the property `assertions` from the outcome of a run in which no program reported an
/// assertion. If the scenario sets `checks.always`, the property stays and counts as never checked.
fn omit_property(plan: &Plan, outcome: &mut Outcome) {
    let Some(index) = outcome.standings.iter().position(|it| it.name == ASSERTIONS.name) else {
        return;
    };
    if plan.checks.always.is_some() {
        outcome.standings[index].progress = Progress::Held(0);
    } else {
        outcome.standings.remove(index);
    }
}
