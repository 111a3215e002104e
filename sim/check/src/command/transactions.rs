//! Checks a transactional history against isolation levels, and formats the report.

use super::isolation::RequiredLevel;
use super::reporter::Reporter;
use super::screen::RankedLine;
use super::{
    CheckError, CheckOptions, CheckResult, CheckVerdict, completions, format_thousands, initial,
    long_fork,
};
use crate::format::{Call, Datum, Format, FormatError, Outcome};
use crate::internal::{ClientNames, SourceLocation, Transcript};
use crate::txn::{
    Anomaly, AnomalyFlaw, AnomalyKind, Assumptions, Level, LevelVerdict, OrderFlaw, Report,
    Transactions, TxnName, TxnOutcome, Versions, analyze_with_versions, describe_ambiguity,
    transactions, verify_anomaly, verify_level,
};
use serde_json::{Map, Value, json};

/// The maximum number of transactions printed per anomaly.
const MAX_PRINTED_TXNS: usize = 8;

/// A transactional history, with file locations and the options to check it with.
struct TransactionCheck<'c> {
    history: Transactions,
    versions: Versions,
    locations: Vec<[SourceLocation; 2]>,
    clients: &'c ClientNames,
    /// The levels that must hold. If empty, all levels must hold.
    required: Vec<RequiredLevel>,
    /// Whether all dependencies can be inferred from reads, as with lists of distinct elements.
    is_traceable: bool,
    options: &'c CheckOptions,
}

/// Checks a file's transactions against the `required` levels, or finds the strongest level that
/// holds.
pub(super) fn check_transactions(
    mut transcript: Transcript,
    format: Format,
    clients: &ClientNames,
    required: Vec<RequiredLevel>,
    options: &CheckOptions,
    reporter: &mut Reporter<'_>,
) -> Result<CheckResult, CheckError> {
    transcript.recording.calls.iter_mut().for_each(normalize_names);
    completions::check_steps(&transcript)?;
    let model = options.model.as_deref();
    validate_micro_ops(model, &transcript.recording.calls)?;
    if model == Some(long_fork::NAME) && required.is_empty() {
        // Parse the transactions to report malformed ones, which the long-fork search would skip.
        transactions(&transcript.recording, format)?;
        return long_fork::check_long_fork(&transcript.recording, clients, options, reporter);
    }
    let is_list = |(_, value): &(Datum, Datum)| value.list().is_some();
    let has_lists = transcript.recording.calls.iter().any(uses_lists)
        || matches!(&options.initial, Some(Datum::Map(pairs)) if pairs.iter().any(is_list));
    let mut locations: Vec<[SourceLocation; 2]> =
        (0..transcript.recording.calls.len()).map(|call| transcript.locations(call)).collect();
    if let Some(initial) = &options.initial {
        transcript.recording.calls.insert(0, initial::setup_transaction(initial, has_lists)?);
        locations.insert(0, [SourceLocation::default(); 2]);
    }
    let mut history = transactions(&transcript.recording, format)?;
    let has_initial_registers = options.initial.is_some() && !has_lists;
    let registers = has_initial_registers.then(|| {
        locations.remove(0);
        history.txns.remove(0)
    });
    assign_txn_names(&mut history, &locations, clients);
    let operations = history.txns.len();
    let is_committed = |call: &Call| call.line > 0 && matches!(call.outcome, Outcome::Ok { .. });
    let committed = transcript.recording.calls.iter().filter(|call| is_committed(call)).count();
    if committed == 0 {
        return super::report_nothing_checked(&transcript.recording, reporter, "committed");
    }
    let versions = options.versions.as_ref().map(|given| history.versions(given));
    let versions = versions
        .transpose()
        .map_err(|problem| CheckError::Option(format!("--versions: {problem}")))?;
    let mut versions = versions.unwrap_or_default();
    if let Some(setup) = registers {
        initial::rebase_registers(&setup, &mut history, &mut versions);
        reporter.read_as += "\nthe initial value of each key is shown as nil";
    } else if options.initial.is_some() {
        initial::require_initial_elements(&mut history);
    }
    let has_appends = transcript.recording.calls.iter().any(|call| has_step(call, "append"));
    let is_traceable = has_appends && describe_ambiguity(&history).is_none();
    let case =
        TransactionCheck { history, versions, locations, clients, required, is_traceable, options };
    case.check_and_report(operations, committed, reporter)
}

