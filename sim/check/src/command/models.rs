//! The built-in models of `squall check`: their names, how they are inferred from a file's
//! operations, and how calls are normalised for them.

use super::counter::{self, ReturningCounter};
use super::echo::Echo;
use super::initial;
use super::mutex::Mutex;
use super::operations::{
    CheckInput, Findings, check_bank_total, check_erased, check_kafka, check_set_final,
    check_set_full, check_specialized, check_total_queue,
};
use super::reporter::Reporter;
use super::{CheckError, ConsistencyModel, completions, drain};
use crate::codec::value_names::{InternMode, ValueNames};
use crate::codec::{Codec, independent, remove_unknown_reads};
use crate::format::{Call, Datum, FormatError, Outcome, Recording};
use crate::internal::{FixedMap, Transcript};
use crate::{
    Bank, Container, Counter, Fifo, Greatest, GrowingList, GrowingSet, Kafka, Lease, Lifo, Lock,
    Log, MultiRegister, Semaphore, Set, TextKv, UniqueIds, Whole,
};

/// A built-in model that history files can be checked against.
#[derive(Clone, Copy)]
pub(super) struct FileModel {
    pub(super) name: &'static str,
    about: &'static str,
    kind: ModelKind,
    /// The operation names used to infer this model. Empty if the model must be selected with
    /// `--model`.
    functions: &'static [&'static str],
    pub(super) check: fn(&CheckInput<'_>, &mut Reporter<'_>) -> Result<Findings, CheckError>,
}

