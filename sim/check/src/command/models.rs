//! The built-in models of `squall check`: their names, how they are inferred from a file's
//! operations, and how calls are normalised for them.

use super::echo::Echo;
use super::initial;
use super::mutex::Mutex;
use super::operations::{
    Case, Found, banked, delivering, final_read, partitioned_logs, plain, surviving, swift,
};
use super::telling::Telling;
use super::{CheckError, Promise, drain};
use crate::codec::names::{Named, Names};
use crate::codec::{Codec, forget_unknown_reads, keys};
use crate::format::{Call, Datum, FormatError, Outcome, Recording, Transcript};
use crate::kafka::Kafka;
use crate::models::{
    Bank, Container, Counter, Fifo, Greatest, GrowingList, GrowingSet, Lease, Lifo, Lock, Log,
    MultiRegister, Semaphore, Set, TextKv, UniqueIds, Whole,
};

/// A built-in model that history files can be checked against.
#[derive(Clone, Copy)]
pub(super) struct FileModel {
    pub(super) name: &'static str,
    about: &'static str,
    kind: Kind,
    /// The operation names used to infer this model. Empty if the model must be selected with
    /// `--model`.
    functions: &'static [&'static str],
    pub(super) judge: fn(&Case<'_>, &mut Telling<'_>) -> Result<Found, CheckError>,
}

