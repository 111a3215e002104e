//! The kinds of experiment. Each has a file that implements [`Kind`] or [`Standalone`], and an
//! entry in `kinds!`.

mod burst;
pub(crate) mod fault;
mod hold;
mod idle;
mod rejection;
mod simultaneous;
pub(crate) mod stall;

pub(crate) use {fault::list_for_calls, hold::Hold, simultaneous::Simultaneous};

use crate::experiment::Group;
use crate::judge::{Judge, Nearest};
use crate::planning::{Entry, Planning, Selected, Surveyed};
use crate::references::Variation;
use crate::screening;
use crate::script::{Performance, Script, ScriptCaller};
use crate::survey::Survey;
use crate::{Call, Experiment, Point, Reason, Trial, Verdict};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};
use serde_json::{Value, json};
use squall_engine::subject::PlanError;

/// The clients whose requests a sequential run sends, in order.
pub(crate) type Order = Vec<u32>;

/// How the summary of a search refers to a kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Name {
    /// The key of the kind's counts in JSON, such as `holds`.
    pub(crate) key: &'static str,
    /// What one experiment is called, such as `hold`.
    pub(crate) noun: &'static str,
}

/// A way to send requests, whose result must equal that of a sequential run. A value has the
/// settings of one experiment, such as the point of a hold, and plans store it.
pub(crate) trait Kind {
    fn name() -> Name
    where
        Self: Sized;