/// The category of a model, which determines how its calls are normalised.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ModelKind {
    /// Keyed registers that hold arbitrary strings.
    Registers,
    /// A queue or stack, with the name of its insert operation.
    Container(&'static str),
    /// A queue with no ordering guarantee.
    UnorderedQueue,
    /// A collection of possibly non-numeric elements, with the name of its insert operation.
    Elements(&'static str),
    /// A generator of possibly non-numeric ids.
    Ids,
    /// A model that only accepts numbers, with the name of its insert operation.
    Numbers(&'static str),
    /// A set whose elements must not be lost, but may become visible late.
    DurableSet,
    /// Logs partitioned by key.
    Logs,
    /// Bank accounts with unknown initial balances.
    Accounts,
    /// A model whose calls go to its codec unchanged.
    Other,
}

type CheckFn = fn(&CheckInput<'_>, &mut Reporter<'_>) -> Result<Findings, CheckError>;

const fn file_model(
    name: &'static str,
    about: &'static str,
    kind: ModelKind,
    functions: &'static [&'static str],
    check: CheckFn,
) -> FileModel {
    FileModel { name, about, kind, functions, check }
}

const fn counter_variant<M: Codec<State = i64>>() -> FileModel {
    file_model(M::NAME, M::ABOUT, COUNTER_KIND, &[], check_erased::<M>)
}

const COUNTER_KIND: ModelKind = ModelKind::Numbers("add");

const REGISTER: &[&str] =
    &["read", "get", "r", "write", "put", "set", "w", "append", "cas", "delete", "del", "remove"];

pub(super) const KV_EMPTY_DELETES: &str = "kv-empty-deletes";

const COUNTER: &[&str] = &["add", "inc", "incr", "incrby", "increment", "read"];

const SET_FINAL_ABOUT: &str = "add, read; only the last read is checked, as by Jepsen's `set`";

const KAFKA: &[&str] =
    &["send", "poll", "txn", "assign", "subscribe", "crash", "debug-topic-partitions"];

/// All non-transactional models. If several match a file, inference picks the first, unless the
/// results of reads identify another.
const FILE_MODELS: [FileModel; 30] = [
    file_model(
        "kv",
        TextKv::ABOUT,
        ModelKind::Registers,
        REGISTER,
        check_specialized::<TextKv, TextKv>,
    ),
    file_model(
        "register",
        TextKv::ABOUT,
        ModelKind::Registers,
        &[],
        check_specialized::<TextKv, TextKv>,
    ),
    file_model(
        "cas-register",
        TextKv::ABOUT,
        ModelKind::Registers,
        &[],
        check_specialized::<TextKv, TextKv>,
    ),
    file_model(
        "kv-whole",
        TextKv::ABOUT,
        ModelKind::Registers,
        &[],
        check_specialized::<TextKv, Whole<TextKv>>,
    ),
    file_model(
        KV_EMPTY_DELETES,
        "kv in which writing \"\" deletes the key",
        ModelKind::Registers,
        &[],
        check_specialized::<TextKv, TextKv>,
    ),
    file_model(
        "multi-register",
        MultiRegister::ABOUT,
        ModelKind::Other,
        &[],
        check_erased::<MultiRegister>,
    ),
    file_model("counter", Counter::ABOUT, COUNTER_KIND, COUNTER, check_erased::<Counter>),
    counter_variant::<ReturningCounter<true>>(),
    counter_variant::<ReturningCounter<false>>(),
    FileModel {
        name: counter::READS,
        about: "counter whose increments may return anything",
        ..counter_variant::<Counter>()
    },
    file_model(
        "set",
        Set::ABOUT,
        ModelKind::Elements("add"),
        &["add", "remove", "contains"],
        check_specialized::<Set, Set>,
    ),
    file_model(
        "growing-set",
        GrowingSet::ABOUT,
        ModelKind::Elements("add"),
        &["add", "read"],
        check_specialized::<GrowingSet, GrowingSet>,
    ),
    file_model("set-final", SET_FINAL_ABOUT, ModelKind::DurableSet, &[], check_set_final),
    file_model(
        "set-full",
        GrowingSet::ABOUT,
        ModelKind::DurableSet,
        &["broadcast", "read"],
        check_set_full,
    ),
    file_model(
        "queue",
        Container::<Fifo>::ABOUT,
        ModelKind::Container("enqueue"),
        &["enqueue", "dequeue", "drain"],
        check_specialized::<Container<Fifo>, Container<Fifo>>,
    ),
    file_model(
        "total-queue",
        Container::<Fifo>::ABOUT,
        ModelKind::UnorderedQueue,
        &["enqueue", "dequeue", "drain"],
        check_total_queue,
    ),
    file_model(
        "stack",
        Container::<Lifo>::ABOUT,
        ModelKind::Container("push"),
        &["push", "pop"],
        check_specialized::<Container<Lifo>, Container<Lifo>>,
    ),
    file_model(
        "priority-queue",
        Container::<Greatest>::ABOUT,
        ModelKind::Numbers("enqueue"),
        &[],
        check_specialized::<Container<Greatest>, Container<Greatest>>,
    ),
    file_model(
        "lock",
        Lock::ABOUT,
        ModelKind::Elements("acquire"),
        &["acquire", "release", "lock", "unlock"],
        check_erased::<Lock>,
    ),
    file_model("mutex", Mutex::ABOUT, ModelKind::Elements("acquire"), &[], check_erased::<Mutex>),
    file_model(
        "semaphore-2",
        Semaphore::<2>::ABOUT,
        ModelKind::Elements("acquire"),
        &[],
        check_erased::<Semaphore<2>>,
    ),
    file_model(
        "semaphore-3",
        Semaphore::<3>::ABOUT,
        ModelKind::Elements("acquire"),
        &[],
        check_erased::<Semaphore<3>>,
    ),
    file_model(
        "log",
        Log::ABOUT,
        ModelKind::Elements("append"),
        &["append", "read"],
        check_specialized::<Log, Log>,
    ),
    file_model(
        "list",
        GrowingList::ABOUT,
        ModelKind::Elements("append"),
        &["append", "read", "get", "r"],
        check_specialized::<GrowingList, GrowingList>,
    ),
    file_model("kafka", Kafka::ABOUT, ModelKind::Logs, KAFKA, check_kafka),
    file_model("lease", Lease::ABOUT, ModelKind::Other, &["acquire", "use"], check_erased::<Lease>),
    file_model(
        "unique-ids",
        UniqueIds::ABOUT,
        ModelKind::Ids,
        &["generate", "next"],
        check_specialized::<UniqueIds, UniqueIds>,
    ),
    file_model("echo", Echo::ABOUT, ModelKind::Other, &["echo"], check_erased::<Echo>),
    file_model(
        "bank",
        Bank::<0, 0>::ABOUT,
        ModelKind::Accounts,
        &["transfer", "read"],
        check_bank_total,
    ),
    file_model(
        "bank-8x10",
        Bank::<8, 10>::ABOUT,
        ModelKind::Other,
        &[],
        check_erased::<Bank<8, 10>>,
    ),
];

/// The transactional models, named as in elle-cli.
const TRANSACTION_MODELS: [(&str, &str); 3] = [
    ("list-append", "txn of [:append key element] and [:r key elements]"),
    ("rw-register", "txn of [:w key value] and [:r key value]"),
    ("long-fork", "rw-register with one write per key; only long forks are checked"),
];

/// The name of each model that `--model` accepts, with a summary of its operations.
pub const MODELS: [(&str, &str); FILE_MODELS.len() + TRANSACTION_MODELS.len()] = {
    let mut models = [("", ""); FILE_MODELS.len() + TRANSACTION_MODELS.len()];
    let mut index = 0;
    while index < models.len() {
        models[index] = match index.checked_sub(FILE_MODELS.len()) {
            None => (FILE_MODELS[index].name, FILE_MODELS[index].about),
            Some(index) => TRANSACTION_MODELS[index],
        };
        index += 1;
    }
    models
};

/// Returns the entry of [`MODELS`] that `name` refers to. Early versions of elle-cli prefix a model
/// name with its origin, as in `elle-list-append`.
#[must_use]
pub fn canonical_model(name: &str) -> Option<&'static str> {
    let prefixes = ["elle-", "jepsen-", "knossos-"];
    let name = prefixes.iter().find_map(|prefix| name.strip_prefix(prefix)).unwrap_or(name);
    MODELS.iter().map(|model| model.0).find(|known| *known == name)
}