/// The category of a model, which determines how its calls are normalised.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// Keyed registers that hold arbitrary strings.
    Registers,
    /// A queue or stack, with the name of its insert operation.
    Container(&'static str),
    /// A queue with no ordering guarantee.
    Deliveries,
    /// A collection of possibly non-numeric elements, with the name of its insert operation.
    Elements(&'static str),
    /// A generator of possibly non-numeric ids.
    Ids,
    /// A model that only accepts numbers, with the name of its insert operation.
    Numbers(&'static str),
    /// A set whose elements must not be lost, but may become visible late.
    Survivors,
    /// Logs partitioned by key.
    Logs,
    /// Bank accounts with unknown initial balances.
    Accounts,
    /// A model whose calls go to its codec unchanged.
    Other,
}

type Judge = fn(&Case<'_>, &mut Telling<'_>) -> Result<Found, CheckError>;

const fn model(
    name: &'static str,
    about: &'static str,
    kind: Kind,
    functions: &'static [&'static str],
    judge: Judge,
) -> FileModel {
    FileModel { name, about, kind, functions, judge }
}

const REGISTER: &[&str] =
    &["read", "get", "r", "write", "put", "set", "w", "append", "cas", "delete", "del", "remove"];

const COUNTER: &[&str] = &["add", "inc", "increment", "read"];

const SET_FINAL_ABOUT: &str = "add, read; only the last read is checked, as by Jepsen's `set`";

const KAFKA: &[&str] =
    &["send", "poll", "txn", "assign", "subscribe", "crash", "debug-topic-partitions"];

/// All non-transactional models. If several match a file, inference picks the first, unless the
/// results of reads identify another.
const FILE_MODELS: [FileModel; 26] = [
    model("kv", TextKv::ABOUT, Kind::Registers, REGISTER, swift::<TextKv, TextKv>),
    model("register", TextKv::ABOUT, Kind::Registers, &[], swift::<TextKv, TextKv>),
    model("cas-register", TextKv::ABOUT, Kind::Registers, &[], swift::<TextKv, TextKv>),
    model("kv-whole", TextKv::ABOUT, Kind::Registers, &[], swift::<TextKv, Whole<TextKv>>),
    model("multi-register", MultiRegister::ABOUT, Kind::Other, &[], plain::<MultiRegister>),
    model("counter", Counter::ABOUT, Kind::Numbers("add"), COUNTER, plain::<Counter>),
    model(
        "set",
        Set::ABOUT,
        Kind::Elements("add"),
        &["add", "remove", "contains"],
        swift::<Set, Set>,
    ),
    model(
        "growing-set",
        GrowingSet::ABOUT,
        Kind::Elements("add"),
        &["add", "read"],
        swift::<GrowingSet, GrowingSet>,
    ),
    model("set-final", SET_FINAL_ABOUT, Kind::Survivors, &[], final_read),
    model("set-full", GrowingSet::ABOUT, Kind::Survivors, &["broadcast", "read"], surviving),
    model(
        "queue",
        Container::<Fifo>::ABOUT,
        Kind::Container("enqueue"),
        &["enqueue", "dequeue", "drain"],
        swift::<Container<Fifo>, Container<Fifo>>,
    ),
    model(
        "total-queue",
        Container::<Fifo>::ABOUT,
        Kind::Deliveries,
        &["enqueue", "dequeue", "drain"],
        delivering,
    ),
    model(
        "stack",
        Container::<Lifo>::ABOUT,
        Kind::Container("push"),
        &["push", "pop"],
        swift::<Container<Lifo>, Container<Lifo>>,
    ),
    model(
        "priority-queue",
        Container::<Greatest>::ABOUT,
        Kind::Numbers("enqueue"),
        &[],
        swift::<Container<Greatest>, Container<Greatest>>,
    ),
    model(
        "lock",
        Lock::ABOUT,
        Kind::Elements("acquire"),
        &["acquire", "release", "lock", "unlock"],
        plain::<Lock>,
    ),
    model("mutex", Mutex::ABOUT, Kind::Elements("acquire"), &[], plain::<Mutex>),
    model(
        "semaphore-2",
        Semaphore::<2>::ABOUT,
        Kind::Elements("acquire"),
        &[],
        plain::<Semaphore<2>>,
    ),
    model(
        "semaphore-3",
        Semaphore::<3>::ABOUT,
        Kind::Elements("acquire"),
        &[],
        plain::<Semaphore<3>>,
    ),
    model("log", Log::ABOUT, Kind::Elements("append"), &["append", "read"], swift::<Log, Log>),
    model(
        "list",
        GrowingList::ABOUT,
        Kind::Elements("append"),
        &["append", "read", "get", "r"],
        swift::<GrowingList, GrowingList>,
    ),
    model("kafka", Kafka::ABOUT, Kind::Logs, KAFKA, partitioned_logs),
    model("lease", Lease::ABOUT, Kind::Other, &["acquire", "use"], plain::<Lease>),
    model(
        "unique-ids",
        UniqueIds::ABOUT,
        Kind::Ids,
        &["generate", "next"],
        swift::<UniqueIds, UniqueIds>,
    ),
    model("echo", Echo::ABOUT, Kind::Other, &["echo"], plain::<Echo>),
    model("bank", Bank::<0, 0>::ABOUT, Kind::Accounts, &["transfer", "read"], banked),
    model("bank-8x10", Bank::<8, 10>::ABOUT, Kind::Other, &[], plain::<Bank<8, 10>>),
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
    let mut at = 0;
    while at < models.len() {
        models[at] = match at.checked_sub(FILE_MODELS.len()) {
            None => (FILE_MODELS[at].name, FILE_MODELS[at].about),
            Some(at) => TRANSACTION_MODELS[at],
        };
        at += 1;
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

fn named(name: &str) -> Option<&'static FileModel> {
    FILE_MODELS.iter().find(|model| model.name == name)
}

/// Returns the non-transactional model called `name`, or infers one if `name` is `None`.
pub(super) fn select(
    name: Option<&str>,
    recording: &Recording,
) -> Result<&'static FileModel, CheckError> {
    let Some(name) = name else { return guess(recording) };
    // Jepsen's `set` reads all elements at once, whereas squall's `set` queries one element.
    let is_jepsens_set =
        name == "set" && recording.calls.iter().any(|call| call.function == "read");
    let name = if is_jepsens_set { "set-final" } else { name };
    named(name).ok_or_else(|| {
        let problem = format!("the model {name} is for transactions, and this file has none");
        CheckError::Option(problem)
    })
}

/// Infers the model from the names and results of the recorded operations.
fn guess(recording: &Recording) -> Result<&'static FileModel, CheckError> {
    let mut functions: Vec<&str> =
        recording.calls.iter().map(|call| call.function.as_str()).collect();
    functions.sort_unstable();
    functions.dedup();
    let has_all = |model: &&FileModel| functions.iter().all(|name| model.functions.contains(name));
    let fitting: Vec<&'static FileModel> = FILE_MODELS.iter().filter(has_all).collect();
    // Ignore the key of `[key value]` pairs, since it does not help to identify the model.
    let is_paired = fitting.len() > 1 && keys::are_before_values(recording);
    let value = |datum| match Datum::list(datum) {
        Some([_, value]) if is_paired => value,
        _ => datum,
    };
    // Returns true if some read returned a matching value. With `has_offset`, only reads from an
    // offset count.
    let is_read = |has_offset: bool, is_told: fn(&Datum) -> bool| {
        recording.calls.iter().any(|call| {
            let Outcome::Ok { value: told, .. } = &call.outcome else { return false };
            let has_offset = !has_offset || value(&call.value).number().is_some();
            matches!(&*call.function, "read" | "get" | "r") && has_offset && is_told(value(told))
        })
    };
    let is_list = |told: &Datum| told.list().is_some();
    let first = recording.calls.first().map_or(0, |call| call.line);
    match fitting[..] {
        [] => {
            let problem = format!(
                "cannot infer a model from the operations {}; specify one with --model",
                functions.join(", ")
            );
            Err(FormatError::field(first, "f", problem).into())
        }
        // A bank history without transfers is recognised by reads that return a map of accounts.
        [.., bank]
            if bank.name == "bank" && is_read(false, |told| matches!(told, Datum::Map(_))) =>
        {
            Ok(bank)
        }
        // Strings, lists and logs all support append, but only logs are read from an offset.
        [_, log, _] if log.name == "log" && is_read(true, is_list) => Ok(log),
        [kv, .., list] if list.name == "list" && functions.contains(&"append") => {
            Ok(if is_read(false, is_list) { list } else { kv })
        }
        [_] if functions.contains(&"append") && is_read(false, is_list) => {
            let problem = "no model has lists that are both written and appended to; give the initial entries with --initial, or use --model kv if the values are strings";
            Err(FormatError::field(first, "f", problem).into())
        }
        // Counters and sets both use `add` and `read`, so the type of the read result decides.
        [counter, set, ..] if counter.name == "counter" => {
            Ok(if is_read(false, |told| matches!(told, Datum::Number(_))) { counter } else { set })
        }
        [first, ..] => Ok(first),
    }
}

