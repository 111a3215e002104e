//! What a plan records about the host that made it.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use squall_engine::subject::PlanKey;
use std::collections::BTreeMap;

/// The value of `host` in `plan.config`. It has no effect on the run.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RecordedHost {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub architecture: Option<String>,
    pub facts: BTreeMap<String, String>,
    /// Whether the paths of all programs, scripts, copies, mounts and images are host-independent.
    pub relative_paths: bool,
    /// The project directory, if the scenario contains its absolute path.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub directory: Option<String>,
    /// The programs that the scenario names without a path, and that were on the user's `PATH`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub on_path: Vec<String>,
    /// The runtime checks compiled into the programs. `squall verify` expects them in later builds.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub detectors: Vec<String>,
    /// The Go test or subtest that failed under `squall exec`, for `squall verify`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed_test: Option<String>,
}

impl RecordedHost {
    /// Reads the record in a plan's `config`. The plans of early releases have none.
    pub fn find(config: &Value) -> Option<RecordedHost> {
        RecordedHost::deserialize(&config[PlanKey::Host.name()]).ok()
    }

    pub fn of(config: &Value) -> RecordedHost {
        RecordedHost::find(config).unwrap_or_default()
    }

    pub fn store_in(&self, config: &mut Value) {
        config[PlanKey::Host.name()] = json!(self);
    }
}
