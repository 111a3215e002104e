//! Describes a fault for people: its kind first, and its name last, in quotes.

use super::Injection;
use crate::config::scenario::budget::CHAOS_PREFIX;
use crate::config::scenario::fault::{Fault, FaultSpec};
use std::fmt;

/// Formats a fault's name as a suffix, such as ` ("dies")`. A generated name is left out, because
/// it only repeats the kind.
pub(crate) struct NameSuffix<'a> {
    pub(crate) name: &'a str,
    pub(crate) kind: &'a str,
}

impl fmt::Display for NameSuffix<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let NameSuffix { name, kind } = *self;
        let number = name.strip_prefix(kind).and_then(|rest| rest.strip_prefix('-'));
        let is_default = number.is_some_and(|number| number.parse::<u32>().is_ok());
        if is_default || name.is_empty() || name == kind || name.starts_with(CHAOS_PREFIX) {
            return Ok(());
        }
        write!(f, " (\"{name}\")")
    }
}

/// Formats a fault's parameters as a suffix, such as `: loss 30%`. The work is deferred to
/// `Display`, so that runs without a trace skip it.
pub(crate) struct MagnitudeSuffix<'a>(pub(crate) &'a FaultSpec);

impl fmt::Display for MagnitudeSuffix<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.magnitude().map_or(Ok(()), |text| write!(f, ": {text}"))
    }
}

impl Fault {
    /// Describes the fault's parameters, such as `loss 30%`. Returns `None` if it has only targets
    /// and a duration.
    #[must_use]
    pub fn magnitude(&self) -> Option<String> {
        self.spec().magnitude()
    }
}

impl FaultSpec {
    fn magnitude(&self) -> Option<String> {
        if self.rollout.is_some() {
            return Some("a rollout".to_string());
        }
        let kind = self.message.as_ref().map(|kind| format!("only {kind}"));
        match (self.behaviour().magnitude(), kind) {
            (Some(magnitude), Some(kind)) => Some(format!("{magnitude}, {kind}")),
            (magnitude, kind) => magnitude.or(kind),
        }
    }
}

impl Injection {
    /// Describes the fault, for example `crash broker1 ("dies")`, or
    /// `crash skipped: the storm is over`.
    #[must_use]
    pub fn describe(&self) -> String {
        let Injection { fault, kind, whom, .. } = self;
        let name = NameSuffix { name: fault, kind };
        match &self.skipped {
            Some(reason) => format!("{kind} skipped: {reason}{name}"),
            None => format!("{kind} {whom}{name}"),
        }
    }
}
