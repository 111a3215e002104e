//! Checks a non-transactional history against a model and a consistency model, and formats the
//! report.

use super::erased::{ErasedModel, ErasedOperation, ErasedResult, erase_history};
use super::models::FileModel;
use super::reporter::Reporter;
use super::screen::RankedLine;
use super::{
    CheckError, CheckOptions, CheckVerdict, ConsistencyModel, check_with_model, format_count,
    format_thousands,
};
use crate::codec::value_names::ValueNames;
use crate::codec::{Codec, FailMeans, decode};
use crate::format::{Call, FormatError, Recording};
use crate::internal::{ClientNames, SourceLocation, Transcript, check_final_read};
use crate::markup::escape_for_terminal;
use crate::page::{PageFormatter, render_page_with};
use crate::{
    Bank, Budget, Delivery, ElementOutcome, Evidence, Explanation, GrowingSet, Growth, History,
    HistoryPoint, Kafka, Linearizability, Model, OperationIndex, ProofFlaw, Queue, Verdict,
    WeakConsistency, check_causal, check_convergence, check_convergence_since, check_kafka_history,
    check_pram, check_session_guarantee, check_survival, check_total_balance, sequential,
    verify_convergence, verify_links, verify_order, verify_sequential, verify_sequential_window,
    verify_weak_consistency, verify_window,
};
use serde_json::{Value, json};

/// A history of operations, with the model and options to check it against.
pub(super) struct CheckInput<'c> {
    pub(super) transcript: &'c Transcript,
    pub(super) names: &'c ValueNames,
    pub(super) clients: &'c ClientNames,
    pub(super) model: &'static FileModel,
    pub(super) consistency: ConsistencyModel,
    pub(super) fail: FailMeans,
    /// Operations that establish the initial state before the history starts.
    pub(super) setup: &'c [Call],
    /// The key of this subhistory, if the history was partitioned by key.
    pub(super) key: Option<&'c str>,
    /// The same history under another model that also matches its operations. Set only if the model
    /// was inferred.
    pub(super) alternative: Option<&'c CheckInput<'c>>,
    /// The same history under a more permissive model, which is suggested if the history satisfies
    /// it.
    pub(super) relaxed: Option<&'c CheckInput<'c>>,
    /// The position from which reads must agree, if the file specifies one.
    pub(super) converge_from: Option<u64>,
    pub(super) options: &'c CheckOptions,
}

/// The verdict and evidence from checking one history.
pub(super) struct Findings {
    /// The verdict, or `None` if no operation completed.
    pub(super) verdict: Option<Verdict>,
    explanation: Option<Explanation>,
    proof: Option<String>,
    /// The operations of the counterexample, formatted for display.
    window: Vec<OperationRow>,
    /// The operation whose result cannot be explained.
    offender: Option<OperationRow>,
    pub(super) operations: usize,
    pub(super) page: Option<String>,
}

/// One operation of a counterexample, formatted for display.
struct OperationRow {
    index: OperationIndex,
    process: String,
    locations: [Option<SourceLocation>; 2],
    operation: String,
    answer: Option<String>,
}

/// Decodes the history with `C` and checks it against `M`. The linearizability checker is
/// monomorphised for `M`, so use this for models that tend to have long histories.
pub(super) fn check_specialized<C, M>(
    case: &CheckInput<'_>,
    reporter: &mut Reporter<'_>,
) -> Result<Findings, CheckError>
where
    C: Codec,
    M: Model<Operation = C::Operation, Answer = C::Answer>,
    M::State: 'static,
{
    let typed = |recording: &Recording| decode::<C>(recording, case.fail);
    let erase = |recording: &Recording| Ok(erase_history::<M>(&typed(recording)?));
    let recording = &case.transcript.recording;
    match case.consistency {
        ConsistencyModel::Linearizable => {
            let initial = apply_setup::<M>(&typed(&case.setup_recording())?);
            case.check_linearizable::<M>(&typed(recording)?, initial, &erase, reporter)
        }
        _ => case.check_weaker_consistency(&erase(recording)?, reporter),
    }
}

