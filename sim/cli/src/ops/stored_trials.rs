//! The file in which an output directory keeps the API trial of each scenario.

use serde_json::{Value, json};
use squall_explore::files;
use std::path::{Path, PathBuf};

const FILE: &str = "trial.json";

/// A cache: a file that cannot be read only costs a new trial.
pub(crate) struct StoredTrials(PathBuf);

impl StoredTrials {
    pub(crate) fn new(directory: &Path) -> StoredTrials {
        StoredTrials(directory.join(FILE))
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }

    fn read_all(&self) -> Value {
        let parsed = files::read(&self.0).ok().and_then(|text| text.parse().ok());
        parsed.filter(Value::is_object).unwrap_or_else(|| json!({}))
    }

    /// Returns the state of a scenario's latest trial, or null.
    pub(crate) fn read(&self, scenario: &str) -> Value {
        self.read_all()[scenario].take()
    }

    pub(crate) fn write(&self, scenario: &str, state: &Value) -> Result<(), String> {
        let mut all = self.read_all();
        // An older trial, which lacks `files`, is never reused and may have passwords.
        if let Some(trials) = all.as_object_mut() {
            trials.retain(|_, trial| trial.get("files").is_some());
        }
        all[scenario].clone_from(state);
        if let Some(directory) = self.0.parent() {
            let created = std::fs::create_dir_all(directory);
            created.map_err(|error| files::format_write_error(directory, &error))?;
        }
        files::write(&self.0, all.to_string())
    }
}
