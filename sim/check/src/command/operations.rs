//! Checks a non-transactional history against a model and a consistency model, and formats the
//! report.

use super::erased::{Asked, Erased, Told, erased};
use super::models::FileModel;
use super::telling::Telling;
use super::{CheckError, CheckOptions, Promise, Said, counted, grouped, judge_by_model};
use crate::codec::names::Names;
use crate::codec::{Codec, FailMeans, decode};
use crate::delivery::Delivery;
use crate::final_read::check_final_read;
use crate::format::{Call, ClientNames, FormatError, Place, Recording, Transcript};
use crate::history::History;
use crate::kafka::{Kafka, kafka};
use crate::linear::{Explanation, Linearizability};
use crate::model::{Growth, Model};
use crate::models::{Bank, GrowingSet, Queue};
use crate::page::{Speech, page_from};
use crate::sentence::Moment;
use crate::sequential::sequential;
use crate::survival::{Outcome, survival};
use crate::text::printable;
use crate::totals::same_total;
use crate::verdict::{Budget, Evidence, OperationIndex, Verdict};
use crate::verify::{
    Flaw, Weaker, verify_converged, verify_links, verify_order, verify_sequential,
    verify_sequential_window, verify_weaker, verify_window,
};
use crate::weaker::{causal, converged, converged_since, keeps, pram};
use serde_json::{Value, json};

/// A history of operations, with the model and options to check it against.
pub(super) struct Case<'c> {
    pub(super) transcript: &'c Transcript,
    pub(super) names: &'c Names,
    pub(super) clients: &'c ClientNames,
    pub(super) model: &'static FileModel,
    pub(super) promise: Promise,
    pub(super) fail: FailMeans,
    /// Operations that establish the initial state before the history starts.
    pub(super) beginning: &'c [Call],
    /// The key of this subhistory, if the history was partitioned by key.
    pub(super) key: Option<&'c str>,
    /// The same history under another model that also matches its operations. Set only if the model
    /// was inferred.
    pub(super) other: Option<&'c Case<'c>>,
    /// The same history under a more permissive model, which is suggested if the history satisfies
    /// it.
    pub(super) relaxed: Option<&'c Case<'c>>,
    /// The position from which reads must agree, if the file specifies one.
    pub(super) settled: Option<u64>,
    pub(super) options: &'c CheckOptions,
}

/// The verdict and evidence from checking one history.
pub(super) struct Found {
    /// The verdict, or `None` if no operation completed.
    pub(super) verdict: Option<Verdict>,
    explanation: Option<Explanation>,
    proof: Option<String>,
    /// The operations of the counterexample, formatted for display.
    window: Vec<Row>,
    pub(super) operations: usize,
    pub(super) page: Option<String>,
}

/// One operation of a counterexample, formatted for display.
struct Row {
    process: String,
    places: [Option<Place>; 2],
    operation: String,
    answer: Option<String>,
}

/// Decodes the history with `C` and checks it against `M`. The linearizability checker is
/// monomorphised for `M`, so use this for models that tend to have long histories.
pub(super) fn swift<C, M>(case: &Case<'_>, telling: &mut Telling<'_>) -> Result<Found, CheckError>
where
    C: Codec,
    M: Model<Operation = C::Operation, Answer = C::Answer>,
    M::State: 'static,
{
    let typed = |recording: &Recording| decode::<C>(recording, case.fail);
    let erase = |recording: &Recording| Ok(erased::<M>(&typed(recording)?));
    let recording = &case.transcript.recording;
    match case.promise {
        Promise::Linearizable => {
            let first = advance::<M>(&typed(&case.beginning())?);
            case.linear::<M>(&typed(recording)?, first, &erase, telling)
        }
        _ => case.weaker(&erase(recording)?, telling),
    }
}