/// Checks the history against `M` using the type-erased checkers.
pub(super) fn check_erased<M: Codec>(
    case: &CheckInput<'_>,
    reporter: &mut Reporter<'_>,
) -> Result<Findings, CheckError>
where
    M::State: 'static,
{
    let erase = |recording: &Recording| Ok(erase_history::<M>(&decode::<M>(recording, case.fail)?));
    let history = erase(&case.transcript.recording)?;
    match case.consistency {
        ConsistencyModel::Linearizable => {
            let initial = apply_setup::<ErasedModel>(&erase(&case.setup_recording())?);
            case.check_linearizable::<ErasedModel>(&history, initial, &erase, reporter)
        }
        _ => case.check_weaker_consistency(&history, reporter),
    }
}

/// Checks partitioned logs like the `kafka` workloads of Jepsen and Maelstrom.
pub(super) fn check_kafka(
    case: &CheckInput<'_>,
    reporter: &mut Reporter<'_>,
) -> Result<Findings, CheckError> {
    let history = decode::<Kafka>(&case.transcript.recording, case.fail)?;
    let report = check_kafka_history(&history);
    let findings =
        case.report_verdict(&erase_history::<Kafka>(&history), report.verdict(), None, reporter)?;
    if report.unseen > 0 {
        let unseen = format_count(report.unseen, "message");
        reporter
            .emit(&format!("{unseen} acknowledged but never polled, nor any later offset\n"))?;
    }
    Ok(findings)
}

/// Checks that the total balance of all accounts stays constant.
pub(super) fn check_bank_total(
    case: &CheckInput<'_>,
    reporter: &mut Reporter<'_>,
) -> Result<Findings, CheckError> {
    let history = decode::<Bank<0, 0>>(&case.transcript.recording, case.fail)?;
    case.report_verdict(
        &erase_history::<Bank<0, 0>>(&history),
        check_total_balance(&history),
        None,
        reporter,
    )
}

/// Checks that every enqueued element is dequeued, in any order.
pub(super) fn check_total_queue(
    case: &CheckInput<'_>,
    reporter: &mut Reporter<'_>,
) -> Result<Findings, CheckError> {
    let history = decode::<Queue>(&case.transcript.recording, case.fail)?;
    let delivery = Delivery::new(&history);
    let findings = case.report_verdict(
        &erase_history::<Queue>(&history),
        delivery.verdict(&history),
        None,
        reporter,
    )?;
    if case.key.is_none() {
        reporter.emit(&format!("{delivery}\n"))?;
    }
    Ok(findings)
}

/// Checks that no set element is lost, and reports how many are stable, stale, lost or never read.
pub(super) fn check_set_full(
    case: &CheckInput<'_>,
    reporter: &mut Reporter<'_>,
) -> Result<Findings, CheckError> {
    let history = decode::<GrowingSet>(&case.transcript.recording, case.fail)?;
    let survival = check_survival::<GrowingSet>(&history).unwrap_or_default();
    let verdict = survival.verdict::<GrowingSet>(&history);
    let is_ok = verdict.order().is_some();
    let findings =
        case.report_verdict(&erase_history::<GrowingSet>(&history), verdict, None, reporter)?;
    if is_ok && case.key.is_some() {
        return Ok(findings);
    }
    let count = |outcome| format_thousands(survival.with_outcome(outcome).count());
    reporter.emit(&format!(
        "{}: {} stable, {} of them seen late; {} lost, {} never read\n",
        format_count(survival.fates.len(), "element"),
        count(ElementOutcome::Stable),
        format_thousands(survival.stale().count()),
        count(ElementOutcome::Lost),
        count(ElementOutcome::NeverRead)
    ))?;
    Ok(findings)
}

/// Checks the last read of a set, like Jepsen's `set` checker.
pub(super) fn check_set_final(
    case: &CheckInput<'_>,
    reporter: &mut Reporter<'_>,
) -> Result<Findings, CheckError> {
    let history = decode::<GrowingSet>(&case.transcript.recording, case.fail)?;
    let proof = case.options.verify.then(|| NO_PROOF.to_owned());
    case.report_verdict(
        &erase_history::<GrowingSet>(&history),
        check_final_read(&history),
        proof,
        reporter,
    )
}

/// A function that decodes a recording into a type-erased history.
type DecodeErasedFn<'e> =
    dyn Fn(&Recording) -> Result<History<ErasedOperation, ErasedResult>, FormatError> + 'e;

