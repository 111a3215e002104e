//! Repro files. A repro stores a plan and the violation that it produced, so that anyone can rerun
//! it, even after the code has changed.

mod origin;
mod rate;
mod stored;
mod validate;

#[doc(hidden)]
pub use origin::update_checksums;
pub use origin::{is_stale, original_plan, planner_from_origin, regenerate_plan};
pub(crate) use rate::MEASURED_RUNS_MAX;
#[doc(hidden)]
pub use rate::{FailureRate, Family};
pub use stored::StoredRepro;

use crate::store::json::JsonPath;
use schemars::JsonSchema;
use schemars::generate::SchemaSettings;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use squall_engine::event::Event;
use squall_engine::plan::Plan;
use squall_engine::run::Ending;
use squall_engine::subject::{PlanError, Report};
use squall_engine::trace::{Reader, RunState};
use std::fmt::Write;
use stored::ReproFields;

#[doc(hidden)]
pub use crate::compat::repro::*;

/// The version of the repro file format.
pub const REPRO_VERSION: u32 = 2;

/// A plan and the violation that it produced.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(from = "ReproFields", into = "ReproFields")]
pub struct Repro {
    /// The version of the repro file format.
    pub version: u32,
    /// The version of squall that wrote the file.
    pub squall: String,
    /// The violated property and its reason code. Absent if all properties held.
    pub signature: Option<String>,
    /// The violation message.
    pub sentence: Option<String>,
    /// The digest of the run. Absent if the run was not recorded.
    pub digest: Option<String>,
    /// The plan to run. The plan and the protocol fully determine the run.
    pub plan: Plan,
    /// The scenario and seed from which the plan was generated.
    pub origin: Origin,
    /// Intermediate digests, used to locate the event at which a rerun diverges.
    pub trail: Option<DigestTrail>,
}

/// The scenario and seed from which a plan was generated.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Origin {
    /// The name or file path of the scenario.
    pub scenario: String,
    /// The seed, in decimal.
    pub seed: String,
    /// The scenario settings that were overridden on the command line.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sets: Vec<String>,
    /// The full text of the scenario, used to generate new faults for reseeded runs. If absent,
    /// reseeded runs use only the plan.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub text: String,
}

/// Checkpoints of a run's digest, taken at a fixed interval of events.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DigestTrail {
    /// Number of events between checkpoints.
    pub every: u64,
    /// The last four hexadecimal digits of each digest, concatenated.
    pub digests: String,
}

/// Maximum number of checkpoints in a digest trail.
const CHECKPOINTS_MAX: usize = 4_096;
/// Number of hexadecimal digits stored per checkpoint.
const CHECKPOINT_DIGITS: usize = 4;

/// The point at which a run first differs from a recorded run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Divergence {
    /// The runs diverge at exactly this event.
    At(u64),
    /// The runs diverge after the first event id, and no later than the second.
    Within(u64, u64),
}

/// A reader that records the digest after each event.
#[derive(Debug, Default)]
pub struct DigestRecorder {
    digests: Vec<u16>,
}

impl DigestRecorder {
    /// Returns the recorded digests as a trail, downsampled for long runs.
    #[must_use]
    pub fn to_trail(&self) -> DigestTrail {
        let every = self.digests.len().div_ceil(CHECKPOINTS_MAX).max(1).next_power_of_two();
        let mut digests = String::new();
        for digest in self.digests.iter().skip(every - 1).step_by(every) {
            write!(digests, "{digest:04x}").expect("writing to a string succeeds");
        }
        DigestTrail { every: every as u64, digests }
    }

    /// Returns the point at which this run first differs from `trail`, or `None` if the run matches
    /// it.
    #[must_use]
    pub fn find_divergence(&self, trail: &DigestTrail) -> Option<Divergence> {
        let every = trail.every.max(1);
        let expected = trail.digests.as_bytes().chunks(CHECKPOINT_DIGITS);
        let count = expected.len();
        for (index, digits) in expected.enumerate() {
            let event = (index as u64 + 1) * every;
            let actual = self.digests.get(event as usize - 1);
            if actual.map(|digest| format!("{digest:04x}").into_bytes()).as_deref() != Some(digits)
            {
                return Some(match every {
                    1 => Divergence::At(event),
                    _ => Divergence::Within(event - every, event),
                });
            }
        }
        let last_checkpoint = count as u64 * every;
        let event_count = self.digests.len() as u64;
        (event_count > last_checkpoint).then(|| match every {
            1 => Divergence::At(last_checkpoint + 1),
            _ => Divergence::Within(last_checkpoint, event_count),
        })
    }
}

impl Reader for DigestRecorder {
    fn wants_logs(&self) -> bool {
        false
    }

    fn event(&mut self, _: &Event, state: &dyn RunState) {
        self.digests.push(state.digest().0 as u16);
    }
}

/// An error from parsing or validating a repro file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReproError {
    /// The one-based line and column of the error, if known.
    pub place: Option<(usize, usize)>,
    /// A description of the error.
    pub message: String,
}

impl ReproError {
    pub(crate) fn from_json_error(context: &str, error: &serde_json::Error) -> ReproError {
        let detail = error.to_string();
        let detail = detail.rsplit_once(" at line ").map_or(detail.as_str(), |(detail, _)| detail);
        let position = (error.line() > 0).then(|| (error.line(), error.column()));
        ReproError { place: position, message: format!("{context}: {detail}") }
    }