/// Checks the history against `M` using the type-erased checkers.
pub(super) fn plain<M: Codec>(
    case: &Case<'_>,
    telling: &mut Telling<'_>,
) -> Result<Found, CheckError>
where
    M::State: 'static,
{
    let erase = |recording: &Recording| Ok(erased::<M>(&decode::<M>(recording, case.fail)?));
    let history = erase(&case.transcript.recording)?;
    match case.promise {
        Promise::Linearizable => {
            let first = advance::<Erased>(&erase(&case.beginning())?);
            case.linear::<Erased>(&history, first, &erase, telling)
        }
        _ => case.weaker(&history, telling),
    }
}

/// Checks partitioned logs like the `kafka` workloads of Jepsen and Maelstrom.
pub(super) fn partitioned_logs(
    case: &Case<'_>,
    telling: &mut Telling<'_>,
) -> Result<Found, CheckError> {
    let history = decode::<Kafka>(&case.transcript.recording, case.fail)?;
    let report = kafka(&history);
    let found = case.tell(&erased::<Kafka>(&history), report.verdict(), None, telling)?;
    if report.unseen > 0 {
        let unseen = counted(report.unseen, "message");
        telling
            .say(&format!("{unseen} acknowledged but never polled, nor any later offset\n"))?;
    }
    Ok(found)
}

/// Checks that the total balance of all accounts stays constant.
pub(super) fn banked(case: &Case<'_>, telling: &mut Telling<'_>) -> Result<Found, CheckError> {
    let history = decode::<Bank<0, 0>>(&case.transcript.recording, case.fail)?;
    case.tell(&erased::<Bank<0, 0>>(&history), same_total(&history), None, telling)
}

/// Checks that every enqueued element is dequeued, in any order.
pub(super) fn delivering(case: &Case<'_>, telling: &mut Telling<'_>) -> Result<Found, CheckError> {
    let history = decode::<Queue>(&case.transcript.recording, case.fail)?;
    let delivery = Delivery::new(&history);
    let found = case.tell(&erased::<Queue>(&history), delivery.verdict(&history), None, telling)?;
    if case.key.is_none() {
        telling.say(&format!("{delivery}\n"))?;
    }
    Ok(found)
}

/// Checks that no set element is lost, and reports how many are stable, stale, lost or never read.
pub(super) fn surviving(case: &Case<'_>, telling: &mut Telling<'_>) -> Result<Found, CheckError> {
    let history = decode::<GrowingSet>(&case.transcript.recording, case.fail)?;
    let survival = survival::<GrowingSet>(&history).unwrap_or_default();
    let verdict = survival.verdict::<GrowingSet>(&history);
    let is_kept = verdict.order().is_some();
    let found = case.tell(&erased::<GrowingSet>(&history), verdict, None, telling)?;
    if is_kept && case.key.is_some() {
        return Ok(found);
    }
    let count = |outcome| grouped(survival.of(outcome).count());
    telling.say(&format!(
        "{}: {} stable, {} of them seen late; {} lost, {} never read\n",
        counted(survival.fates.len(), "element"),
        count(Outcome::Stable),
        grouped(survival.stale().count()),
        count(Outcome::Lost),
        count(Outcome::NeverRead)
    ))?;
    Ok(found)
}

/// Checks the last read of a set, like Jepsen's `set` checker.
pub(super) fn final_read(case: &Case<'_>, telling: &mut Telling<'_>) -> Result<Found, CheckError> {
    let history = decode::<GrowingSet>(&case.transcript.recording, case.fail)?;
    let proof = case.options.verify.then(|| NO_PROOF.to_owned());
    case.tell(&erased::<GrowingSet>(&history), check_final_read(&history), proof, telling)
}

/// A function that decodes a recording into a type-erased history.
type Erase<'e> = dyn Fn(&Recording) -> Result<History<Asked, Told>, FormatError> + 'e;

/// Returns the state that results from applying `setup` to the model's initial state.
fn advance<M: Model>(beginning: &History<M::Operation, M::Answer>) -> M::State {
    let operations = beginning.operations.iter();
    operations
        .fold(M::initial(), |state, one| M::step(&state, &one.operation, None).unwrap_or(state))
}