pub(super) fn is_transactional(name: &str) -> bool {
    TRANSACTION_MODELS.iter().any(|model| model.0 == name)
}

fn find_model(name: &str) -> Option<&'static FileModel> {
    FILE_MODELS.iter().find(|model| model.name == name)
}

/// Returns the non-transactional model called `name`, or infers one if `name` is `None`.
pub(super) fn select_model(
    name: Option<&str>,
    recording: &Recording,
) -> Result<&'static FileModel, CheckError> {
    let Some(name) = name else { return infer_model(recording) };
    // Jepsen's `set` reads all elements at once, whereas squall's `set` queries one element.
    let is_jepsens_set =
        name == "set" && recording.calls.iter().any(|call| call.function == "read");
    let name = if is_jepsens_set { "set-final" } else { name };
    find_model(name).ok_or_else(|| {
        let problem = format!("the model {name} is for transactions, and this file has none");
        CheckError::Option(problem)
    })
}

/// Infers the model from the names and results of the recorded operations.
fn infer_model(recording: &Recording) -> Result<&'static FileModel, CheckError> {
    let mut functions: Vec<&str> =
        recording.calls.iter().map(|call| call.function.as_str()).collect();
    functions.sort_unstable();
    functions.dedup();
    let has_all = |model: &&FileModel| functions.iter().all(|name| model.functions.contains(name));
    let candidates: Vec<&'static FileModel> = FILE_MODELS.iter().filter(has_all).collect();
    // Ignore the key of `[key value]` pairs, since it does not help to identify the model.
    let is_paired = candidates.len() > 1 && independent::has_keyed_values(recording);
    let value = |datum| match Datum::list(datum) {
        Some([_, value]) if is_paired => value,
        _ => datum,
    };
    // Returns true if some read returned a matching value. With `has_offset`, only reads from an
    // offset count.
    let any_read_matches = |has_offset: bool, is_match: fn(&Datum) -> bool| {
        recording.calls.iter().any(|call| {
            let Outcome::Ok { value: result, .. } = &call.outcome else { return false };
            let has_offset = !has_offset || value(&call.value).number().is_some();
            matches!(&*call.function, "read" | "get" | "r") && has_offset && is_match(value(result))
        })
    };
    let is_list = |result: &Datum| result.list().is_some();
    let first = recording.calls.first().map_or(0, |call| call.line);
    match candidates[..] {
        [] => {
            let problem = format!(
                "cannot infer a model from the operations {}; specify one with --model",
                functions.join(", ")
            );
            Err(FormatError::in_field(first, "f", problem).into())
        }
        // A bank history without transfers is recognised by reads that return a map of accounts.
        [.., bank]
            if bank.name == "bank"
                && any_read_matches(false, |result| matches!(result, Datum::Map(_))) =>
        {
            Ok(bank)
        }
        // Strings, lists and logs all support append, but only logs are read from an offset.
        [_, log, _] if log.name == "log" && any_read_matches(true, is_list) => Ok(log),
        [kv, .., list] if list.name == "list" && functions.contains(&"append") => {
            Ok(if any_read_matches(false, is_list) { list } else { kv })
        }
        [_] if functions.contains(&"append") && any_read_matches(false, is_list) => {
            let problem = "no model has lists that are both written and appended to; give the \
                 initial entries with --initial, or use --model kv if the values are strings";
            Err(FormatError::in_field(first, "f", problem).into())
        }
        // Counters and sets both use `add` and `read`, so tell them apart by their results.
        [counter, set, ..] if counter.name == "counter" => {
            let is_counter = any_read_matches(false, |result| matches!(result, Datum::Number(_)))
                || !any_read_matches(false, is_list) && has_sums(&recording.calls);
            Ok(if is_counter { counter } else { set })
        }
        [first, ..] => Ok(first),
    }
}