/// Renames a transaction and its micro-operations to Elle's conventions. Knossos' multi-register
/// uses `read` and `write` for `r` and `w`; Jepsen's long-fork workload uses them for `txn`.
fn normalize_names(call: &mut Call) {
    if call.value.first_step().is_some() {
        call.function = String::from("txn");
    }
    let shorten = |value: &mut Datum| {
        let Datum::List(ops) = value else { return };
        for op in ops {
            let Datum::List(op) = op else { continue };
            match op.first_mut() {
                Some(Datum::Text(name)) if name == "read" || name == "write" => name.truncate(1),
                _ => {}
            }
        }
    };
    shorten(&mut call.value);
    if let Outcome::Ok { value, .. } = &mut call.outcome {
        shorten(value);
    }
}

/// Rejects a register model for a list history, and vice versa.
fn validate_micro_ops(model: Option<&str>, calls: &[Call]) -> Result<(), FormatError> {
    let (model, unsupported, suggested) = match model {
        Some(model @ "list-append") => (model, "w", "rw-register"),
        Some(model @ ("rw-register" | long_fork::NAME)) => (model, "append", "list-append"),
        _ => return Ok(()),
    };
    let Some(call) = calls.iter().find(|call| has_step(call, unsupported)) else { return Ok(()) };
    let problem = format!("the model {model} has no `{unsupported}`; use --model {suggested}");
    Err(FormatError::in_field(call.line, "value", problem))
}

/// Returns true if a transaction appends to a list or reads one.
fn uses_lists(call: &Call) -> bool {
    let reads_list = |op: &Datum| matches!(op.list(), Some([_, _, Datum::List(_)]));
    let reads_lists = |value: &Datum| value.list().is_some_and(|ops| ops.iter().any(reads_list));
    has_step(call, "append")
        || matches!(&call.outcome, Outcome::Ok { value, .. } if reads_lists(value))
}

fn has_step(call: &Call, function: &str) -> bool {
    let is_match =
        |op: &Datum| matches!(op.list(), Some([name, ..]) if name.text() == Some(function));
    call.value.list().is_some_and(|ops| ops.iter().any(is_match))
}

/// Assigns the transaction names used in messages, unless line numbers alone are enough to identify
/// transactions.
fn assign_txn_names(
    history: &mut Transactions,
    locations: &[[SourceLocation; 2]],
    clients: &ClientNames,
) {
    if clients.is_empty()
        && locations.iter().all(|[invocation, _]| invocation.line > 0 && invocation.index.is_none())
    {
        return;
    }
    let names =
        (1..).zip(history.txns.iter().zip(locations)).map(|(number, (txn, [invocation, _]))| {
            let short = match invocation.line {
                0 => String::from("the initial state"),
                _ => format!("T{number}"),
            };
            let full = match invocation.line {
                0 => short.clone(),
                _ => {
                    format!("{short} ({}, {invocation})", clients.restore(&txn.process.to_string()))
                }
            };
            TxnName { full, short }
        });
    history.names = names.collect();
}