impl Case<'_> {
    fn beginning(&self) -> Recording {
        Recording { calls: self.beginning.to_vec() }
    }

    /// Checks linearizability and reports the verdict, then searches for a minimal counterexample.
    fn linear<M: Model>(
        &self,
        history: &History<M::Operation, M::Answer>,
        first: M::State,
        erase: &Erase<'_>,
        telling: &mut Telling<'_>,
    ) -> Result<Found, CheckError> {
        let options = self.options;
        let operations = history.operations.len();
        if history.answered() == 0 {
            return Ok(Found::nothing(operations));
        }
        let is_first = first == M::initial();
        let judge =
            Linearizability::<M> { first, budget: options.budget, ..Linearizability::default() };
        let verdict = judge.judge(history);
        self.announce(&verdict, telling)?;
        let explanation = match &verdict {
            Verdict::Violated(evidence) if options.explains() => judge.explain(history, evidence),
            _ => None,
        };
        let proof = options.verify.then(|| match (&verdict, &explanation) {
            // The verifier always starts from the model's default initial state.
            _ if !is_first => String::from("none: the verifier does not support --initial"),
            (Verdict::Ok(order), _) => accepted(verify_order::<M>(history, order)),
            (Verdict::Violated(_), Some(explanation)) => {
                accepted(verify_window::<M>(history, &explanation.window, options.budget))
            }
            _ => NO_PROOF.to_owned(),
        });
        let page = match options.html {
            true => {
                let first = advance::<Erased>(&erase(&self.beginning())?);
                let history = erase(&self.transcript.recording)?;
                Some(self.page(&history, &verdict, explanation.as_ref(), &first))
            }
            false => None,
        };
        let window = self.window::<M>(history, &verdict, explanation.as_ref());
        let found = Found { verdict: Some(verdict), explanation, proof, window, operations, page };
        telling.say(&self.details(&found))?;
        Ok(found)
    }

    /// Checks a consistency model that is weaker than linearizability.
    fn weaker(
        &self,
        history: &History<Asked, Told>,
        telling: &mut Telling<'_>,
    ) -> Result<Found, CheckError> {
        let options = self.options;
        if !self.beginning.is_empty() {
            return Err(super::initial::only_linearizable());
        }
        let verdict = match self.promise {
            Promise::Linearizable | Promise::Sequential => {
                sequential::<Erased>(history, options.budget)
            }
            Promise::Causal => causal::<Erased>(history),
            Promise::Pram => pram::<Erased>(history),
            Promise::Session(guarantee) => keeps::<Erased>(history, guarantee),
            Promise::Converged => match self.settled {
                Some(settled) => converged_since::<Erased>(history, settled),
                None => converged::<Erased>(history),
            },
        };
        let proof = options.verify.then(|| match (self.promise, self.settled) {
            // The verifier assumes that every read after the last write has to agree.
            (Promise::Converged, Some(_)) => NO_PROOF.to_owned(),
            _ => prove(history, &verdict, self.promise),
        });
        self.tell(history, verdict, proof, telling)
    }

    /// Reports a verdict and its evidence.
    fn tell(
        &self,
        history: &History<Asked, Told>,
        verdict: Verdict,
        proof: Option<String>,
        telling: &mut Telling<'_>,
    ) -> Result<Found, CheckError> {
        let (options, operations) = (self.options, history.operations.len());
        if history.answered() == 0 {
            return Ok(Found::nothing(operations));
        }
        self.announce(&verdict, telling)?;
        let page = options.html.then(|| self.page(history, &verdict, None, &Erased::initial()));
        let window = self.window::<Erased>(history, &verdict, None);
        let (verdict, explanation) = (Some(verdict), None);
        let found = Found { verdict, explanation, proof, window, operations, page };
        telling.say(&self.details(&found))?;
        Ok(found)
    }

    /// Reports the verdict line. Returns an error instead if the model was inferred and the history
    /// satisfies only the alternative model.
    fn announce(&self, verdict: &Verdict, telling: &mut Telling<'_>) -> Result<(), CheckError> {
        if let (Verdict::Violated(_), Some(other)) = (verdict, self.other) {
            let judged = judge_by_model(other, &mut Telling::new(None));
            if judged.is_ok_and(|judged| judged.said == Said::Ok) {
                let first = self.transcript.recording.calls.first().map_or(0, |call| call.line);
                let (promise, model) = (self.model.promised(self.promise), self.model.name);
                let other = other.model.name;
                let problem = format!(
                    "these operations are not {promise} as {model}, but they are as {other}; choose one with --model {model} or --model {other}"
                );
                return Err(FormatError::field(first, "f", problem).into());
            }
        }
        telling.say(&self.headline(verdict))
    }

    /// Formats the verdict as a single line.
    fn headline(&self, verdict: &Verdict) -> String {
        let (promise, model) = (self.model.promised(self.promise), self.model.name);
        let of = self.key.map_or_else(String::new, |key| format!(", key {key}"));
        match verdict {
            Verdict::Ok(_) if self.key.is_some() => String::new(),
            Verdict::Ok(_) => format!("{promise} as {model}\n"),
            Verdict::Undecided => {
                let steps = grouped(self.options.budget.0 as usize);
                let budget = format!("{steps} steps were not enough; raise the limit with --budget");
                let because = self.model.undecided_because().unwrap_or(&budget);
                format!("undecided whether {promise} as {model}{of}: {because}\n")
            }
            Verdict::Violated(evidence) => {
                let (reason, sentence) = (evidence.reason, self.sentence(evidence));
                format!("not {promise} as {model}{of}: {reason}: {sentence}\n")
            }
        }
    }

    /// Describes a violation using the file's line numbers and names.
    fn sentence(&self, evidence: &Evidence) -> String {
        let name = |moment: Moment| {
            let place = self.places(moment.operation)[usize::from(moment.is_end)];
            place.map_or_else(|| moment.to_string(), |place| format!("line {}", place.line))
        };
        self.spell(&joined_lines(&evidence.sentence_with(&name)))
    }

    /// Restores the file's client names and values in `text`, and escapes control characters.
    pub(super) fn spell(&self, words: &str) -> String {
        printable(&self.clients.restore(&self.names.spell(words))).into_owned()
    }

    /// Returns the file locations of an operation's invocation and completion.
    fn places(&self, operation: OperationIndex) -> [Option<Place>; 2] {
        let places = self.transcript.places(operation.get());
        places.map(|place| (place.line > 0).then_some(place))
    }

    /// Returns the operations of the minimised counterexample, or those in the evidence if it was
    /// not minimised.
    fn window<M: Model>(
        &self,
        history: &History<M::Operation, M::Answer>,
        verdict: &Verdict,
        explanation: Option<&Explanation>,
    ) -> Vec<Row> {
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
        let row = |&index: &OperationIndex| {
            let operation = &history.operations[index.get()];
            Row {
                process: self.spell(&operation.process.to_string()),
                places: self.places(index),
                operation: self.spell(&operation.operation.to_string()),
                answer: operation.answer().map(|answer| self.spell(&answer.to_string())),
            }
        };
        window.iter().map(row).collect()
    }

    /// Formats the evidence that is printed below the verdict line.
    fn details(&self, found: &Found) -> String {
        let mut text = String::new();
        if let Some(Verdict::Violated(_)) = &found.verdict {
            let states = found.explanation.iter().flat_map(|explanation| &explanation.states);
            // Omit the unit state of stateless models.
            let states = states.filter(|state| *state != "()").map(|state| self.state(state));
            let states: Vec<String> = states.collect();
            if !states.is_empty() {
                text += &format!("possible states before: {}\n", states.join(" or "));
            }
            text += match &found.explanation {
                Some(explanation) if explanation.window.len() < found.window.len() => {
                    "operations that show it:\n"
                }
                Some(explanation) if explanation.minimal => {
                    "operations with no valid order (minimal set):\n"
                }
                Some(_) => "operations with no valid order (minimisation stopped early):\n",
                None if self.options.explains() && self.wants_one_order() => {
                    "operations that show it (the search for more stopped early):\n"
                }
                None => "operations that show it:\n",
            };
            text += &rows(&found.window);
            text += &self.hint(found);
        }
        if let Some(proof) = &found.proof {
            text += &format!("proof: {proof}\n");
        }
        text
    }

    /// Returns true if the check is for linearizability, which supports more detailed explanations.
    fn wants_one_order(&self) -> bool {
        self.promise == Promise::Linearizable && !self.model.has_own_promise()
    }

    /// Suggests another option or model that the user may have intended.
    fn hint(&self, found: &Found) -> String {
        if !self.wants_one_order() {
            return String::new();
        }
        if let Some(relaxed) = self.relaxed
            && judge_by_model(relaxed, &mut Telling::new(None)).is_ok_and(|it| it.said == Said::Ok)
        {
            let name = relaxed.model.name;
            return format!(
                "it is linearizable if any process may release the lock, as in Knossos: --model \
                 {name}\n"
            );
        }
        // The result of a lone operation depends only on the initial state.
        if found.window.len() == 1 && self.beginning.is_empty() && self.model.has_beginning() {
            let hint = "if the value existed before the first operation, specify it with --initial\n";
            return String::from(hint);
        }
        let weaker = self.model.weaker_promise();
        weaker.map_or_else(String::new, |it| format!("if the service only guarantees that {it}\n"))
    }

    fn page(
        &self,
        history: &History<Asked, Told>,
        verdict: &Verdict,
        explanation: Option<&Explanation>,
        first: &<Erased as Model>::State,
    ) -> String {
        let kept = format!("{} as {}", self.model.promised(self.promise), self.model.name);
        let title = match verdict {
            Verdict::Ok(_) => kept,
            Verdict::Violated(_) => format!("Not {kept}"),
            Verdict::Undecided => format!("Undecided whether {kept}"),
        };
        let sentence = verdict.evidence().map(|evidence| self.sentence(evidence));
        let speech = Speech {
            title: &title,
            sentence,
            place: &|index| stretch(self.places(index)),
            state: &|state| self.state(state),
            spell: &|words| self.spell(words),
        };
        page_from::<Erased>(history, verdict, explanation, first, &speech)
    }

    /// Converts the `Debug` output of a state to a readable form.
    fn state(&self, printed: &str) -> String {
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
            None => self.spell(printed),
        }
    }

    /// Returns the report as JSON.
    pub(super) fn data(&self, found: &Found) -> Value {
        let verdict = found.verdict.as_ref();
        let evidence = verdict.and_then(Verdict::evidence);
        let sentence = evidence.map(|evidence| self.sentence(evidence));
        let mut shown = json!(evidence);
        if let Some(sentence) = &sentence {
            shown["sentence"] = json!(sentence);
        }
        let refusals = shown.get_mut("refusals").and_then(Value::as_array_mut);
        for refusal in refusals.into_iter().flatten() {
            *refusal = json!(refusal.as_str().map(|words| self.spell(words)));
        }
        let mut explanation = json!(found.explanation);
        if let Some(found) = &found.explanation {
            let states = found.states.iter().map(|state| self.spell(state));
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
            "promise": self.model.promised(self.promise),
            "key": self.key,
            "operations": found.operations,
            "order": verdict.and_then(Verdict::order),
            "evidence": shown,
            "sentence": sentence,
            "explanation": explanation,
            "window": found.window.iter().map(Row::data).collect::<Vec<Value>>(),
            "proof": found.proof,
        })
    }
}

