//! The full contents of a repro file.
//!
//! Users can construct a [`Repro`], so it cannot gain fields. Newer keys of the file are fields of
//! [`StoredRepro`].

use super::{
    DigestTrail, FailureRate, Origin, REPRO_VERSION, Repro, ReproError, regenerate_plan, validate,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use squall_engine::plan::Plan;
use squall_engine::subject::Subject;
use std::ops::Deref;

/// A [`Repro`] together with the other keys of its file.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct StoredRepro {
    /// The plan and its violation.
    pub repro: Repro,
    /// Whether the plan is the result of shrinking, or `None` if the file does not say. Read it
    /// through [`StoredRepro::is_shrunk`].
    pub shrunk: Option<bool>,
    /// Where the files of real programs were found when the repro was opened. This is not stored.
    #[doc(hidden)]
    pub notes: Vec<String>,
    /// The [cause](crate::Symptom::cause) of the violation, if it has one and the file stores it.
    #[doc(hidden)]
    pub cause: Option<String>,
    /// How often variants of the plan failed, if that was measured.
    #[doc(hidden)]
    pub variants: Option<FailureRate>,
    /// What all failing variants tested, and passing ones must test too.
    #[doc(hidden)]
    pub exercised: Vec<String>,
    /// The differences that the violated comparison tolerated when the variants were measured.
    #[doc(hidden)]
    pub excuses: Vec<String>,
}

impl StoredRepro {
    /// Wraps `repro`, and records whether its plan is the result of shrinking.
    #[must_use]
    pub fn new(repro: Repro, is_shrunk: bool) -> StoredRepro {
        StoredRepro { shrunk: Some(is_shrunk), ..repro.into() }
    }

    /// Parses a repro file. Does not validate the plan against its protocol; see [`Repro::check`].
    ///
    /// # Errors
    /// See [`Repro::parse`].
    pub fn parse(text: &str) -> Result<StoredRepro, ReproError> {
        let version_error = |message: String| ReproError::at_key("version", text, message);
        let value: Value = serde_json::from_str(text)
            .map_err(|error| ReproError::from_json_error("not JSON", &error))?;
        match value.get("version").map(Value::as_u64) {
            Some(Some(version)) if version == u64::from(REPRO_VERSION) => {}
            Some(Some(version)) => {
                return Err(version_error(format!(
                    "unsupported version {version}; this squall reads {REPRO_VERSION}"
                )));
            }
            Some(None) => {
                return Err(version_error("not a repro: `version` is not a number".to_string()));
            }
            None => return Err(version_error("not a repro: it has no `version`".to_string())),
        }
        let fields: ReproFields = serde_json::from_str(text)
            .map_err(|error| ReproError::from_json_error("not a repro", &error))?;
        let (cause, variants) = (fields.cause.clone(), fields.variants.clone());
        if variants.as_ref().is_some_and(|rate| !rate.is_valid()) {
            let message = "variants: `at_least` does not follow from `failing` and `runs`";
            return Err(ReproError::at_key("variants", text, message.to_string()));
        }
        let stored = StoredRepro {
            shrunk: fields.shrunk,
            cause,
            variants,
            exercised: fields.exercised.clone(),
            excuses: fields.excuses.clone(),
            ..Repro::from(fields).into()
        };
        validate::check_fields(&stored.repro).map_err(|invalid| ReproError {
            place: Some(invalid.path.locate(text)),
            message: invalid.message,
        })?;
        Ok(stored)
    }

    /// Serializes the file as pretty-printed JSON with a trailing newline.
    #[must_use]
    pub fn to_json(&self) -> String {
        let fields = ReproFields {
            shrunk: self.shrunk,
            cause: self.cause.clone(),
            variants: self.variants.clone(),
            exercised: self.exercised.clone(),
            excuses: self.excuses.clone(),
            ..self.repro.clone().into()
        };
        crate::pretty(&fields) + "\n"
    }

    /// Returns true if the plan is the result of shrinking.
    ///
    /// Older files do not say. Their plan counts as shrunk if it lists its operations, or if its
    /// times or its cluster differ from those of the original run. That run can be regenerated only
    /// if the protocol, `subject`, is available.
    #[must_use]
    pub fn is_shrunk(&self, subject: Option<&dyn Subject>) -> bool {
        let Repro { plan, origin, .. } = &self.repro;
        let differs = |original: Plan| {
            plan.scenario.duration != original.scenario.duration
                || plan.scenario.calm != original.scenario.calm
                || plan.cluster != original.cluster
        };
        self.shrunk.unwrap_or_else(|| {
            plan.operations.is_some()
                || subject.and_then(|subject| regenerate_plan(subject, origin)).is_some_and(differs)
        })
    }
}

impl From<Repro> for StoredRepro {
    fn from(repro: Repro) -> StoredRepro {
        StoredRepro {
            repro,
            shrunk: None,
            cause: None,
            variants: None,
            exercised: Vec::new(),
            excuses: Vec::new(),
            notes: Vec::new(),
        }
    }
}

impl Deref for StoredRepro {
    type Target = Repro;

    fn deref(&self) -> &Repro {
        &self.repro
    }
}

/// A plan and the violation that it produced.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(rename = "Repro", deny_unknown_fields, expecting = "struct Repro")]
pub(super) struct ReproFields {
    /// The version of the repro file format.
    version: u32,
    /// The version of squall that wrote the file.
    squall: String,
    /// The violated property and its reason code. Absent if all properties held.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    signature: Option<String>,
    /// The violation message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    sentence: Option<String>,
    /// The digest of the run. Absent if the run was not recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    digest: Option<String>,
    /// The plan to run. The plan and the protocol fully determine the run.
    plan: Plan,
    /// The scenario and seed from which the plan was generated.
    origin: Origin,
    /// Whether the plan is the result of shrinking. If absent, this is inferred from the plan.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    shrunk: Option<bool>,
    /// What distinguishes the violation from others with its signature, such as an assertion.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    cause: Option<String>,
    /// How often variants of the plan failed, for `squall verify`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    variants: Option<FailureRate>,
    /// The property or the routes that all failing variants tested, and the violated comparison,
    /// for `squall verify`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    exercised: Vec<String>,
    /// The differences that this comparison tolerated even before a fix, for `squall verify`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    excuses: Vec<String>,
    /// Intermediate digests, used to locate the event at which a rerun diverges.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    trail: Option<DigestTrail>,
}

impl From<Repro> for ReproFields {
    fn from(repro: Repro) -> ReproFields {
        let Repro { version, squall, signature, sentence, digest, plan, origin, trail } = repro;
        ReproFields {
            version,
            squall,
            signature,
            sentence,
            digest,
            plan,
            origin,
            trail,
            shrunk: None,
            cause: None,
            variants: None,
            exercised: Vec::new(),
            excuses: Vec::new(),
        }
    }
}

impl From<ReproFields> for Repro {
    fn from(fields: ReproFields) -> Repro {
        let ReproFields {
            version, squall, signature, sentence, digest, plan, origin, trail, ..
        } = fields;
        Repro { version, squall, signature, sentence, digest, plan, origin, trail }
    }
}