    /// Creates an error located at the value of `key`, such as `plan.scenario.protocol`, in the
    /// repro's JSON text.
    #[must_use]
    pub fn at_key(key: &str, text: &str, message: String) -> ReproError {
        ReproError { place: Some(JsonPath::parse(key).locate(text)), message }
    }

    /// Formats the error as one line, prefixed with the file name and position.
    #[must_use]
    pub fn format_with_file(&self, file: &str) -> String {
        match self.place {
            Some((line, column)) => format!("{file}:{line}:{column}: {}", self.message),
            None => format!("{file}: {}", self.message),
        }
    }
}

impl std::fmt::Display for ReproError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.message)?;
        match self.place {
            Some((line, column)) => write!(f, " at line {line} column {column}"),
            None => Ok(()),
        }
    }
}

impl std::error::Error for ReproError {}

impl Repro {
    /// Runs a plan and records the result as a repro. `run` must execute the plan with the given
    /// reader attached.
    ///
    /// # Errors
    /// Returns an error, without running anything, if the plan is invalid for the protocol.
    pub fn record(
        plan: Plan,
        origin: Origin,
        run: &mut dyn FnMut(&Plan, &mut dyn Reader) -> Result<Report, PlanError>,
    ) -> Result<Repro, PlanError> {
        let mut reader = DigestRecorder::default();
        let report = run(&plan, &mut reader)?;
        let violation = match report.outcome.ending {
            Ending::Violated(violation) => Some(violation),
            Ending::Passed | Ending::Undecided(_) | Ending::OutOfSteps(_) => None,
        };
        Ok(Repro {
            version: REPRO_VERSION,
            squall: env!("CARGO_PKG_VERSION").to_string(),
            signature: violation.as_ref().map(|violation| violation.signature()),
            sentence: violation.map(|violation| violation.sentence),
            digest: Some(report.outcome.digest.to_string()),
            plan,
            origin,
            trail: Some(reader.to_trail()),
        })
    }

    /// Creates a repro from a known violation without running the plan. The repro has no digests.
    #[must_use]
    pub fn from_violation(plan: Plan, origin: Origin, signature: &str, message: &str) -> Repro {
        Repro {
            version: REPRO_VERSION,
            squall: env!("CARGO_PKG_VERSION").to_string(),
            signature: Some(signature.to_string()),
            sentence: Some(message.to_string()),
            digest: None,
            plan,
            origin,
            trail: None,
        }
    }

    /// Parses a repro. Does not validate the plan against its protocol; see [`Repro::check`].
    ///
    /// # Errors
    /// Returns an error, with its position, if the text is not valid JSON, has an unsupported
    /// version or is not a valid repro.
    pub fn parse(text: &str) -> Result<Repro, ReproError> {
        Ok(StoredRepro::parse(text)?.repro)
    }

    /// Serializes the repro as pretty-printed JSON with a trailing newline.
    #[must_use]
    pub fn to_json(&self) -> String {
        crate::pretty(self) + "\n"
    }

    /// Returns the JSON schema for repro files.
    #[must_use]
    pub fn schema() -> Value {
        let generator = SchemaSettings::draft2020_12().into_generator();
        let mut schema = generator.into_root_schema_for::<ReproFields>();
        schema.insert("title".to_string(), "A squall repro".into());
        schema.into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn recorder_with_digests(digests: impl IntoIterator<Item = u16>) -> DigestRecorder {
        DigestRecorder { digests: digests.into_iter().collect() }
    }

    #[test]
    fn short_trail_locates_exact_divergent_event() {
        let trail = recorder_with_digests([1, 0xffff, 3]).to_trail();
        assert_eq!(trail, DigestTrail { every: 1, digests: "0001ffff0003".to_string() });
        assert_eq!(recorder_with_digests([1, 0xffff, 3]).find_divergence(&trail), None);
        assert_eq!(
            recorder_with_digests([1, 2, 3]).find_divergence(&trail),
            Some(Divergence::At(2))
        );
        assert_eq!(
            recorder_with_digests([1, 0xffff]).find_divergence(&trail),
            Some(Divergence::At(3))
        );
        assert_eq!(
            recorder_with_digests([1, 0xffff, 3, 4]).find_divergence(&trail),
            Some(Divergence::At(4))
        );
    }

    #[test]
    fn long_trail_locates_divergence_within_interval() {
        let long = || (0..10_000u32).map(|number| number as u16);
        let trail = recorder_with_digests(long()).to_trail();
        assert_eq!((trail.every, trail.digests.len()), (4, 10_000));
        let other = long().map(|digest| if digest >= 4_000 { digest + 1 } else { digest });
        let divergence = Some(Divergence::Within(4_000, 4_004));
        assert_eq!(recorder_with_digests(other).find_divergence(&trail), divergence);
        assert_eq!(recorder_with_digests(long()).find_divergence(&trail), None);
    }

    #[test]
    fn parse_rejects_invalid_repro_with_position() {
        let check = |text: &str, want: &str| {
            assert_eq!(
                Repro::parse(text).map_err(|error| error.to_string()),
                Err(want.to_string())
            );
        };
        check("[]", "not a repro: it has no `version` at line 1 column 1");
        check("{\"version\": 1}", "unsupported version 1; this squall reads 2 at line 1 column 12");
        check(
            "{\"version\": 2,\n \"squal\": 1}",
            "not a repro: unknown field `squal`, expected one of `version`, `squall`, `signature`, \
             `sentence`, `digest`, `plan`, `origin`, `shrunk`, `cause`, `variants`, `exercised`, \
             `excuses`, `trail` at line 2 column 8",
        );
    }
}