    /// Lists the experiments of a write that need no survey.
    fn list_for_operation(_: &Planning<'_>, _write: &str) -> Vec<Entry>
    where
        Self: Sized,
    {
        Vec::new()
    }

    /// Lists the experiments of a request that has been sent alone, even if it failed or only read.
    fn list_for_request(_: &Planning<'_>, _: &Surveyed) -> Vec<Entry>
    where
        Self: Sized,
    {
        Vec::new()
    }

    /// Lists the experiments of two requests, which may be the same one.
    fn list_for_pair(_: &Planning<'_>, _: [&Surveyed; 2]) -> Vec<Entry>
    where
        Self: Sized,
    {
        Vec::new()
    }

    /// Returns the number of requests, each of which has a client of its own: 1 or 2.
    fn request_count(&self) -> u32;

    /// Returns the point that the first request must reach, or else the experiment is vacuous.
    fn point(&self) -> Option<&Point> {
        None
    }

    /// Sends the requests. The script has created their data, and reads it afterwards.
    fn perform(&self, caller: &mut ScriptCaller<'_>, calls: &[Call]) -> Performance;

    /// Returns why a trial is not worth comparing.
    fn find_vacuity(&self, _: &Trial) -> Option<&'static str> {
        None
    }

    /// Returns the sequential runs that a trial may equal, the most likely first. `clients` is the
    /// order in which the experiment has its requests.
    fn allowed_orders(&self, clients: Order, trial: &Trial) -> Vec<Order>;

    /// Returns true if a request may get a 5xx or no response, although it does not in sequence.
    fn allows_errors(&self) -> bool {
        true
    }

    /// Returns the variation of the references that has this kind's harmless side effects.
    fn variation(&self, _: &Trial) -> Variation {
        Variation::Paused
    }

    /// Describes the statuses that the rules have allowed in a trial that has passed.
    fn list_excused(
        &self,
        _: &Judge<'_>,
        _: &Trial,
        _nearest: &Trial,
    ) -> Result<Vec<String>, PlanError> {
        Ok(Vec::new())
    }

    /// Returns what it means that a trial equals no sequential run. Removes the differences that do
    /// not justify this result from `nearest`.
    fn classify(
        &self,
        judge: &Judge<'_>,
        trial: &Trial,
        nearest: &mut Nearest,
    ) -> Result<Reason, PlanError>;

    /// Applies further rules, after the data has been compared with `nearest`.
    fn review(
        &self,
        _: &Judge<'_>,
        _: &Trial,
        _nearest: &Nearest,
        _: &mut Verdict,
    ) -> Result<(), PlanError> {
        Ok(())
    }

    /// Returns a sentence for a failure's message that says how the requests were disturbed.
    fn describe(&self, experiment: &Experiment, trial: &Trial) -> Option<String>;

    /// Returns the schedule of the surveys for [`Kind::list_variants`].
    fn survey_schedule(&self, _: &Experiment) -> Schedule {
        Schedule::Survey
    }

    /// Lists the experiments that `verify` runs besides a failed one, because an edit can move the
    /// point at which it fails. `surveys` has one entry for each request.
    fn list_variants(&self, _: &Experiment, _surveys: &[Survey]) -> Vec<Experiment> {
        Vec::new()
    }
}

/// A kind that needs no survey, and has its own requests, script and references.
pub(crate) trait Standalone {
    fn name() -> Name
    where
        Self: Sized;

    /// Lists the experiments of a search's shard.
    fn list(planning: &Planning<'_>, selected: &Selected<'_>) -> Vec<Entry>
    where
        Self: Sized;

    fn groups(&self) -> Vec<&Group>;

    /// Returns true if the groups of a stored plan have the right clients.
    fn is_valid(&self) -> bool;

    /// Performs the experiment. An error makes it vacuous.
    fn run(&self, script: &mut Script<'_, '_>, trial: &mut Trial) -> Result<(), String>;

    fn decide(
        &self,
        judge: &mut Judge<'_>,
        trial: &Trial,
        verdict: &mut Verdict,
    ) -> Result<(), PlanError>;
}

/// The functions of a [`Standalone`] kind that need no value of it.
pub(crate) struct StandaloneListing {
    pub(crate) name: fn() -> Name,
    pub(crate) list: fn(&Planning<'_>, &Selected<'_>) -> Vec<Entry>,
}

/// The functions of a [`Kind`] that need no value of it.
pub(crate) struct Listing {
    pub(crate) name: fn() -> Name,
    pub(crate) for_operation: fn(&Planning<'_>, &str) -> Vec<Entry>,
    pub(crate) for_request: fn(&Planning<'_>, &Surveyed) -> Vec<Entry>,
    pub(crate) for_pair: fn(&Planning<'_>, [&Surveyed; 2]) -> Vec<Entry>,
}

/// What a run with a [`Schedule`] is for.
pub(crate) enum Role<'a> {
    /// The run sends one request, to find its points and the reads that it changes.
    Survey,
    /// The run sends one request, to find its calls and those of its background work.
    Background,
    /// The run sends one request, to find the locks that it passes.
    Locks,
    /// The run sends requests one at a time, so that experiments can be compared with it.
    Reference(&'a Variation),
    Experiment(&'a dyn Kind),
    Standalone(&'a dyn Standalone),
}

/// Defines [`Schedule`], [`KINDS`] and [`STANDALONE_KINDS`]. Plans store the name of a kind's type
/// in snake case.
macro_rules! kinds {
    ($($module:ident::$Kind:ident,)+ ; $($own:ident::$Standalone:ident,)+) => {
        /// How a run sends its requests.
        #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
        #[serde(remote = "Self", rename_all = "snake_case")]
        pub(crate) enum Schedule {
            Survey,
            Background,
            Locks,
            Reference(Variation),
            $($Kind($module::$Kind),)+
            $($Standalone($own::$Standalone),)+
        }

        pub(crate) const KINDS: &[Listing] = &[$(Listing {
            name: $module::$Kind::name,
            for_operation: $module::$Kind::list_for_operation,
            for_request: $module::$Kind::list_for_request,
            for_pair: $module::$Kind::list_for_pair,
        }),+];

        pub(crate) const STANDALONE_KINDS: &[StandaloneListing] = &[$(StandaloneListing {
            name: $own::$Standalone::name,
            list: $own::$Standalone::list,
        }),+];

        impl Schedule {
            /// Returns the name of the kind, or `None` for a reference.
            pub(crate) fn name(&self) -> Option<Name> {
                match self {
                    Schedule::Survey | Schedule::Background | Schedule::Locks => {
                        Some(crate::survey::NAME)
                    }
                    Schedule::Reference(_) => None,
                    $(Schedule::$Kind(_) => Some($module::$Kind::name()),)+
                    $(Schedule::$Standalone(_) => Some($own::$Standalone::name()),)+
                }
            }

            pub(crate) fn role(&self) -> Role<'_> {
                match self {
                    Schedule::Survey => Role::Survey,
                    Schedule::Background => Role::Background,
                    Schedule::Locks => Role::Locks,
                    Schedule::Reference(variation) => Role::Reference(variation),
                    $(Schedule::$Kind(kind) => Role::Experiment(kind),)+
                    $(Schedule::$Standalone(kind) => Role::Standalone(kind),)+
                }
            }
        }
    };
}

kinds! {
    simultaneous::Simultaneous,
    hold::Hold,
    fault::Fault,
    rejection::Rejection,
    stall::Stall,
    ;
    burst::Burst,
    idle::Idle,
    screening::Screen,
}

/// Writes a kind without settings as only its name.
impl Serialize for Schedule {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let value =
            Schedule::serialize(self, serde_json::value::Serializer).map_err(ser::Error::custom)?;
        match value.as_object().and_then(|table| table.iter().next()) {
            Some((name, Value::Null)) => serializer.serialize_str(name),
            _ => value.serialize(serializer),
        }
    }
}

impl<'de> Deserialize<'de> for Schedule {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Schedule, D::Error> {
        let value = match Value::deserialize(deserializer)? {
            Value::String(name) => json!({ name: null }),
            value => value,
        };
        Schedule::deserialize(&value).map_err(de::Error::custom)
    }
}