impl Found {
    fn nothing(operations: usize) -> Found {
        let (verdict, explanation, proof, page) = (None, None, None, None);
        Found { verdict, explanation, proof, window: Vec::new(), operations, page }
    }
}

impl Row {
    fn data(&self) -> Value {
        let places = |value: fn(&Place) -> Value| -> Vec<Value> {
            self.places.iter().flatten().map(value).collect()
        };
        json!({
            "process": self.process,
            "lines": places(|place| json!(place.line)),
            "index": places(|place| json!(place.index)),
            "operation": self.operation,
            "answer": self.answer,
        })
    }
}

/// Formats the lines and entry indices of an operation, such as `lines 5–6, index 4–5`.
fn stretch([began, ended]: [Option<Place>; 2]) -> String {
    let Some(began) = began else { return String::from("before the first line") };
    let ended = ended.filter(|ended| *ended != began);
    let lines = match ended {
        Some(ended) if ended.line != began.line => format!("lines {}–{}", began.line, ended.line),
        _ => format!("line {}", began.line),
    };
    match (began.index, ended.and_then(|ended| ended.index)) {
        (Some(from), Some(to)) => format!("{lines}, index {from}–{to}"),
        (Some(at), None) => format!("{lines}, index {at}"),
        (None, _) => lines,
    }
}