impl TransactionCheck<'_> {
    fn check_and_report(
        &self,
        operations: usize,
        committed: usize,
        reporter: &mut Reporter<'_>,
    ) -> Result<CheckResult, CheckError> {
        let options = self.options;
        let (history, assume) = (&self.history, options.assume);
        let report = analyze_with_versions(history, &self.versions, assume, options.budget);
        let outcome = CheckVerdict::from(self.verdict(&report));
        reporter.emit_verdict(&self.format_headline(&report))?;
        reporter.emit_lines(self.format_anomalies(&report))?;
        reporter.emit_lines(self.format_totals(&report))?;
        let proof = options.verify.then(|| match self.versions.is_empty() {
            true => verify_report(history, assume, &report),
            // The verifier infers its own version order and cannot use the given one.
            false => String::from("none: the verifier does not support --versions"),
        });
        if let Some(proof) = &proof {
            reporter.emit(&format!("proof: {proof}\n"))?;
        }
        let data = self.to_json(&report, outcome, proof.as_deref());
        let page = options.html.then(|| {
            let level = match self.required[..] {
                [RequiredLevel::Native(level)] => Some(level),
                _ => None,
            };
            crate::page::render_transactions_page(
                history,
                &report,
                level,
                &self.locations,
                self.clients,
            )
        });
        let (read_as, text) = (reporter.read_as.clone(), reporter.text.clone());
        Ok(CheckResult {
            said: outcome,
            read_as,
            operations,
            answered: committed,
            text,
            data,
            page,
        })
    }

    /// Returns the combined verdict for all required levels.
    fn verdict(&self, report: &Report) -> LevelVerdict {
        let verdicts: Vec<LevelVerdict> = if self.required.is_empty() {
            report.levels.iter().map(|(_, verdict)| *verdict).collect()
        } else {
            self.required.iter().map(|level| level.verdict(report, self.is_traceable)).collect()
        };
        let has = |wanted| verdicts.contains(&wanted);
        match (has(LevelVerdict::Violated), has(LevelVerdict::Undecided)) {
            (true, _) => LevelVerdict::Violated,
            (false, true) => LevelVerdict::Undecided,
            (false, false) => LevelVerdict::Ok,
        }
    }

    /// Formats the verdict for each required level, followed by the strongest level that holds.
    fn format_headline(&self, report: &Report) -> String {
        let mut text = String::new();
        for level in &self.required {
            let outcome = CheckVerdict::from(level.verdict(report, self.is_traceable));
            text += &format!("{}: {}\n", level.name(), outcome.name());
        }
        format!("{text}strongest level that holds: {}\n", format_levels(report.strongest_levels()))
    }

    /// Formats the anomaly that rules out each violated level. Those that rule out a required level
    /// come first.
    fn format_anomalies(&self, report: &Report) -> Vec<RankedLine> {
        let is_forbidden = |anomaly: &Anomaly| {
            self.required.iter().any(|level| {
                matches!(level, RequiredLevel::Native(level) if level.forbids(anomaly.kind))
            })
        };
        let mut violated = report.weakest_violated_levels();
        violated.sort_by_key(|(_, anomaly)| !is_forbidden(anomaly));
        let mut lines = Vec::new();
        for (position, (level, anomaly)) in violated.iter().enumerate() {
            let text = format!("not {level}: {}: {}", anomaly.kind, anomaly.sentence);
            let is_repeated = violated[..position].iter().any(|it| std::ptr::eq(it.1, *anomaly));
            let (rank, max_rows) = match position {
                0 => (0, 8),
                _ if is_repeated => (4, 1),
                _ => (2, 3),
            };
            lines.push(RankedLine::new(text, rank, max_rows));
            // The message for a cycle already describes its transactions, so list them only for
            // other anomalies.
            if anomaly.cycle.is_empty() {
                let rows = self.format_transactions(anomaly);
                lines.extend(rows.lines().map(|row| RankedLine::new(row, rank + 1, 1)));
            }
        }
        lines
    }

    /// Formats the undecided levels and the number of anomalies of each kind.
    fn format_totals(&self, report: &Report) -> Vec<RankedLine> {
        let mut lines = Vec::new();
        let undecided = report.levels.iter().filter(|entry| entry.1 == LevelVerdict::Undecided);
        let undecided: Vec<Level> = undecided.map(|entry| entry.0).collect();
        if !undecided.is_empty() {
            lines.push(RankedLine::new(format!("undecided: {}", format_levels(undecided)), 0, 2));
            if let Some(reason) = describe_ambiguity(&self.history) {
                lines.push(RankedLine::new(format!("  {reason}"), 1, 2));
            }
        }
        let kinds = report.counts_by_kind();
        let counts: Vec<String> =
            kinds.iter().map(|(kind, count)| format!("{kind} ({count})")).collect();
        if !counts.is_empty() {
            lines.push(RankedLine::new(format!("anomalies: {}", counts.join(", ")), 1, 2));
        }
        if kinds.contains_key(&AnomalyKind::UnwrittenRead) && self.options.initial.is_none() {
            let hint =
                "if the value existed before the first transaction, specify it with --initial";
            lines.extend(RankedLine::essential(hint));
        }
        lines
    }

    /// Formats the transactions of an anomaly with their micro-operations.
    fn format_transactions(&self, anomaly: &Anomaly) -> String {
        let mut txns = anomaly.txns.clone();
        txns.sort_unstable();
        txns.dedup();
        let mut text = String::new();
        for &id in txns.iter().take(MAX_PRINTED_TXNS) {
            let txn = &self.history.txns[id as usize];
            let steps = crate::page::format_micro_ops(&self.history, txn);
            let end = if txn.outcome == TxnOutcome::Aborted { " (failed)" } else { "" };
            text += &format!("  T{}: {steps}{end}\n", id + 1);
        }
        if txns.len() > MAX_PRINTED_TXNS {
            text += &format!("  and {} more\n", format_thousands(txns.len() - MAX_PRINTED_TXNS));
        }
        text
    }

    /// Returns the report as JSON.
    fn to_json(&self, report: &Report, outcome: CheckVerdict, proof: Option<&str>) -> Value {
        let levels = report.levels.iter().map(|(level, verdict)| {
            let label = match verdict {
                LevelVerdict::Ok => "ok",
                LevelVerdict::Violated => "violated",
                LevelVerdict::Undecided => "undecided",
            };
            (level.name().to_owned(), json!(label))
        });
        let anomalies = report.anomalies.iter().map(|anomaly| {
            let txns: Vec<u32> = anomaly.txns.iter().map(|txn| txn + 1).collect();
            let lines = anomaly.txns.iter().map(|&id| self.locations[id as usize][0].line);
            let (kind, lines) = (anomaly.kind.to_string(), lines.collect::<Vec<u64>>());
            let message = &anomaly.sentence;
            json!({ "kind": kind, "transactions": txns, "lines": lines, "sentence": message })
        });
        let orders = report.orders.iter().map(|order| {
            let commits: Vec<u32> = order.commits.iter().map(|txn| txn + 1).collect();
            let (level, snapshots) = (order.level.name(), &order.snapshots);
            json!({ "level": level, "commits": commits, "snapshots": snapshots })
        });
        let strongest: Vec<&str> = report.strongest_levels().into_iter().map(Level::name).collect();
        let required: Vec<&str> = self.required.iter().map(|level| level.name()).collect();
        json!({
            "version": 1,
            "kind": "check",
            "verdict": outcome.name(),
            "level": (!required.is_empty()).then(|| required.join(",")),
            "strongest": strongest,
            "levels": levels.collect::<Map<String, Value>>(),
            "anomalies": anomalies.collect::<Vec<Value>>(),
            "orders": orders.collect::<Vec<Value>>(),
            "proof": proof,
        })
    }
}