/// Returns the state that results from applying `setup` to the model's initial state.
fn apply_setup<M: Model>(setup: &History<M::Operation, M::Answer>) -> M::State {
    let operations = setup.operations.iter();
    operations.fold(M::initial(), |state, operation| {
        M::step(&state, &operation.operation, None).unwrap_or(state)
    })
}

impl CheckInput<'_> {
    fn setup_recording(&self) -> Recording {
        Recording { calls: self.setup.to_vec() }
    }

    /// Checks linearizability and reports the verdict, then searches for a minimal counterexample.
    fn check_linearizable<M: Model>(
        &self,
        history: &History<M::Operation, M::Answer>,
        initial: M::State,
        erase: &DecodeErasedFn<'_>,
        reporter: &mut Reporter<'_>,
    ) -> Result<Findings, CheckError> {
        let options = self.options;
        let operations = history.operations.len();
        if history.completed_count() == 0 {
            return Ok(Findings::without_verdict(operations));
        }
        let is_default_initial = initial == M::initial();
        let checker = Linearizability::<M> {
            first: initial,
            budget: options.budget,
            ..Linearizability::default()
        };
        let verdict = checker.check(history);
        self.report_headline(&verdict, reporter)?;
        let explanation = match &verdict {
            Verdict::Violated(evidence) if options.needs_explanation() => {
                checker.explain(history, evidence)
            }
            _ => None,
        };
        let proof = options.verify.then(|| match (&verdict, &explanation) {
            // The verifier always starts from the model's default initial state.
            _ if !is_default_initial => {
                String::from("none: the verifier does not support --initial")
            }
            (Verdict::Ok(order), _) => format_verifier_result(verify_order::<M>(history, order)),
            (Verdict::Violated(_), Some(explanation)) => format_verifier_result(
                verify_window::<M>(history, &explanation.window, options.budget),
            ),
            _ => NO_PROOF.to_owned(),
        });
        let page = match options.html {
            true => {
                let initial = apply_setup::<ErasedModel>(&erase(&self.setup_recording())?);
                let history = erase(&self.transcript.recording)?;
                Some(self.render_page(&history, &verdict, explanation.as_ref(), &initial))
            }
            false => None,
        };
        let window = self.counterexample_rows::<M>(history, &verdict, explanation.as_ref());
        let offender = verdict.evidence().map(|it| self.build_row::<M>(history, it.unexplained));
        let verdict = Some(verdict);
        let findings = Findings { verdict, explanation, proof, window, offender, operations, page };
        reporter.emit_lines(self.format_details(&findings))?;
        Ok(findings)
    }

    /// Checks a consistency model that is weaker than linearizability.
    fn check_weaker_consistency(
        &self,
        history: &History<ErasedOperation, ErasedResult>,
        reporter: &mut Reporter<'_>,
    ) -> Result<Findings, CheckError> {
        let options = self.options;
        if !self.setup.is_empty() {
            return Err(super::initial::unsupported_level_error());
        }
        let verdict = match self.consistency {
            ConsistencyModel::Linearizable | ConsistencyModel::Sequential => {
                sequential::<ErasedModel>(history, options.budget)
            }
            ConsistencyModel::Causal => check_causal::<ErasedModel>(history),
            ConsistencyModel::Pram => check_pram::<ErasedModel>(history),
            ConsistencyModel::Session(guarantee) => {
                check_session_guarantee::<ErasedModel>(history, guarantee)
            }
            ConsistencyModel::Converged => match self.converge_from {
                Some(converge_from) => {
                    check_convergence_since::<ErasedModel>(history, converge_from)
                }
                None => check_convergence::<ErasedModel>(history),
            },
        };
        let proof = options.verify.then(|| match (self.consistency, self.converge_from) {
            // The verifier assumes that every read after the last write has to agree.
            (ConsistencyModel::Converged, Some(_)) => NO_PROOF.to_owned(),
            _ => verify_verdict(history, &verdict, self.consistency),
        });
        self.report_verdict(history, verdict, proof, reporter)
    }

    /// Reports a verdict and its evidence.
    fn report_verdict(
        &self,
        history: &History<ErasedOperation, ErasedResult>,
        verdict: Verdict,
        proof: Option<String>,
        reporter: &mut Reporter<'_>,
    ) -> Result<Findings, CheckError> {
        let (options, operations) = (self.options, history.operations.len());
        if history.completed_count() == 0 {
            return Ok(Findings::without_verdict(operations));
        }
        self.report_headline(&verdict, reporter)?;
        let page = options
            .html
            .then(|| self.render_page(history, &verdict, None, &ErasedModel::initial()));
        let window = self.counterexample_rows::<ErasedModel>(history, &verdict, None);
        let offender =
            verdict.evidence().map(|it| self.build_row::<ErasedModel>(history, it.unexplained));
        let (verdict, explanation) = (Some(verdict), None);
        let findings = Findings { verdict, explanation, proof, window, offender, operations, page };
        reporter.emit_lines(self.format_details(&findings))?;
        Ok(findings)
    }

    /// Reports the verdict line. Returns an error instead if the model was inferred and the history
    /// satisfies only the alternative model.
    fn report_headline(
        &self,
        verdict: &Verdict,
        reporter: &mut Reporter<'_>,
    ) -> Result<(), CheckError> {
        if let (Verdict::Violated(_), Some(alternative)) = (verdict, self.alternative) {
            let result = check_with_model(alternative, &mut Reporter::new(None));
            if result.is_ok_and(|result| result.said == CheckVerdict::Ok) {
                let first = self.transcript.recording.calls.first().map_or(0, |call| call.line);
                let (consistency, model) =
                    (self.model.property_name(self.consistency), self.model.name);
                let alternative = alternative.model.name;
                let problem = format!(
                    "these operations are not {consistency} as {model}, but they are as \
                     {alternative}; choose one with --model {model} or --model {alternative}"
                );
                return Err(FormatError::in_field(first, "f", problem).into());
            }
        }
        // Any number of keys may be undecided, and a later key may still be violated.
        if self.key.is_some() && matches!(verdict, Verdict::Undecided) {
            return reporter.emit(&self.format_headline(verdict));
        }
        reporter.emit_verdict(&self.format_headline(verdict))
    }

    /// Formats the verdict as a single line.
    fn format_headline(&self, verdict: &Verdict) -> String {
        let (consistency, model) = (self.model.property_name(self.consistency), self.model.name);
        let key_suffix = self.key.map_or_else(String::new, |key| format!(", key {key}"));
        match verdict {
            Verdict::Ok(_) if self.key.is_some() => String::new(),
            Verdict::Ok(_) => format!("{consistency} as {model}\n"),
            Verdict::Undecided => {
                let steps = format_count(self.options.budget.0 as usize, "step");
                let verb = if self.options.budget.0 == 1 { "was" } else { "were" };
                let budget = format!("{steps} {verb} not enough; raise the limit with --budget");
                let reason = self.model.undecided_reason().unwrap_or(&budget);
                format!("undecided whether {consistency} as {model}{key_suffix}: {reason}\n")
            }
            Verdict::Violated(evidence) => {
                let (reason, message) = (evidence.reason, self.describe_violation(evidence));
                format!("not {consistency} as {model}{key_suffix}: {reason}: {message}\n")
            }
        }
    }

    /// Describes a violation using the file's line numbers and names.
    fn describe_violation(&self, evidence: &Evidence) -> String {
        let name = |moment: HistoryPoint| {
            let location = self.operation_locations(moment.operation)[usize::from(moment.is_end)];
            location
                .map_or_else(|| moment.to_string(), |location| format!("line {}", location.line))
        };
        self.restore_names(&merge_line_ranges(&evidence.message_with(&name)))
    }

    /// Restores the file's client names and values in `text`, and escapes control characters.
    pub(super) fn restore_names(&self, text: &str) -> String {
        escape_for_terminal(&self.clients.restore(&self.names.restore(text))).into_owned()
    }

    /// Returns the file locations of an operation's invocation and completion.
    fn operation_locations(&self, operation: OperationIndex) -> [Option<SourceLocation>; 2] {
        let locations = self.transcript.locations(operation.get());
        locations.map(|location| (location.line > 0).then_some(location))
    }

    /// Returns the operations of the minimised counterexample, or those in the evidence if it was
    /// not minimised.
    fn counterexample_rows<M: Model>(
        &self,
        history: &History<M::Operation, M::Answer>,
        verdict: &Verdict,
        explanation: Option<&Explanation>,
    ) -> Vec<OperationRow> {
        let Verdict::Violated(evidence) = verdict else { return Vec::new() };
        let mut window = explanation.map_or(&evidence.window, |it| &it.window).clone();
        // Include all additions, because a sum can be wrong even if no single addition is.
        let is_added = |index: &&OperationIndex| {
            let operation = &history.operations[index.get()];
            matches!(M::growth(&operation.operation, operation.answer()), Some(Growth::Amount(_)))
        };
        window.extend(evidence.window.iter().filter(is_added));
        window.sort_unstable();
        window.dedup();
        window.iter().map(|index| self.build_row::<M>(history, *index)).collect()
    }

    fn build_row<M: Model>(
        &self,
        history: &History<M::Operation, M::Answer>,
        index: OperationIndex,
    ) -> OperationRow {
        let operation = &history.operations[index.get()];
        OperationRow {
            index,
            process: self.restore_names(&operation.process.to_string()),
            locations: self.operation_locations(index),
            operation: self.restore_names(&operation.operation.to_string()),
            answer: operation.answer().map(|answer| self.restore_names(&answer.to_string())),
        }
    }

    /// Formats the evidence that is printed below the verdict line, the offending operation first.
    fn format_details(&self, findings: &Findings) -> Vec<RankedLine> {
        let mut lines = Vec::new();
        if let Some(Verdict::Violated(evidence)) = &findings.verdict {
            for row in format_rows(findings.offender.as_slice()) {
                lines.push(RankedLine::new(
                    format!("offending operation: {}", row.trim_start()),
                    0,
                    2,
                ));
            }
            let states = findings.explanation.iter().flat_map(|explanation| &explanation.states);
            // Omit the unit state of stateless models.
            let states =
                states.filter(|state| *state != "()").map(|state| self.format_state(state));
            let states: Vec<String> = states.collect();
            if !states.is_empty() {
                let text = format!("possible states before: {}", states.join(" or "));
                lines.push(RankedLine::new(text, 1, 2));
            }
            lines.extend(RankedLine::essential(match &findings.explanation {
                Some(explanation) if explanation.window.len() < findings.window.len() => {
                    "operations that show it:"
                }
                Some(explanation) if explanation.minimal => {
                    "operations with no valid order (minimal set):"
                }
                Some(_) => "operations with no valid order (minimisation stopped early):",
                None if self.options.needs_explanation() && self.checks_linearizability() => {
                    "operations that show it (the search for more stopped early):"
                }
                None => "operations that show it:",
            }));
            lines.extend(rank_rows(&findings.window, evidence));
            lines.extend(RankedLine::essential(&self.format_hint(findings)));
        }
        if let Some(proof) = &findings.proof {
            lines.extend(RankedLine::essential(&format!("proof: {proof}")));
        }
        lines
    }

    /// Returns true if the check is for linearizability, which supports more detailed explanations.
    fn checks_linearizability(&self) -> bool {
        self.consistency == ConsistencyModel::Linearizable && !self.model.has_own_checker()
    }

    /// Suggests another option or model that the user may have intended.
    fn format_hint(&self, findings: &Findings) -> String {
        if !self.checks_linearizability() {
            return String::new();
        }
        if let Some(relaxed) = self.relaxed
            && check_with_model(relaxed, &mut Reporter::new(None))
                .is_ok_and(|it| it.said == CheckVerdict::Ok)
        {
            let name = relaxed.model.name;
            return format!(
                "it is linearizable if any process may release the lock, as in Knossos: --model \
                 {name}\n"
            );
        }
        // The result of a lone operation depends only on the initial state.
        if findings.window.len() == 1
            && self.setup.is_empty()
            && self.model.supports_initial_state()
        {
            let hint =
                "if the value existed before the first operation, specify it with --initial\n";
            return String::from(hint);
        }
        let weaker = self.model.weaker_guarantee_hint();
        weaker.map_or_else(String::new, |it| format!("if the service only guarantees that {it}\n"))
    }

    fn render_page(
        &self,
        history: &History<ErasedOperation, ErasedResult>,
        verdict: &Verdict,
        explanation: Option<&Explanation>,
        initial: &<ErasedModel as Model>::State,
    ) -> String {
        let property =
            format!("{} as {}", self.model.property_name(self.consistency), self.model.name);
        let title = match verdict {
            Verdict::Ok(_) => property,
            Verdict::Violated(_) => format!("Not {property}"),
            Verdict::Undecided => format!("Undecided whether {property}"),
        };
        let message = verdict.evidence().map(|evidence| self.describe_violation(evidence));
        let speech = PageFormatter {
            title: &title,
            message,
            location: &|index| format_location(self.operation_locations(index)),
            format_state: &|state| self.format_state(state),
            format_text: &|text| self.restore_names(text),
        };
        render_page_with::<ErasedModel>(history, verdict, explanation, initial, &speech)
    }

    /// Converts the `Debug` output of a state to a readable form.
    fn format_state(&self, printed: &str) -> String {
        let pairs = printed.replace("(\"", "[\"").replace("\")", "\"]");
        let pairs: Option<Vec<(String, String)>> = serde_json::from_str(&pairs).ok();
        let pair = |(key, value): (String, String)| match key.is_empty() {
            true => value,
            false => format!("{key} = {value}"),
        };
        match pairs {
            Some(pairs) if pairs.is_empty() => String::from("empty"),
            Some(pairs) => pairs.into_iter().map(pair).collect::<Vec<String>>().join(", "),
            None if printed == "the first" => String::from("initial state"),
            None => self.restore_names(printed),
        }
    }

    /// Returns the report as JSON.
    pub(super) fn to_json(&self, findings: &Findings) -> Value {
        let verdict = findings.verdict.as_ref();
        let evidence = verdict.and_then(Verdict::evidence);
        let message = evidence.map(|evidence| self.describe_violation(evidence));
        let mut evidence_json = json!(evidence);
        if let Some(message) = &message {
            evidence_json["sentence"] = json!(message);
        }
        let refusals = evidence_json.get_mut("refusals").and_then(Value::as_array_mut);
        for refusal in refusals.into_iter().flatten() {
            *refusal = json!(refusal.as_str().map(|text| self.restore_names(text)));
        }
        let mut explanation = json!(findings.explanation);
        if let Some(found) = &findings.explanation {
            let states = found.states.iter().map(|state| self.restore_names(state));
            explanation["states"] = json!(states.collect::<Vec<String>>());
        }
        json!({
            "version": 1,
            "kind": "check",
            "verdict": match verdict {
                Some(Verdict::Ok(_)) => "ok",
                Some(Verdict::Violated(_)) => "violated",
                Some(Verdict::Undecided) | None => "undecided",
            },
            "model": self.model.name,
            "promise": self.model.property_name(self.consistency),
            "key": self.key,
            "operations": findings.operations,
            "order": verdict.and_then(Verdict::order),
            "evidence": evidence_json,
            "sentence": message,
            "explanation": explanation,
            "window": findings.window.iter().map(OperationRow::to_json).collect::<Vec<Value>>(),
            "proof": findings.proof,
        })
    }
}

