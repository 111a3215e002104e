//! The three things that are compared between a model and its real system.

use super::faults::Fault;
use super::history::History;
use super::loss::is_lost;
use super::service::{Served, Service};
use super::system::Settings;
use serde::{Deserialize, Serialize};
use squall::prelude::Span;
use std::fmt;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Observation {
    pub(crate) served: Served,
    pub(crate) lost: bool,
    /// `None` if the service had not recovered by the end of the run.
    pub(crate) recovery: Option<Span>,
}

impl Observation {
    pub(super) fn of(
        history: &History,
        settings: &Settings,
        fault: Fault,
    ) -> Result<Observation, String> {
        let service = Service::new(history, settings, fault)?;
        let lost = is_lost(history, settings.data)?;
        Ok(Observation { served: service.served(), lost, recovery: service.recovery() })
    }

    /// Returns the median of each field. `runs` must not be empty.
    pub(crate) fn median(runs: &[Observation]) -> Observation {
        let middle = |rank: &dyn Fn(&Observation) -> u64| {
            let mut sorted = runs.to_vec();
            sorted.sort_by_key(rank);
            sorted[sorted.len() / 2]
        };
        Observation {
            served: middle(&|run| run.served as u64).served,
            lost: middle(&|run| run.lost.into()).lost,
            recovery: middle(&|run| run.recovery.map_or(u64::MAX, Span::as_nanos)).recovery,
        }
    }
}

impl fmt::Display for Observation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("served: ")?;
        self.served.serialize(&mut *f)?;
        write!(f, ", lost: {}, recovery: ", if self.lost { "yes" } else { "no" })?;
        match self.recovery {
            Some(time) => write!(f, "{time}"),
            None => f.write_str("never"),
        }
    }
}
