//! The `[checks]` table.

use super::{Consistency, Isolation, RoleBounds, TimeLimit, schema_of_file_type};
use crate::base::units::{NonZeroSpan, Span, not_zero};
use crate::base::warning_codes::{ALL_WARNINGS, Waiver};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::borrow::Cow;
use std::collections::BTreeMap;

/// Defines [`Checks`] and its serialized form `ChecksFile`. Only `ChecksFile` has fields for the
/// keys that were added after `Checks` was released.
macro_rules! checks_tables {
    ($(
        $(#[doc = $doc:literal])* $(#[serde $serde:tt])? $(#[schemars $schemars:tt])?
        pub $field:ident: $Field:ty,
    )+) => {
        /// `[checks]`: the properties to check.
        ///
        /// Some keys, such as `responds_within`, have no fields. They are stored as a reserved
        /// entry of `roles`, which bounds nothing.
        #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(try_from = "ChecksFile", into = "ChecksFile")]
        pub struct Checks {
            $($(#[doc = $doc])* pub $field: $Field,)+
        }

        /// `[checks]`: the properties to check.
        #[derive(Default, Serialize, Deserialize, JsonSchema)]
        #[serde(rename = "Checks", expecting = "struct Checks", deny_unknown_fields, default)]
        struct ChecksFile {
            $($(#[doc = $doc])* $(#[serde $serde])? $(#[schemars $schemars])? $field: $Field,)+
            /// The codes of the warnings that fail a command or a test. `"warnings"` stands for all
            /// that are not in `allow`.
            #[serde(skip_serializing_if = "Vec::is_empty")]
            deny: Vec<Denial>,
            /// For real programs: the ids of assertions whose failures are listed, but fail no run.
            #[serde(skip_serializing_if = "Vec::is_empty")]
            allow_assertions: Vec<String>,
            /// For `programs`: the time limit for responses after recovery. It applies once the
            /// faults have ended and `recovers_within` has passed. Each route that drivers used
            /// successfully must then respond in time, and not only with server errors. Default:
            /// not checked.
            #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "not_zero")]
            #[schemars(with = "Option<NonZeroSpan>")]
            responds_within: Option<Span>,
            /// For `programs`: HTTP requests that squall repeats from outside, and that must work
            /// again after the faults, such as `POST web:8080/orders item=1`.
            #[serde(skip_serializing_if = "Vec::is_empty")]
            requests: Vec<String>,
            /// For `programs`: how many requests of clients may fail during a rollout. Default: any
            /// number.
            #[serde(skip_serializing_if = "Option::is_none")]
            rollout_failures: Option<u64>,
        }

        impl From<Checks> for ChecksFile {
            fn from(mut checks: Checks) -> ChecksFile {
                let added = checks.added();
                checks.set_added(&AddedChecks::default());
                ChecksFile {
                    $($field: checks.$field,)+
                    allow_assertions: added.allow_assertions,
                    deny: added.deny,
                    responds_within: added.responds_within,
                    requests: added.requests,
                    rollout_failures: added.rollout_failures,
                }
            }
        }

        impl TryFrom<ChecksFile> for Checks {
            type Error = &'static str;

            fn try_from(file: ChecksFile) -> Result<Checks, Self::Error> {
                let mut checks = Checks { $($field: file.$field,)+ };
                if checks.roles.keys().any(|role| role.starts_with(RESERVED_PREFIX)) {
                    return Err("a name must not begin with a NUL character");
                }
                checks.set_added(&AddedChecks {
                    allow_assertions: file.allow_assertions,
                    deny: file.deny,
                    responds_within: file.responds_within,
                    requests: file.requests,
                    rollout_failures: file.rollout_failures,
                });
                Ok(checks)
            }
        }
    };
}

checks_tables! {
    /// The consistency model that the client history must satisfy. Default: the protocol's. The
    /// levels between linearizable and convergent suit only short histories: most take time
    /// quadratic in the number of operations, and a check that exceeds `limits.check` is undecided.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consistency: Option<Consistency>,
    /// The isolation level that transactions must satisfy, for models with transactions. Default:
    /// the protocol's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub isolation: Option<Isolation>,
    /// Properties that must always hold. Default: all of the protocol's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub always: Option<Vec<String>>,
    /// Marks and `sometimes` properties that must be reached in at least one run.
    pub sometimes: Vec<String>,
    /// Properties that must hold at some point in the calm. Default: all of the protocol's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub eventually: Option<Vec<String>>,
    /// In the calm, every operation must complete within this time, counted from its invocation or
    /// from the start of the calm, whichever is later. After a timeout, the client's next
    /// operations add to that time until it gets a response. Default: not checked.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "not_zero")]
    #[schemars(with = "Option<NonZeroSpan>")]
    pub progress_within: Option<Span>,
    /// While clients are waiting, even during the storm, at least one must get a response within
    /// this time. Default: not checked.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "not_zero")]
    #[schemars(with = "Option<NonZeroSpan>")]
    pub served_within: Option<Span>,
    /// Whether clients read back all written data after the run and all faults have ended. A
    /// duration sets how long they retry without any success; `true` means 30 s or ten times
    /// `workload.timeout`, whichever is longer. Default: `true` for `programs`, otherwise `false`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub final_reads: Option<TimeLimit>,
    /// For `programs`: reads and writes must succeed again after the faults. If none succeeded in
    /// the calm, clients retry for this long at the end of the run. Default: `true`, which means
    /// the same duration as for `final_reads`. Without clients: 60s for `requests`, `ports` and
    /// ordinary tests.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recovers_within: Option<TimeLimit>,
    /// For `programs` and `maelstrom`: whether the run continues without faults until every node is
    /// ready. Time under faults then does not count towards a readiness timeout. Default: `true`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wait_for_ready: Option<bool>,
    /// For each role, bounds on how many nodes may have it at the same time.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub roles: BTreeMap<String, RoleBounds>,
    /// The codes of the warnings and vacuity rules to turn off. `squall describe warnings` lists
    /// them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub allow: Vec<Waiver>,
}

/// The name prefix of the reserved entry in `roles`. The rest is [`AddedChecks`] as JSON.
const RESERVED_PREFIX: &str = "\0checks ";

/// The keys of `[checks]` that have no field in [`Checks`].
#[derive(Default, PartialEq, Serialize, Deserialize)]
struct AddedChecks {
    allow_assertions: Vec<String>,
    deny: Vec<Denial>,
    responds_within: Option<Span>,
    requests: Vec<String>,
    rollout_failures: Option<u64>,
}

impl Checks {
    /// Returns the key `rollout_failures`.
    #[doc(hidden)]
    #[must_use]
    pub fn rollout_failures(&self) -> Option<u64> {
        self.added().rollout_failures
    }

    /// Returns the key `responds_within`.
    #[doc(hidden)]
    #[must_use]
    pub fn responds_within(&self) -> Option<Span> {
        self.added().responds_within
    }

    /// Returns the key `requests`.
    #[doc(hidden)]
    #[must_use]
    pub fn requests(&self) -> Vec<String> {
        self.added().requests
    }

    /// Replaces the key `requests`.
    #[doc(hidden)]
    pub fn set_requests(&mut self, requests: Vec<String>) {
        self.set_added(&AddedChecks { requests, ..self.added() });
    }

    /// Returns the key `allow_assertions`.
    #[doc(hidden)]
    #[must_use]
    pub fn allowed_assertions(&self) -> Vec<String> {
        self.added().allow_assertions
    }

    /// Adds an id to the key `allow_assertions`.
    #[doc(hidden)]
    pub fn allow_assertion(&mut self, id: &str) {
        let mut added = self.added();
        added.allow_assertions.push(id.to_string());
        self.set_added(&added);
    }

    /// Returns the key `deny`.
    #[doc(hidden)]
    #[must_use]
    pub fn deny(&self) -> Vec<Denial> {
        self.added().deny
    }

    /// Replaces the key `deny`.
    #[doc(hidden)]
    pub fn set_deny(&mut self, deny: Vec<Denial>) {
        self.set_added(&AddedChecks { deny, ..self.added() });
    }

    /// Returns true if `allow` covers the warning `code`.
    #[doc(hidden)]
    #[must_use]
    pub fn allows(&self, code: &str) -> bool {
        self.allow.iter().any(|allowed| allowed.includes(code))
    }

    /// Returns true if `deny` covers the warning `code`, and `allow` does not.
    #[doc(hidden)]
    #[must_use]
    pub fn denies(&self, code: &str) -> bool {
        !self.allows(code) && self.deny().iter().any(|denial| denial.includes(code))
    }

    /// Returns `roles` without the reserved entry, which stores the keys that have no field.
    #[doc(hidden)]
    pub fn role_bounds(&self) -> impl Iterator<Item = (&String, &RoleBounds)> {
        self.roles.iter().filter(|(role, _)| !role.starts_with(RESERVED_PREFIX))
    }

    fn added(&self) -> AddedChecks {
        let json = self.roles.keys().find_map(|role| role.strip_prefix(RESERVED_PREFIX));
        json.map(|json| serde_json::from_str(json).expect("only `set_added` writes this entry"))
            .unwrap_or_default()
    }

    fn set_added(&mut self, added: &AddedChecks) {
        self.roles.retain(|role, _| !role.starts_with(RESERVED_PREFIX));
        if *added != AddedChecks::default() {
            let json = serde_json::to_string(added).expect("the keys are plain data");
            self.roles.insert(format!("{RESERVED_PREFIX}{json}"), RoleBounds::default());
        }
    }
}

schema_of_file_type!(Checks, ChecksFile);

/// An entry of `checks.deny`.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Denial {
    /// Every warning, including those with a user's own code.
    Warnings,
    /// The warnings with one code.
    Code(Waiver),
}

impl Denial {
    /// Returns true if this entry covers the warning `code`.
    #[must_use]
    pub fn includes(self, code: &str) -> bool {
        let former = Waiver::FailsWithoutFaults;
        self == Denial::Warnings
            || self.name() == code
            || self == Denial::Code(former) && former.includes(code)
    }

    fn name(self) -> &'static str {
        match self {
            Denial::Warnings => ALL_WARNINGS,
            Denial::Code(code) => code.name(),
        }
    }
}

impl Serialize for Denial {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

impl<'de> Deserialize<'de> for Denial {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Denial, D::Error> {
        let name = String::deserialize(deserializer)?;
        match Waiver::from_name(&name) {
            Some(code) => Ok(Denial::Code(code)),
            None if name == ALL_WARNINGS => Ok(Denial::Warnings),
            None => Err(D::Error::unknown_variant(&name, Waiver::DENIABLE)),
        }
    }
}

impl JsonSchema for Denial {
    fn schema_name() -> Cow<'static, str> {
        "Denial".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let all = json_schema!({ "type": "string", "const": ALL_WARNINGS });
        json_schema!({ "anyOf": [all, generator.subschema_for::<Waiver>()] })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn added_keys_survive_edits_and_files() {
        let text = r#"{"sometimes":[],"deny":["warnings","idle-nodes"],"responds_within":"2s"}"#;
        let mut checks: Checks = serde_json::from_str(text).expect("the table is valid");
        assert_eq!(serde_json::to_string(&checks).expect("the table serializes"), text);
        checks.allow = vec![Waiver::UnexpectedExit];
        checks.roles.extend(["", "leader"].map(|role| (role.to_string(), RoleBounds::default())));
        assert_eq!(checks.responds_within(), Some(Span::secs(2)));
        assert_eq!(checks.role_bounds().count(), 2);
        assert!(checks.denies("thread-panic") && checks.denies("a-code-of-a-user"));
        assert!(!checks.denies("unexpected-exit") && !checks.denies("ambiguous-exit"));
    }

    #[test]
    fn file_cannot_contain_the_reserved_entry() {
        let error = serde_json::from_str::<Checks>(r#"{"roles":{"\u0000checks x":{}}}"#);
        assert!(error.expect_err("the name is reserved").to_string().contains("NUL"));
    }
}
