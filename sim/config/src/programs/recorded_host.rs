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
    /// The test or subtest that failed under `squall exec`, for `squall verify`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed_test: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exec: Option<ExecRecord>,
}

/// What `squall verify` needs to know of a failure under `squall exec`.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ExecRecord {
    /// The path of a copy of the binary that failed.
    pub failing_binary: Option<String>,
    /// The exit code, or `None` if the command did not end.
    pub exit_code: Option<u8>,
    /// A checksum of each inherited variable. It has only one byte, because values can be secret.
    pub variables: BTreeMap<String, u8>,
    /// The outputs that have JUnit reports, as paths below the node's kept files.
    pub reports: Vec<String>,
    /// The tests of `reports` that failed.
    pub tests: Vec<String>,
}

impl RecordedHost {
    /// Reads the record in a plan's `config`. The plans of early releases have none.
    pub fn find(config: &Value) -> Option<RecordedHost> {
        RecordedHost::deserialize(&config[PlanKey::Host.name()]).ok()
    }

    pub fn of(config: &Value) -> RecordedHost {
        RecordedHost::find(config).unwrap_or_default()
    }

    pub fn edit(config: &mut Value, change: impl FnOnce(&mut RecordedHost)) {
        let mut host = RecordedHost::of(config);
        change(&mut host);
        host.store_in(config);
    }

    pub fn store_in(&self, config: &mut Value) {
        config[PlanKey::Host.name()] = json!(self);
    }
}
