//! `[config.session]`: how clients log in, and the values that they capture from responses.

use super::{Config, is_default};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The placeholder for a number that differs between accounts.
pub const ACCOUNT: &str = "account";

/// How each client logs in. With this table, a client keeps its cookies and its own results.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Session {
    /// The operations that a client invokes first, in order, such as a sign-up. After a failure it
    /// begins again, with another number in `{account}`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub setup: Vec<String>,
    /// The operations that follow `setup`, and that a client repeats after a 401.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub login: Vec<String>,
    /// The headers of all requests. A header is left out until its `{values}` are captured.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, String>,
    /// Whether all clients use one account, and share its login and its results.
    #[serde(skip_serializing_if = "is_default")]
    pub shared: bool,
    /// The path of the page with the login form. A redirect to it counts as a 401.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub login_page: Option<String>,
    /// Passwords by name, which any request can have as `{NAME}`. Reports and exports hide them.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub secrets: BTreeMap<String, String>,
}

/// Where a response has a value.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Capture {
    /// A JSON pointer into the body, or into the fields of a page, such as `/input/csrf/0`.
    Json(String),
    /// The name of a header.
    Header(String),
    /// The name of a cookie.
    Cookie(String),
    /// A regular expression that matches in the body. The value is its first group.
    Regex(String),
}

impl Session {
    pub fn steps(&self) -> impl Iterator<Item = &String> + Clone {
        self.setup.iter().chain(&self.login)
    }
}

impl Config {
    pub fn is_session_step(&self, name: &str) -> bool {
        self.session.as_ref().is_some_and(|it| it.steps().any(|step| step == name))
    }

    pub fn captured_names(&self) -> Vec<String> {
        self.operations.values().flat_map(|it| it.capture.keys().cloned()).collect()
    }
}
