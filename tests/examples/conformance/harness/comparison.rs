//! Holds a model's observations to the recorded ones, apart from the differences that it states.

use super::faults::Fault;
use super::observation::Observation;
use super::system::System;
use serde::{Deserialize, Serialize};
use squall::prelude::Span;
use std::collections::BTreeMap;
use std::fmt;

/// The contents of `recorded.json`.
pub(crate) type Record = BTreeMap<Fault, RecordedFault>;

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RecordedFault {
    pub(crate) version: String,
    /// The value of [`System::conditions`] at the time of recording.
    pub(crate) conditions: String,
    pub(crate) runs: Vec<Observation>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct KnownDifference {
    pub(crate) fault: Fault,
    pub(crate) observation: Aspect,
    /// The words with which the model's page states the difference.
    pub(crate) stated: String,
}

/// A field of an [`Observation`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Aspect {
    Served,
    Lost,
    Recovery,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Problem {
    NotRecorded,
    StaleRecord,
    Differs(Aspect),
    NoLongerDiffers(Aspect),
    NotStated(Aspect),
}

/// Returns what is wrong with the model's behaviour under `fault`. `page` is the model's page.
pub(crate) fn compare(
    system: &System,
    fault: Fault,
    model: Observation,
    record: &Record,
    page: &str,
) -> Vec<Problem> {
    let Some(recorded) = record.get(&fault).filter(|recorded| !recorded.runs.is_empty()) else {
        return vec![Problem::NotRecorded];
    };
    if recorded.conditions != system.conditions(fault) {
        return vec![Problem::StaleRecord];
    }
    let real = Observation::median(&recorded.runs);
    let mut problems = Vec::new();
    for aspect in [Aspect::Served, Aspect::Lost, Aspect::Recovery] {
        let mut known = system.settings.differences.iter();
        let known = known.find(|known| known.fault == fault && known.observation == aspect);
        match (aspect.differs(model, real, system.settings.timeout), known) {
            (true, None) => problems.push(Problem::Differs(aspect)),
            (false, Some(_)) => problems.push(Problem::NoLongerDiffers(aspect)),
            (true, Some(known)) if !states(page, &known.stated) => {
                problems.push(Problem::NotStated(aspect));
            }
            (true, Some(_)) | (false, None) => {}
        }
    }
    problems
}

/// Returns true if `page` contains `text`, wherever its lines break.
fn states(page: &str, text: &str) -> bool {
    let unwrap = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
    !text.trim().is_empty() && unwrap(page).contains(&unwrap(text))
}

impl Aspect {
    /// Times below `resolution` count as equal to it.
    fn differs(self, model: Observation, real: Observation, resolution: Span) -> bool {
        match self {
            Aspect::Served => model.served != real.served,
            Aspect::Lost => model.lost != real.lost,
            // The two times are then measured from different moments.
            Aspect::Recovery if model.served != real.served => false,
            Aspect::Recovery => match (model.recovery, real.recovery) {
                (Some(model), Some(real)) => {
                    let [model, real] = [model, real].map(|time| time.max(resolution).as_nanos());
                    model > 2 * real || real > 2 * model
                }
                (model, real) => model != real,
            },
        }
    }
}

impl fmt::Display for Aspect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Problem::NotRecorded => f.write_str("not recorded; run `.ci/long conformance`"),
            Problem::StaleRecord => {
                f.write_str("recorded with other settings; run `.ci/long conformance`")
            }
            Problem::Differs(aspect) => {
                write!(f, "`{aspect}` differs; fix the model, or list it in `differences`")
            }
            Problem::NoLongerDiffers(aspect) => {
                write!(f, "`{aspect}` agrees; remove it from `differences` and from the page")
            }
            Problem::NotStated(aspect) => {
                write!(f, "the model's page does not state the difference in `{aspect}`")
            }
        }
    }
}