/// Returns true if at least half the results look like sums, that is, numbers other than 0, 1 and
/// the call's argument.
fn has_sums(calls: &[Call]) -> bool {
    let (mut results, mut sums) = (0, 0);
    for call in calls {
        let Outcome::Ok { value, .. } = &call.outcome else { continue };
        let result = value.list().and_then(<[_]>::last).unwrap_or(value);
        results += 1;
        sums += usize::from(*value != call.value && matches!(result, Datum::Number(..0 | 2..)));
    }
    results > 1 && 2 * sums >= results
}

/// Returns a note if a read of a set has a duplicate element. As in Jepsen, that is not an error.
fn describe_repeated_element(call: &Call) -> Option<String> {
    let Outcome::Ok { value: Datum::List(elements), .. } = &call.outcome else { return None };
    let mut seen: FixedMap<&Datum, ()> = FixedMap::default();
    let is_repeated = call.function == "read"
        && !elements.is_sorted_by(|first, second| first < second)
        && elements.iter().any(|element| seen.insert(element, ()).is_some());
    is_repeated.then(|| {
        format!("the read in line {} has an element twice, which counts as once", call.line)
    })
}

/// A transcript that has been normalised for a model.
pub(super) struct PreparedTranscript {
    pub(super) transcript: Transcript,
    pub(super) names: ValueNames,
    /// Notes for the user about how the transcript was normalised.
    pub(super) notes: Vec<String>,
}