/// Merges line ranges in a message, so that `line 5–line 6` becomes `lines 5–6`.
fn joined_lines(sentence: &str) -> String {
    let mut text = String::with_capacity(sentence.len());
    for (place, piece) in sentence.split("–line ").enumerate() {
        if place > 0 {
            if let Some(first) = text.rfind("line ") {
                text.insert(first + "line".len(), 's');
            }
            text.push('–');
        }
        text += piece;
    }
    text
}

/// Formats operations as an aligned table, one per line.
fn rows(window: &[Row]) -> String {
    let places: Vec<String> = window.iter().map(|row| stretch(row.places)).collect();
    let width = |texts: &mut dyn Iterator<Item = &String>| {
        texts.map(|text| text.chars().count()).max().unwrap_or(0)
    };
    let first = width(&mut window.iter().map(|row| &row.process));
    let second = width(&mut places.iter());
    let mut text = String::new();
    for (row, place) in window.iter().zip(&places) {
        let Row { process, operation, answer, .. } = row;
        let answer = answer.as_ref().map_or_else(String::new, |answer| format!(" → {answer}"));
        text += &format!("  {process:<first$}  {place:<second$}  {operation}{answer}\n");
    }
    text
}

/// The proof status reported when the verifier has nothing to check.
pub(super) const NO_PROOF: &str = "nothing to verify";

