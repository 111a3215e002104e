//! Plain data: what an experiment is, what its run has observed, and its result.

mod accesses;
mod calls;
mod discovery;
mod experiment;
pub(crate) mod labels;
mod new_work;
mod operations;
mod outage;
pub(crate) mod requests;
mod schedule;
mod shapes;
pub(crate) mod sql;
mod surveying;
mod tables;
mod text;
pub mod traffic;
mod trial;
mod verdict;

pub(crate) use accesses::{Access, list_accesses, trim_accesses};
pub use calls::{
    Call, CallRecord, Delivery, FileUse, GoServer, Member, NO_SESSION, Remark, Step, TrialCrash,
};
pub(crate) use discovery::{Discovery, Place, ScreenedPair, Survey, Suspect, Transport};
pub use experiment::{CLIENTS, Experiment};
pub(crate) use experiment::{Group, Identity, Request, identify, name_operations};
pub(crate) use new_work::{
    Acceptance, Content, Evidence, Expectation, Facts, Harm, LinkState, Probe, ReadKey,
    RoundResult, ServiceCall, Symptom, Symptoms, WorkReport,
};
pub use new_work::{Link, WorkProfile};
#[cfg(feature = "api")]
pub(crate) use operations::is_read_value;
pub(crate) use operations::{
    CHOICES_MAX, count_choices, has_key, is_ignored_pair, is_source, list_targets, list_usable,
};
pub use operations::{is_read, is_write};
pub use outage::{Dependency, Impact};
pub(crate) use outage::{Disturbance, OUTAGE_CLIENTS, Outage, Service, Topology};
pub(crate) use requests::{find_swappable, make_invalid};
pub use schedule::Point;
pub(crate) use schedule::{
    BURST_REQUESTS, Burst, BurstOrder, Delays, Disruption, Extension, Fault, Hold, Idle, Order,
    Profiling, RequestHold, Schedule, Screen, Stall, Variation,
};
pub(crate) use tables::table_field;
pub use tables::{Row, Table, Tables};
pub(crate) use text::{child_field, hash, shorten};
pub(crate) use trial::{ACCEPTED, CallCounts, Delay, Hang, Key, Later, State, TOO_MANY_REQUESTS};
pub use trial::{Class, Panic, Reply, Trial};
pub use verdict::{ExperimentResult, Failure, FindingKey, Reason, Verdict};
pub(crate) use verdict::{RecordedFailure, SequentialResult};