impl Findings {
    fn without_verdict(operations: usize) -> Findings {
        let (verdict, explanation, proof, page) = (None, None, None, None);
        Findings {
            verdict,
            explanation,
            proof,
            window: Vec::new(),
            offender: None,
            operations,
            page,
        }
    }
}

impl OperationRow {
    fn to_json(&self) -> Value {
        let locations = |value: fn(&SourceLocation) -> Value| -> Vec<Value> {
            self.locations.iter().flatten().map(value).collect()
        };
        json!({
            "process": self.process,
            "lines": locations(|location| json!(location.line)),
            "index": locations(|location| json!(location.index)),
            "operation": self.operation,
            "answer": self.answer,
        })
    }
}

/// Formats the lines and entry indices of an operation, such as `lines 5–6, index 4–5`.
fn format_location([invocation, completion]: [Option<SourceLocation>; 2]) -> String {
    let Some(invocation) = invocation else { return String::from("before the first line") };
    let completion = completion.filter(|completion| *completion != invocation);
    let lines = match completion {
        Some(completion) if completion.line != invocation.line => {
            format!("lines {}–{}", invocation.line, completion.line)
        }
        _ => format!("line {}", invocation.line),
    };
    match (invocation.index, completion.and_then(|completion| completion.index)) {
        (Some(from), Some(to)) => format!("{lines}, index {from}–{to}"),
        (Some(at), None) => format!("{lines}, index {at}"),
        (None, _) => lines,
    }
}

