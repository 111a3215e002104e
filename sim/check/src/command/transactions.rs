//! Checks a transactional history against isolation levels, and formats the report.

use super::isolation::Required;
use super::telling::Telling;
use super::{CheckError, CheckOptions, Judged, Said, grouped, initial, long_fork};
use crate::format::{Call, ClientNames, Datum, Format, FormatError, Outcome, Place, Transcript};
use crate::txn::{
    Anomaly, AnomalyFlaw, AnomalyKind, Assume, Level, LevelVerdict, OrderFlaw, Report,
    Transactions, TxnName, TxnOutcome, Versions, ambiguity, analyze_with_versions, transactions,
    verify_anomaly, verify_level,
};
use serde_json::{Map, Value, json};

/// The maximum number of transactions printed per anomaly.
const SHOWN_MAX: usize = 8;

/// A transactional history, with file locations and the options to check it with.
struct Case<'c> {
    history: Transactions,
    versions: Versions,
    places: Vec<[Place; 2]>,
    clients: &'c ClientNames,
    /// The levels that must hold. If empty, all levels must hold.
    required: Vec<Required>,
    /// Whether all dependencies can be inferred from reads, as with lists of distinct elements.
    is_traceable: bool,
    options: &'c CheckOptions,
}

/// Checks a file's transactions against the `required` levels, or finds the strongest level that
/// holds.
pub(super) fn judge(
    mut transcript: Transcript,
    format: Format,
    clients: &ClientNames,
    required: Vec<Required>,
    options: &CheckOptions,
    telling: &mut Telling<'_>,
) -> Result<Judged, CheckError> {
    transcript.recording.calls.iter_mut().for_each(rename);
    let model = options.model.as_deref();
    check_steps_fit(model, &transcript.recording.calls)?;
    if model == Some(long_fork::NAME) && required.is_empty() {
        // Parse the transactions to report malformed ones, which the long-fork search would skip.
        transactions(&transcript.recording, format)?;
        return long_fork::check(&transcript.recording, clients, options, telling);
    }
    let has_lists = transcript.recording.calls.iter().any(appends);
    let mut places: Vec<[Place; 2]> =
        (0..transcript.recording.calls.len()).map(|call| transcript.places(call)).collect();
    if let Some(initial) = &options.initial {
        transcript.recording.calls.insert(0, initial::transaction(initial, has_lists)?);
        places.insert(0, [Place::default(); 2]);
    }
    let mut history = transactions(&transcript.recording, format)?;
    name(&mut history, &places, clients);
    let operations = transcript.recording.calls.len();
    let is_committed = |call: &Call| call.line > 0 && matches!(call.outcome, Outcome::Ok { .. });
    let answered = transcript.recording.calls.iter().filter(|call| is_committed(call)).count();
    if answered == 0 {
        return super::nothing_judged(&transcript.recording, telling, "committed");
    }
    let versions = options.versions.as_ref().map(|given| history.versions(given));
    let versions = versions
        .transpose()
        .map_err(|problem| CheckError::Option(format!("--versions: {problem}")))?;
    let versions = versions.unwrap_or_default();
    let is_traceable = has_lists && ambiguity(&history).is_none();
    let case = Case { history, versions, places, clients, required, is_traceable, options };
    case.judge(operations, answered, telling)
}