impl From<LevelVerdict> for CheckVerdict {
    fn from(verdict: LevelVerdict) -> CheckVerdict {
        match verdict {
            LevelVerdict::Ok => CheckVerdict::Ok,
            LevelVerdict::Violated => CheckVerdict::Violated,
            LevelVerdict::Undecided => CheckVerdict::Undecided,
        }
    }
}

fn format_levels(levels: Vec<Level>) -> String {
    let names: Vec<&str> = levels.into_iter().map(Level::name).collect();
    if names.is_empty() { String::from("none") } else { names.join(", ") }
}

/// Runs the verifier on every anomaly and on the commit order of each satisfied level, and
/// describes the result.
fn verify_report(history: &Transactions, assume: Assumptions, report: &Report) -> String {
    let (mut accepted, mut too_hard) = (0, 0);
    for anomaly in &report.anomalies {
        match verify_anomaly(history, assume, anomaly) {
            Ok(()) => accepted += 1,
            Err(AnomalyFlaw::Undecided) => too_hard += 1,
            Err(flaw) => return format!("rejected: {}: {flaw}", anomaly.kind),
        }
    }
    let mut verified_levels = Vec::new();
    for order in &report.orders {
        match verify_level(history, assume, order.level, order) {
            Ok(()) => verified_levels.push(order.level.name()),
            Err(OrderFlaw::TooMany) => too_hard += 1,
            Err(flaw) => return format!("rejected: the order for {}: {flaw}", order.level),
        }
    }
    let anomalies = match accepted {
        0 => None,
        1 => Some(String::from("evidence of an anomaly")),
        _ => Some(format!("evidence of {} anomalies", format_thousands(accepted))),
    };
    let orders = (!verified_levels.is_empty())
        .then(|| format!("an order for {}", verified_levels.join(", ")));
    let too_hard =
        if too_hard > 0 { format!("; {too_hard} too hard to verify") } else { String::new() };
    let proofs: Vec<String> = [anomalies, orders].into_iter().flatten().collect();
    match proofs.is_empty() {
        true => format!("nothing to verify{too_hard}"),
        false => format!("accepted, {}{too_hard}", proofs.join(" and ")),
    }
}