/// Merges line ranges in a message, so that `line 5–line 6` becomes `lines 5–6`.
fn merge_line_ranges(message: &str) -> String {
    let mut text = String::with_capacity(message.len());
    for (index, piece) in message.split("–line ").enumerate() {
        if index > 0 {
            if let Some(first) = text.rfind("line ") {
                text.insert(first + "line".len(), 's');
            }
            text.push('–');
        }
        text += piece;
    }
    text
}

/// Formats the counterexample. The operations that the verdict names are the last to be omitted,
/// after those that are closest to the offending operation.
fn rank_rows(window: &[OperationRow], evidence: &Evidence) -> Vec<RankedLine> {
    let offender = window.partition_point(|row| row.index < evidence.unexplained);
    let rank = |position: usize| {
        let index = window[position].index;
        let is_named = index == evidence.unexplained || Some(index) == evidence.contradicted_by;
        if is_named { 1 } else { 2 + position.abs_diff(offender) }
    };
    let rows = format_rows(window).into_iter().enumerate();
    rows.map(|(position, text)| RankedLine::new(text, rank(position), 1)).collect()
}

/// Formats operations as an aligned table, one per line.
fn format_rows(window: &[OperationRow]) -> Vec<String> {
    let locations: Vec<String> = window.iter().map(|row| format_location(row.locations)).collect();
    let width = |texts: &mut dyn Iterator<Item = &String>| {
        texts.map(|text| text.chars().count()).max().unwrap_or(0)
    };
    let process_width = width(&mut window.iter().map(|row| &row.process));
    let location_width = width(&mut locations.iter());
    let mut lines = Vec::new();
    for (row, location) in window.iter().zip(&locations) {
        let OperationRow { process, operation, answer, .. } = row;
        let answer = answer.as_ref().map_or_else(String::new, |answer| format!(" → {answer}"));
        lines.push(format!(
            "  {process:<process_width$}  {location:<location_width$}  {operation}{answer}"
        ));
    }
    lines
}