impl FileModel {
    /// Returns the name of the checked property: the name of `consistency`, or "consistent" if the
    /// model has its own checker.
    pub(super) fn property_name(&self, consistency: ConsistencyModel) -> &'static str {
        if self.has_own_checker() { "consistent" } else { consistency.name() }
    }

    /// Returns true if the model has a dedicated checker that does not search for an operation
    /// order.
    pub(super) fn has_own_checker(&self) -> bool {
        use ModelKind::{Accounts, DurableSet, Logs, UnorderedQueue};
        matches!(self.kind, UnorderedQueue | DurableSet | Logs | Accounts)
    }

    /// Returns another model with the same operations but a possibly different verdict.
    pub(super) fn ambiguous_alternative(&self) -> Option<&'static FileModel> {
        if self.name == "queue" { find_model("priority-queue") } else { None }
    }

    /// Returns a more permissive model with the same operations, which is suggested if the history
    /// satisfies it.
    pub(super) fn relaxed_model(&self) -> Option<&'static FileModel> {
        if self.name == "lock" { find_model("mutex") } else { None }
    }

    /// Returns the reason for an undecided verdict, if this model has one other than an exhausted
    /// budget.
    pub(super) fn undecided_reason(&self) -> Option<&'static str> {
        match self.name {
            "set-final" => Some("no read began after the last acknowledged add"),
            "set-full" => Some("no element was read after it had been added"),
            _ => None,
        }
    }

    /// Returns a hint about a weaker guarantee that services commonly offer, with the option that
    /// checks it.
    pub(super) fn weaker_guarantee_hint(&self) -> Option<&'static str> {
        match self.name {
            "queue" => Some("nothing is lost, in any order: --model total-queue"),
            "lock" | "mutex" => {
                Some("at most two clients hold the lock at a time: --model semaphore-2")
            }
            _ if self.is_often_eventually_consistent() => {
                Some("replicas eventually agree: --level converged")
            }
            _ => None,
        }
    }

    /// Returns true if services of this kind often guarantee only eventual convergence.
    pub(super) fn is_often_eventually_consistent(&self) -> bool {
        matches!(self.name, "counter" | counter::READS | "growing-set")
    }

    /// Returns true if the model supports `--initial`.
    pub(super) fn supports_initial_state(&self) -> bool {
        use ModelKind::{Container, Elements, Numbers, Registers};
        matches!(self.kind, Registers | Container(_) | Elements(_) | Numbers(_))
    }

    /// Returns true if the model handles keys itself. Other models are checked separately for each
    /// key.
    pub(super) fn has_keys(&self) -> bool {
        self.kind == ModelKind::Registers
    }

    /// Normalises a transcript for this model. If `nil_is_unknown` is set, register reads that
    /// return nil after a write are dropped.
    pub(super) fn prepare_transcript(
        &self,
        mut transcript: Transcript,
        nil_is_unknown: bool,
    ) -> Result<PreparedTranscript, FormatError> {
        let is_keyed = !matches!(self.kind, ModelKind::Logs | ModelKind::Other)
            && independent::has_keyed_values(&transcript.recording);
        let mut notes = self.check_completions(&transcript, is_keyed)?;
        let mut names = ValueNames::default();
        if is_keyed {
            for call in &mut transcript.recording.calls {
                *call = independent::extract_key(call)?;
            }
        }
        if self.kind == ModelKind::DurableSet || self.name == "growing-set" {
            notes.extend(transcript.recording.calls.iter().find_map(describe_repeated_element));
        }
        let mode = match self.kind {
            ModelKind::Registers => {
                let unknown =
                    if nil_is_unknown { remove_unknown_reads(&mut transcript) } else { 0 };
                if unknown > 0 {
                    let reads = super::format_count(unknown, "read");
                    notes.push(format!(
                        "{reads} of nil after a write treated as an unknown value, as in \
                         Knossos; use --nil absent if nil means no value"
                    ));
                }
                InternMode::Nothing
            }
            ModelKind::Container(_) | ModelKind::UnorderedQueue => {
                drain::normalize_empty_results(&mut transcript.recording.calls);
                drain::expand_drains(&mut transcript)?;
                InternMode::Elements
            }
            ModelKind::Elements(_) | ModelKind::DurableSet => InternMode::Elements,
            ModelKind::Ids => InternMode::Whole,
            ModelKind::Numbers(_) => {
                drain::normalize_empty_results(&mut transcript.recording.calls);
                drain::expand_drains(&mut transcript)?;
                InternMode::Nothing
            }
            ModelKind::Logs | ModelKind::Accounts | ModelKind::Other => InternMode::Nothing,
        };
        for call in &mut transcript.recording.calls {
            names.intern_call(call, mode);
        }
        Ok(PreparedTranscript { transcript, names, notes })
    }

    /// Checks that completions agree with their invocations. Returns notes for the user.
    fn check_completions(
        &self,
        transcript: &Transcript,
        is_keyed: bool,
    ) -> Result<Vec<String>, FormatError> {
        let exempt = match self.name {
            "kafka" => return completions::check_steps(transcript).map(|()| Vec::new()),
            "log" => "append",
            "lease" => "acquire",
            _ if self.kind == COUNTER_KIND => "add",
            _ => "",
        };
        completions::check_arguments(transcript, is_keyed, exempt)
    }

    /// Returns the operations that establish the state given by `--initial`.
    pub(super) fn setup_calls(
        &self,
        initial: &Datum,
        prepared: &mut PreparedTranscript,
    ) -> Result<Vec<Call>, CheckError> {
        let (function, mode) = match self.kind {
            ModelKind::Registers => {
                return Ok(initial::setup_writes(initial, &prepared.transcript.recording));
            }
            ModelKind::Container(function) | ModelKind::Elements(function) => {
                (function, InternMode::Elements)
            }
            ModelKind::Numbers(function) => (function, InternMode::Nothing),
            ModelKind::UnorderedQueue
            | ModelKind::Ids
            | ModelKind::DurableSet
            | ModelKind::Logs
            | ModelKind::Accounts
            | ModelKind::Other => {
                let problem = format!("--initial does not work with the model {}", self.name);
                return Err(CheckError::Option(problem));
            }
        };
        let mut calls = initial::setup_additions(initial, function);
        calls.iter_mut().for_each(|call| prepared.names.intern_call(call, mode));
        Ok(calls)
    }
}