fn accepted(result: Result<(), Flaw>) -> String {
    match result {
        Ok(()) => String::from("accepted"),
        Err(Flaw::Unknown) => String::from("undecided: verification exceeded the budget"),
        Err(flaw) => format!("rejected: {flaw}"),
    }
}

/// Runs the verifier on the order or evidence in `verdict`, and describes the result.
fn prove(history: &History<Asked, Told>, verdict: &Verdict, promise: Promise) -> String {
    let links = |order| match verdict {
        Verdict::Ok(found) => Some(verify_weaker::<Erased>(history, order, found)),
        Verdict::Violated(evidence) => Some(verify_links::<Erased>(history, order, evidence)),
        Verdict::Undecided => None,
    };
    let result = match (promise, verdict) {
        (Promise::Causal, _) => links(Weaker::Causal),
        (Promise::Pram, _) => links(Weaker::Pram),
        (Promise::Session(guarantee), _) => links(Weaker::Session(guarantee)),
        (Promise::Sequential, Verdict::Ok(order)) => {
            Some(verify_sequential::<Erased>(history, order))
        }
        (Promise::Sequential, Verdict::Violated(evidence)) if evidence.window.len() > 1 => {
            let (window, budget) = (&evidence.window, Budget::default());
            Some(verify_sequential_window::<Erased>(history, window, budget))
        }
        (Promise::Converged, Verdict::Ok(order)) => {
            Some(verify_converged::<Erased>(history, order))
        }
        _ => None,
    };
    result.map_or_else(|| NO_PROOF.to_owned(), accepted)
}