/// The proof status reported when the verifier has nothing to check.
pub(super) const NO_PROOF: &str = "nothing to verify";

fn format_verifier_result(result: Result<(), ProofFlaw>) -> String {
    match result {
        Ok(()) => String::from("accepted"),
        Err(ProofFlaw::Unknown) => String::from("undecided: verification exceeded the budget"),
        Err(flaw) => format!("rejected: {flaw}"),
    }
}

/// Runs the verifier on the order or evidence in `verdict`, and describes the result.
fn verify_verdict(
    history: &History<ErasedOperation, ErasedResult>,
    verdict: &Verdict,
    consistency: ConsistencyModel,
) -> String {
    let links = |order| match verdict {
        Verdict::Ok(found_order) => {
            Some(verify_weak_consistency::<ErasedModel>(history, order, found_order))
        }
        Verdict::Violated(evidence) => Some(verify_links::<ErasedModel>(history, order, evidence)),
        Verdict::Undecided => None,
    };
    let result = match (consistency, verdict) {
        (ConsistencyModel::Causal, _) => links(WeakConsistency::Causal),
        (ConsistencyModel::Pram, _) => links(WeakConsistency::Pram),
        (ConsistencyModel::Session(guarantee), _) => links(WeakConsistency::Session(guarantee)),
        (ConsistencyModel::Sequential, Verdict::Ok(order)) => {
            Some(verify_sequential::<ErasedModel>(history, order))
        }
        (ConsistencyModel::Sequential, Verdict::Violated(evidence))
            if evidence.window.len() > 1 =>
        {
            let (window, budget) = (&evidence.window, Budget::default());
            Some(verify_sequential_window::<ErasedModel>(history, window, budget))
        }
        (ConsistencyModel::Converged, Verdict::Ok(order)) => {
            Some(verify_convergence::<ErasedModel>(history, order))
        }
        _ => None,
    };
    result.map_or_else(|| NO_PROOF.to_owned(), format_verifier_result)
}