/// Renames a transaction and its micro-operations to Elle's conventions. Knossos' multi-register
/// uses `read` and `write` for `r` and `w`; Jepsen's long-fork workload uses them for `txn`.
fn rename(call: &mut Call) {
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
fn check_steps_fit(model: Option<&str>, calls: &[Call]) -> Result<(), FormatError> {
    let (model, foreign, instead) = match model {
        Some(model @ "list-append") => (model, "w", "rw-register"),
        Some(model @ ("rw-register" | long_fork::NAME)) => (model, "append", "list-append"),
        _ => return Ok(()),
    };
    let Some(call) = calls.iter().find(|call| has_step(call, foreign)) else { return Ok(()) };
    let problem = format!("the model {model} has no `{foreign}`; use --model {instead}");
    Err(FormatError::field(call.line, "value", problem))
}

fn appends(call: &Call) -> bool {
    has_step(call, "append")
}

fn has_step(call: &Call, function: &str) -> bool {
    let is_it = |op: &Datum| matches!(op.list(), Some([name, ..]) if name.text() == Some(function));
    call.value.list().is_some_and(|ops| ops.iter().any(is_it))
}

/// Assigns the transaction names used in messages, unless line numbers alone are enough to identify
/// transactions.
fn name(history: &mut Transactions, places: &[[Place; 2]], clients: &ClientNames) {
    if clients.is_empty() && places.iter().all(|[began, _]| began.line > 0 && began.index.is_none())
    {
        return;
    }
    let names = (1..).zip(history.txns.iter().zip(places)).map(|(number, (txn, [began, _]))| {
        let short = match began.line {
            0 => String::from("the initial state"),
            _ => format!("T{number}"),
        };
        let full = match began.line {
            0 => short.clone(),
            _ => format!("{short} ({}, {began})", clients.restore(&txn.process.to_string())),
        };
        TxnName { full, short }
    });
    history.names = names.collect();
}

impl Case<'_> {
    fn judge(
        &self,
        operations: usize,
        answered: usize,
        telling: &mut Telling<'_>,
    ) -> Result<Judged, CheckError> {
        let options = self.options;
        let (history, assume) = (&self.history, options.assume);
        let report = analyze_with_versions(history, &self.versions, assume, options.budget);
        let said = Said::from(self.verdict(&report));
        telling.say(&self.headline(&report))?;
        telling.say(&self.details(&report))?;
        let proof = options.verify.then(|| match self.versions.is_empty() {
            true => prove(history, assume, &report),
            // The verifier infers its own version order and cannot use the given one.
            false => String::from("none: the verifier does not support --versions"),
        });
        if let Some(proof) = &proof {
            telling.say(&format!("proof: {proof}\n"))?;
        }
        let data = self.data(&report, said, proof.as_deref());
        let page = options.html.then(|| {
            let level = match self.required[..] {
                [Required::Own(level)] => Some(level),
                _ => None,
            };
            crate::page::page_of_transactions(history, &report, level, &self.places, self.clients)
        });
        let (read_as, text) = (telling.read_as.clone(), telling.text.clone());
        Ok(Judged { said, read_as, operations, answered, text, data, page })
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
    fn headline(&self, report: &Report) -> String {
        let mut text = String::new();
        for level in &self.required {
            let said = Said::from(level.verdict(report, self.is_traceable));
            text += &format!("{}: {}\n", level.name(), said.name());
        }
        format!("{text}strongest level that holds: {}\n", names(report.strongest()))
    }

    /// Formats the anomaly that rules out each violated level.
    fn details(&self, report: &Report) -> String {
        let mut text = String::new();
        for (level, anomaly) in report.ruled_out() {
            text += &format!("not {level}: {}: {}\n", anomaly.kind, anomaly.sentence);
            // The message for a cycle already describes its transactions, so list them only for
            // other anomalies.
            if anomaly.cycle.is_empty() {
                text += &self.rows(anomaly);
            }
        }
        let undecided = report.levels.iter().filter(|entry| entry.1 == LevelVerdict::Undecided);
        let undecided: Vec<Level> = undecided.map(|entry| entry.0).collect();
        if !undecided.is_empty() {
            text += &format!("undecided: {}\n", names(undecided));
            if let Some(reason) = ambiguity(&self.history) {
                text += &format!("  {reason}\n");
            }
        }
        let kinds = report.kinds();
        let counts: Vec<String> =
            kinds.iter().map(|(kind, count)| format!("{kind} ({count})")).collect();
        if !counts.is_empty() {
            text += &format!("anomalies: {}\n", counts.join(", "));
        }
        if kinds.contains_key(&AnomalyKind::UnwrittenRead) && self.options.initial.is_none() {
            text += "if the value existed before the first transaction, specify it with --initial\n";
        }
        text
    }

    /// Formats the transactions of an anomaly with their micro-operations.
    fn rows(&self, anomaly: &Anomaly) -> String {
        let mut txns = anomaly.txns.clone();
        txns.sort_unstable();
        txns.dedup();
        let mut text = String::new();
        for &id in txns.iter().take(SHOWN_MAX) {
            let txn = &self.history.txns[id as usize];
            let steps = crate::page::steps(&self.history, txn);
            let end = if txn.outcome == TxnOutcome::Aborted { " (failed)" } else { "" };
            text += &format!("  T{}: {steps}{end}\n", id + 1);
        }
        if txns.len() > SHOWN_MAX {
            text += &format!("  and {} more\n", grouped(txns.len() - SHOWN_MAX));
        }
        text
    }

    /// Returns the report as JSON.
    fn data(&self, report: &Report, said: Said, proof: Option<&str>) -> Value {
        let levels = report.levels.iter().map(|(level, verdict)| {
            let word = match verdict {
                LevelVerdict::Ok => "ok",
                LevelVerdict::Violated => "violated",
                LevelVerdict::Undecided => "undecided",
            };
            (level.name().to_owned(), json!(word))
        });
        let anomalies = report.anomalies.iter().map(|anomaly| {
            let txns: Vec<u32> = anomaly.txns.iter().map(|txn| txn + 1).collect();
            let lines = anomaly.txns.iter().map(|&id| self.places[id as usize][0].line);
            let (kind, lines) = (anomaly.kind.to_string(), lines.collect::<Vec<u64>>());
            let sentence = &anomaly.sentence;
            json!({ "kind": kind, "transactions": txns, "lines": lines, "sentence": sentence })
        });
        let orders = report.orders.iter().map(|order| {
            let commits: Vec<u32> = order.commits.iter().map(|txn| txn + 1).collect();
            let (level, snapshots) = (order.level.name(), &order.snapshots);
            json!({ "level": level, "commits": commits, "snapshots": snapshots })
        });
        let strongest: Vec<&str> = report.strongest().into_iter().map(Level::name).collect();
        let required: Vec<&str> = self.required.iter().map(|level| level.name()).collect();
        json!({
            "version": 1,
            "kind": "check",
            "verdict": said.name(),
            "level": (!required.is_empty()).then(|| required.join(",")),
            "strongest": strongest,
            "levels": levels.collect::<Map<String, Value>>(),
            "anomalies": anomalies.collect::<Vec<Value>>(),
            "orders": orders.collect::<Vec<Value>>(),
            "proof": proof,
        })
    }
}

impl From<LevelVerdict> for Said {
    fn from(verdict: LevelVerdict) -> Said {
        match verdict {
            LevelVerdict::Ok => Said::Ok,
            LevelVerdict::Violated => Said::Violated,
            LevelVerdict::Undecided => Said::Undecided,
        }
    }
}

fn names(levels: Vec<Level>) -> String {
    let names: Vec<&str> = levels.into_iter().map(Level::name).collect();
    if names.is_empty() { String::from("none") } else { names.join(", ") }
}

/// Runs the verifier on every anomaly and on the commit order of each satisfied level, and
/// describes the result.
fn prove(history: &Transactions, assume: Assume, report: &Report) -> String {
    let (mut accepted, mut hard) = (0, 0);
    for anomaly in &report.anomalies {
        match verify_anomaly(history, assume, anomaly) {
            Ok(()) => accepted += 1,
            Err(AnomalyFlaw::Undecided) => hard += 1,
            Err(flaw) => return format!("rejected: {}: {flaw}", anomaly.kind),
        }
    }
    let mut shown = Vec::new();
    for order in &report.orders {
        match verify_level(history, assume, order.level, order) {
            Ok(()) => shown.push(order.level.name()),
            Err(OrderFlaw::TooMany) => hard += 1,
            Err(flaw) => return format!("rejected: the order for {}: {flaw}", order.level),
        }
    }
    let anomalies = match accepted {
        0 => None,
        1 => Some(String::from("evidence of an anomaly")),
        _ => Some(format!("evidence of {} anomalies", grouped(accepted))),
    };
    let orders = (!shown.is_empty()).then(|| format!("an order for {}", shown.join(", ")));
    let hard = if hard > 0 { format!("; {hard} too hard to verify") } else { String::new() };
    let proofs: Vec<String> = [anomalies, orders].into_iter().flatten().collect();
    match proofs.is_empty() {
        true => format!("nothing to verify{hard}"),
        false => format!("accepted, {}{hard}", proofs.join(" and ")),
    }
}
