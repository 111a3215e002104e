//! The table `[config.needs]`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

pub type Needs = BTreeMap<String, Need>;

/// Software that a scenario needs. It comes from exactly one of `debian`, `conda` and `maven`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Need {
    /// A file whose presence in the installation directory shows that the software is installed.
    /// The path may contain `*`.
    pub has: String,
    /// The Debian package.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub debian: Option<String>,
    /// With `debian`: the package's installation directory. A `*` selects the highest version.
    /// Default: the directory of the program that `has` names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dir: Option<String>,
    /// The conda-forge package, as `NAME=VERSION`. The installation directory is the conda prefix.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub conda: Option<String>,
    /// Maven artifacts, as `GROUP:ARTIFACT:VERSION`. The installation directory holds their jars
    /// and those of their dependencies.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub maven: Vec<String>,
    /// With `maven`: a bill of materials that selects the versions of dependencies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bom: Option<String>,
}

/// Returns the `needs` table of `config`. A malformed table is treated as empty; parsing the whole
/// configuration reports the error.
pub fn declared_needs(config: &serde_json::Value) -> Needs {
    Needs::deserialize(&config["needs"]).unwrap_or_default()
}