/// A transcript that has been normalised for a model.
pub(super) struct Prepared {
    pub(super) transcript: Transcript,
    pub(super) names: Names,
    /// Notes for the user about how the transcript was normalised.
    pub(super) notes: Vec<String>,
}

impl FileModel {
    /// Returns the name of the checked property: the name of `consistency`, or "consistent" if the
    /// model has its own checker.
    pub(super) fn promised(&self, promise: Promise) -> &'static str {
        if self.has_own_promise() { "consistent" } else { promise.name() }
    }

    /// Returns true if the model has a dedicated checker that does not search for an operation
    /// order.
    pub(super) fn has_own_promise(&self) -> bool {
        use Kind::{Accounts, Deliveries, Logs, Survivors};
        matches!(self.kind, Deliveries | Survivors | Logs | Accounts)
    }

    /// Returns another model with the same operations but a possibly different verdict.
    pub(super) fn namesake(&self) -> Option<&'static FileModel> {
        if self.name == "queue" { named("priority-queue") } else { None }
    }

    /// Returns a more permissive model with the same operations, which is suggested if the history
    /// satisfies it.
    pub(super) fn relaxed(&self) -> Option<&'static FileModel> {
        if self.name == "lock" { named("mutex") } else { None }
    }

    /// Returns the reason for an undecided verdict, if this model has one other than an exhausted
    /// budget.
    pub(super) fn undecided_because(&self) -> Option<&'static str> {
        match self.name {
            "set-final" => Some("no read began after the last acknowledged add"),
            "set-full" => Some("no element was read after it had been added"),
            _ => None,
        }
    }

    /// Returns a hint about a weaker guarantee that services commonly offer, with the option that
    /// checks it.
    pub(super) fn weaker_promise(&self) -> Option<&'static str> {
        match self.name {
            "queue" => Some("nothing is lost, in any order: --model total-queue"),
            "lock" | "mutex" => Some("at most two clients hold the lock at a time: --model semaphore-2"),
            _ if self.may_converge() => Some("replicas eventually agree: --level converged"),
            _ => None,
        }
    }

    /// Returns true if services of this kind often guarantee only eventual convergence.
    pub(super) fn may_converge(&self) -> bool {
        matches!(self.name, "counter" | "growing-set")
    }

    /// Returns true if the model supports `--initial`.
    pub(super) fn has_beginning(&self) -> bool {
        use Kind::{Container, Elements, Numbers, Registers};
        matches!(self.kind, Registers | Container(_) | Elements(_) | Numbers(_))
    }

    /// Returns true if the model handles keys itself. Other models are checked separately for each
    /// key.
    pub(super) fn has_keys(&self) -> bool {
        self.kind == Kind::Registers
    }

    /// Normalises a transcript for this model. If `nil_is_unknown` is set, register reads that
    /// return nil after a write are dropped.
    pub(super) fn prepare(
        &self,
        mut transcript: Transcript,
        nil_is_unknown: bool,
    ) -> Result<Prepared, FormatError> {
        let (mut names, mut notes) = (Names::default(), Vec::new());
        if !matches!(self.kind, Kind::Logs | Kind::Other)
            && keys::are_before_values(&transcript.recording)
        {
            for call in &mut transcript.recording.calls {
                *call = keys::apart(call)?;
            }
        }
        let named = match self.kind {
            Kind::Registers => {
                let unknown =
                    if nil_is_unknown { forget_unknown_reads(&mut transcript) } else { 0 };
                if unknown > 0 {
                    let reads = if unknown == 1 { "1 read" } else { &format!("{unknown} reads") };
                    notes.push(format!(
                        "{reads} of nil after a write treated as an unknown value, as in Knossos; use --nil absent if nil means no value"
                    ));
                }
                Named::Nothing
            }
            Kind::Container(_) | Kind::Deliveries => {
                drain::read_empty(&mut transcript.recording.calls);
                drain::expand(&mut transcript)?;
                Named::Parts
            }
            Kind::Elements(_) | Kind::Survivors => Named::Parts,
            Kind::Ids => Named::Whole,
            Kind::Numbers(_) => {
                drain::read_empty(&mut transcript.recording.calls);
                drain::expand(&mut transcript)?;
                Named::Nothing
            }
            Kind::Logs | Kind::Accounts | Kind::Other => Named::Nothing,
        };
        for call in &mut transcript.recording.calls {
            names.replace(call, named);
        }
        Ok(Prepared { transcript, names, notes })
    }

    /// Returns the operations that establish the state given by `--initial`.
    pub(super) fn beginning(
        &self,
        initial: &Datum,
        prepared: &mut Prepared,
    ) -> Result<Vec<Call>, CheckError> {
        let (function, named) = match self.kind {
            Kind::Registers => return Ok(initial::writes(initial, &prepared.transcript.recording)),
            Kind::Container(function) | Kind::Elements(function) => (function, Named::Parts),
            Kind::Numbers(function) => (function, Named::Nothing),
            Kind::Deliveries
            | Kind::Ids
            | Kind::Survivors
            | Kind::Logs
            | Kind::Accounts
            | Kind::Other => {
                let problem = format!("--initial does not work with the model {}", self.name);
                return Err(CheckError::Option(problem));
            }
        };
        let mut calls = initial::additions(initial, function);
        calls.iter_mut().for_each(|call| prepared.names.replace(call, named));
        Ok(calls)
    }
}
